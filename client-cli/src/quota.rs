//! `trimaran quota`: limits the bytes and the request time of users and client ids.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use reqwest::Method;
use trimaran_api::paths;
use trimaran_api::rest::security::{
    AlterQuotasBody, QuotaData, QuotaEntityPart, QuotaEntityType, QuotaList,
};
use trimaran_security::quota::QuotaKind;

use crate::connection::ConnectionOptions;
use crate::failure::{Failure, Result};
use crate::output::{Printer, table};

/// The units of a byte rate. The binary ones come first, because the output prefers them.
const UNITS: [(&str, f64); 7] = [
    ("GiB", 1024.0 * 1024.0 * 1024.0),
    ("MiB", 1024.0 * 1024.0),
    ("KiB", 1024.0),
    ("GB", 1e9),
    ("MB", 1e6),
    ("KB", 1e3),
    ("B", 1.0),
];

/// Arguments of `trimaran quota`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  trimaran quota set --for-user alice --produce 10MiB --fetch 20MiB
  trimaran quota set --default-user --request-percentage 50
  trimaran quota remove --for-user alice --fetch

Each broker applies the limits separately. As in Kafka, the most specific entity applies, and a user
is more specific than a client id.")]
pub(crate) struct QuotaArguments {
    #[command(subcommand)]
    command: QuotaCommand,
}

#[derive(Debug, Subcommand)]
enum QuotaCommand {
    /// Set limits. The entity's other limits keep their values.
    Set {
        #[command(flatten)]
        entity: Entity,
        #[command(flatten)]
        limits: Limits,
    },
    /// List all quotas.
    #[command(visible_alias = "ls")]
    List,
    /// Remove the named limits of an entity, or all of them.
    #[command(visible_alias = "rm")]
    Remove {
        #[command(flatten)]
        entity: Entity,
        #[command(flatten)]
        limits: LimitNames,
    },
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct Entity {
    /// The user that the quota applies to. (--user is for logging in.)
    #[arg(long, value_name = "NAME", conflicts_with = "default_user")]
    for_user: Option<String>,
    /// Apply the quota to each user that has none of its own.
    #[arg(long)]
    default_user: bool,
    /// The client id that the quota applies to.
    #[arg(long, value_name = "ID", conflicts_with = "default_client_id")]
    for_client_id: Option<String>,
    /// Apply the quota to each client id that has none of its own.
    #[arg(long)]
    default_client_id: bool,
    /// The IP address that --connection-rate applies to.
    #[arg(long, value_name = "ADDRESS", conflicts_with = "default_ip")]
    for_ip: Option<String>,
    /// Apply --connection-rate to each IP address that has no quota of its own.
    #[arg(long)]
    default_ip: bool,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
struct Limits {
    /// Produced bytes per second, such as 64KB or 10MiB (producer_byte_rate).
    #[arg(long, value_name = "RATE", value_parser = parse_byte_rate)]
    produce: Option<f64>,
    /// Fetched bytes per second (consumer_byte_rate).
    #[arg(long, value_name = "RATE", value_parser = parse_byte_rate)]
    fetch: Option<f64>,
    /// Request time, where 100 is one thread (request_percentage).
    #[arg(long, value_name = "PERCENT", value_parser = parse_percentage)]
    request_percentage: Option<f64>,
    /// New connections per second from an IP address (connection_creation_rate).
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    connection_rate: Option<u32>,
    /// Created and deleted partitions per second (controller_mutation_rate).
    #[arg(long, value_name = "COUNT", value_parser = parse_positive)]
    mutation_rate: Option<f64>,
}

#[derive(Debug, Args)]
struct LimitNames {
    /// Remove the limit on produced bytes.
    #[arg(long)]
    produce: bool,
    /// Remove the limit on fetched bytes.
    #[arg(long)]
    fetch: bool,
    /// Remove the limit on request time.
    #[arg(long)]
    request_percentage: bool,
    /// Remove the limit on new connections.
    #[arg(long)]
    connection_rate: bool,
    /// Remove the limit on created and deleted partitions.
    #[arg(long)]
    mutation_rate: bool,
}

impl QuotaArguments {
    pub(crate) async fn run(self, options: &ConnectionOptions, mut printer: Printer) -> Result {
        let connection = options.connect()?;
        let body = match self.command {
            QuotaCommand::List => {
                let list: QuotaList = connection.get(paths::QUOTAS, &[]).await?;
                return printer.result(&list, |list| match &list.quotas[..] {
                    [] => "no quotas yet; try: trimaran quota --help".to_owned(),
                    quotas => format_quotas(quotas),
                });
            }
            QuotaCommand::Set { entity, limits } => AlterQuotasBody {
                entity: entity.parts(),
                set: limits.values(),
                remove: Vec::new(),
            },
            QuotaCommand::Remove { entity, limits } => {
                let list: QuotaList = connection.get(paths::QUOTAS, &[]).await?;
                removal(entity.parts(), &limits, &list)?
            }
        };
        let quota: QuotaData = connection
            .send_mutation(Method::POST, paths::QUOTAS, Some(&body))
            .await?;
        printer.result(&quota, |quota| format_quotas(std::slice::from_ref(quota)))
    }
}

impl Entity {
    fn parts(self) -> Vec<QuotaEntityPart> {
        let parts = [
            (QuotaEntityType::User, self.for_user, self.default_user),
            (
                QuotaEntityType::ClientId,
                self.for_client_id,
                self.default_client_id,
            ),
            (QuotaEntityType::Ip, self.for_ip, self.default_ip),
        ];
        let parts = parts
            .into_iter()
            .filter(|(_, name, is_default)| name.is_some() || *is_default);
        let parts = parts.map(|(entity_type, name, _)| QuotaEntityPart {
            entity_type,
            // Quotas name a user without the type that principals have in ACLs.
            entity_name: name.map(|name| match name.strip_prefix("User:") {
                Some(user) if entity_type == QuotaEntityType::User => user.to_owned(),
                _ => name,
            }),
        });
        parts.collect()
    }
}

impl Limits {
    fn values(&self) -> BTreeMap<String, f64> {
        let values = [
            (QuotaKind::ProducerByteRate, self.produce),
            (QuotaKind::ConsumerByteRate, self.fetch),
            (QuotaKind::RequestPercentage, self.request_percentage),
            (
                QuotaKind::ConnectionCreationRate,
                self.connection_rate.map(f64::from),
            ),
            (QuotaKind::ControllerMutationRate, self.mutation_rate),
        ];
        let values = values.into_iter();
        values
            .filter_map(|(kind, value)| Some((kind.name().to_owned(), value?)))
            .collect()
    }
}

/// Builds the request that removes the selected limits, and fails if the entity has none of them.
fn removal(
    entity: Vec<QuotaEntityPart>,
    limits: &LimitNames,
    list: &QuotaList,
) -> Result<AlterQuotasBody> {
    let selection = [
        (QuotaKind::ProducerByteRate, limits.produce),
        (QuotaKind::ConsumerByteRate, limits.fetch),
        (QuotaKind::RequestPercentage, limits.request_percentage),
        (QuotaKind::ConnectionCreationRate, limits.connection_rate),
        (QuotaKind::ControllerMutationRate, limits.mutation_rate),
    ];
    let selected: Vec<&str> = selection
        .iter()
        .filter(|it| it.1)
        .map(|it| it.0.name())
        .collect();
    let is_entity = |quota: &&QuotaData| {
        quota.entity.len() == entity.len() && entity.iter().all(|part| quota.entity.contains(part))
    };
    let names = list
        .quotas
        .iter()
        .filter(is_entity)
        .flat_map(|quota| quota.values.keys());
    let remove: Vec<String> = names
        .filter(|name| selected.is_empty() || selected.contains(&name.as_str()))
        .cloned()
        .collect();
    if remove.is_empty() {
        return Err(Failure::failed("no such quota is set").try_next("trimaran quota list"));
    }
    Ok(AlterQuotasBody {
        entity,
        set: BTreeMap::new(),
        remove,
    })
}

fn format_quotas(quotas: &[QuotaData]) -> String {
    let row = |quota: &QuotaData| {
        let names = QuotaEntityType::ALL.map(|entity_type| {
            let part = quota
                .entity
                .iter()
                .find(|part| part.entity_type == entity_type);
            part.map(|part| {
                part.entity_name
                    .as_deref()
                    .unwrap_or("(default)")
                    .to_owned()
            })
        });
        let value = |kind: QuotaKind| quota.values.get(kind.name()).copied();
        let limits = [
            value(QuotaKind::ProducerByteRate).map(format_byte_rate),
            value(QuotaKind::ConsumerByteRate).map(format_byte_rate),
            value(QuotaKind::RequestPercentage).map(|percent| format!("{percent}%")),
            value(QuotaKind::ConnectionCreationRate).map(|rate| format!("{rate}/s")),
            value(QuotaKind::ControllerMutationRate).map(|rate| format!("{rate}/s")),
        ];
        let cells = names.into_iter().chain(limits);
        cells
            .map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
            .collect()
    };
    let header = [
        "USER",
        "CLIENT-ID",
        "IP",
        "PRODUCE",
        "FETCH",
        "REQUEST-TIME",
        "CONNECTIONS",
        "PARTITIONS",
    ];
    table(&header, quotas.iter().map(row).collect())
}

/// Formats a rate exactly, in the unit that gives the smallest whole number.
pub(crate) fn format_byte_rate(rate: f64) -> String {
    let exact = UNITS
        .into_iter()
        .filter(|(_, bytes)| (rate / bytes).fract() == 0.0);
    let (unit, bytes) = exact
        .max_by(|a, b| a.1.total_cmp(&b.1))
        .unwrap_or(("B", 1.0));
    format!("{}{unit}/s", rate / bytes)
}

/// Parses a rate such as `500`, `1.5MB` or `10MiB/s` into whole bytes per second.
pub(crate) fn parse_byte_rate(text: &str) -> Result<f64, &'static str> {
    const EXPECTED: &str = "expected at least one byte per second, such as 500, 64KB or 10MiB";
    let text = text.strip_suffix("/s").unwrap_or(text);
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = if unit.is_empty() { "B" } else { unit };
    crate::units::warn_about_bits(unit);
    let unit = UNITS
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(unit));
    let (_, bytes) = unit.ok_or(EXPECTED)?;
    let rate = (number.trim().parse::<f64>().map_err(|_| EXPECTED)? * bytes).round();
    (rate.is_finite() && rate >= 1.0)
        .then_some(rate)
        .ok_or(EXPECTED)
}

fn parse_percentage(text: &str) -> Result<f64, &'static str> {
    parse_positive(text.strip_suffix('%').unwrap_or(text))
}

fn parse_positive(text: &str) -> Result<f64, &'static str> {
    text.parse::<f64>()
        .ok()
        .filter(|it| it.is_finite() && *it > 0.0)
        .ok_or("expected a positive number")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn byte_rates_are_parsed_and_formatted_with_units() {
        for (text, rate, formatted) in [
            ("500", 500.0, "500B/s"),
            ("64kb", 64_000.0, "64KB/s"),
            ("10MiB/s", 10_485_760.0, "10MiB/s"),
            ("1.5 GiB", 1_610_612_736.0, "1536MiB/s"),
            ("16MB", 16_000_000.0, "16MB/s"),
        ] {
            assert_eq!(parse_byte_rate(text), Ok(rate));
            assert_eq!(format_byte_rate(rate), formatted);
        }
        for text in ["", "0", "-1", "0.1", "MiB", "10M", "10Mbit", "inf", "1e3"] {
            assert!(parse_byte_rate(text).is_err(), "{text}");
        }
    }

    #[test]
    fn removal_selects_the_limits_of_exactly_one_entity() {
        let user = json!({ "entity_type": "user", "entity_name": "a" });
        let client = json!({ "entity_type": "client-id", "entity_name": null });
        let list: QuotaList = serde_json::from_value(json!({ "quotas": [
            { "entity": [user], "values": { "producer_byte_rate": 1, "request_percentage": 2 } },
            { "entity": [client, user], "values": { "consumer_byte_rate": 3 } },
        ]}))
        .unwrap();
        let removed = |produce, fetch| {
            let limits = LimitNames {
                produce,
                fetch,
                request_percentage: false,
                connection_rate: false,
                mutation_rate: false,
            };
            removal(list.quotas[0].entity.clone(), &limits, &list).map(|body| body.remove)
        };
        assert_eq!(
            removed(false, false).unwrap(),
            ["producer_byte_rate", "request_percentage"]
        );
        assert_eq!(removed(true, true).unwrap(), ["producer_byte_rate"]);
        assert!(removed(false, true).is_err());
    }
}

//! `trimaran top`: shows where the traffic is, and which requests are slow or rejected.

use std::io::IsTerminal;
use std::time::{Duration, UNIX_EPOCH};

use clap::Args;
use indicatif::HumanBytes;
use trimaran_api::paths;
use trimaran_api::rest::top::{NotableRequest, Top, TopEntry};

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, age, grouped, list, table};

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
const CLEAR_SCREEN: &[u8] = b"\x1b[H\x1b[2J";

/// Arguments of `trimaran top`.
#[derive(Debug, Args)]
pub(crate) struct TopArguments {
    /// The most rows in each table.
    #[arg(long, short = 'n', default_value_t = 5, value_name = "N")]
    limit: usize,
    /// Print once and exit, which is the default unless the output is a terminal.
    #[arg(long)]
    once: bool,
}

impl TopArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let query = [("limit", self.limit.to_string())];
        let top: Top = connection.get(paths::TOP, &query).await?;
        if self.once || printer.format() == OutputFormat::Json || !std::io::stdout().is_terminal() {
            return printer.result(&top, format_top);
        }
        let mut latest = Ok(top);
        loop {
            printer.raw(CLEAR_SCREEN)?;
            printer.flush()?;
            match latest {
                Ok(top) => printer.result(&top, format_top)?,
                Err(failure) => Failure::report(&failure, printer.format()),
            }
            tokio::time::sleep(REFRESH_INTERVAL).await;
            latest = connection.get(paths::TOP, &query).await;
        }
    }
}

fn format_top(top: &Top) -> String {
    let lists = [
        ("TOPIC", &top.topics),
        ("PARTITION", &top.partitions),
        ("CLIENT", &top.clients),
    ];
    let tables = lists
        .into_iter()
        .filter(|(_, it)| !it.is_empty())
        .map(|(name, entries)| {
            table(
                &[name, "IN/S", "RECORDS-IN/S", "OUT/S", "RECORDS-OUT/S"],
                entries.iter().map(traffic_row).collect(),
            )
        });
    let mut parts: Vec<String> = tables.collect();
    if parts.is_empty() {
        parts.push("no records were produced or fetched in the last seconds".to_owned());
    }
    parts.push(match top.requests.is_empty() {
        true => "no request was slow or rejected in the last hour".to_owned(),
        false => table(
            &[
                "LAST", "COUNT", "BROKER", "REQUEST", "CLIENT", "RESULT", "CAUSE",
            ],
            top.requests.iter().map(request_row).collect(),
        ),
    });
    if !top.unreachable_brokers.is_empty() {
        parts.push(format!(
            "warning: these brokers did not respond: {}",
            list(&top.unreachable_brokers)
        ));
    }
    parts.join("\n\n")
}

fn with_principal(client: &str, principal: &str) -> String {
    match principal {
        "" | "User:ANONYMOUS" => client.to_owned(),
        _ => format!("{client} ({principal})"),
    }
}

fn traffic_row(entry: &TopEntry) -> Vec<String> {
    let records = |rate: f64| {
        if rate < 10.0 {
            format!("{rate:.1}")
        } else {
            grouped(rate.round() as usize)
        }
    };
    let bytes = |rate: f64| HumanBytes(rate as u64).to_string();
    vec![
        with_principal(&entry.name, entry.principal.as_deref().unwrap_or_default()),
        bytes(entry.produced_bytes),
        records(entry.produced_records),
        bytes(entry.fetched_bytes),
        records(entry.fetched_records),
    ]
}

fn request_row(request: &NotableRequest) -> Vec<String> {
    let elapsed = (UNIX_EPOCH + Duration::from_millis(request.at.0.unsigned_abs()))
        .elapsed()
        .unwrap_or_default();
    vec![
        age(elapsed.as_millis().try_into().ok()),
        request.count.to_string(),
        request.broker_id.to_string(),
        format!("{} {}", request.operation, request.resource),
        with_principal(&request.client, &request.principal),
        request.error.as_deref().unwrap_or("slow").to_owned(),
        request.cause.clone(),
    ]
}

//! `trimaran broker can-stop`: shows what stopping some nodes would harm, and can wait until it is safe.

use std::time::Duration;

use clap::Args;
use tokio::time::Instant;
use trimaran_api::paths;
use trimaran_diagnosis::can_stop::{StopEffect, StopReport, StopState, StoppingNodes};
use trimaran_types::{BrokerId, ControllerId, KafkaError};

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, grouped, list, notice, table};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The most partitions in the table.
const ROWS_MAX: usize = 20;
const EXIT_CODE_UNSAFE: u8 = 1;
const EXIT_CODE_INVALID: u8 = 2;
pub(super) const EXIT_CODE_UNKNOWN: u8 = 3;
const EXIT_CODE_UNAVOIDABLE: u8 = 4;

/// Arguments of `trimaran broker can-stop`.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 safe, 1 unsafe for now, 2 invalid arguments, 3 unknown (no broker or no \
     quorum responds), 4 unavoidable (too few replicas or controllers, so waiting cannot help)."
)]
pub(crate) struct CanStopArguments {
    /// The brokers that would stop together. A combined node counts with both roles.
    #[arg(
        value_name = "ID",
        value_delimiter = ',',
        required_unless_present = "controllers"
    )]
    brokers: Vec<u32>,
    /// A controller that would stop; may be repeated.
    #[arg(long = "controller", value_name = "ID", value_delimiter = ',')]
    controllers: Vec<u64>,
    /// Wait until the stop is safe, or until only unavoidable harm is left.
    #[arg(long)]
    wait: bool,
    /// The longest time to wait.
    #[arg(long, value_name = "DURATION", default_value = "10m", requires = "wait",
          value_parser = crate::units::parse_duration)]
    timeout: Duration,
}

impl CanStopArguments {
    pub(super) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let nodes = StoppingNodes {
            brokers: self.brokers.into_iter().map(BrokerId).collect(),
            controllers: self.controllers.into_iter().map(ControllerId).collect(),
        };
        let started = Instant::now();
        let mut printed = String::new();
        let mut server = 0;
        let report = loop {
            let report = fetch_from_any_server(connection, &mut server, &nodes).await?;
            if !self.wait || !report.state.may_improve() || started.elapsed() >= self.timeout {
                break report;
            }
            if report.summary != printed {
                let notes: String = report
                    .notes
                    .iter()
                    .flat_map(|note| ["; ", note.as_str()])
                    .collect();
                notice(&format!("waiting: {}{notes}", report.summary));
                printed = report.summary;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        // A closed output counts as success, so its error must not replace an unsafe verdict.
        let written = printer.result(&report, format_report);
        Err(Failure::verdict(match report.state {
            StopState::Safe => return written,
            StopState::Unsafe => EXIT_CODE_UNSAFE,
            StopState::Unknown => EXIT_CODE_UNKNOWN,
            StopState::Unavoidable => EXIT_CODE_UNAVOIDABLE,
        }))
    }
}

/// Tries the servers in turn from the index `server`, because one that is cut off from the controllers responds
/// with an unknown state. Leaves `server` at the one that has responded last.
async fn fetch_from_any_server(
    connection: &Connection,
    server: &mut usize,
    nodes: &StoppingNodes,
) -> Result<StopReport> {
    let mut report = fetch_report(&connection.starting_at(*server), nodes).await?;
    for _ in 1..connection.addresses().len() {
        if report.state != StopState::Unknown {
            break;
        }
        *server += 1;
        report = fetch_report(&connection.starting_at(*server), nodes).await?;
    }
    Ok(report)
}

/// Fetches the report. A failure that may pass by itself becomes a report with an unknown state.
async fn fetch_report(connection: &Connection, nodes: &StoppingNodes) -> Result<StopReport> {
    match connection
        .get_optional(paths::CAN_STOP, &nodes.to_query())
        .await
    {
        Ok(Some(report)) => Ok(report),
        Ok(None) => Err(
            Failure::failed("the server runs a release without this check")
                .try_next("trimaran health --wait")
                .with_exit_code(EXIT_CODE_UNKNOWN),
        ),
        Err(failure) if failure.has_kafka_error(KafkaError::InvalidRequest) => Err(failure
            .try_next(
                "trimaran broker list, or trimaran quorum for the ids that --controller takes",
            )
            .with_exit_code(EXIT_CODE_INVALID)),
        Err(failure) if failure.is_permanent() => Err(failure.with_exit_code(EXIT_CODE_UNKNOWN)),
        Err(failure) => Ok(StopReport::unknown(
            nodes.clone(),
            failure.message().to_owned(),
        )),
    }
}

fn format_report(report: &StopReport) -> String {
    let state = match report.state {
        StopState::Safe => "SAFE",
        StopState::Unsafe => "UNSAFE",
        StopState::Unavoidable => "UNAVOIDABLE",
        StopState::Unknown => "UNKNOWN",
    };
    let mut lines = vec![format!("{state}: {}", report.summary)];
    lines.extend(report.notes.iter().map(|note| format!("  {note}")));
    let quorum = report.quorum.iter().map(|risk| {
        vec![
            "the quorum".to_owned(),
            "lost".to_owned(),
            list(&risk.remaining),
            risk.required.to_string(),
            list(&risk.waiting_for),
        ]
    });
    let partitions = report.partitions.iter().take(ROWS_MAX).map(|risk| {
        let effect = match risk.effect {
            StopEffect::Offline => "offline",
            StopEffect::BelowMinIsr => "below min.insync.replicas",
        };
        vec![
            format!("{}-{}", risk.topic, risk.partition),
            effect.to_owned(),
            list(&risk.remaining),
            risk.required.to_string(),
            list(&risk.waiting_for),
        ]
    });
    let rows: Vec<Vec<String>> = quorum.chain(partitions).collect();
    if !rows.is_empty() {
        let header = [
            "AFFECTED",
            "EFFECT",
            "REMAINING-IDS",
            "MINIMUM",
            "WAITING-FOR-IDS",
        ];
        lines.push(format!("\n{}", table(&header, rows)));
    }
    let total = report.partitions_offline + report.partitions_below_min_isr;
    if total > ROWS_MAX {
        lines.push(format!(
            "and {} more; --json lists {}",
            grouped(total - ROWS_MAX),
            grouped(report.partitions.len())
        ));
    }
    if report.state == StopState::Unavoidable {
        lines.push("\nWaiting cannot help. Stop fewer nodes, add replicas or controllers, or accept the outage.".to_owned());
    }
    lines.join("\n")
}

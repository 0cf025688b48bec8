//! `trimaran broker`: lists, drains and unregisters brokers, and checks whether nodes can stop.

mod can_stop;
mod drain;
mod log_dirs;

use clap::Subcommand;
use reqwest::Method;
use serde_json::json;
use trimaran_api::controller::{
    BrokerState, BrokerStatus, BrokersResponse, RemoveBrokerRequest, RemoveBrokerResponse,
};
use trimaran_api::paths;
use trimaran_types::BrokerId;

use crate::connection::{Connection, ConnectionOptions};
use crate::failure::Result;
use crate::output::{Printer, age, table};

/// The `broker` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum BrokerCommand {
    /// List every registered broker with its state and the reason for it.
    #[command(visible_alias = "ls")]
    List,
    /// Check whether brokers and controllers can stop without harm to partitions or the quorum.
    CanStop(can_stop::CanStopArguments),
    /// Move all replicas off a broker and stop assigning new ones, so that it can be removed.
    Drain {
        /// The broker's id.
        #[arg(value_name = "N")]
        broker: u32,
        /// Cancel a drain: stop the reassignments off the broker and let it receive new partitions
        /// again.
        #[arg(long)]
        cancel: bool,
    },
    /// Show a broker's log directories.
    Dirs(log_dirs::DirsArguments),
    /// Move a replica to another log directory of its broker, while it stays online.
    Move(log_dirs::MoveArguments),
    /// Unregister a broker that was drained and stopped.
    Remove {
        /// The broker's id.
        #[arg(value_name = "N")]
        broker: u32,
    },
}

impl BrokerCommand {
    /// Connects to the cluster. For `can-stop`, a failure must not pass for a verdict.
    pub(crate) fn connect(&self, options: &ConnectionOptions) -> Result<Connection> {
        options.connect().map_err(|failure| match self {
            Self::CanStop(_) => failure.with_exit_code(can_stop::EXIT_CODE_UNKNOWN),
            _ => failure,
        })
    }

    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        match self {
            Self::List => printer.result(&fetch_brokers(connection).await?, format_brokers),
            Self::Drain { broker, cancel } if cancel => {
                let mut cancelled = drain::cancel(connection, BrokerId(broker)).await?;
                let report = json!({ "cancelled": broker, "stay": cancelled.moves });
                printer.result(&report, |_| match cancelled.was_draining {
                    true => format!(
                        "broker {broker} is no longer cordoned; {} reassignments were cancelled",
                        cancelled.moves
                    ),
                    false => format!(
                        "broker {broker} was not being drained; any reassignments off it continue"
                    ),
                })?;
                let last = cancelled.failed.pop();
                for failure in cancelled.failed {
                    failure.report(printer.format());
                }
                last.map_or(Ok(()), Err)
            }
            Self::Drain { broker, .. } => {
                let moved = drain::drain(connection, BrokerId(broker)).await?;
                drain::check_kept_logs(connection, BrokerId(broker)).await?;
                let drained = json!({ "drained": broker, "moved": moved });
                printer.result(&drained, |_| {
                    format!(
                        "broker {broker} has no replicas any more ({moved} partitions have moved), and \
                         gets no new ones\nStop it, then: trimaran broker remove {broker}"
                    )
                })
            }
            Self::CanStop(arguments) => arguments.run(connection, printer).await,
            Self::Dirs(dirs) => dirs.run(connection, printer).await,
            Self::Move(arguments) => arguments.run(connection, printer).await,
            Self::Remove { broker } => {
                let request = RemoveBrokerRequest {
                    broker_id: BrokerId(broker),
                };
                let response: RemoveBrokerResponse = connection
                    .send_mutation(Method::POST, paths::BROKER_REMOVE, Some(&request))
                    .await?;
                printer.result(&response, |remaining| {
                    let remaining = crate::output::list(&remaining.brokers);
                    format!("broker {broker} has left the cluster; remaining brokers: {remaining}")
                })
            }
        }
    }
}

/// Fetches the status of every registered broker.
pub(crate) async fn fetch_brokers(connection: &Connection) -> Result<BrokersResponse> {
    connection.get(paths::BROKERS, &[]).await
}

/// Formats the brokers as a table.
pub(crate) fn format_brokers(response: &BrokersResponse) -> String {
    let rows = response
        .brokers
        .iter()
        .map(|broker| {
            vec![
                format!("broker-{}", broker.broker_id),
                format_state(broker),
                broker.leaders.to_string(),
                format!("{}/{}", broker.in_sync, broker.replicas),
                age(broker.last_contact_ms),
                broker.broker_epoch.to_string(),
                broker.rack.clone().unwrap_or_else(|| "-".to_owned()),
                broker.client_address.clone(),
                broker.reason.clone(),
            ]
        })
        .collect();
    let header = [
        "NODE",
        "STATE",
        "LEADS",
        "IN-SYNC",
        "HEARTBEAT",
        "EPOCH",
        "RACK",
        "CLIENTS",
        "REASON",
    ];
    table(&header, rows)
}

fn format_state(broker: &BrokerStatus) -> String {
    let state = match broker.state {
        BrokerState::Fenced => "fenced",
        BrokerState::Active => "active",
        BrokerState::ControlledShutdown => "shutting down",
    };
    let drain_suffix = match (broker.drained, broker.cordoned) {
        (true, _) => ", drained",
        (false, true) => ", cordoned",
        (false, false) => "",
    };
    let metadata_suffix = match broker.metadata_problem {
        Some(_) => ", not following",
        None => "",
    };
    format!("{state}{drain_suffix}{metadata_suffix}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fenced_broker_row_shows_the_reason() {
        let response: BrokersResponse = serde_json::from_value(serde_json::json!({ "brokers": [{
            "broker_id": 2, "broker_epoch": 17, "state": "fenced",
            "reason": "connection-refused", "client_address": "127.0.0.1:8083",
            "inter_node_address": "127.0.0.1:8086", "rack": null, "leaders": 0, "replicas": 6,
            "in_sync": 0, "last_contact_ms": 1200, "metadata_end": 40,
        }]}))
        .unwrap();
        let text = format_brokers(&response);
        assert!(
            text.contains("broker-2  fenced  0      0/6      1.2s ago   17"),
            "{text}"
        );
        assert!(text.ends_with("connection-refused"), "{text}");
    }

    #[test]
    fn state_distinguishes_cordoned_from_drained() {
        let state = |cordoned: bool, drained: bool| {
            let broker = serde_json::from_value::<BrokerStatus>(serde_json::json!({
                "broker_id": 2, "broker_epoch": 17, "state": "active", "reason": "caught-up",
                "client_address": "h:1", "inter_node_address": "h:2", "rack": null, "leaders": 0,
                "cordoned": cordoned, "drained": drained, "replicas": 0, "in_sync": 0,
                "last_contact_ms": 1, "metadata_end": 40,
            }));
            super::format_state(&broker.unwrap())
        };
        assert_eq!(state(false, false), "active");
        assert_eq!(state(true, false), "active, cordoned");
        assert_eq!(state(true, true), "active, drained");
    }
}

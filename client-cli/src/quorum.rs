//! `trimaran quorum`: inspects and changes the controller quorum, modelled on Kafka's
//! `kafka-metadata-quorum`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use reqwest::Method;
use serde::Serialize;
use trimaran_api::controller::{
    AddControllerRequest, QuorumChange, QuorumStatus, RemoveControllerRequest,
    TransferLeadershipRequest, VoterRole,
};
use trimaran_api::paths;
use trimaran_diagnosis::QuorumHealth;
use trimaran_types::ControllerId;

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::node_program::NodeProgram;
use crate::output::{OutputFormat, Printer, age, list, table};

/// Arguments of `trimaran quorum`.
#[derive(Debug, Args)]
pub(crate) struct QuorumArguments {
    #[command(subcommand)]
    command: Option<QuorumCommand>,
}

/// The `quorum` subcommands. The default is `status`.
#[derive(Debug, Subcommand)]
enum QuorumCommand {
    /// Show the leader, follower lag, and how many more failures the quorum tolerates.
    Status,
    /// Transfer the leadership to another controller, such as before the leader's machine is restarted.
    Transfer {
        /// The new leader. Default: the controller with the longest log.
        #[arg(long, value_name = "N")]
        to: Option<u64>,
    },
    /// Add a running controller to the quorum as a voter.
    Add {
        /// The controller's id and listener address.
        #[arg(value_name = "N@HOST:PORT", value_parser = parse_voter)]
        voter: AddControllerRequest,
    },
    /// Remove a controller from the quorum; stop it afterwards.
    Remove {
        /// The controller's id.
        #[arg(value_name = "N")]
        controller: u64,
    },
    /// Recover after a majority of the controllers, or all of them, are permanently lost. Shows the data
    /// loss and prompts for confirmation.
    Recover(RecoverArguments),
}

/// Arguments passed on to `trimaran-controller recover`, the only program that reads a controller's
/// directory.
#[derive(Debug, Args)]
struct RecoverArguments {
    /// The metadata.log.dir of a stopped controller on this machine. With --image, it may be empty.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// The directory of a stopped broker or of another controller, or a file from 'trimaran metadata save'. May be
    /// repeated; the most recent metadata is used.
    #[arg(long = "image", value_name = "LOG_DIR")]
    images: Vec<PathBuf>,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    /// Only show what would be lost.
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
}

impl RecoverArguments {
    /// Runs `trimaran-controller recover` and propagates its exit code.
    fn run(self, format: OutputFormat) -> Result {
        let mut command = NodeProgram::Controller.command()?;
        command.arg("recover").arg(self.directory);
        for image in self.images {
            command.arg("--image").arg(image);
        }
        let flags = [
            ("--yes", self.yes),
            ("--dry-run", self.dry_run),
            ("--json", format == OutputFormat::Json),
        ];
        command.args(
            flags
                .iter()
                .filter(|(_, is_set)| *is_set)
                .map(|(flag, _)| flag),
        );
        let exit_status = command
            .status()
            .map_err(|error| Failure::failed(format!("cannot run trimaran-controller: {error}")))?;
        match exit_status.code() {
            Some(0) => Ok(()),
            code => Err(Failure::verdict(
                code.and_then(|it| u8::try_from(it).ok()).unwrap_or(1),
            )),
        }
    }
}

fn parse_voter(text: &str) -> Result<AddControllerRequest, String> {
    let expected = || "expected an id and an address, such as 4@controller-4:9093".to_owned();
    let (id, address) = text.split_once('@').ok_or_else(expected)?;
    let (host, port) = address.rsplit_once(':').ok_or_else(expected)?;
    if host.is_empty() || port.parse::<u16>().is_err() {
        return Err(expected());
    }
    Ok(AddControllerRequest {
        controller_id: ControllerId(id.parse().map_err(|_| expected())?),
        address: address.to_owned(),
    })
}

/// How long a standby controller may take to obtain the active controller's view.
const ACTIVE_VIEW_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// Returns the active controller's view of the quorum, or another controller's if none is active.
pub(crate) async fn fetch_status(connection: &Connection) -> Result<QuorumStatus> {
    let status: QuorumStatus = connection.get(paths::QUORUM, &[]).await?;
    if status
        .leader_id
        .is_none_or(|leader| leader == status.observed_by)
    {
        return Ok(status);
    }
    let (name, value) = paths::ACTIVE_VIEW;
    let active = connection.try_once(|http, base| {
        let url = format!("{base}{}?{name}={value}", paths::QUORUM);
        http.get(url).timeout(ACTIVE_VIEW_TIMEOUT)
    });
    Ok(active.await.unwrap_or(status))
}

impl QuorumArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let changed: QuorumChange = match self.command {
            None | Some(QuorumCommand::Status) => {
                let status = fetch_status(connection).await?;
                return printer.result(&status, format_status);
            }
            Some(QuorumCommand::Recover(recover)) => return recover.run(printer.format()),
            Some(QuorumCommand::Transfer { to }) => {
                let request = TransferLeadershipRequest {
                    to: to.map(ControllerId),
                };
                send_quorum_change(connection, paths::QUORUM_TRANSFER, &request).await?
            }
            Some(QuorumCommand::Add { voter }) => {
                send_quorum_change(connection, paths::QUORUM_ADD, &voter).await?
            }
            Some(QuorumCommand::Remove { controller }) => {
                let request = RemoveControllerRequest {
                    controller_id: ControllerId(controller),
                };
                send_quorum_change(connection, paths::QUORUM_REMOVE, &request).await?
            }
        };
        printer.result(&changed, |changed| {
            let leader = changed.leader_id.map_or_else(
                || "no controller yet".to_owned(),
                |id| format!("controller {id}"),
            );
            format!("voters {}, led by {leader}", list(&changed.voters))
        })
    }
}

async fn send_quorum_change<B: Serialize + Sync>(
    connection: &Connection,
    path: &str,
    request: &B,
) -> Result<QuorumChange> {
    let changed = connection
        .send_mutation(Method::POST, path, Some(request))
        .await;
    changed.map_err(|failure: Failure| failure.try_next("trimaran quorum"))
}

/// Formats the quorum status as a summary, a verdict and a table of voters.
pub(crate) fn format_status(status: &QuorumStatus) -> String {
    let number = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |n| n.to_string());
    let lag_max = status.voters.iter().filter_map(|voter| voter.lag).max();
    let summary_fields = [
        ("ClusterId:", status.cluster_id.to_string()),
        (
            "LeaderId:",
            status
                .leader_id
                .map_or_else(|| "none".to_owned(), |id| id.to_string()),
        ),
        ("LeaderEpoch:", status.leader_epoch.to_string()),
        ("HighWatermark:", status.high_watermark.to_string()),
        ("MaxFollowerLag:", number(lag_max)),
        ("LogStart:", status.log_start.to_string()),
        ("AppliedIndex:", number(status.applied_index)),
        ("SnapshotIndex:", number(status.snapshot_index)),
        ("ObservedBy:", format!("controller-{}", status.observed_by)),
    ];
    let rows = status
        .voters
        .iter()
        .map(|voter| {
            vec![
                format!("controller-{}", voter.controller_id),
                role(voter.role).to_owned(),
                number(voter.log_end),
                number(voter.lag),
                age(voter.last_contact_ms),
                voter.address.clone(),
                voter.directory_id.to_string(),
            ]
        })
        .collect();
    let mut text = String::new();
    for (name, value) in summary_fields {
        text.push_str(&format!("{name:<16}{value}\n"));
    }
    text.push_str(&verdict(status));
    text.push_str("\n\n");
    let header = [
        "NODE",
        "ROLE",
        "LOG-END",
        "LAG",
        "LAST-CONTACT",
        "ADDRESS",
        "DIRECTORY",
    ];
    text.push_str(&table(&header, rows));
    text
}

/// Summarises in one line whether the quorum works and how many more failures it tolerates. Only
/// the leader's view includes counts.
fn verdict(status: &QuorumStatus) -> String {
    let QuorumHealth {
        voters,
        majority,
        alive,
        catching_up,
        tolerated_failures,
        ..
    } = QuorumHealth::from_status(status);
    let Some(leader) = status.leader_id else {
        return format!(
            "Verdict:        NO QUORUM: no leader is known; {majority} of {voters} controllers must \
             run and reach each other"
        );
    };
    if leader != status.observed_by {
        return format!(
            "Verdict:        led by controller-{leader}; run the command again for the leader's \
             view"
        );
    }
    let disk_faults = status.voters.iter().filter_map(|voter| {
        let fault = voter.disk_fault.as_ref()?;
        Some(format!(
            "\nDisk fault:     controller-{}: {fault}",
            voter.controller_id
        ))
    });
    let disk_faults: String = disk_faults.collect();
    let condition = if alive == voters && catching_up == 0 && disk_faults.is_empty() {
        "HEALTHY"
    } else {
        "DEGRADED"
    };
    let s = if tolerated_failures == 1 { "" } else { "s" };
    format!(
        "Verdict:        {condition}: {alive} of {voters} voters reachable, tolerates {tolerated_failures} \
         more failure{s}{disk_faults}"
    )
}

const fn role(role: VoterRole) -> &'static str {
    match role {
        VoterRole::Leader => "leader",
        VoterRole::Follower => "follower",
        VoterRole::Candidate => "candidate",
        VoterRole::Learner => "learner",
        VoterRole::Unknown => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(leader: Option<u32>, contacts: [Option<u64>; 3]) -> QuorumStatus {
        let voters: Vec<serde_json::Value> = contacts
            .iter()
            .zip(1_u32..)
            .map(|(contact, id)| {
                serde_json::json!({
                    "controller_id": id,
                    "directory_id": "AAAAAAAAAAAAAAAAAAAAAQ",
                    "address": format!("127.0.0.1:{}", 9092 + id),
                    "role": if leader == Some(id) { "leader" } else { "follower" },
                    "log_end": 214, "lag": 0, "last_contact_ms": contact,
                })
            })
            .collect();
        serde_json::from_value(serde_json::json!({
            "cluster_id": "AAAAAAAAAAAAAAAAAAAAAg", "observed_by": 1, "leader_id": leader,
            "leader_epoch": 3, "high_watermark": 214, "applied_index": 213,
            "snapshot_index": null, "log_start": 0, "voters": voters,
        }))
        .unwrap()
    }

    #[test]
    fn verdict_reports_remaining_fault_tolerance() {
        let healthy = format_status(&status(Some(1), [None, Some(43), Some(51)]));
        assert!(healthy.contains("HEALTHY: 3 of 3 voters reachable, tolerates 1 more failure\n"));
        assert!(
            healthy.contains("controller-2  follower  214      0    43ms ago"),
            "{healthy}"
        );
        let degraded = format_status(&status(Some(1), [None, Some(43), Some(9_000)]));
        assert!(degraded.contains("DEGRADED: 2 of 3 voters reachable, tolerates 0 more failures"));
        assert!(format_status(&status(None, [None, None, None])).contains("NO QUORUM"));
        assert!(
            format_status(&status(Some(2), [None, None, None])).contains("led by controller-2")
        );
    }
}

//! The active controller's checks of the voters, for `trimaran health`.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use futures_util::future::join_all;
use trimaran_api::controller::{BootstrapStatus, QuorumStatus, VoterStatus};
use trimaran_api::paths;
use trimaran_api::problems::{Problem, RECOVER_FROM_BROKERS, Severity, kinds};
use trimaran_api::rpc::Request;
use trimaran_diagnosis::QuorumHealth;
use trimaran_types::ControllerId;

use super::maintenance::report;
use crate::config::{CONTROLLER_SUBDIRECTORY, controller_name, pinning_headers};
use crate::http::Node;
use crate::raft::{COPY_REPORT_MS, Stranger, active_strangers, outdated_address, quorum_status};

const TICK: Duration = Duration::from_secs(1);
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of ticks after which a voter must have an entry that was committed.
const CATCH_UP_TICKS: usize = 3;

/// Reports the controllers that cannot take part in the quorum, until the future is dropped.
pub(super) async fn watch_voters(node: &Node) {
    let mut committed_ends = VecDeque::new();
    loop {
        tokio::time::sleep(TICK).await;
        let quorum = quorum_status(&node.raft);
        committed_ends.push_back(quorum.high_watermark);
        if committed_ends.len() > CATCH_UP_TICKS {
            *node.settled_end.lock() = committed_ends.pop_front();
        }
        let mut problems = unlisted_controllers(node, &quorum).await;
        for voter in &quorum.voters {
            let id = voter.controller_id;
            if id != quorum.observed_by
                && let Some(status) = status_of_other_directory(node, voter).await
            {
                let add = format!("trimaran quorum add {id}@{}", voter.address);
                // If its file lists no other voter, it has founded a cluster of its own.
                let remedy = match status.cluster_id {
                    None => format!("trimaran quorum remove {id} && {add}"),
                    Some(_) => format!(
                        "run trimaran quorum remove {id}, {}",
                        restart_as_new_member(node, &quorum, id, &add)
                    ),
                };
                problems.push(problem(
                    Severity::Degraded,
                    format!("controller {id} cannot rejoin the quorum"),
                    "its disk was replaced or emptied, so it has lost its votes",
                    remedy,
                ));
            }
        }
        let unrecorded_move = |voter| of_unrecorded_move(node, voter);
        problems.extend(quorum.voters.iter().filter_map(unrecorded_move));
        let strangers = active_strangers(&node.raft);
        problems.extend(strangers.iter().filter_map(|it| of_stranger(it, &quorum)));
        problems.extend(of_broker_copies(node));
        problems.extend(node.raft.diverged_members().into_iter().map(of_diverged));
        report(node, &[kinds::MISSING_VOTER, kinds::COPIED_NODE], problems);
    }
}

fn problem(severity: Severity, summary: String, cause: &str, remedy: String) -> Problem {
    Problem {
        kind: kinds::MISSING_VOTER.to_owned(),
        severity,
        summary,
        cause: cause.to_owned(),
        remedy,
        partitions: 0,
    }
}

fn of_diverged(id: u64) -> Problem {
    problem(
        Severity::Critical,
        format!("controller {id} has metadata that the other controllers have lost"),
        "they run with older copies of their disks, so it has stopped. Its directory may have the only copy of \
         acknowledged changes: do not empty it, and do not remove the controller unless you give those up",
        format!("{RECOVER_FROM_BROKERS}   (with one --image for each broker and controller)"),
    )
}

/// Describes a voter that takes part from an address that the log lacks.
fn of_unrecorded_move(node: &Node, voter: &VoterStatus) -> Option<Problem> {
    let (id, address) = (voter.controller_id, &voter.address);
    let outdated = outdated_address(&node.raft, id.0)?;
    Some(problem(
        Severity::Note,
        format!("controller {id} has moved to {address}"),
        &format!(
            "an election has found it there, but a controller that restarts will look for it at {outdated}"
        ),
        format!("trimaran quorum add {id}@{address}"),
    ))
}

/// Describes the configured controllers that are not voters, unless others have taken their places.
async fn unlisted_controllers(node: &Node, quorum: &QuorumStatus) -> Vec<Problem> {
    let configured = &node.config.voters;
    let is_voter = |id| quorum.voters.iter().any(|it| it.controller_id == id);
    // The file of a replacement lists itself besides an odd number of voters, one of which has left since.
    let has_vacancy =
        quorum.voters.len() + usize::from(configured.len().is_multiple_of(2)) < configured.len();
    let unlisted = configured
        .iter()
        .filter(|it| has_vacancy && !is_voter(it.controller_id));
    let problems = unlisted.map(|it| async move {
        let (id, address) = (it.controller_id, &it.address);
        let status = bootstrap_status(node, id, address).await;
        let add = format!("trimaran quorum add {id}@{address}");
        let remedy = match status.is_some_and(|it| it.cluster_id == Some(quorum.cluster_id)) {
            true => add,
            false => restart_as_new_member(node, quorum, id, &add),
        };
        problem(
            Severity::Note,
            format!("controller {id} is configured, but is not in the quorum"),
            "controller.quorum.voters lists it, and it was removed or never added",
            remedy,
        )
    });
    join_all(problems).await
}

/// Returns the steps after which the command `add` succeeds for a controller that has another log.
fn restart_as_new_member(
    node: &Node,
    quorum: &QuorumStatus,
    id: ControllerId,
    add: &str,
) -> String {
    format!(
        "start controller {id} without its old metadata log and with controller.quorum.voters={}, then: \
         {add}   (or with its new address in both; on a node that is also a broker, remove only the \
         subdirectory {CONTROLLER_SUBDIRECTORY})",
        present_voters(node, quorum)
    )
}

/// Returns the voters and the configured controllers as `controller.quorum.voters` lists them, at their present addresses.
fn present_voters(node: &Node, quorum: &QuorumStatus) -> String {
    let configured = node.config.voters.iter();
    let configured = configured.map(|it| (it.controller_id, &it.address));
    let voters = quorum.voters.iter();
    let voters = voters.map(|it| (it.controller_id, &it.address));
    let addresses = BTreeMap::from_iter(configured.chain(voters)).into_iter();
    let entries = addresses.map(|(id, address)| format!("{id}@{address}"));
    entries.collect::<Vec<_>>().join(",")
}

/// Describes a copy that was rejected. It has stopped by itself, so the cluster is healthy.
fn of_copy(node: &str, place: &str) -> Problem {
    Problem {
        kind: kinds::COPIED_NODE.to_owned(),
        ..problem(
            Severity::Note,
            format!("a copy of {node} was started on {place}, and was rejected"),
            "it has the same directory as the running node. If that node started while this one was stopped, the \
             rejected one may be the original, and may have the only copy of acknowledged data",
            "find out which one is the original, and keep only that one; then empty the copy's directories".to_owned(),
        )
    }
}

fn of_broker_copies(node: &Node) -> Vec<Problem> {
    let (now, copies) = (node.raft.clock().now(), node.broker_copies.lock());
    let recent = copies
        .rejected()
        .filter(|(_, it)| now.ms_since(it.since) <= COPY_REPORT_MS);
    recent
        .map(|(id, it)| of_copy(&format!("broker {id}"), &it.address))
        .collect()
}

/// Describes a copy of a voter, or a voter that has moved.
fn of_stranger(stranger: &Stranger, quorum: &QuorumStatus) -> Option<Problem> {
    let id = stranger.controller_id;
    let voter = quorum.voters.iter().find(|it| it.controller_id == id)?;
    if stranger.is_copy {
        let host = stranger
            .host
            .map_or_else(|| "another machine".to_owned(), |it| it.to_string());
        return Some(of_copy(&format!("controller {id}"), &host));
    }
    let address = stranger.address.as_ref()?;
    (!QuorumHealth::from_status(quorum).is_alive(voter)).then(|| {
        problem(
            Severity::Degraded,
            format!("controller {id} has moved to {address}"),
            &format!("the quorum still looks for it at {}", voter.address),
            format!("trimaran quorum add {id}@{address}"),
        )
    })
}

/// Returns the status of the process at a silent voter's address, if it has another directory.
async fn status_of_other_directory(node: &Node, voter: &VoterStatus) -> Option<BootstrapStatus> {
    if voter
        .last_contact_ms
        .is_some_and(|ms| Duration::from_millis(ms) < QUERY_TIMEOUT)
    {
        return None;
    }
    let status = bootstrap_status(node, voter.controller_id, &voter.address).await;
    status.filter(|it| it.directory_id != voter.directory_id)
}

/// Returns the status of controller `id`, if it responds at `address`.
async fn bootstrap_status(node: &Node, id: ControllerId, address: &str) -> Option<BootstrapStatus> {
    let request = Request::get(paths::BOOTSTRAP)
        .headers(pinning_headers(&node.connector, controller_name(id.0)))
        .timeout(QUERY_TIMEOUT);
    let status: BootstrapStatus = request.call(&node.connector, address).await.ok()?;
    (status.controller_id == id).then_some(status)
}

//! Transfers Raft leadership to another controller, at shutdown or on request.

use std::time::Duration;

use futures_util::future::join_all;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::rpc::Request;
use trimaran_api::{ApiError, paths};
use trimaran_types::KafkaError;

use super::node::RaftNode;
use super::probe::is_refused;
use crate::config::{controller_name, pinning_headers};

/// How long a leader waits for another to take over.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// Interval between checks for reachable voters.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Interval between queries of the voter that should take over.
const SUCCESSOR_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The reason why a leadership transfer failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LeadershipTransferError {
    /// This controller is not the leader.
    #[error("this controller is not the leader")]
    NotLeader,
    /// No other voter is reachable.
    #[error("no other controller is reachable")]
    NoReachableVoter,
    /// The requested controller cannot become leader.
    #[error("controller {0} is not a voter, or is unreachable")]
    TargetUnavailable(u64),
    /// The target did not become leader in time.
    #[error("controller {0} did not take over in time")]
    TimedOut(u64),
    /// Raft has stopped.
    #[error("raft has stopped: {0}")]
    Stopped(String),
}

impl From<LeadershipTransferError> for ApiError {
    fn from(error: LeadershipTransferError) -> Self {
        let kind = match error {
            LeadershipTransferError::NotLeader | LeadershipTransferError::Stopped(_) => {
                KafkaError::NotController
            }
            LeadershipTransferError::TimedOut(_) => KafkaError::RequestTimedOut,
            LeadershipTransferError::NoReachableVoter
            | LeadershipTransferError::TargetUnavailable(_) => KafkaError::InvalidRequest,
        };
        Self::kafka(kind, error.to_string())
    }
}

/// Transfers leadership to `requested`, or by default to the recently reachable voter with the
/// longest log. Returns the target's id.
///
/// # Errors
/// Fails if there is no eligible target, or if it does not take over in time.
pub(crate) async fn transfer_leadership(
    node: &RaftNode,
    requested: Option<u64>,
) -> Result<u64, LeadershipTransferError> {
    let target = choose_successor(node, requested)?;
    let term = node.leadership().term;
    tracing::info!(target, "transferring leadership");
    if let Err(error) = node.handle().trigger().transfer_leader(target).await {
        return Err(LeadershipTransferError::Stopped(error.to_string()));
    }
    let mut leadership = node.watch_leadership();
    let transferred =
        leadership.wait_for(|leadership| !leadership.is_leader && leadership.leader.is_some());
    tokio::select! {
        result = tokio::time::timeout(TRANSFER_TIMEOUT, transferred) => match result {
            Ok(_) => Ok(target),
            Err(_) => Err(LeadershipTransferError::TimedOut(target)),
        },
        () = wait_until_leading(node, target, term) => Ok(target),
        () = wait_until_peers_have_stopped(node) => Err(LeadershipTransferError::NoReachableVoter),
    }
}

fn choose_successor(
    node: &RaftNode,
    requested: Option<u64>,
) -> Result<u64, LeadershipTransferError> {
    if !node.is_leader() {
        return Err(LeadershipTransferError::NotLeader);
    }
    let metrics = node.handle().metrics().borrow_watched().clone();
    let own_id = metrics.id;
    if requested == Some(own_id) {
        return Err(LeadershipTransferError::TargetUnavailable(own_id));
    }
    let voters: Vec<u64> = metrics
        .membership_config
        .voter_ids()
        .filter(|id| *id != own_id)
        .collect();
    let timeout = node.election_timeout();
    let heartbeat_times = metrics.heartbeat.unwrap_or_default();
    let is_reachable = |id: &u64| {
        heartbeat_times
            .get(id)
            .and_then(Option::as_ref)
            .is_some_and(|last_heartbeat| last_heartbeat.elapsed() <= timeout)
    };
    let eligible = metrics.replication.unwrap_or_default().into_iter();
    let mut eligible = eligible.filter(|(id, _)| voters.contains(id) && is_reachable(id));
    match requested {
        Some(requested) => eligible
            .any(|(id, _)| id == requested)
            .then_some(requested)
            .ok_or(LeadershipTransferError::TargetUnavailable(requested)),
        None => eligible
            .max_by_key(|(_, matching)| *matching)
            .map(|(id, _)| id)
            .ok_or(LeadershipTransferError::NoReachableVoter),
    }
}

/// Returns once `target` reports that it leads in a term after `term`. Raft normally shows that before the first query.
async fn wait_until_leading(node: &RaftNode, target: u64, term: u64) {
    loop {
        tokio::time::sleep(SUCCESSOR_POLL_INTERVAL).await;
        let Some(address) = node.address_of(target) else {
            continue;
        };
        let request = Request::get(paths::QUORUM)
            .headers(pinning_headers(node.connector(), controller_name(target)))
            .timeout(TRANSFER_TIMEOUT);
        let status = request
            .call::<QuorumStatus>(node.connector(), &address)
            .await;
        if status.is_ok_and(|status| node.note_successor(term, &status)) {
            return;
        }
    }
}

/// Returns once all other voters refuse connections, as when the whole quorum is shutting down. A voter
/// that is slow to accept one may still take over.
async fn wait_until_peers_have_stopped(node: &RaftNode) {
    let own_id = node.identity().controller_id.0;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let peers = node.voter_ids().into_iter().filter(|id| *id != own_id);
        let addresses: Vec<_> = peers.filter_map(|id| node.address_of(id)).collect();
        let probes = addresses.iter().map(|it| is_refused(node.connector(), it));
        if !join_all(probes).await.contains(&false) {
            return;
        }
    }
}

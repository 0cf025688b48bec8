//! [`watch_leader`]: lets a follower detect the death of its leader immediately, and replace it.
//!
//! The follower holds open a streaming response that the leader never ends. If the stream breaks
//! and the leader's port refuses connections, the process has died, and waiting for the election
//! timeout would only prolong the outage. Raft's rules still determine the winner, and the election
//! timeout still covers a hung leader or a network partition.
//!
//! Two followers that campaign in the same term split the vote, which costs an election timeout.
//! The followers therefore campaign in order: longest log first (no voter grants a vote to a
//! shorter log), then lowest id. After a failed attempt, its own or another's, a follower
//! recomputes the order, because entries that were in flight may have changed it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;
use tokio_util::sync::CancellationToken;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::paths;
use trimaran_api::rpc::Request;

use super::envelope::PRESENCE_PATH;
use super::node::RaftNode;
use super::probe::is_refused;
use crate::config::{controller_name, pinning_headers};

/// The delay before reconnecting to the leader.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// The timeout for the leader's response headers.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Watches the current leader until `stop` is cancelled.
pub(crate) async fn watch_leader(node: Arc<RaftNode>, stop: CancellationToken) {
    tokio::select! {
        () = watch(&node) => {}
        () = stop.cancelled() => {}
    }
}

async fn watch(node: &RaftNode) {
    let mut leadership = node.watch_leadership();
    loop {
        let followed = *leadership.borrow_and_update();
        let Some(leader) = followed.leader.filter(|_| !followed.is_leader) else {
            if leadership.changed().await.is_err() {
                return;
            }
            continue;
        };
        // A follower of a new quorum learns its leader before the membership.
        let mut metrics = node.handle().server_metrics();
        metrics.borrow_and_update();
        let Some(address) = node.directory_of(leader).and(node.address_of(leader)) else {
            drop(tokio::time::timeout(RETRY_DELAY, metrics.changed()).await);
            continue;
        };
        let was_open = tokio::select! {
            was_open = hold_presence_stream(node, leader, &address) => was_open,
            changed = leadership.changed() => {
                if changed.is_err() {
                    return;
                }
                continue;
            }
        };
        // A leader that this node never reached may be a stale id in Raft's state. In that case,
        // leave the election to the other followers.
        if was_open && is_refused(node.connector(), &address).await {
            stand_for_election(node, leader).await;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Holds the leader's presence stream open until it ends. Returns false if the stream never opened.
async fn hold_presence_stream(node: &RaftNode, leader: u64, address: &str) -> bool {
    let Some(directory) = node.directory_of(leader) else {
        return false;
    };
    let request = Request::get(PRESENCE_PATH)
        .headers(node.identity().headers_to(leader, directory))
        .exchange(node.connector(), address);
    let Ok(Ok(response)) = tokio::time::timeout(RESPONSE_TIMEOUT, request).await else {
        return false;
    };
    if !response.status().is_success() {
        return false;
    }
    let mut lines = response.into_body();
    while let Some(Ok(_)) = lines.next().await {}
    true
}

/// The delay between consecutive candidates, and the time that a candidate waits for votes.
const CANDIDACY_STAGGER: Duration = Duration::from_millis(100);
/// The timeout for querying a voter's log end. A voter that does not respond is left out of the
/// order.
const LOG_END_QUERY_TIMEOUT: Duration = Duration::from_millis(50);
/// The maximum number of rounds before the follower falls back to the election timeout.
const ROUNDS_MAX: usize = 6;

/// A voter that may campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Candidate {
    id: u64,
    /// First unwritten index of its log.
    log_end: u64,
}

/// Campaigns to replace `dead_leader` after a delay that depends on this voter's rank, unless
/// another voter becomes leader first.
async fn stand_for_election(node: &RaftNode, dead_leader: u64) {
    for _ in 0..ROUNDS_MAX {
        let metrics = node.handle().metrics().borrow_watched().clone();
        let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
        if node.is_non_voter() {
            return;
        }
        let own = Candidate {
            id: metrics.id,
            log_end: metrics.last_log_index.map_or(0, |last| last + 1),
        };
        let others = voters
            .into_iter()
            .filter(|id| *id != own.id && *id != dead_leader)
            .map(|id| query_candidate(node, id));
        let others: Vec<Candidate> = join_all(others).await.into_iter().flatten().collect();
        let leadership_before = node.leadership();
        if wait_for_new_leader(
            node,
            dead_leader,
            CANDIDACY_STAGGER * candidate_rank(own, &others),
        )
        .await
        {
            return;
        }
        if node.leadership() != leadership_before {
            // Another voter is campaigning; give it time to win.
            continue;
        }
        tracing::warn!(
            leader = dead_leader,
            log_end = own.log_end,
            "the leader's process is gone; standing for election"
        );
        let request = TransferLeaderRequest::new(metrics.vote, own.id, None);
        match node.handle().handle_transfer_leader(request).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::info!(%error, "not standing for election"),
            Err(error) => {
                tracing::warn!(%error, "cannot stand for election");
                return;
            }
        }
        if wait_for_new_leader(node, dead_leader, CANDIDACY_STAGGER).await {
            return;
        }
    }
}

/// Returns the number of candidates that campaign before `own`.
fn candidate_rank(own: Candidate, others: &[Candidate]) -> u32 {
    let is_before = |other: &&Candidate| {
        other.log_end > own.log_end || (other.log_end == own.log_end && other.id < own.id)
    };
    u32::try_from(others.iter().filter(is_before).count()).unwrap_or(u32::MAX)
}

/// Queries voter `id` for its log end. Returns `None` if it does not respond in time.
async fn query_candidate(node: &RaftNode, id: u64) -> Option<Candidate> {
    let address = node.address_of(id)?;
    let request = Request::get(paths::QUORUM)
        .headers(pinning_headers(node.connector(), controller_name(id)))
        .timeout(LOG_END_QUERY_TIMEOUT);
    let status: QuorumStatus = request.call(node.connector(), &address).await.ok()?;
    let voter_status = status
        .voters
        .iter()
        .find(|voter| voter.controller_id.0 == id && status.observed_by.0 == id)?;
    Some(Candidate {
        id,
        log_end: voter_status.log_end?,
    })
}

/// Returns whether a voter other than `dead_leader` becomes leader within `timeout`.
async fn wait_for_new_leader(node: &RaftNode, dead_leader: u64, timeout: Duration) -> bool {
    let mut leadership = node.watch_leadership();
    let elected = leadership.wait_for(|leadership| {
        leadership
            .leader
            .is_some_and(|leader| leader != dead_leader)
    });
    // The channel closes only when the node stops, so there is no need to campaign then.
    tokio::time::timeout(timeout, elected).await.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn candidates_rank_by_longest_log_then_lowest_id() {
        let voter = |id, log_end| Candidate { id, log_end };
        assert_eq!(candidate_rank(voter(1, 10), &[voter(2, 10)]), 0);
        assert_eq!(candidate_rank(voter(2, 10), &[voter(1, 10)]), 1);
        // If the order used only ids, voter 1 would use up a term that only voter 2 can win.
        assert_eq!(candidate_rank(voter(1, 9), &[voter(2, 10)]), 1);
        assert_eq!(candidate_rank(voter(2, 10), &[voter(1, 9)]), 0);
        assert_eq!(
            candidate_rank(voter(4, 9), &[voter(1, 10), voter(2, 9), voter(5, 9)]),
            2
        );
        assert_eq!(candidate_rank(voter(7, 0), &[]), 0);
    }
}

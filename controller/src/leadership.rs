//! [`Leadership`]: this controller's role in the Raft group, published to its other tasks.

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::watch;

use crate::type_config::Raft;

/// The current leader and term, as known to this controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Leadership {
    /// The raft term of the vote.
    pub term: u64,
    /// The id of the current leader, which may be this controller.
    pub leader: Option<u64>,
    /// Whether this controller is the leader.
    pub is_leader: bool,
    /// Whether this controller is a candidate.
    pub is_candidate: bool,
}

/// Publishes leadership changes until Raft stops or all receivers are dropped.
pub(crate) async fn publish_leadership(raft: Raft, leadership: watch::Sender<Leadership>) {
    let mut metrics = raft.server_metrics();
    loop {
        let latest = {
            let metrics = metrics.borrow_watched();
            Leadership {
                term: metrics.vote.leader_id.term,
                leader: metrics.current_leader,
                is_leader: metrics.state == ServerState::Leader
                    && metrics.current_leader == Some(metrics.id),
                is_candidate: metrics.state == ServerState::Candidate,
            }
        };
        leadership.send_if_modified(|current| {
            let is_new = *current != latest;
            *current = latest;
            is_new
        });
        tokio::select! {
            changed = metrics.changed() => if changed.is_err() { break },
            () = leadership.closed() => break,
        }
    }
    leadership.send_replace(Leadership::default());
}

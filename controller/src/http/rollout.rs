//! [`CatchUp`]: whether this controller has had the committed log once since its start, for
//! `/readyz?probe=rollout`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::raft::AppendEntriesRequest;

use super::app::Node;
use crate::raft::TypeConfig;

/// Interval between checks until the controller has caught up.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The progress of a starting controller.
#[derive(Debug, Default)]
pub(super) struct CatchUp {
    /// The first uncommitted index that a leader has reported to this process, or 0 if none has.
    leader_commit_end: AtomicU64,
    is_complete: AtomicBool,
}

impl CatchUp {
    pub(super) fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Relaxed)
    }

    /// Records the commit index of a leader whose append Raft has accepted.
    pub(super) fn record_leader_commit(&self, commit_end: u64) {
        self.leader_commit_end
            .fetch_max(commit_end, Ordering::Relaxed);
    }

    /// Checks the node until it has caught up or stops. A task does this instead of the request
    /// handler, so that the result does not depend on when the requests arrive.
    pub(super) async fn watch(self: Arc<Self>, node: Arc<Node>) {
        let stopping = node.raft.stopping();
        loop {
            // The target is read before the pause. On a busy cluster, the latest commit index may
            // always be ahead of the applied one.
            let target = self.leader_commit_end.load(Ordering::Relaxed);
            tokio::select! {
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
                () = stopping.cancelled() => return,
            }
            let has_log = node.proposer.active_term().is_some()
                || (target > 0 && node.raft.published().applied_end() >= target);
            if has_log && !node.raft.is_non_voter() {
                self.is_complete.store(true, Ordering::Relaxed);
                return;
            }
        }
    }
}

/// Returns the first uncommitted index according to `append`, or 0 if its leader does not know it. A
/// new leader knows it only once it has committed an entry of its own term.
pub(super) fn commit_end(append: &AppendEntriesRequest<TypeConfig>) -> u64 {
    append
        .leader_commit
        .filter(|commit| commit.leader_id.term == append.vote.leader_id.term)
        .map_or(0, |commit| commit.index.saturating_add(1))
}

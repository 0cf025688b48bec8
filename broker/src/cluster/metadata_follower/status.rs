//! [`FeedStatus`]: the status of the metadata follower, for readiness checks and metrics.

use trimaran_types::ClusterId;

/// The status of the metadata follower.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FeedStatus {
    /// The cluster whose log is followed, or `None` before the first response.
    pub cluster_id: Option<ClusterId>,
    /// The first index that the most recently responding controller had not applied.
    pub applied_end: u64,
    /// Whether the follower has replayed everything that was committed at its first response since
    /// start-up.
    pub is_caught_up: bool,
    /// Set if the quorum has adopted a different history than the one that this process has served
    /// from. It is never cleared: the local replicas derive from the old history, and only a
    /// restart can set aside the logs that the new one does not list.
    pub diverged_history: Option<String>,
    /// Why the feed is currently failing, if it is.
    pub problem: Option<String>,
}

impl FeedStatus {
    /// Returns why the broker is not following the metadata log, or `None` if it is.
    pub fn current_problem(&self) -> Option<&str> {
        self.diverged_history.as_deref().or(self.problem.as_deref())
    }
}

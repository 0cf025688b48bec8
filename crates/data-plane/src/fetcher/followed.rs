//! [`FollowedPartitions`]: passes added and removed partitions to a fetch loop.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::sync::Notify;
use trimaran_types::{LeaderEpoch, TopicIdPartition};

use crate::partition::PartitionHandle;

/// Changes that the loop has not seen yet: `Some` to follow a partition in that epoch, `None` to
/// stop.
pub(super) type Changes = BTreeMap<TopicIdPartition, Option<(PartitionHandle, LeaderEpoch)>>;

/// Pending changes to the partitions followed on one leader. `Assignments` produces them and the
/// fetch loop consumes them.
#[derive(Debug, Default)]
pub(super) struct FollowedPartitions {
    changes: Mutex<Changes>,
    additions: Notify,
    has_responded: AtomicBool,
}

impl FollowedPartitions {
    pub(super) fn insert(&self, handle: PartitionHandle, epoch: LeaderEpoch) {
        self.changes
            .lock()
            .insert(handle.id(), Some((handle, epoch)));
        self.additions.notify_one();
    }

    /// Removes the partition from the next request. The current long poll is not interrupted.
    pub(super) fn remove(&self, partition: TopicIdPartition) {
        self.changes.lock().insert(partition, None);
    }

    /// Returns and clears the pending changes.
    pub(super) fn take_changes(&self) -> Changes {
        let _ = self.additions.notified().now_or_never();
        std::mem::take(&mut self.changes.lock())
    }

    /// Records that the leader has responded to a fetch.
    pub(super) fn leader_responded(&self) {
        self.has_responded.store(true, Ordering::Relaxed);
    }

    /// Whether the leader has responded to a fetch since the last call.
    pub(super) fn take_has_responded(&self) -> bool {
        self.has_responded.swap(false, Ordering::Relaxed)
    }

    /// Returns whether no changes are pending.
    pub(super) fn has_no_changes(&self) -> bool {
        self.changes.lock().is_empty()
    }

    /// Waits until a partition is added. An addition made before the call wakes it once.
    pub(super) async fn wait_for_addition(&self) {
        self.additions.notified().await;
    }
}

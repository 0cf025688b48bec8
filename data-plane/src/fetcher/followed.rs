//! [`FollowedPartitions`]: what one loop is to fetch, as the metadata wants it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::sync::Notify;
use trimaran_types::{LeaderEpoch, TopicIdPartition};

use crate::partition::PartitionHandle;

/// What differs from what the loop knows: the partition as it is to be followed now, or not any more.
pub(super) type Changes = BTreeMap<TopicIdPartition, Option<(PartitionHandle, LeaderEpoch)>>;

/// Changes of the partitions of one leader. Made by the assignments, taken up by the loop.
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

    /// The loop finds out before its next question; what it is waiting for may go on.
    pub(super) fn remove(&self, partition: TopicIdPartition) {
        self.changes.lock().insert(partition, None);
    }

    /// Takes what has changed since the last call.
    pub(super) fn take(&self) -> Changes {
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

    /// Whether there is nothing to take.
    pub(super) fn is_settled(&self) -> bool {
        self.changes.lock().is_empty()
    }

    /// Waits for something new to follow. What came before the call counts, once.
    pub(super) async fn additions(&self) {
        self.additions.notified().await;
    }
}

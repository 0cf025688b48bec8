//! Sends the ISR proposals of local leaders to the controllers, and returns the responses.
//!
//! The broker has one request in flight, which batches the proposals of many partitions. It is
//! retried until it gets a response, and until then the leaders must assume that it may have taken
//! effect (KIP-497). The queue holds at most one proposal per partition.

mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use trimaran_replication::leader::IsrProposal;
use trimaran_types::TopicIdPartition;

pub use worker::IsrWorker;

/// The queue of ISR proposals. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct IsrChanges(Arc<Pending>);

#[derive(Debug, Default)]
struct Pending {
    proposals: Mutex<BTreeMap<TopicIdPartition, IsrProposal>>,
    notify: Notify,
}

impl IsrChanges {
    /// Creates an empty queue.
    pub fn new() -> Self {
        Self::default()
    }

    /// Queues `proposal`, replacing any queued proposal of the partition.
    pub fn propose(&self, partition: TopicIdPartition, proposal: IsrProposal) {
        self.0.proposals.lock().insert(partition, proposal);
        self.0.notify.notify_one();
    }

    /// Removes the partition's unsent proposal because its leader epoch has ended.
    pub fn withdraw(&self, partition: TopicIdPartition) {
        self.0.proposals.lock().remove(&partition);
    }

    /// Takes up to `count_max` proposals.
    fn take(&self, count_max: usize) -> BTreeMap<TopicIdPartition, IsrProposal> {
        let mut pending = self.0.proposals.lock();
        let split_key = pending.keys().nth(count_max).copied();
        let remaining = split_key
            .map(|key| pending.split_off(&key))
            .unwrap_or_default();
        let batch = std::mem::replace(&mut *pending, remaining);
        if !pending.is_empty() {
            self.0.notify.notify_one();
        }
        batch
    }

    /// Requeues proposals that could not be sent, unless the partition has a newer one.
    fn requeue(&self, proposals: BTreeMap<TopicIdPartition, IsrProposal>) {
        let mut pending = self.0.proposals.lock();
        for (partition, proposal) in proposals {
            pending.entry(partition).or_insert(proposal);
        }
        self.0.notify.notify_one();
    }

    async fn wait_for_proposals(&self) {
        self.0.notify.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use trimaran_replication::leader::IsrChange;
    use trimaran_types::{BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId};

    use super::*;

    fn id(partition: u32) -> TopicIdPartition {
        let topic_id = TopicId::from_uuid(uuid::Uuid::from_u128(1));
        TopicIdPartition {
            topic_id,
            partition: PartitionIndex(partition),
        }
    }

    fn proposal(partition_epoch: i32) -> IsrProposal {
        IsrProposal {
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(partition_epoch),
            members: Vec::new(),
            change: IsrChange::Expand(BrokerId(2)),
        }
    }

    #[tokio::test]
    async fn proposals_are_taken_in_bounded_rounds_and_newer_ones_win() {
        let changes = IsrChanges::new();
        for partition in 0..5 {
            changes.propose(id(partition), proposal(1));
        }
        changes.withdraw(id(4));
        changes.wait_for_proposals().await;
        let first = changes.take(3);
        assert_eq!(
            first.keys().copied().collect::<Vec<_>>(),
            [id(0), id(1), id(2)]
        );
        // The remaining proposal triggers another notification.
        changes.wait_for_proposals().await;
        changes.propose(id(1), proposal(2));
        changes.requeue(first);
        let second = changes.take(10);
        let epochs: Vec<i32> = second
            .values()
            .map(|queued| queued.partition_epoch.0)
            .collect();
        assert_eq!(epochs, [1, 2, 1, 1]);
        assert!(changes.take(10).is_empty());
    }
}

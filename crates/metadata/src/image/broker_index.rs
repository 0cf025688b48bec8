//! [`BrokerIndex`]: the partitions of each broker, and their numbers.
//!
//! Invariant: the index is a function of the live partitions, so it has no empty entries.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use trimaran_types::{BrokerId, DirectoryId, TopicIdPartition};

use super::PartitionState;

/// The numbers of partitions in which a broker has each role.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReplicaCounts {
    /// The partitions that it leads.
    pub leaders: usize,
    /// The partitions that have a replica on it.
    pub replicas: usize,
    /// The partitions whose ISR contains it.
    pub in_sync: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct HostedReplicas {
    partitions: OrdSet<TopicIdPartition>,
    leaders: usize,
    in_sync: usize,
    by_directory: BTreeMap<DirectoryId, usize>,
}

/// The replicas of the live topics, by broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct BrokerIndex(OrdMap<BrokerId, Arc<HostedReplicas>>);

impl BrokerIndex {
    /// Records a partition's change from `old` to `new`, where `None` means that it does not exist.
    pub(super) fn update(
        &mut self,
        id: TopicIdPartition,
        old: Option<&PartitionState>,
        new: Option<&PartitionState>,
    ) {
        if let Some(new) = new {
            self.add(id, new, old.map_or(&[], |old| &old.replicas));
        }
        if let Some(old) = old {
            self.subtract(id, old, new.map_or(&[], |new| &new.replicas));
        }
    }

    /// Counts the replicas of `state`. The brokers in `listed` have the partition already.
    fn add(&mut self, id: TopicIdPartition, state: &PartitionState, listed: &[BrokerId]) {
        for (broker, directory) in state.replicas.iter().zip(&state.directories) {
            let hosted = Arc::make_mut(self.0.entry(*broker).or_default());
            hosted.leaders += usize::from(state.leader == Some(*broker));
            hosted.in_sync += usize::from(state.isr.contains(broker));
            *hosted.by_directory.entry(*directory).or_default() += 1;
            if !listed.contains(broker) {
                hosted.partitions.insert(id);
            }
        }
    }

    /// Reverts [`Self::add`]. The brokers in `staying` keep the partition.
    fn subtract(&mut self, id: TopicIdPartition, state: &PartitionState, staying: &[BrokerId]) {
        for (broker, directory) in state.replicas.iter().zip(&state.directories) {
            let hosted = Arc::make_mut(self.0.entry(*broker).or_default());
            hosted.leaders -= usize::from(state.leader == Some(*broker));
            hosted.in_sync -= usize::from(state.isr.contains(broker));
            let in_directory = hosted.by_directory.entry(*directory).or_default();
            *in_directory -= 1;
            if *in_directory == 0 {
                hosted.by_directory.remove(directory);
            }
            if !staying.contains(broker) {
                hosted.partitions.remove(&id);
            }
            if hosted.partitions.is_empty() {
                self.0.remove(broker);
            }
        }
    }

    /// Iterates over the partitions that have a replica on `broker`, in order.
    pub(super) fn partitions(&self, broker: BrokerId) -> impl Iterator<Item = TopicIdPartition> {
        let hosted = self.0.get(&broker).into_iter();
        hosted.flat_map(|hosted| hosted.partitions.iter().copied())
    }

    pub(super) fn counts(&self, broker: BrokerId) -> ReplicaCounts {
        let counts = self.0.get(&broker).map(|hosted| ReplicaCounts {
            leaders: hosted.leaders,
            replicas: hosted.partitions.len(),
            in_sync: hosted.in_sync,
        });
        counts.unwrap_or_default()
    }

    pub(super) fn replicas_in(&self, broker: BrokerId, directory: DirectoryId) -> usize {
        let hosted = self.0.get(&broker);
        let count = hosted.and_then(|hosted| hosted.by_directory.get(&directory));
        count.copied().unwrap_or(0)
    }
}

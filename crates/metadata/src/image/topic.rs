//! [`TopicImage`]: one topic and its partitions.

use std::sync::Arc;

use imbl::OrdMap;
use serde::Serialize;
use trimaran_types::{LeaderEpoch, PartitionIndex, ProducerId, TopicId, TopicName};

use super::{MIN_INSYNC_REPLICAS_DEFAULT, PartitionState};
use crate::record::{DeferredMarker, RemotePartition, RemoteState, TopicGrowth};

/// One topic and its partitions, numbered from 0 without a gap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TopicImage {
    /// The topic's unique id.
    pub topic_id: TopicId,
    /// The topic's name.
    pub name: TopicName,
    /// Whether the default of `min.insync.replicas` is Kafka's 1.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_kafka_min_isr: bool,
    /// Whether an unfinished restore keeps clients, retention and compaction away from it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_closed: bool,
    /// The topic in another cluster that it has stopped following, or follows since a reversal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<Arc<crate::record::TopicOrigin>>,
    partitions: OrdMap<PartitionIndex, Arc<PartitionState>>,
    #[serde(skip)]
    deferred_markers: OrdMap<MarkerKey, DeferredMarker>,
    #[serde(skip_serializing_if = "OrdMap::is_empty")]
    remote_partitions: OrdMap<PartitionIndex, RemoteState>,
}

/// A partition, a leader epoch, a coordinator epoch and a producer.
type MarkerKey = (PartitionIndex, LeaderEpoch, i32, ProducerId);

const fn marker_key(marker: &DeferredMarker) -> MarkerKey {
    (
        marker.partition.partition,
        marker.leader_epoch,
        marker.coordinator_epoch,
        marker.producer_id,
    )
}

impl TopicImage {
    pub(crate) fn new(topic_id: TopicId, name: TopicName) -> Self {
        Self {
            topic_id,
            name,
            has_kafka_min_isr: false,
            is_closed: false,
            origin: None,
            partitions: OrdMap::new(),
            deferred_markers: OrdMap::new(),
            remote_partitions: OrdMap::new(),
        }
    }

    /// Returns the value of `min.insync.replicas` that applies if no layer of the settings has one.
    pub fn default_min_insync_replicas(&self) -> usize {
        let replicas = self.partitions().map(|(_, state)| state.settled_replicas());
        let most = replicas.max().unwrap_or(1);
        self.uncapped_default_min_isr().min(most)
    }

    pub(super) const fn uncapped_default_min_isr(&self) -> usize {
        match self.has_kafka_min_isr {
            true => 1,
            false => MIN_INSYNC_REPLICAS_DEFAULT,
        }
    }

    /// Returns the origin of the partition's manifest in the bucket, if it has one.
    pub fn remote_state(&self, partition: PartitionIndex) -> Option<RemoteState> {
        self.remote_partitions.get(&partition).copied()
    }

    /// Returns whether any partition has a manifest in the bucket.
    pub fn has_remote_partitions(&self) -> bool {
        !self.remote_partitions.is_empty()
    }

    pub(crate) fn set_remote_state(&mut self, record: &RemotePartition) {
        let partition = record.partition.partition;
        match record.state {
            Some(state) => self.remote_partitions.insert(partition, state),
            None => self.remote_partitions.remove(&partition),
        };
    }

    /// Returns the state of `partition`, if it exists.
    pub fn partition(&self, partition: PartitionIndex) -> Option<&PartitionState> {
        self.partitions.get(&partition).map(Arc::as_ref)
    }

    /// Iterates over the partitions in index order.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionIndex, &PartitionState)> {
        self.partitions
            .iter()
            .map(|(index, state)| (*index, state.as_ref()))
    }

    /// Returns the number of partitions.
    pub fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    /// Iterates over the additions of partitions from `metadata.version` 11 on, newest first.
    pub fn growths(&self) -> impl Iterator<Item = TopicGrowth> {
        let growth_to = |count: u32| {
            let last = self.partition(PartitionIndex(count.checked_sub(1)?))?;
            last.history.growth.as_deref().copied()
        };
        let newest = u32::try_from(self.partition_count())
            .ok()
            .and_then(growth_to);
        std::iter::successors(newest, move |growth| growth_to(growth.from))
    }

    /// Iterates over the markers that a partition's leader must write, oldest first.
    pub fn deferred_markers(
        &self,
        partition: PartitionIndex,
    ) -> impl Iterator<Item = &DeferredMarker> {
        let from = self
            .deferred_markers
            .range((partition, LeaderEpoch(-1), 0, ProducerId(0))..);
        from.take_while(move |(key, _)| key.0 == partition)
            .map(|(_, marker)| marker)
    }

    /// Returns whether the producer's transaction at the time of the deletion already has its
    /// marker. The producer's later transactions cannot have written to the deleted partition.
    pub fn has_deferred_marker(&self, marker: &DeferredMarker) -> bool {
        self.deferred_markers.contains_key(&marker_key(marker))
    }

    pub(crate) fn defer_marker(&mut self, marker: DeferredMarker) {
        self.deferred_markers
            .entry(marker_key(&marker))
            .or_insert(marker);
    }

    pub(crate) fn clear_deferred_markers(&mut self) {
        self.deferred_markers.clear();
    }

    pub(super) fn clear_partitions(&mut self) {
        self.partitions.clear();
    }

    pub(crate) const fn map(&self) -> &OrdMap<PartitionIndex, Arc<PartitionState>> {
        &self.partitions
    }

    pub(crate) fn set_partition(&mut self, partition: PartitionIndex, state: PartitionState) {
        self.partitions.insert(partition, Arc::new(state));
    }
}

//! [`PartitionRef`], and queries over the partitions of an image.
//!
//! A query for one broker visits only its replicas. The others visit every partition, which takes
//! milliseconds for 100,000, so they never run on the data path.

use trimaran_types::{BrokerId, DirectoryId, PartitionIndex, TopicIdPartition};

use super::{MetadataImage, PartitionState, ReplicaCounts, TopicImage};

/// A reference to a partition and its topic in an image.
#[derive(Debug, Clone, Copy)]
pub struct PartitionRef<'a> {
    /// The partition's topic.
    pub topic: &'a TopicImage,
    /// The partition's index in its topic.
    pub partition: PartitionIndex,
    /// The partition's state.
    pub state: &'a PartitionState,
}

impl PartitionRef<'_> {
    /// Returns the topic id and the partition index.
    pub const fn id(&self) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: self.topic.topic_id,
            partition: self.partition,
        }
    }
}

impl MetadataImage {
    /// Looks up a partition and its topic.
    pub fn partition_ref(&self, id: TopicIdPartition) -> Option<PartitionRef<'_>> {
        let topic = self.topics.get(id.topic_id)?;
        Some(PartitionRef {
            topic,
            partition: id.partition,
            state: topic.partition(id.partition)?,
        })
    }

    /// Iterates over all partitions in order of topic id and partition index. O(partitions).
    pub fn partitions(&self) -> impl Iterator<Item = PartitionRef<'_>> {
        self.topics.map().values().flat_map(|topic| {
            let topic = topic.as_ref();
            topic
                .partitions()
                .map(move |(partition, state)| PartitionRef {
                    topic,
                    partition,
                    state,
                })
        })
    }

    /// Iterates over the partitions that have a replica on `broker`, in the same order. O(its replicas).
    pub fn partitions_hosted_on(&self, broker: BrokerId) -> impl Iterator<Item = PartitionRef<'_>> {
        let mut previous: Option<&TopicImage> = None;
        self.topics
            .by_broker()
            .partitions(broker)
            .filter_map(move |id| {
                let same_topic = previous.filter(|topic| topic.topic_id == id.topic_id);
                let topic = same_topic.or_else(|| self.topics.get(id.topic_id))?;
                previous = Some(topic);
                Some(PartitionRef {
                    topic,
                    partition: id.partition,
                    state: topic.partition(id.partition)?,
                })
            })
    }

    /// Returns how many partitions `broker` hosts, leads, and is in sync for.
    pub fn replica_counts(&self, broker: BrokerId) -> ReplicaCounts {
        self.topics.by_broker().counts(broker)
    }

    /// Returns the number of replicas of `broker` that are recorded in `directory`.
    pub fn replicas_in_directory(&self, broker: BrokerId, directory: DirectoryId) -> usize {
        self.topics.by_broker().replicas_in(broker, directory)
    }

    /// Iterates over the partitions that `broker` leads. O(its replicas).
    pub fn partitions_led_by(&self, broker: BrokerId) -> impl Iterator<Item = PartitionRef<'_>> {
        self.partitions_hosted_on(broker)
            .filter(move |partition| partition.state.leader == Some(broker))
            .take(self.replica_counts(broker).leaders)
    }

    /// Iterates over the partitions whose ISR contains `broker`. O(its replicas).
    pub fn partitions_in_sync_on(
        &self,
        broker: BrokerId,
    ) -> impl Iterator<Item = PartitionRef<'_>> {
        self.partitions_hosted_on(broker)
            .filter(move |partition| partition.state.isr.contains(&broker))
    }

    /// Iterates over the partitions that have no leader. O(partitions).
    pub fn leaderless_partitions(&self) -> impl Iterator<Item = PartitionRef<'_>> {
        self.partitions()
            .filter(|partition| partition.state.leader.is_none())
    }
}

//! [`PartitionRef`], and queries over all partitions of an image.
//!
//! Each query visits every partition at about 20 ns each, which takes milliseconds for 100,000
//! partitions. The queries run when a broker joins or leaves and for admin requests, never on the
//! data path.

use trimaran_types::{BrokerId, PartitionIndex, TopicIdPartition};

use super::{MetadataImage, PartitionState, TopicImage};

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

    /// Iterates over the partitions that have a replica on `broker`. O(partitions).
    pub fn partitions_hosted_on(&self, broker: BrokerId) -> impl Iterator<Item = PartitionRef<'_>> {
        self.partitions()
            .filter(move |partition| partition.state.replicas.contains(&broker))
    }

    /// Iterates over the partitions that `broker` leads. O(partitions).
    pub fn partitions_led_by(&self, broker: BrokerId) -> impl Iterator<Item = PartitionRef<'_>> {
        self.partitions()
            .filter(move |partition| partition.state.leader == Some(broker))
    }

    /// Iterates over the partitions whose ISR contains `broker`. O(partitions).
    pub fn partitions_in_sync_on(
        &self,
        broker: BrokerId,
    ) -> impl Iterator<Item = PartitionRef<'_>> {
        self.partitions()
            .filter(move |partition| partition.state.isr.contains(&broker))
    }

    /// Iterates over the partitions that have no leader. O(partitions).
    pub fn leaderless_partitions(&self) -> impl Iterator<Item = PartitionRef<'_>> {
        self.partitions()
            .filter(|partition| partition.state.leader.is_none())
    }
}

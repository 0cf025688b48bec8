//! How messages identify partitions by topic name and partition index.

use trimaran_metadata::{MetadataImage, PartitionState, TopicImage};
use trimaran_types::{KafkaError, PartitionIndex, TopicIdPartition, TopicName, TopicPartition};

use super::ResponseError;

/// Topic names, each with one value per partition.
pub(super) type PerTopic<T> = Vec<(String, Vec<T>)>;

/// A partition that exists in the metadata image.
pub(super) struct ResolvedPartition<'a> {
    pub(super) topic: &'a TopicImage,
    pub(super) index: PartitionIndex,
    pub(super) state: &'a PartitionState,
}

impl ResolvedPartition<'_> {
    pub(super) const fn id(&self) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: self.topic.topic_id,
            partition: self.index,
        }
    }

    /// Returns `topic-partition`, for use in messages.
    pub(super) fn name(&self) -> String {
        format!("{}-{}", self.topic.name, self.index)
    }
}

pub(super) fn resolve_partition<'a>(
    image: &'a MetadataImage,
    topic: &str,
    partition: i32,
) -> Result<ResolvedPartition<'a>, ResponseError> {
    let name = TopicName::new(topic).ok();
    let topic_image = name.and_then(|name| image.topics.by_name(&name));
    let resolved = topic_image.and_then(|topic| {
        let index = PartitionIndex(u32::try_from(partition).ok()?);
        let state = topic.partition(index)?;
        Some(ResolvedPartition {
            topic,
            index,
            state,
        })
    });
    resolved.ok_or_else(|| {
        let message = format!("there is no partition {topic}-{partition}");
        ResponseError::new(KafkaError::UnknownTopicOrPartition, message)
    })
}

/// Converts a partition index to its wire type. Every valid index fits.
pub(super) fn wire_partition_index(index: PartitionIndex) -> i32 {
    i32::try_from(index.0).unwrap_or(i32::MAX)
}

/// Converts a topic name and partition index from a request. Returns `None` if either is invalid.
pub(super) fn parse_partition(topic: &str, index: i32) -> Option<TopicPartition> {
    Some(TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex(u32::try_from(index).ok()?),
    })
}

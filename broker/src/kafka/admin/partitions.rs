//! Helpers for admin requests, which identify partitions by topic name and partition index.

use trimaran_metadata::{MetadataImage, PartitionState, TopicImage};
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, TopicIdPartition, TopicName};

use crate::kafka::metadata::wire_broker_id;
use crate::kafka::{ResponseError, Writer};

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

/// Converts the broker ids from a request, rejecting negative ones.
pub(super) fn parse_broker_ids(ids: &[i32]) -> Result<Vec<BrokerId>, ResponseError> {
    let broker = |id: &i32| {
        u32::try_from(*id).map(BrokerId).map_err(|_| {
            let message = format!("{id} is not a broker id");
            ResponseError::new(KafkaError::InvalidReplicaAssignment, message)
        })
    };
    ids.iter().map(broker).collect()
}

pub(super) fn write_brokers(reply: &mut Writer, ids: &[BrokerId]) {
    reply.array(ids, |reply, id| reply.i32(wire_broker_id(*id)));
}

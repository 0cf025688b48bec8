//! [`RequestedPartitions`]: the partitions of a request that commits or deletes offsets, and their results.

use std::collections::BTreeMap;

use trimaran_coordinator::{OffsetToCommit, RefusedOffset};
use trimaran_metadata::MetadataImage;
use trimaran_types::{KafkaError, Offset, TopicPartition};

use super::partition;
use crate::kafka::{Malformed, Reader, Writer, code};

/// Topic names with partition numbers, and a value for each partition.
pub(in crate::kafka) type ByTopic<T> = Vec<(String, Vec<(i32, T)>)>;

/// The partitions that the coordinator rejected individually, or the error for all of them.
pub(in crate::kafka) type Refusals = Result<Vec<RefusedOffset>, KafkaError>;

/// Offsets to commit. `has_epoch` where the leader's epoch stands beside each (KIP-320).
pub(in crate::kafka) fn read(
    body: &mut Reader,
    has_epoch: bool,
) -> Result<ByTopic<OffsetToCommit>, Malformed> {
    body.structs(|body| {
        let topic = body.string()?;
        Ok((topic, body.structs(|body| read_offset(body, has_epoch))?))
    })
}

fn read_offset(body: &mut Reader, has_epoch: bool) -> Result<(i32, OffsetToCommit), Malformed> {
    let (number, next) = (body.i32()?, Offset(body.i64()?));
    let leader_epoch = if has_epoch { body.i32()? } else { -1 };
    Ok((
        number,
        OffsetToCommit {
            next,
            leader_epoch: Some(leader_epoch).filter(|epoch| *epoch != -1),
            metadata: body.nullable_string()?.unwrap_or_default(),
        },
    ))
}

/// The partitions of a request, looked up in the metadata. As in Kafka, one that does not exist gets
/// `UNKNOWN_TOPIC_OR_PARTITION` whatever happens to the rest, and the coordinator never sees it.
pub(in crate::kafka) struct RequestedPartitions<'a, T> {
    topics: &'a ByTopic<T>,
    image: &'a MetadataImage,
}

impl<'a, T: Clone> RequestedPartitions<'a, T> {
    pub(in crate::kafka) const fn new(topics: &'a ByTopic<T>, image: &'a MetadataImage) -> Self {
        Self { topics, image }
    }

    fn find(&self, topic: &str, number: i32) -> Option<TopicPartition> {
        partition(topic, number).filter(|partition| self.image.id_of(partition).is_some())
    }

    /// The partitions that exist, with their values.
    pub(in crate::kafka) fn existing(&self) -> Vec<(TopicPartition, T)> {
        let existing = self.topics.iter().flat_map(|(topic, partitions)| {
            let of_topic = partitions.iter();
            of_topic.filter_map(|(number, value)| Some((self.find(topic, *number)?, value.clone())))
        });
        existing.collect()
    }

    /// Writes an error code for each partition. Topics without partitions are left out.
    pub(in crate::kafka) fn write_results(&self, reply: &mut Writer, refusals: &Refusals) {
        let rejected = refusals.iter().flatten();
        let errors: BTreeMap<_, _> = rejected.map(|it| (&it.partition, it.error)).collect();
        let result = |topic: &str, number| {
            let partition = self.find(topic, number);
            let partition = partition.ok_or(KafkaError::UnknownTopicOrPartition)?;
            refusals.as_ref().map_err(|error| *error)?;
            errors.get(&partition).map_or(Ok(()), |error| Err(*error))
        };
        let topics = self.topics.iter();
        let topics: Vec<_> = topics.filter(|(_, it)| !it.is_empty()).collect();
        reply.structs(topics, |reply, (topic, partitions)| {
            reply.string(topic);
            reply.structs(partitions, |reply, (number, _)| {
                reply.i32(*number);
                reply.i16(code(&result(topic, *number)));
            });
        });
    }
}

//! Converts the topics and offsets of the requests that commit and fetch offsets.

use trimaran_types::{Offset, TopicId};
use uuid::Uuid;

use crate::ops::groups::{OffsetToCommit, OffsetTopic};

/// Converts the fields of one partition's offset. A `leader_epoch` of -1 means unknown.
pub(super) fn offset_to_commit(
    offset: i64,
    leader_epoch: i32,
    metadata: Option<String>,
) -> OffsetToCommit {
    OffsetToCommit {
        next_offset: Offset(offset),
        leader_epoch: Some(leader_epoch).filter(|epoch| *epoch != -1),
        metadata: metadata.unwrap_or_default(),
    }
}

/// Returns the topic of a request, whose version has either the name or the id.
pub(super) fn offset_topic(is_by_id: bool, name: String, topic_id: Uuid) -> OffsetTopic {
    if is_by_id {
        OffsetTopic::Id(TopicId::from_uuid(topic_id))
    } else {
        OffsetTopic::Name(name)
    }
}

/// Returns the fields of a topic in a response. The version encodes only the one that is set.
pub(super) fn name_and_id(topic: OffsetTopic) -> (String, Uuid) {
    match topic {
        OffsetTopic::Name(name) => (name, Uuid::nil()),
        OffsetTopic::Id(id) => (String::new(), id.as_uuid()),
    }
}

// TRANSITION: remove the rest of this file when TxnOffsetCommit no longer uses it.
use std::collections::BTreeMap;

use trimaran_coordinator::RejectedOffset;
use trimaran_metadata::MetadataImage;
use trimaran_types::{KafkaError, TopicPartition};

use super::partitions::parse_partition;
use super::{DecodeError, Reader, Writer, error_code};

/// Topic names with partition indexes, and a value for each partition.
pub(super) type ByTopic<T> = Vec<(String, Vec<(i32, T)>)>;

/// The partitions that the coordinator rejected individually, or the error for all of them.
pub(super) type PartitionErrors = Result<Vec<RejectedOffset>, KafkaError>;

// TRANSITION: remove `read`, `read_offset` and `write_results` when no handler uses fields by position.
/// Reads the offsets to commit. `has_epoch` is set for versions that include a leader epoch with
/// each offset (KIP-320).
pub(super) fn read(
    body: &mut Reader,
    has_epoch: bool,
) -> Result<ByTopic<OffsetToCommit>, DecodeError> {
    body.structs(|body| {
        let topic = body.string()?;
        Ok((topic, body.structs(|body| read_offset(body, has_epoch))?))
    })
}

fn read_offset(body: &mut Reader, has_epoch: bool) -> Result<(i32, OffsetToCommit), DecodeError> {
    let (index, next_offset) = (body.i32()?, Offset(body.i64()?));
    let leader_epoch = if has_epoch { body.i32()? } else { -1 };
    Ok((
        index,
        OffsetToCommit {
            next_offset,
            leader_epoch: Some(leader_epoch).filter(|epoch| *epoch != -1),
            metadata: body.nullable_string()?.unwrap_or_default(),
        },
    ))
}

/// The partitions of a request, resolved against the metadata. As in Kafka, an unknown partition
/// always gets `UNKNOWN_TOPIC_OR_PARTITION`, regardless of other errors, and is not passed to the
/// coordinator.
pub(super) struct RequestedPartitions<'a, T> {
    topics: &'a ByTopic<T>,
    image: &'a MetadataImage,
}

impl<'a, T: Clone> RequestedPartitions<'a, T> {
    pub(super) const fn new(topics: &'a ByTopic<T>, image: &'a MetadataImage) -> Self {
        Self { topics, image }
    }

    fn find(&self, topic: &str, index: i32) -> Option<TopicPartition> {
        parse_partition(topic, index)
            .filter(|partition| self.image.resolve_partition_id(partition).is_some())
    }

    /// Returns the partitions that exist, with their values.
    pub(super) fn existing(&self) -> Vec<(TopicPartition, T)> {
        let existing = self.topics.iter().flat_map(|(topic, partitions)| {
            let topic_partitions = partitions.iter();
            topic_partitions
                .filter_map(|(index, value)| Some((self.find(topic, *index)?, value.clone())))
        });
        existing.collect()
    }

    /// Writes an error code for each partition. Topics without partitions are left out.
    pub(super) fn write_results(&self, reply: &mut Writer, partition_errors: &PartitionErrors) {
        let rejected = partition_errors.iter().flatten();
        let errors: BTreeMap<_, _> = rejected
            .map(|offset| (&offset.partition, offset.error))
            .collect();
        let result = |topic: &str, index| {
            let partition = self.find(topic, index);
            let partition = partition.ok_or(KafkaError::UnknownTopicOrPartition)?;
            partition_errors.as_ref().map_err(|error| *error)?;
            errors.get(&partition).map_or(Ok(()), |error| Err(*error))
        };
        let topics = self.topics.iter();
        let topics: Vec<_> = topics
            .filter(|(_, partitions)| !partitions.is_empty())
            .collect();
        reply.structs(topics, |reply, (topic, partitions)| {
            reply.string(topic);
            reply.structs(partitions, |reply, (index, _)| {
                reply.i32(*index);
                reply.i16(error_code(&result(topic, *index)));
            });
        });
    }
}

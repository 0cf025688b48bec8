//! The record of a committed offset: Kafka's `OffsetCommitKey` and `OffsetCommitValue`.
//!
//! ```text
//! key 1    group string, topic string, partition i32
//! value 4  offset i64, leader epoch i32, metadata compact string, committed at i64,
//!          tagged: 0 topic id
//! ```
//!
//! Value versions 0 to 3 can also be read. An offset with its own expiry time is written as version
//! 1, the only version with that field.

use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicName, TopicPartition};

use super::reader::{DecodeError, Reader};
use super::writer::Writer;
use crate::{CommittedOffset, GroupId};

const TOPIC_ID_TAG: u32 = 0;

pub(super) fn encode_key(group: &GroupId, partition: &TopicPartition) -> Vec<u8> {
    let mut writer = Writer::version(1);
    writer.string(group.as_str());
    writer.string(partition.topic.as_str());
    writer.u32(partition.partition.0);
    writer.finish()
}

pub(super) fn decode_key_partition(key: &mut Reader<'_>) -> Result<TopicPartition, DecodeError> {
    let topic = TopicName::new(key.string()?).map_err(|_| DecodeError::Field("topic"))?;
    let partition = u32::try_from(key.i32()?).map_err(|_| DecodeError::Field("partition"))?;
    Ok(TopicPartition {
        topic,
        partition: PartitionIndex(partition),
    })
}

pub(super) fn encode(offset: &CommittedOffset) -> Vec<u8> {
    if let Some(expires_at) = offset.expires_at {
        let mut writer = Writer::version(1);
        writer.i64(offset.next_offset.0);
        writer.string(&offset.metadata);
        writer.i64(offset.committed_at.0);
        writer.i64(expires_at.0);
        return writer.finish();
    }
    let mut writer = Writer::version(4);
    writer.i64(offset.next_offset.0);
    writer.i32(offset.leader_epoch.unwrap_or(-1));
    writer.compact_string(&offset.metadata);
    writer.i64(offset.committed_at.0);
    let topic_id = offset
        .topic_id
        .map(|id| (TOPIC_ID_TAG, id.as_uuid().as_bytes().to_vec()));
    writer.tagged_fields(topic_id.as_slice());
    writer.finish()
}

pub(super) fn decode(version: i16, value: &mut Reader<'_>) -> Result<CommittedOffset, DecodeError> {
    if !(0..=4).contains(&version) {
        return Err(DecodeError::Version(version));
    }
    let next_offset = Offset(value.i64()?);
    let leader_epoch = if version >= 3 {
        Some(value.i32()?)
    } else {
        None
    };
    let metadata = if version >= 4 {
        value.compact_string()?
    } else {
        value.string()?
    };
    let committed_at = Timestamp(value.i64()?);
    let expires_at = if version == 1 {
        Some(value.i64()?)
    } else {
        None
    };
    let mut topic_id = None;
    if version >= 4 {
        value.tagged_fields(|tag, mut field| {
            if tag == TOPIC_ID_TAG {
                topic_id = field.topic_id()?;
            }
            Ok(())
        })?;
    }
    Ok(CommittedOffset {
        next_offset,
        leader_epoch: leader_epoch.filter(|epoch| *epoch != -1),
        metadata: metadata.to_owned(),
        committed_at,
        expires_at: expires_at.filter(|at| *at >= 0).map(Timestamp),
        topic_id,
    })
}

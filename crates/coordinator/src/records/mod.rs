//! [`Record`]: the records of `__consumer_offsets`, in Kafka's format. The `transaction` module has those of `__transaction_state`.
//!
//! The first 16 bits of a key identify the record type, and those of a value its version. Both
//! formats are frozen, because Kafka's tools read these records and Trimaran reads records that
//! Kafka wrote.

mod classic_group;
mod consumer_group;
mod consumer_protocol;
mod offset;
mod reader;
pub(crate) mod share;
mod streams_group;
pub(crate) mod transaction;
mod writer;

#[cfg(test)]
mod records_test;
#[cfg(test)]
mod transaction_test;

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{Timestamp, TopicId, TopicIdPartition, TopicName, TopicPartition};

pub(crate) use self::classic_group::{ClassicGroupValue, ClassicMemberValue};
pub(crate) use self::consumer_protocol::{
    MemberSubscription, assignment_for, decode_assignment, encode_assignment, has_user_data,
};
use self::reader::{DecodeError, Reader};
pub(crate) use self::streams_group::StreamsPayload;
use crate::consumer::MemberMetadata;
use crate::reconcile::CurrentAssignment;
use crate::{CommittedOffset, EncodedRecord, GroupId, MemberId, SkippedRecord};

/// A set of partitions, sorted by topic id and index.
pub(crate) type Partitions = BTreeSet<TopicIdPartition>;

/// The subscribed topics of a group when its target assignment was last computed.
pub(crate) type SubscribedTopics = BTreeMap<TopicName, SubscribedTopic>;

/// A decoded record or tombstone of `__consumer_offsets`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    /// The group.
    pub(crate) group: GroupId,
    /// The rest of the key, and the value.
    pub(crate) payload: Payload,
}

/// A record's type, its key fields other than the group, and its value. A value of `None` is a
/// tombstone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Payload {
    /// A committed offset. Key versions 0 and 1.
    Offset(TopicPartition, Option<CommittedOffset>),
    /// The whole state of a classic group. Key version 2.
    Classic(Option<ClassicGroupValue>),
    /// The group epoch. Key version 3.
    Epoch(Option<GroupEpoch>),
    /// The subscribed topics. Key version 4.
    Topics(Option<SubscribedTopics>),
    /// A member's metadata and subscription. Key version 5.
    Member(MemberId, Option<MemberMetadata>),
    /// The epoch of the target assignment. Key version 6.
    TargetEpoch(Option<i32>),
    /// A member's target assignment. Key version 7.
    Target(MemberId, Option<Partitions>),
    /// A member's current assignment. Key version 8.
    Current(MemberId, Option<CurrentAssignment>),
    /// A record of a streams group. Key versions 17 and 19 to 23.
    Streams(StreamsPayload),
}

/// A group's epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GroupEpoch {
    /// Incremented by every change that requires a new target assignment.
    pub(crate) epoch: i32,
    /// When the group became empty, if it has no members.
    pub(crate) empty_since: Option<Timestamp>,
}

/// A topic that a group subscribes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SubscribedTopic {
    /// The topic id.
    pub(crate) topic_id: TopicId,
    /// The partition count at the time of the assignment.
    pub(crate) partitions: u32,
}

impl Record {
    /// Encodes the record for the log.
    pub(crate) fn encode(&self) -> EncodedRecord {
        let group = &self.group;
        match &self.payload {
            Payload::Offset(partition, offset) => EncodedRecord {
                key: offset::encode_key(group, partition),
                value: offset.as_ref().map(offset::encode),
            },
            Payload::Classic(value) => EncodedRecord {
                key: group_key(2, group),
                value: value.as_ref().map(classic_group::encode),
            },
            Payload::Epoch(value) => EncodedRecord {
                key: group_key(3, group),
                value: value.as_ref().map(consumer_group::encode_epoch),
            },
            Payload::Topics(value) => EncodedRecord {
                key: group_key(4, group),
                value: value.as_ref().map(consumer_group::encode_topics),
            },
            Payload::Member(member, value) => EncodedRecord {
                key: member_key(5, group, member),
                value: value.as_ref().map(consumer_group::encode_member),
            },
            Payload::TargetEpoch(value) => EncodedRecord {
                key: group_key(6, group),
                value: value.map(consumer_group::encode_target_epoch),
            },
            Payload::Target(member, value) => EncodedRecord {
                key: member_key(7, group, member),
                value: value.as_ref().map(consumer_group::encode_target),
            },
            Payload::Current(member, value) => EncodedRecord {
                key: member_key(8, group, member),
                value: value.as_ref().map(consumer_group::encode_current),
            },
            Payload::Streams(payload) => payload.encode(group),
        }
    }

    /// Decodes a record from the log.
    pub(crate) fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Self, SkippedRecord> {
        let mut reader = Reader::new(key);
        let version = reader.i16().map_err(|error| unreadable("a key", error))?;
        let record_type = match version {
            0 | 1 => "a committed offset",
            2 => "a classic group",
            3 => "a group's epoch",
            4 => "a group's topics",
            5 => "a group's member",
            6 => "the epoch of a target assignment",
            7 => "a member's target assignment",
            8 => "a member's assignment",
            _ if streams_group::KEY_VERSIONS.contains(&version) => "a part of a streams group",
            _ => return Err(SkippedRecord::UnknownKind { version }),
        };
        Self::decode_parts(version, reader, value.map(Reader::new))
            .map_err(|error| unreadable(record_type, error))
    }

    fn decode_parts(
        version: i16,
        mut key: Reader<'_>,
        value: Option<Reader<'_>>,
    ) -> Result<Self, DecodeError> {
        let group =
            GroupId::allowing_empty(key.string()?).map_err(|_| DecodeError::Field("group"))?;
        let mut member =
            || MemberId::new(key.string()?).map_err(|_| DecodeError::Field("member id"));
        let payload = match version {
            0 | 1 => Payload::Offset(
                offset::decode_key_partition(&mut key)?,
                decode_value(value, offset::decode)?,
            ),
            2 => Payload::Classic(decode_value(value, classic_group::decode)?),
            3 => Payload::Epoch(decode_value(value, consumer_group::decode_epoch)?),
            4 => Payload::Topics(decode_value(value, consumer_group::decode_topics)?),
            5 => Payload::Member(
                member()?,
                decode_value(value, consumer_group::decode_member)?,
            ),
            6 => Payload::TargetEpoch(decode_value(value, consumer_group::decode_target_epoch)?),
            7 => Payload::Target(
                member()?,
                decode_value(value, consumer_group::decode_target)?,
            ),
            8 => Payload::Current(
                member()?,
                decode_value(value, consumer_group::decode_current)?,
            ),
            _ => Payload::Streams(StreamsPayload::decode(version, member, value)?),
        };
        Ok(Self { group, payload })
    }
}

/// Decodes a value, which starts with its version. Returns `None` for a tombstone.
fn decode_value<T>(
    value: Option<Reader<'_>>,
    decode: impl Fn(i16, &mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Option<T>, DecodeError> {
    value
        .map(|mut reader| {
            let version = reader.i16()?;
            decode(version, &mut reader)
        })
        .transpose()
}

fn unreadable(record_type: &'static str, error: DecodeError) -> SkippedRecord {
    SkippedRecord::Unreadable {
        record_type,
        reason: error.to_string(),
    }
}

fn group_key(version: i16, group: &GroupId) -> Vec<u8> {
    let mut writer = writer::Writer::version(version);
    writer.string(group.as_str());
    writer.finish()
}

fn member_key(version: i16, group: &GroupId, member: &MemberId) -> Vec<u8> {
    let mut writer = writer::Writer::version(version);
    writer.string(group.as_str());
    writer.string(member.as_str());
    writer.finish()
}

//! [`Record`]: what `__consumer_offsets` remembers, in Kafka's own form; `transaction` has what
//! `__transaction_state` does.
//!
//! The first 16 bits of a key say what it is about, those of a value how it is written. Both are
//! frozen: Kafka's tools read what is written here, and records that Kafka wrote are read.

mod classic_group;
mod consumer_group;
mod consumer_protocol;
mod offset;
mod reader;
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
    MemberSubscription, assigned, assignment_bytes, assignment_for, has_user_data,
};
use self::reader::{Malformed, Reader};
use crate::consumer::{Current, MemberMetadata};
use crate::{CommittedOffset, EncodedRecord, GroupId, MemberId, SkippedRecord};

/// Partitions, by topic and number.
pub(crate) type Partitions = BTreeSet<TopicIdPartition>;

/// What a group reads, as it was when partitions were last shared out.
pub(crate) type SubscribedTopics = BTreeMap<TopicName, SubscribedTopic>;

/// One fact about a group, or that it no longer holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    /// The group.
    pub(crate) group: GroupId,
    /// What about it.
    pub(crate) fact: Fact,
}

/// What a record says. Absent means "no longer".
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fact {
    /// How far it has come in a partition. Keys 0 and 1.
    Offset(TopicPartition, Option<CommittedOffset>),
    /// All of a classic group. Key 2.
    Classic(Option<ClassicGroupValue>),
    /// Its epoch. Key 3.
    Epoch(Option<GroupEpoch>),
    /// The topics that it reads. Key 4.
    Topics(Option<SubscribedTopics>),
    /// Who a member is and what it wants. Key 5.
    Member(MemberId, Option<MemberMetadata>),
    /// The epoch of the target assignment. Key 6.
    TargetEpoch(Option<i32>),
    /// What a member is to read. Key 7.
    Target(MemberId, Option<Partitions>),
    /// What a member holds. Key 8.
    Current(MemberId, Option<Current>),
}

/// A group's epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GroupEpoch {
    /// Counts what makes partitions be shared out anew.
    pub(crate) epoch: i32,
    /// Since when it has had no members.
    pub(crate) empty_since: Option<Timestamp>,
}

/// A topic that a group reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SubscribedTopic {
    /// Its id.
    pub(crate) topic_id: TopicId,
    /// How many partitions it had.
    pub(crate) partitions: u32,
}

impl Record {
    /// The record as it goes into the log.
    pub(crate) fn encode(&self) -> EncodedRecord {
        let group = &self.group;
        match &self.fact {
            Fact::Offset(partition, offset) => EncodedRecord {
                key: offset::encode_key(group, partition),
                value: offset.as_ref().map(offset::encode),
            },
            Fact::Classic(value) => EncodedRecord {
                key: group_key(2, group),
                value: value.as_ref().map(classic_group::encode),
            },
            Fact::Epoch(value) => EncodedRecord {
                key: group_key(3, group),
                value: value.as_ref().map(consumer_group::encode_epoch),
            },
            Fact::Topics(value) => EncodedRecord {
                key: group_key(4, group),
                value: value.as_ref().map(consumer_group::encode_topics),
            },
            Fact::Member(member, value) => EncodedRecord {
                key: member_key(5, group, member),
                value: value.as_ref().map(consumer_group::encode_member),
            },
            Fact::TargetEpoch(value) => EncodedRecord {
                key: group_key(6, group),
                value: value.map(consumer_group::encode_target_epoch),
            },
            Fact::Target(member, value) => EncodedRecord {
                key: member_key(7, group, member),
                value: value.as_ref().map(consumer_group::encode_target),
            },
            Fact::Current(member, value) => EncodedRecord {
                key: member_key(8, group, member),
                value: value.as_ref().map(consumer_group::encode_current),
            },
        }
    }

    /// Reads a record of the log.
    pub(crate) fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Self, SkippedRecord> {
        let mut reader = Reader::new(key);
        let version = reader.i16().map_err(|error| unreadable("a key", error))?;
        let what = match version {
            0 | 1 => "a committed offset",
            2 => "a classic group",
            3 => "a group's epoch",
            4 => "a group's topics",
            5 => "a group's member",
            6 => "the epoch of a target assignment",
            7 => "a member's target assignment",
            8 => "a member's assignment",
            _ => return Err(SkippedRecord::UnknownKind { version }),
        };
        Self::read(version, reader, value.map(Reader::new)).map_err(|error| unreadable(what, error))
    }

    fn read(
        version: i16,
        mut key: Reader<'_>,
        value: Option<Reader<'_>>,
    ) -> Result<Self, Malformed> {
        let group =
            GroupId::allowing_empty(key.string()?).map_err(|_| Malformed::Field("group"))?;
        let mut member = || MemberId::new(key.string()?).map_err(|_| Malformed::Field("member id"));
        let fact = match version {
            0 | 1 => Fact::Offset(offset::partition(&mut key)?, read(value, offset::decode)?),
            2 => Fact::Classic(read(value, classic_group::decode)?),
            3 => Fact::Epoch(read(value, consumer_group::epoch)?),
            4 => Fact::Topics(read(value, consumer_group::topics)?),
            5 => Fact::Member(member()?, read(value, consumer_group::member)?),
            6 => Fact::TargetEpoch(read(value, consumer_group::target_epoch)?),
            7 => Fact::Target(member()?, read(value, consumer_group::target)?),
            _ => Fact::Current(member()?, read(value, consumer_group::current)?),
        };
        Ok(Self { group, fact })
    }
}

/// Reads a value, if there is one, behind the version that it begins with.
fn read<T>(
    value: Option<Reader<'_>>,
    decode: impl Fn(i16, &mut Reader<'_>) -> Result<T, Malformed>,
) -> Result<Option<T>, Malformed> {
    value
        .map(|mut reader| {
            let version = reader.i16()?;
            decode(version, &mut reader)
        })
        .transpose()
}

fn unreadable(what: &'static str, error: Malformed) -> SkippedRecord {
    SkippedRecord::Unreadable {
        what,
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

//! Encodes and decodes the records of a consumer group with server-side assignment: Kafka's
//! `ConsumerGroup*Value` records, all flexible and of version 0.
//!
//! ```text
//! 3 epoch           epoch i32; tagged: 1000 empty since i64
//! 4 topics          topic id, name, partitions i32, racks (always empty here)
//! 5 member          instance id?, rack?, client id, client host, topic names, pattern?,
//!                   rebalance timeout i32, assignor?; tagged: 0 classic member metadata,
//!                   1000 session timeout i32, 1001 pattern from a Kafka client's heartbeat,
//!                   1002 the topic names to which ACLs restrict the pattern
//! 6 target epoch    epoch i32
//! 7 target          topic id, partitions i32
//! 8 assignment      epoch i32, previous epoch i32, state i8, assigned, pending release;
//!                   tagged in each topic: 0 the assignment epochs of its partitions
//! ```
//!
//! Tags from 1000 up are specific to Trimaran, and Kafka skips them. Every structure ends with its
//! tagged fields.

use std::collections::BTreeSet;
use std::sync::Arc;

use trimaran_types::{PartitionIndex, Timestamp, TopicIdPartition, TopicName};

use super::reader::{DecodeError, Reader};
use super::writer::Writer;
use super::{GroupEpoch, Partitions, SubscribedTopic, SubscribedTopics};
use crate::consumer::MemberMetadata;
use crate::reconcile::{AssignmentEpochs, CurrentAssignment, MemberState};
use crate::{AssignorName, Client, InstanceId, MemberEpoch, Pattern, Subscription, TopicPattern};

pub(super) const EMPTY_SINCE_TAG: u32 = 1000;
const CLASSIC_TAG: u32 = 0;
const SESSION_TIMEOUT_TAG: u32 = 1000;
const HEARTBEAT_PATTERN_TAG: u32 = 1001;
const VISIBLE_TOPICS_TAG: u32 = 1002;
const ASSIGNMENT_EPOCHS_TAG: u32 = 0;

/// The stored code of each member state. These values must not change.
const STATES: [(MemberState, i8); 3] = [
    (MemberState::Stable, 0),
    (MemberState::Releasing, 1),
    (MemberState::Waiting, 2),
];

pub(super) fn encode_epoch(value: &GroupEpoch) -> Vec<u8> {
    let mut writer = Writer::version(0);
    writer.i32(value.epoch);
    let empty_since = value
        .empty_since
        .map(|since| (EMPTY_SINCE_TAG, since.0.to_be_bytes().to_vec()));
    writer.tagged_fields(empty_since.as_slice());
    writer.finish()
}

pub(super) fn decode_epoch(
    version: i16,
    value: &mut Reader<'_>,
) -> Result<GroupEpoch, DecodeError> {
    expect_version_zero(version)?;
    let epoch = value.i32()?;
    let mut empty_since = None;
    value.tagged_fields(|tag, mut field| {
        if tag == EMPTY_SINCE_TAG {
            empty_since = Some(Timestamp(field.i64()?));
        }
        Ok(())
    })?;
    Ok(GroupEpoch { epoch, empty_since })
}

pub(super) fn encode_topics(topics: &SubscribedTopics) -> Vec<u8> {
    let mut writer = Writer::version(0);
    writer.compact_length(topics.len());
    for (name, topic) in topics {
        writer.topic_id(Some(topic.topic_id));
        writer.compact_string(name.as_str());
        writer.u32(topic.partitions);
        writer.compact_length(0);
        writer.tagged_fields(&[]);
    }
    writer.tagged_fields(&[]);
    writer.finish()
}

pub(super) fn decode_topics(
    version: i16,
    value: &mut Reader<'_>,
) -> Result<SubscribedTopics, DecodeError> {
    expect_version_zero(version)?;
    let mut topics = SubscribedTopics::new();
    for _ in 0..value.compact_length()? {
        let topic_id = value.topic_id()?.ok_or(DecodeError::Field("topic id"))?;
        let name = topic_name(value.compact_string()?)?;
        let partitions =
            u32::try_from(value.i32()?).map_err(|_| DecodeError::Field("partitions"))?;
        for _ in 0..value.compact_length()? {
            value.i32()?;
            for _ in 0..value.compact_length()? {
                value.compact_string()?;
            }
            skip_tags(value)?;
        }
        skip_tags(value)?;
        topics.insert(
            name,
            SubscribedTopic {
                topic_id,
                partitions,
            },
        );
    }
    skip_tags(value)?;
    Ok(topics)
}

pub(super) fn encode_member(member: &MemberMetadata) -> Vec<u8> {
    let mut writer = Writer::version(0);
    writer.compact_nullable_string(member.instance.as_ref().map(InstanceId::as_str));
    writer.compact_nullable_string(member.rack.as_deref());
    writer.compact_string(&member.client.id);
    writer.compact_string(&member.client.host);
    write_topic_names(&mut writer, &member.subscription.names);
    let pattern = member.subscription.pattern.as_ref();
    let heartbeat_pattern = pattern.filter(|pattern| pattern.is_from_heartbeat());
    // Older releases skip the whole record if the `regex` crate rejects this field.
    let is_portable = |text: &&str| heartbeat_pattern.is_none() || Pattern::native(text).is_ok();
    writer.compact_nullable_string(pattern.map(TopicPattern::as_str).filter(is_portable));
    writer.u32(member.rebalance_timeout_ms);
    writer.compact_nullable_string(member.assignor.map(AssignorName::as_str));
    let session_timeout = member.session_timeout_ms.map(|ms| {
        let ms = i32::try_from(ms).unwrap_or(i32::MAX);
        match &member.classic_protocols {
            Some(protocols) => (CLASSIC_TAG, encode_classic(ms, protocols)),
            None => (SESSION_TIMEOUT_TAG, ms.to_be_bytes().to_vec()),
        }
    });
    let heartbeat_pattern = heartbeat_pattern.map(|pattern| {
        let mut field = Writer::default();
        field.compact_string(pattern.as_str());
        (HEARTBEAT_PATTERN_TAG, field.finish())
    });
    let visible_topics = pattern.and_then(TopicPattern::visible_topics).map(|names| {
        let mut field = Writer::default();
        write_topic_names(&mut field, names);
        (VISIBLE_TOPICS_TAG, field.finish())
    });
    let tags: Vec<_> = session_timeout
        .into_iter()
        .chain(heartbeat_pattern)
        .chain(visible_topics)
        .collect();
    writer.tagged_fields(&tags);
    writer.finish()
}

/// Encodes `ClassicMemberMetadata`: a presence byte, the session timeout as an i32, and each
/// protocol's name and metadata.
fn encode_classic(session_timeout_ms: i32, protocols: &[(String, Vec<u8>)]) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.i8(1);
    writer.i32(session_timeout_ms);
    writer.compact_length(protocols.len());
    for (name, metadata) in protocols {
        writer.compact_string(name);
        writer.compact_bytes(metadata);
        writer.tagged_fields(&[]);
    }
    writer.tagged_fields(&[]);
    writer.finish()
}

type ClassicMember = (i32, Vec<(String, Vec<u8>)>);

fn decode_classic(mut field: Reader<'_>) -> Result<Option<ClassicMember>, DecodeError> {
    if field.i8()? != 1 {
        return Ok(None);
    }
    let session_timeout_ms = field.i32()?;
    let mut protocols = Vec::new();
    for _ in 0..field.compact_length()? {
        let name = field.compact_string()?.to_owned();
        protocols.push((name, field.compact_bytes()?.to_vec()));
        skip_tags(&mut field)?;
    }
    Ok(Some((session_timeout_ms, protocols)))
}

pub(super) fn decode_member(
    version: i16,
    value: &mut Reader<'_>,
) -> Result<MemberMetadata, DecodeError> {
    expect_version_zero(version)?;
    let instance = value.compact_nullable_string()?;
    let instance = instance
        .map(|instance| InstanceId::new(instance).map_err(|_| DecodeError::Field("instance id")))
        .transpose()?;
    let rack = value.compact_nullable_string()?.map(str::to_owned);
    let client = Client {
        id: value.compact_string()?.to_owned(),
        host: value.compact_string()?.to_owned(),
    };
    let names = read_topic_names(value)?;
    let pattern = value.compact_nullable_string()?;
    let (mut heartbeat_pattern, mut visible_topics) = (None, None);
    let rebalance_timeout_ms = u32::try_from(value.i32()?).unwrap_or_default();
    let assignor = value
        .compact_nullable_string()?
        .and_then(AssignorName::from_name);
    let (mut session_timeout_ms, mut protocols) = (None, None);
    value.tagged_fields(|tag, mut field| {
        if tag == SESSION_TIMEOUT_TAG {
            session_timeout_ms = u32::try_from(field.i32()?).ok();
        } else if tag == HEARTBEAT_PATTERN_TAG {
            heartbeat_pattern = Some(field.compact_string()?);
        } else if tag == VISIBLE_TOPICS_TAG {
            visible_topics = Some(Arc::new(read_topic_names(&mut field)?));
        } else if tag == CLASSIC_TAG
            && let Some((ms, classic_protocols)) = decode_classic(field)?
        {
            (session_timeout_ms, protocols) = (u32::try_from(ms).ok(), Some(classic_protocols));
        }
        Ok(())
    })?;
    let pattern = match heartbeat_pattern {
        Some(text) => Some(TopicPattern::from_heartbeat(text)),
        None => pattern
            .filter(|text| !text.is_empty())
            .map(TopicPattern::new),
    };
    let mut pattern = pattern
        .transpose()
        .map_err(|_| DecodeError::Field("pattern"))?;
    if let Some(pattern) = &mut pattern {
        pattern.restrict(visible_topics);
    }
    Ok(MemberMetadata {
        instance,
        rack,
        client,
        subscription: Subscription { names, pattern },
        rebalance_timeout_ms,
        session_timeout_ms,
        assignor,
        classic_protocols: protocols,
    })
}

pub(super) fn encode_target_epoch(epoch: i32) -> Vec<u8> {
    let mut writer = Writer::version(0);
    writer.i32(epoch);
    writer.tagged_fields(&[]);
    writer.finish()
}

pub(super) fn decode_target_epoch(
    version: i16,
    value: &mut Reader<'_>,
) -> Result<i32, DecodeError> {
    expect_version_zero(version)?;
    value.i32()
}

pub(super) fn encode_target(target: &Partitions) -> Vec<u8> {
    let mut writer = Writer::version(0);
    write_partitions(&mut writer, target, &AssignmentEpochs::new());
    writer.tagged_fields(&[]);
    writer.finish()
}

pub(super) fn decode_target(
    version: i16,
    value: &mut Reader<'_>,
) -> Result<Partitions, DecodeError> {
    expect_version_zero(version)?;
    read_partitions(value, &mut AssignmentEpochs::new())
}

pub(super) fn encode_current(current: &CurrentAssignment) -> Vec<u8> {
    let mut writer = Writer::version(0);
    writer.i32(current.epoch.0);
    writer.i32(current.previous_epoch.0);
    let state = STATES.iter().find(|(state, _)| *state == current.state);
    writer.i8(state.map_or(0, |(_, number)| *number));
    write_partitions(&mut writer, &current.assigned, &current.assignment_epochs);
    write_partitions(&mut writer, &current.releasing, &current.assignment_epochs);
    writer.tagged_fields(&[]);
    writer.finish()
}

pub(super) fn decode_current(
    version: i16,
    value: &mut Reader<'_>,
) -> Result<CurrentAssignment, DecodeError> {
    expect_version_zero(version)?;
    let epoch = MemberEpoch(value.i32()?);
    let previous_epoch = MemberEpoch(value.i32()?);
    let number = value.i8()?;
    let state = STATES.iter().find(|(_, code)| *code == number);
    let mut assignment_epochs = AssignmentEpochs::new();
    Ok(CurrentAssignment {
        epoch,
        previous_epoch,
        state: state.ok_or(DecodeError::Field("state"))?.0,
        assigned: read_partitions(value, &mut assignment_epochs)?,
        releasing: read_partitions(value, &mut assignment_epochs)?,
        assignment_epochs,
    })
}

fn write_partitions(writer: &mut Writer, partitions: &Partitions, epochs: &AssignmentEpochs) {
    let topics: Vec<_> = partitions
        .iter()
        .collect::<Vec<_>>()
        .chunk_by(|left, right| left.topic_id == right.topic_id)
        .map(<[_]>::to_vec)
        .collect();
    writer.compact_length(topics.len());
    for topic in topics {
        writer.topic_id(topic.first().map(|partition| partition.topic_id));
        writer.compact_length(topic.len());
        for partition in &topic {
            writer.u32(partition.partition.0);
        }
        let epochs: Option<Vec<_>> = topic
            .iter()
            .map(|partition| epochs.get(partition))
            .collect();
        let field = epochs.map(|epochs| {
            let mut field = Writer::default();
            field.compact_length(epochs.len());
            for epoch in epochs {
                field.i32(epoch.0);
            }
            (ASSIGNMENT_EPOCHS_TAG, field.finish())
        });
        writer.tagged_fields(field.as_slice());
    }
}

/// Reads partitions, and adds their assignment epochs to `epochs` if the record has them.
fn read_partitions(
    value: &mut Reader<'_>,
    epochs: &mut AssignmentEpochs,
) -> Result<Partitions, DecodeError> {
    let mut partitions = Partitions::new();
    for _ in 0..value.compact_length()? {
        let topic_id = value.topic_id()?.ok_or(DecodeError::Field("topic id"))?;
        let mut topic_partitions = Vec::new();
        for _ in 0..value.compact_length()? {
            let number = value.i32()?;
            let number = u32::try_from(number).map_err(|_| DecodeError::Field("partition"))?;
            topic_partitions.push(TopicIdPartition {
                topic_id,
                partition: PartitionIndex(number),
            });
        }
        value.tagged_fields(|tag, mut field| {
            if tag == ASSIGNMENT_EPOCHS_TAG
                && field.compact_nullable_length()? == Some(topic_partitions.len())
            {
                for partition in &topic_partitions {
                    epochs.insert(*partition, MemberEpoch(field.i32()?));
                }
            }
            Ok(())
        })?;
        partitions.extend(topic_partitions);
    }
    Ok(partitions)
}

fn write_topic_names(writer: &mut Writer, names: &BTreeSet<TopicName>) {
    writer.compact_length(names.len());
    for name in names {
        writer.compact_string(name.as_str());
    }
}

fn read_topic_names(value: &mut Reader<'_>) -> Result<BTreeSet<TopicName>, DecodeError> {
    let count = value.compact_length()?;
    (0..count)
        .map(|_| topic_name(value.compact_string()?))
        .collect()
}

pub(super) fn skip_tags(value: &mut Reader<'_>) -> Result<(), DecodeError> {
    value.tagged_fields(|_, _| Ok(()))
}

pub(super) fn topic_name(text: &str) -> Result<TopicName, DecodeError> {
    TopicName::new(text).map_err(|_| DecodeError::Field("topic name"))
}

pub(super) fn expect_version_zero(version: i16) -> Result<(), DecodeError> {
    if version == 0 {
        Ok(())
    } else {
        Err(DecodeError::Version(version))
    }
}

//! Encodes and decodes the records of a streams group: Kafka's `StreamsGroup*Value` records, all
//! flexible and of version 0.
//!
//! ```text
//! 17 epoch          epoch i32, hash of the topics i64; tagged: 0 the epoch of the topology if it is
//!                   ready i32, 1 the settings of the assignment, 1000 empty since i64
//! 19 member         instance id?, rack?, client id, client host, rebalance timeout i32,
//!                   topology epoch i32, process id, endpoint?, tags
//! 20 target epoch   epoch i32
//! 21 target         active, standby and warm-up tasks
//! 22 assignment     epoch i32, previous epoch i32, state i8, active, standby and warm-up tasks, the
//!                   same three pending release; tagged in each subtopology: 0 the assignment epochs
//! 23 topology       epoch i32, subtopologies
//! ```
//!
//! Like Kafka 4.4, the coordinator assigns no warm-up tasks and accepts no patterns of source topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_types::{Timestamp, TopicName};

use super::consumer_group::{
    EMPTY_SINCE_TAG, decode_target_epoch, encode_target_epoch, expect_version_zero, skip_tags,
    topic_name,
};
use super::reader::{DecodeError, Reader};
use super::writer::Writer;
use super::{decode_value, group_key, member_key};
use crate::reconcile::{AssignmentEpochs, CurrentAssignment, MemberState};
use crate::streams::StreamsEpoch;
use crate::{
    Client, CopartitionGroup, EncodedRecord, Endpoint, GroupId, InstanceId, InternalTopic,
    MemberEpoch, MemberId, StreamsMember, Subtopology, SubtopologyId, Task, TaskId, TaskRole,
    Tasks, Topology,
};

const EPOCH: i16 = 17;
const MEMBER: i16 = 19;
const TARGET_EPOCH: i16 = 20;
const TARGET: i16 = 21;
const CURRENT: i16 = 22;
const TOPOLOGY: i16 = 23;

/// The key versions of a streams group's records.
pub(super) const KEY_VERSIONS: [i16; 6] = [EPOCH, MEMBER, TARGET_EPOCH, TARGET, CURRENT, TOPOLOGY];

const READY_TOPOLOGY_TAG: u32 = 0;
const ASSIGNMENT_SETTINGS_TAG: u32 = 1;
const ASSIGNMENT_EPOCHS_TAG: u32 = 0;

/// The stored code of each member state. These values must not change.
const STATES: [(MemberState, i8); 3] = [
    (MemberState::Stable, 1),
    (MemberState::Releasing, 2),
    (MemberState::Waiting, 3),
];

/// The roles of the three lists of tasks in a record. The third lists the warm-up tasks.
const LIST_ROLES: [Option<TaskRole>; 3] = [Some(TaskRole::Active), Some(TaskRole::Standby), None];

type DecodeResult<T> = Result<T, DecodeError>;

/// A record of a streams group, without the group id. A value of `None` is a tombstone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StreamsPayload {
    Epoch(Option<StreamsEpoch>),
    Member(MemberId, Option<StreamsMember>),
    TargetEpoch(Option<i32>),
    Target(MemberId, Option<Tasks>),
    Current(MemberId, Option<CurrentAssignment<Task>>),
    Topology(Option<Arc<Topology>>),
}

impl StreamsPayload {
    pub(super) fn encode(&self, group: &GroupId) -> EncodedRecord {
        let (key, value) = match self {
            Self::Epoch(value) => (group_key(EPOCH, group), value.as_ref().map(encode_epoch)),
            Self::Member(member, value) => (
                member_key(MEMBER, group, member),
                value.as_ref().map(encode_member),
            ),
            Self::TargetEpoch(value) => (
                group_key(TARGET_EPOCH, group),
                value.map(encode_target_epoch),
            ),
            Self::Target(member, value) => (
                member_key(TARGET, group, member),
                value.as_ref().map(encode_target),
            ),
            Self::Current(member, value) => (
                member_key(CURRENT, group, member),
                value.as_ref().map(encode_current),
            ),
            Self::Topology(value) => (
                group_key(TOPOLOGY, group),
                value.as_deref().map(encode_topology),
            ),
        };
        EncodedRecord { key, value }
    }

    /// Decodes a record whose key has one of [`KEY_VERSIONS`]. `member` reads the rest of the key.
    pub(super) fn decode(
        key_version: i16,
        mut member: impl FnMut() -> DecodeResult<MemberId>,
        value: Option<Reader<'_>>,
    ) -> DecodeResult<Self> {
        Ok(match key_version {
            EPOCH => Self::Epoch(decode_value(value, decode_epoch)?),
            MEMBER => Self::Member(member()?, decode_value(value, decode_member)?),
            TARGET_EPOCH => Self::TargetEpoch(decode_value(value, decode_target_epoch)?),
            TARGET => Self::Target(member()?, decode_value(value, decode_target)?),
            CURRENT => Self::Current(member()?, decode_value(value, decode_current)?),
            _ => Self::Topology(decode_value(value, decode_topology)?.map(Arc::new)),
        })
    }
}

fn encode_epoch(value: &StreamsEpoch) -> Vec<u8> {
    let mut writer = Writer::version(0);
    writer.i32(value.epoch);
    writer.i64(value.topics_hash);
    let mut tags = Vec::new();
    if let Some(epoch) = value.ready_topology_epoch {
        tags.push((READY_TOPOLOGY_TAG, epoch.to_be_bytes().to_vec()));
    }
    let mut settings = Writer::default();
    write_pairs(&mut settings, value.assignment_settings.iter());
    tags.push((ASSIGNMENT_SETTINGS_TAG, settings.finish()));
    if let Some(since) = value.empty_since {
        tags.push((EMPTY_SINCE_TAG, since.0.to_be_bytes().to_vec()));
    }
    writer.tagged_fields(&tags);
    writer.finish()
}

fn decode_epoch(version: i16, value: &mut Reader<'_>) -> DecodeResult<StreamsEpoch> {
    expect_version_zero(version)?;
    let mut decoded = StreamsEpoch {
        epoch: value.i32()?,
        topics_hash: value.i64()?,
        ..StreamsEpoch::default()
    };
    value.tagged_fields(|tag, mut field| {
        match tag {
            READY_TOPOLOGY_TAG => {
                decoded.ready_topology_epoch = Some(field.i32()?).filter(|epoch| *epoch >= 0);
            }
            ASSIGNMENT_SETTINGS_TAG => decoded.assignment_settings = read_pairs(&mut field)?,
            EMPTY_SINCE_TAG => decoded.empty_since = Some(Timestamp(field.i64()?)),
            _ => {}
        }
        Ok(())
    })?;
    Ok(decoded)
}

fn encode_member(member: &StreamsMember) -> Vec<u8> {
    let mut writer = Writer::version(0);
    writer.compact_nullable_string(member.instance.as_ref().map(InstanceId::as_str));
    writer.compact_nullable_string(member.rack.as_deref());
    writer.compact_string(&member.client.id);
    writer.compact_string(&member.client.host);
    writer.u32(member.rebalance_timeout_ms);
    writer.i32(member.topology_epoch);
    writer.compact_string(&member.process);
    writer.i8(if member.endpoint.is_some() { 1 } else { -1 });
    if let Some(endpoint) = &member.endpoint {
        writer.compact_string(&endpoint.host);
        writer.i16(endpoint.port.cast_signed());
        writer.tagged_fields(&[]);
    }
    write_pairs(&mut writer, member.tags.iter());
    writer.tagged_fields(&[]);
    writer.finish()
}

fn decode_member(version: i16, value: &mut Reader<'_>) -> DecodeResult<StreamsMember> {
    expect_version_zero(version)?;
    let instance = value.compact_nullable_string()?.map(InstanceId::new);
    let invalid_instance = |_| DecodeError::Field("instance id");
    Ok(StreamsMember {
        instance: instance.transpose().map_err(invalid_instance)?,
        rack: value.compact_nullable_string()?.map(str::to_owned),
        client: Client {
            id: value.compact_string()?.to_owned(),
            host: value.compact_string()?.to_owned(),
        },
        rebalance_timeout_ms: u32::try_from(value.i32()?).unwrap_or_default(),
        topology_epoch: value.i32()?,
        process: value.compact_string()?.to_owned(),
        endpoint: read_endpoint(value)?,
        tags: read_pairs(value)?,
    })
}

fn read_endpoint(value: &mut Reader<'_>) -> DecodeResult<Option<Endpoint>> {
    if value.i8()? < 0 {
        return Ok(None);
    }
    let host = value.compact_string()?.to_owned();
    let port = value.i16()?.cast_unsigned();
    skip_tags(value)?;
    Ok(Some(Endpoint { host, port }))
}

fn encode_target(target: &Tasks) -> Vec<u8> {
    let mut writer = Writer::version(0);
    write_tasks(&mut writer, target, &AssignmentEpochs::new());
    writer.tagged_fields(&[]);
    writer.finish()
}

fn decode_target(version: i16, value: &mut Reader<'_>) -> DecodeResult<Tasks> {
    expect_version_zero(version)?;
    read_tasks(value, &mut AssignmentEpochs::new())
}

fn encode_current(current: &CurrentAssignment<Task>) -> Vec<u8> {
    let mut writer = Writer::version(0);
    writer.i32(current.epoch.0);
    writer.i32(current.previous_epoch.0);
    let state = STATES.iter().find(|(state, _)| *state == current.state);
    writer.i8(state.map_or(0, |(_, code)| *code));
    write_tasks(&mut writer, &current.assigned, &current.assignment_epochs);
    write_tasks(&mut writer, &current.releasing, &current.assignment_epochs);
    writer.tagged_fields(&[]);
    writer.finish()
}

fn decode_current(version: i16, value: &mut Reader<'_>) -> DecodeResult<CurrentAssignment<Task>> {
    expect_version_zero(version)?;
    let epoch = MemberEpoch(value.i32()?);
    let previous_epoch = MemberEpoch(value.i32()?);
    let stored_code = value.i8()?;
    let state = STATES.iter().find(|(_, code)| *code == stored_code);
    let mut assignment_epochs = AssignmentEpochs::new();
    Ok(CurrentAssignment {
        epoch,
        previous_epoch,
        state: state.ok_or(DecodeError::Field("state"))?.0,
        assigned: read_tasks(value, &mut assignment_epochs)?,
        releasing: read_tasks(value, &mut assignment_epochs)?,
        assignment_epochs,
    })
}

fn write_tasks(writer: &mut Writer, tasks: &Tasks, epochs: &AssignmentEpochs<Task>) {
    for role in LIST_ROLES {
        let listed: Vec<&Task> = tasks
            .iter()
            .filter(|task| Some(task.role) == role)
            .collect();
        let subtopologies: Vec<&[&Task]> = listed
            .chunk_by(|left, right| left.id.subtopology == right.id.subtopology)
            .collect();
        writer.compact_length(subtopologies.len());
        for tasks in subtopologies {
            writer.compact_string(&tasks[0].id.subtopology);
            write_array(writer, tasks, |writer, task| writer.u32(task.id.partition));
            let epochs: Option<Vec<_>> = tasks.iter().map(|task| epochs.get(*task)).collect();
            let field = epochs.map(|epochs| {
                let mut field = Writer::default();
                write_array(&mut field, &epochs, |field, epoch| field.i32(epoch.0));
                (ASSIGNMENT_EPOCHS_TAG, field.finish())
            });
            writer.tagged_fields(field.as_slice());
        }
    }
}

/// Reads the three lists of tasks, and adds their assignment epochs to `epochs` if the record has them.
fn read_tasks(value: &mut Reader<'_>, epochs: &mut AssignmentEpochs<Task>) -> DecodeResult<Tasks> {
    let mut tasks = Tasks::new();
    for role in LIST_ROLES {
        for _ in 0..value.compact_length()? {
            let subtopology = SubtopologyId::from(value.compact_string()?);
            let ids: Vec<TaskId> = read_array(value, |value| {
                let partition = u32::try_from(value.i32()?);
                Ok(TaskId {
                    subtopology: subtopology.clone(),
                    partition: partition.map_err(|_| DecodeError::Field("partition"))?,
                })
            })?;
            let listed = ids.iter().filter_map(|id| Some(id.with_role(role?)));
            let listed: Vec<Task> = listed.collect();
            value.tagged_fields(|tag, mut field| {
                if tag == ASSIGNMENT_EPOCHS_TAG
                    && field.compact_nullable_length()? == Some(listed.len())
                {
                    for task in &listed {
                        epochs.insert(task.clone(), MemberEpoch(field.i32()?));
                    }
                }
                Ok(())
            })?;
            tasks.extend(listed);
        }
    }
    Ok(tasks)
}

fn encode_topology(topology: &Topology) -> Vec<u8> {
    let write_name = |writer: &mut Writer, name: &TopicName| writer.compact_string(name.as_str());
    let write_index = |writer: &mut Writer, index: &i16| writer.i16(*index);
    let mut writer = Writer::version(0);
    writer.i32(topology.epoch);
    writer.compact_length(topology.subtopologies.len());
    for (id, subtopology) in &topology.subtopologies {
        let writer = &mut writer;
        writer.compact_string(id);
        write_array(writer, &subtopology.source_topics, write_name);
        writer.compact_length(0);
        write_array(writer, &subtopology.changelog_topics, write_topic);
        write_array(writer, &subtopology.repartition_sinks, write_name);
        write_array(writer, &subtopology.repartition_sources, write_topic);
        write_array(writer, &subtopology.copartition_groups, |writer, group| {
            write_array(writer, &group.source_topics, write_index);
            writer.compact_length(0);
            write_array(writer, &group.repartition_sources, write_index);
            writer.tagged_fields(&[]);
        });
        writer.tagged_fields(&[]);
    }
    writer.tagged_fields(&[]);
    writer.finish()
}

fn decode_topology(version: i16, value: &mut Reader<'_>) -> DecodeResult<Topology> {
    expect_version_zero(version)?;
    let epoch = value.i32()?;
    let mut subtopologies = BTreeMap::new();
    for _ in 0..value.compact_length()? {
        let id = SubtopologyId::from(value.compact_string()?);
        let source_topics = read_array(value, read_name)?;
        expect_no_patterns(value)?;
        let subtopology = Subtopology {
            source_topics,
            changelog_topics: read_array(value, read_topic)?,
            repartition_sinks: read_array(value, read_name)?,
            repartition_sources: read_array(value, read_topic)?,
            copartition_groups: read_array(value, read_copartition_group)?,
        };
        skip_tags(value)?;
        subtopologies.insert(id, subtopology);
    }
    Ok(Topology {
        epoch,
        subtopologies,
    })
}

fn read_copartition_group(value: &mut Reader<'_>) -> DecodeResult<CopartitionGroup> {
    let source_topics = read_array(value, Reader::i16)?;
    expect_no_patterns(value)?;
    let repartition_sources = read_array(value, Reader::i16)?;
    skip_tags(value)?;
    Ok(CopartitionGroup {
        source_topics,
        repartition_sources,
    })
}

fn expect_no_patterns(value: &mut Reader<'_>) -> DecodeResult<()> {
    match value.compact_length()? {
        0 => Ok(()),
        _ => Err(DecodeError::Field("source topic patterns")),
    }
}

fn read_name(value: &mut Reader<'_>) -> DecodeResult<TopicName> {
    topic_name(value.compact_string()?)
}

fn write_topic(writer: &mut Writer, topic: &InternalTopic) {
    writer.compact_string(topic.name.as_str());
    writer.u32(topic.partitions);
    writer.i16(topic.replication_factor);
    let configs = topic.configs.iter();
    write_pairs(writer, configs.map(|(name, value)| (name, value)));
    writer.tagged_fields(&[]);
}

fn read_topic(value: &mut Reader<'_>) -> DecodeResult<InternalTopic> {
    let topic = InternalTopic {
        name: read_name(value)?,
        partitions: u32::try_from(value.i32()?).map_err(|_| DecodeError::Field("partitions"))?,
        replication_factor: value.i16()?,
        configs: read_pairs(value)?,
    };
    skip_tags(value)?;
    Ok(topic)
}

fn write_pairs<'a>(
    writer: &mut Writer,
    pairs: impl ExactSizeIterator<Item = (&'a String, &'a String)>,
) {
    writer.compact_length(pairs.len());
    for (key, value) in pairs {
        writer.compact_string(key);
        writer.compact_string(value);
        writer.tagged_fields(&[]);
    }
}

/// Reads keys with their values. A null list counts as empty.
fn read_pairs<Pairs: FromIterator<(String, String)>>(
    value: &mut Reader<'_>,
) -> DecodeResult<Pairs> {
    let count = value.compact_nullable_length()?.unwrap_or_default();
    let read_pair = |_| {
        let key = value.compact_string()?.to_owned();
        let text = value.compact_string()?.to_owned();
        skip_tags(value)?;
        Ok((key, text))
    };
    (0..count).map(read_pair).collect()
}

fn write_array<T>(writer: &mut Writer, items: &[T], write: impl Fn(&mut Writer, &T)) {
    writer.compact_length(items.len());
    for item in items {
        write(writer, item);
    }
}

fn read_array<'a, T>(
    value: &mut Reader<'a>,
    read: impl Fn(&mut Reader<'a>) -> DecodeResult<T>,
) -> DecodeResult<Vec<T>> {
    let count = value.compact_length()?;
    (0..count).map(|_| read(value)).collect()
}

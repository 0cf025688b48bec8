//! [`Groups`], the state derived from the log, and [`Changes`], which collects the records of one
//! operation.

use std::collections::BTreeMap;

use trimaran_records::TransactionEnd;
use trimaran_types::{ProducerId, Timestamp, TopicName, TopicPartition};

use crate::consumer::ConsumerGroup;
use crate::pending_offsets::PendingOffsets;
use crate::records::{ClassicGroupValue, Payload, Record, StreamsPayload};
use crate::streams::StreamsGroup;
use crate::{CommittedOffset, Decision, EncodedRecord, GroupId, MemberId, ProducerIdentity};

/// The persistent state of one group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Group {
    pub(crate) offsets: BTreeMap<TopicPartition, CommittedOffset>,
    pub(crate) consumer: ConsumerGroup,
    pub(crate) classic: Option<ClassicGroupValue>,
    pub(crate) streams: StreamsGroup,
}

/// The streams state of every group that has none.
static NO_STREAMS_GROUP: StreamsGroup = StreamsGroup {
    epoch: None,
    topology: None,
    target_epoch: None,
    members: BTreeMap::new(),
    targets: BTreeMap::new(),
    current: BTreeMap::new(),
};

impl Group {
    pub(crate) fn member_count(&self) -> usize {
        let classic = self.classic.as_ref();
        let classic = classic.map_or(0, |classic| classic.members.len());
        classic + self.consumer.members.len() + self.streams.members.len()
    }

    /// Returns when the last member left, if that is known.
    pub(crate) fn empty_since(&self) -> Option<Timestamp> {
        let classic = self
            .classic
            .as_ref()
            .filter(|classic| classic.members.is_empty());
        let consumer = self.consumer.epoch.and_then(|epoch| epoch.empty_since);
        let streams = self.streams.epoch.as_ref();
        consumer
            .or_else(|| streams?.empty_since)
            .or_else(|| classic?.state_timestamp)
    }

    /// Returns whether any member subscribes to `topic`.
    pub(crate) fn is_subscribed_to(&self, topic: &TopicName) -> bool {
        let in_classic_group = self
            .classic
            .as_ref()
            .is_some_and(|classic| classic.is_subscribed_to(topic));
        in_classic_group
            || self.consumer.is_subscribed_to(topic)
            || self.streams.is_subscribed_to(topic)
    }

    fn exists(&self) -> bool {
        !self.offsets.is_empty() || self.has_type()
    }

    /// Returns whether the log has a record of the group itself, and not only of its offsets.
    pub(crate) fn has_type(&self) -> bool {
        self.classic.is_some() || self.consumer.exists() || self.streams.exists()
    }
}

/// The persistent state of all groups. It changes only by applying records and transaction markers
/// (see [`Self::apply`]).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Groups {
    by_id: BTreeMap<GroupId, Group>,
    pub(crate) pending_offsets: PendingOffsets,
}

impl Groups {
    pub(crate) fn get(&self, group: &GroupId) -> Option<&Group> {
        self.by_id.get(group)
    }

    /// Returns the state of a streams group, which is empty if there is no such group.
    pub(crate) fn streams(&self, group: &GroupId) -> &StreamsGroup {
        let group = self.get(group);
        group.map_or(&NO_STREAMS_GROUP, |group| &group.streams)
    }

    /// Returns a copy that contains only `group`, for a dry run.
    pub(crate) fn clone_group(&self, group: &GroupId) -> Self {
        let entry = self.by_id.get_key_value(group).into_iter();
        Self {
            by_id: entry
                .map(|(id, group)| (id.clone(), group.clone()))
                .collect(),
            pending_offsets: PendingOffsets::default(),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&GroupId, &Group)> {
        self.by_id.iter()
    }

    /// Applies a non-transactional record.
    pub(crate) fn apply(&mut self, record: Record) {
        if let Payload::Offset(partition, offset) = &record.payload {
            let key = (record.group.clone(), partition.clone());
            match offset {
                Some(_) => self.pending_offsets.supersede(&key),
                None => self.pending_offsets.delete(&key),
            }
        }
        self.update_state(record);
    }

    /// Applies a record written in a transaction. An offset stays pending until the transaction
    /// commits.
    pub(crate) fn apply_transactional(&mut self, writer: ProducerIdentity, record: Record) {
        match record.payload {
            Payload::Offset(partition, Some(offset)) => {
                let key = (record.group, partition);
                let ProducerIdentity { producer, epoch } = writer;
                self.pending_offsets.add(producer, epoch, key, offset);
            }
            _ => self.apply(record),
        }
    }

    /// Applies a transaction marker, which commits or discards the producer's pending offsets.
    pub(crate) fn end_transaction(&mut self, producer: ProducerId, end: TransactionEnd) {
        let offsets = self.pending_offsets.end(producer);
        if end == TransactionEnd::Abort {
            return;
        }
        for (key, (order, offset)) in offsets {
            self.pending_offsets.discard_older_than(order, &key);
            let (group, partition) = key;
            let payload = Payload::Offset(partition, Some(offset));
            self.update_state(Record { group, payload });
        }
    }

    fn update_state(&mut self, record: Record) {
        let Record { group: id, payload } = record;
        let group = self.by_id.entry(id.clone()).or_default();
        match payload {
            Payload::Offset(partition, offset) => {
                upsert_or_remove(&mut group.offsets, partition, offset)
            }
            Payload::Classic(value) => group.classic = value,
            Payload::Epoch(epoch) => group.consumer.epoch = epoch,
            Payload::Topics(topics) => group.consumer.topics = topics,
            Payload::TargetEpoch(epoch) => group.consumer.target_epoch = epoch,
            Payload::Member(member, value) => {
                let value = value.map(|value| group.consumer.share_compiled_pattern(value));
                upsert_or_remove(&mut group.consumer.members, member, value);
            }
            Payload::Target(member, value) => {
                upsert_or_remove(&mut group.consumer.targets, member, value)
            }
            Payload::Current(member, value) => {
                upsert_or_remove(&mut group.consumer.current, member, value)
            }
            Payload::Streams(payload) => update_streams_group(&mut group.streams, payload),
        }
        if !group.exists() {
            self.by_id.remove(&id);
        }
    }
}

fn update_streams_group(group: &mut StreamsGroup, payload: StreamsPayload) {
    match payload {
        StreamsPayload::Epoch(epoch) => group.epoch = epoch,
        StreamsPayload::Topology(topology) => group.topology = topology,
        StreamsPayload::TargetEpoch(epoch) => group.target_epoch = epoch,
        StreamsPayload::Member(id, value) => upsert_or_remove(&mut group.members, id, value),
        StreamsPayload::Target(id, value) => upsert_or_remove(&mut group.targets, id, value),
        StreamsPayload::Current(id, value) => upsert_or_remove(&mut group.current, id, value),
    }
}

fn upsert_or_remove<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => drop(map.insert(key, value)),
        None => drop(map.remove(&key)),
    }
}

/// The records of an operation in progress. Each is applied to the state as soon as it is written.
#[derive(Debug)]
pub(crate) struct Changes<'a> {
    groups: &'a mut Groups,
    /// The producer, if the operation is part of a transaction.
    writer: Option<ProducerIdentity>,
    records: Vec<EncodedRecord>,
    rebalances: u64,
}

impl<'a> Changes<'a> {
    pub(crate) const fn new(groups: &'a mut Groups) -> Self {
        Self {
            groups,
            writer: None,
            records: Vec::new(),
            rebalances: 0,
        }
    }

    /// Starts an operation that is part of the transaction of `writer`.
    pub(crate) const fn in_transaction(groups: &'a mut Groups, writer: ProducerIdentity) -> Self {
        let mut changes = Self::new(groups);
        changes.writer = Some(writer);
        changes
    }

    pub(crate) fn group(&self, group: &GroupId) -> Option<&Group> {
        self.groups.get(group)
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = (&GroupId, &Group)> {
        self.groups.iter()
    }

    pub(crate) const fn pending_offsets(&self) -> &PendingOffsets {
        &self.groups.pending_offsets
    }

    pub(crate) fn consumer(&self, group: &GroupId) -> Option<&ConsumerGroup> {
        self.group(group)
            .map(|group| &group.consumer)
            .filter(|group| group.exists())
    }

    pub(crate) fn streams(&self, group: &GroupId) -> &StreamsGroup {
        self.groups.streams(group)
    }

    pub(crate) fn write(&mut self, group: &GroupId, payload: Payload) {
        let record = Record {
            group: group.clone(),
            payload,
        };
        self.records.push(record.encode());
        match self.writer {
            Some(writer) => self.groups.apply_transactional(writer, record),
            None => self.groups.apply(record),
        }
    }

    /// Counts a new group epoch or generation.
    pub(crate) const fn count_rebalance(&mut self) {
        self.rebalances += 1;
    }

    /// Writes tombstones for all records of a member.
    pub(crate) fn remove_member(&mut self, group: &GroupId, member: &MemberId) {
        self.write(group, Payload::Current(member.clone(), None));
        self.write(group, Payload::Target(member.clone(), None));
        self.write(group, Payload::Member(member.clone(), None));
    }

    /// Writes tombstones for the group-level records of an empty streams group.
    pub(crate) fn delete_streams_metadata(&mut self, group: &GroupId) {
        if self.streams(group).exists() {
            self.write(group, Payload::Streams(StreamsPayload::TargetEpoch(None)));
            self.write(group, Payload::Streams(StreamsPayload::Epoch(None)));
            self.write(group, Payload::Streams(StreamsPayload::Topology(None)));
        }
    }

    /// Finishes the operation with `reply`.
    pub(crate) fn into_decision<T>(self, reply: T) -> Decision<T> {
        Decision {
            records: self.records,
            reply,
            completions: Vec::new(),
            rebalances: self.rebalances,
        }
    }
}

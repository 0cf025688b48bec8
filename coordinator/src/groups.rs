//! [`Groups`]: everything that the log says, and [`Changes`]: how an operation adds to it.

use std::collections::BTreeMap;

use trimaran_records::TransactionEnd;
use trimaran_types::{ProducerId, Timestamp, TopicName, TopicPartition};

use crate::consumer::ConsumerGroup;
use crate::pending_offsets::PendingOffsets;
use crate::records::{ClassicGroupValue, Fact, Record};
use crate::{CommittedOffset, Decision, EncodedRecord, GroupId, MemberId, ProducerIdentity};

/// What the log says of one group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Group {
    pub(crate) offsets: BTreeMap<TopicPartition, CommittedOffset>,
    pub(crate) consumer: ConsumerGroup,
    pub(crate) classic: Option<ClassicGroupValue>,
}

impl Group {
    pub(crate) fn member_count(&self) -> usize {
        self.consumer.members.len() + self.classic.as_ref().map_or(0, |it| it.members.len())
    }

    /// Since when the last member is gone, where that is known.
    pub(crate) fn empty_since(&self) -> Option<Timestamp> {
        let classic = self
            .classic
            .as_ref()
            .filter(|classic| classic.members.is_empty());
        let consumer = self.consumer.epoch.and_then(|epoch| epoch.empty_since);
        consumer.or_else(|| classic?.since)
    }

    /// Whether members read the topic.
    pub(crate) fn reads(&self, topic: &TopicName) -> bool {
        let by_leader = self
            .classic
            .as_ref()
            .is_some_and(|classic| classic.reads(topic));
        by_leader || self.consumer.reads(topic)
    }

    fn exists(&self) -> bool {
        !self.offsets.is_empty() || self.classic.is_some() || self.consumer.exists()
    }
}

/// What the log says of all groups. Only [`Self::apply`] and its like change it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Groups {
    known: BTreeMap<GroupId, Group>,
    pub(crate) pending_offsets: PendingOffsets,
}

impl Groups {
    pub(crate) fn get(&self, group: &GroupId) -> Option<&Group> {
        self.known.get(group)
    }

    /// A copy with one group, to try something on.
    pub(crate) fn only(&self, group: &GroupId) -> Self {
        let found = self.known.get_key_value(group).into_iter();
        Self {
            known: found
                .map(|(id, group)| (id.clone(), group.clone()))
                .collect(),
            pending_offsets: PendingOffsets::default(),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&GroupId, &Group)> {
        self.known.iter()
    }

    /// What holds once the record is in the log.
    pub(crate) fn apply(&mut self, record: Record) {
        if let Fact::Offset(partition, offset) = &record.fact {
            let place = (record.group.clone(), partition.clone());
            match offset {
                Some(_) => self.pending_offsets.overtake(&place),
                None => self.pending_offsets.delete(&place),
            }
        }
        self.set(record);
    }

    /// The same of a record that a transaction has written: an offset counts when it is committed.
    pub(crate) fn apply_in(&mut self, writer: ProducerIdentity, record: Record) {
        match record.fact {
            Fact::Offset(partition, Some(offset)) => {
                let place = (record.group, partition);
                let ProducerIdentity { producer, epoch } = writer;
                self.pending_offsets.add(producer, epoch, place, offset);
            }
            _ => self.apply(record),
        }
    }

    /// What holds once a transaction has ended.
    pub(crate) fn end_transaction(&mut self, producer: ProducerId, end: TransactionEnd) {
        let offsets = self.pending_offsets.end(producer);
        if end == TransactionEnd::Abort {
            return;
        }
        for (place, (order, offset)) in offsets {
            self.pending_offsets.forget_before(order, &place);
            let (group, partition) = place;
            let fact = Fact::Offset(partition, Some(offset));
            self.set(Record { group, fact });
        }
    }

    fn set(&mut self, record: Record) {
        let Record { group: id, fact } = record;
        let group = self.known.entry(id.clone()).or_default();
        match fact {
            Fact::Offset(partition, offset) => put(&mut group.offsets, partition, offset),
            Fact::Classic(value) => group.classic = value,
            Fact::Epoch(epoch) => group.consumer.epoch = epoch,
            Fact::Topics(topics) => group.consumer.topics = topics,
            Fact::TargetEpoch(epoch) => group.consumer.target_epoch = epoch,
            Fact::Member(member, value) => {
                let value = value.map(|value| group.consumer.with_known_pattern(value));
                put(&mut group.consumer.members, member, value);
            }
            Fact::Target(member, value) => put(&mut group.consumer.targets, member, value),
            Fact::Current(member, value) => put(&mut group.consumer.current, member, value),
        }
        if !group.exists() {
            self.known.remove(&id);
        }
    }
}

fn put<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => drop(map.insert(key, value)),
        None => drop(map.remove(&key)),
    }
}

/// An operation at work: each record that it writes counts for it at once.
#[derive(Debug)]
pub(crate) struct Changes<'a> {
    groups: &'a mut Groups,
    /// Whose transaction it is part of.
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

    /// As part of a producer's transaction.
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

    pub(crate) fn write(&mut self, group: &GroupId, fact: Fact) {
        let record = Record {
            group: group.clone(),
            fact,
        };
        self.records.push(record.encode());
        match self.writer {
            Some(writer) => self.groups.apply_in(writer, record),
            None => self.groups.apply(record),
        }
    }

    /// A group begins a new epoch or generation.
    pub(crate) const fn rebalanced(&mut self) {
        self.rebalances += 1;
    }

    /// Forgets all that the log says of a member.
    pub(crate) fn remove_member(&mut self, group: &GroupId, member: &MemberId) {
        self.write(group, Fact::Current(member.clone(), None));
        self.write(group, Fact::Target(member.clone(), None));
        self.write(group, Fact::Member(member.clone(), None));
    }

    /// What the operation leads to.
    pub(crate) fn decide<T>(self, reply: T) -> Decision<T> {
        Decision {
            records: self.records,
            reply,
            woken: Vec::new(),
            rebalances: self.rebalances,
        }
    }
}

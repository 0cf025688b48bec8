//! [`Comparison`]: decides which records of a log its partition lacks. It performs no I/O.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Range;

use serde::Serialize;
use trimaran_commit_log::BatchOutcome;
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use super::source_log::{LocalRecord, original_of};
use crate::partition_reader::ReadRecord;

/// What has become of a record of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    /// The partition has the record at the same offset.
    Present,
    /// The partition has a restored copy.
    Restored,
    /// The partition lacks the record, which can be restored.
    Missing,
    /// The record's transaction was aborted.
    Aborted,
    /// The log lacks the marker of the record's transaction, or the partition's copy may still be aborted.
    Undecided,
    /// Compaction may have removed the record, or a copy would replace a newer value of its key.
    Superseded,
    /// The record precedes the partition's start, so it cannot be compared.
    Deleted,
}

/// Records of the log that follow each other and have the same state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct OffsetRun {
    pub(super) first_offset: Offset,
    pub(super) last_offset: Offset,
    pub(super) records: u64,
    pub(super) state: State,
}

/// The properties of the partition that explain why it lacks a record.
#[derive(Debug, Clone)]
pub(super) struct PartitionRules {
    /// From its start offset to its high watermark.
    pub(super) offsets: Range<Offset>,
    /// Its last stable offset. A record from there on may be, or become, aborted.
    pub(super) stable_end: Offset,
    /// Whether the log has the id of the partition's topic, so that their offsets correspond.
    pub(super) is_own_topic: bool,
    /// Whether the log's records were written after those that the partition has, or had, at their offsets.
    pub(super) is_log_newer: bool,
    /// The offset from which the log had records before any compaction.
    pub(super) log_start: Option<Offset>,
    pub(super) is_compacted: bool,
    /// A tombstone that was written before this time may have been purged.
    pub(super) purged_before: Timestamp,
}

/// A committed record that the partition lacks at its offset. The rest of the partition decides its state.
struct Absent {
    offset: Offset,
    epoch: LeaderEpoch,
    timestamp: Timestamp,
    /// The hash of its key, in a compacted topic.
    key: Option<u64>,
    /// The hash of its key and value. Two histories of a restored disk can have the same offsets and epochs.
    content: u64,
}

enum Entry {
    Decided(OffsetRun),
    Absent(Absent),
}

/// A comparison in progress. It takes the records of both sides in offset order, and needs memory for
/// each absent record.
pub(super) struct Comparison {
    rules: PartitionRules,
    origin_prefix: String,
    entries: Vec<Entry>,
    /// The originals of the partition's restored records, with the hashes of their contents.
    restored: BTreeSet<(Offset, LeaderEpoch, u64)>,
    /// The offset from which the partition's records may be newer than the log's: the one after the last common
    /// record, or else the log's start.
    newer_from: Option<Offset>,
    /// The offset after the partition's last record so far.
    remote_end: Offset,
    /// The end of the partition's last range of offsets without a record.
    gap_end: Option<Offset>,
    /// The first offset at which the partition has another record, or has never had one.
    diverges_at: Option<Offset>,
    /// The last offset and timestamp of each key in a compacted partition, except in restored records.
    key_offsets: HashMap<u64, (Offset, Timestamp)>,
    /// The latest original of each key among the restored records of a compacted partition.
    restored_keys: HashMap<u64, (LeaderEpoch, Offset)>,
    hasher: RandomState,
}

impl Comparison {
    pub(super) fn new(rules: PartitionRules, origin_prefix: String) -> Self {
        Self {
            remote_end: rules.offsets.start,
            rules,
            origin_prefix,
            entries: Vec::new(),
            restored: BTreeSet::new(),
            newer_from: None,
            gap_end: None,
            diverges_at: None,
            key_offsets: HashMap::new(),
            restored_keys: HashMap::new(),
            hasher: RandomState::new(),
        }
    }

    /// Adds the log's next record. `counterpart` is the partition's record at the same offset.
    pub(super) fn add_local(&mut self, local: &LocalRecord, counterpart: Option<&ReadRecord>) {
        let offset = local.offset;
        let is_present = counterpart.is_some_and(|other| local.has_content_of(other));
        if self.rules.is_own_topic {
            self.newer_from
                .get_or_insert(self.rules.log_start.unwrap_or(offset));
        }
        if is_present {
            self.newer_from = Some(offset.next());
        } else if counterpart.is_some() || offset >= self.rules.offsets.end {
            self.diverges_at.get_or_insert(offset);
        }
        let state = match local.outcome {
            BatchOutcome::Aborted => State::Aborted,
            _ if is_present && offset >= self.rules.stable_end => State::Undecided,
            _ if is_present => State::Present,
            BatchOutcome::Undecided => State::Undecided,
            BatchOutcome::Committed => {
                let key = local.key().filter(|_| self.rules.is_compacted);
                return self.entries.push(Entry::Absent(Absent {
                    offset,
                    epoch: local.epoch,
                    timestamp: local.record.timestamp,
                    key: key.map(|key| self.hasher.hash_one(&key[..])),
                    content: (self.hasher)
                        .hash_one((local.record.key.as_deref(), local.record.value.as_deref())),
                }));
            }
        };
        let run = OffsetRun::single(offset, state);
        match self.entries.last_mut() {
            Some(Entry::Decided(last)) if last.state == state => last.extend(run),
            _ => self.entries.push(Entry::Decided(run)),
        }
    }

    /// Adds the partition's next record.
    pub(super) fn add_remote(&mut self, record: &ReadRecord) {
        if record.offset > self.remote_end {
            self.gap_end = Some(record.offset);
        }
        self.remote_end = record.offset.next();
        let key = record.key.as_ref().filter(|_| self.rules.is_compacted);
        let key = key.map(|key| self.hasher.hash_one(&key[..]));
        if let Some((offset, epoch)) = original_of(record, &self.origin_prefix) {
            let content = (record.key.as_deref(), record.value.as_deref());
            self.restored
                .insert((offset, epoch, self.hasher.hash_one(content)));
            if let Some(key) = key {
                let latest = self.restored_keys.entry(key).or_insert((epoch, offset));
                *latest = (epoch, offset).max(*latest);
            }
        } else if let Some(key) = key {
            self.key_offsets
                .insert(key, (record.offset, record.timestamp));
        }
    }

    /// Returns the states of all records of the log.
    pub(super) fn finish(mut self) -> Vec<OffsetRun> {
        if self.remote_end < self.rules.offsets.end {
            self.gap_end = Some(self.rules.offsets.end);
        }
        let last_restored = self.entries.iter().rev().find_map(|entry| match entry {
            Entry::Absent(it) if self.is_restored(it) => Some(it.offset),
            _ => None,
        });
        let mut runs: Vec<OffsetRun> = Vec::new();
        for entry in &self.entries {
            let run = match entry {
                Entry::Decided(run) => *run,
                Entry::Absent(it) => OffsetRun::single(it.offset, self.state_of(it, last_restored)),
            };
            match runs.last_mut() {
                Some(last) if last.state == run.state => last.extend(run),
                _ => runs.push(run),
            }
        }
        runs
    }

    fn is_restored(&self, absent: &Absent) -> bool {
        self.restored
            .contains(&(absent.offset, absent.epoch, absent.content))
    }

    fn state_of(&self, absent: &Absent, last_restored: Option<Offset>) -> State {
        let (rules, offset) = (&self.rules, absent.offset);
        if self.is_restored(absent) {
            return State::Restored;
        }
        if rules.is_own_topic && !rules.is_log_newer && offset < rules.offsets.start {
            return State::Deleted;
        }
        // Records are restored in order, so compaction has removed the copy of an earlier one.
        let was_restored = Some(offset) < last_restored;
        match rules.is_compacted && (was_restored || self.may_be_superseded(absent)) {
            true => State::Superseded,
            false => State::Missing,
        }
    }

    /// Returns whether a compacted partition may have, or have had, a newer record with the same key.
    fn may_be_superseded(&self, absent: &Absent) -> bool {
        let (rules, offset) = (&self.rules, absent.offset);
        let restored = absent.key.and_then(|key| self.restored_keys.get(&key));
        if restored.is_some_and(|original| *original > (absent.epoch, offset)) {
            return true;
        }
        // An older value would not have survived the purge of a tombstone.
        if let Some((at, timestamp)) = absent.key.and_then(|key| self.key_offsets.get(&key)) {
            // Retention may have moved the log's start past the offset at which it diverges.
            return *at > offset || Some(*at) >= self.newer_from || *timestamp > absent.timestamp;
        }
        let may_be_compacted = self.diverges_at.is_none_or(|at| offset < at);
        let may_be_deleted = restored.is_none()
            && self.gap_end > self.newer_from
            && absent.timestamp < rules.purged_before;
        rules.is_own_topic && (may_be_compacted || may_be_deleted)
    }
}

impl OffsetRun {
    const fn single(offset: Offset, state: State) -> Self {
        Self {
            first_offset: offset,
            last_offset: offset,
            records: 1,
            state,
        }
    }

    const fn extend(&mut self, next: Self) {
        self.last_offset = next.last_offset;
        self.records += next.records;
    }
}

#[cfg(test)]
mod tests {
    use trimaran_records::Record;
    use trimaran_types::PartitionIndex;

    use super::super::source_log::ORIGIN_HEADER;
    use super::State::{Deleted, Missing, Present, Restored, Superseded, Undecided};
    use super::*;

    /// Compares records written as `KEY=VALUE`, whose index is their offset. `-` is an absent record, a leading `_`
    /// is one that compaction has removed from the log, and
    /// `@N` marks the restored copy of offset N. A value that ends in `?` begins an open transaction.
    fn states(log: &str, partition: &str, start: i64, is_compacted: bool) -> Vec<State> {
        states_at(log, partition, (start, is_compacted), Timestamp(0))
    }

    /// Compares like [`states`]. All records have the timestamp 1.
    fn states_at(
        log: &str,
        partition: &str,
        (start, is_compacted): (i64, bool),
        purged_before: Timestamp,
    ) -> Vec<State> {
        let remote = |(offset, text): (i64, &str)| {
            let (text, origin) = text
                .split_once('@')
                .map_or((text, None), |it| (it.0, Some(it.1)));
            let (key, value) = text.split_once('=')?;
            let header = |at| {
                (
                    ORIGIN_HEADER.to_owned(),
                    Some(format!("t:0:0:{at}").into_bytes()),
                )
            };
            Some(ReadRecord {
                partition: PartitionIndex(0),
                offset: Offset(offset),
                timestamp: Timestamp(1),
                key: Some(key.into()),
                value: Some(value.into()),
                headers: origin.map(header).into_iter().collect(),
            })
        };
        let records: Vec<_> = (0..).zip(partition.split(' ')).map(remote).collect();
        let rules = PartitionRules {
            offsets: Offset(start)..Offset(records.len() as i64),
            stable_end: Offset(
                partition
                    .split(' ')
                    .take_while(|it| !it.ends_with('?'))
                    .count() as i64,
            ),
            is_own_topic: true,
            is_log_newer: false,
            log_start: log.starts_with('_').then_some(Offset::ZERO),
            is_compacted,
            purged_before,
        };
        let mut comparison = Comparison::new(rules, "t:0:".to_owned());
        for record in (0..).zip(log.split(' ')).filter_map(remote) {
            let local = LocalRecord {
                offset: record.offset,
                epoch: LeaderEpoch(0),
                outcome: BatchOutcome::Committed,
                record: Record {
                    offset: record.offset,
                    timestamp: record.timestamp,
                    key: record.key.map(Into::into),
                    value: record.value.map(Into::into),
                    headers: Vec::new(),
                },
            };
            let counterpart = records
                .iter()
                .flatten()
                .find(|it| it.offset == local.offset);
            comparison.add_local(&local, counterpart);
        }
        records
            .iter()
            .flatten()
            .for_each(|it| comparison.add_remote(it));
        let runs = comparison.finish().into_iter();
        runs.flat_map(|run| vec![run.state; run.records as usize])
            .collect()
    }

    #[test]
    fn record_is_missing_unless_it_is_present_restored_or_deleted() {
        let states = states("a=1 b=1 c=1 d=1 e=1", "- b=1 x=1 c=1@2", 1, false);
        assert_eq!(states, [Deleted, Present, Restored, Missing, Missing]);
    }

    #[test]
    fn restored_copy_of_another_record_from_the_same_offset_does_not_count() {
        assert_eq!(states("a=1", "x=1 a=2@0", 0, false), [Missing]);
    }

    #[test]
    fn key_that_was_written_where_the_log_has_a_gap_is_newer() {
        assert_eq!(states("- - k=1", "k=2 x=1 y=1", 0, true), [Missing]);
        assert_eq!(states("_ - k=1", "k=2 x=1 y=1", 0, true), [Superseded]);
    }

    #[test]
    fn copy_in_an_open_transaction_is_not_present() {
        let states = states("a=1 b=? c=1", "a=1 b=?", 0, false);
        assert_eq!(states, [Present, Undecided, Missing]);
    }

    #[test]
    fn restore_never_returns_a_key_whose_tombstone_may_have_been_purged() {
        let state = |partition, purged_before| {
            states_at("- k=1", partition, (0, true), Timestamp(purged_before))
        };
        assert_eq!(state("- x=1 - y=1", 2), [Superseded]);
        assert_eq!(state("- x=1 - y=1", 1), [Missing], "the record is recent");
        assert_eq!(state("- x=1 y=1", 2), [Missing], "no newer record is gone");
        assert_eq!(state("k=0 x=1 - y=1", 2), [Missing], "the key exists");
    }

    #[test]
    fn restore_never_replaces_a_newer_value_in_a_compacted_topic() {
        let table: [(&str, &str, &[State]); 7] = [
            // The tombstone of `a` was purged.
            ("a=1 b=1", "- b=1 -", &[Superseded, Present]),
            // The new leader has written `c` at a lower offset than the old one.
            (
                "a=1 b=1 c=1 a=2",
                "a=1 c=2",
                &[Present, Missing, Superseded, Missing],
            ),
            // The copy of `a=2` has replaced that of `a=1`.
            (
                "z=1 a=1 a=2 b=1",
                "z=1 - a=2@2",
                &[Present, Superseded, Restored, Missing],
            ),
            ("a=1 a=2 a=3", "a=1 a=2@1", &[Present, Restored, Missing]),
            // A tail is newer than the records before it, even if those at its offsets were compacted.
            ("- k=1", "k=0 x=1", &[Missing]),
            ("- k=1", "k=0 - x=1", &[Missing]),
            // A later tail was restored first.
            ("- k=1", "k=0 x=1 y=1 k=2@2", &[Superseded]),
        ];
        for (log, partition, expected) in table {
            assert_eq!(
                states(log, partition, 0, true),
                expected,
                "{log} / {partition}"
            );
        }
    }
}

//! [`Comparison`]: decides which records of a log its partition lacks. It performs no I/O.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Range;

use serde::Serialize;
use trimaran_commit_log::BatchOutcome;
use trimaran_types::{LeaderEpoch, Offset};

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
    /// The partition lacks the record, and the log lacks the marker of its transaction.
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
    /// Whether the log has the id of the partition's topic, so that their offsets correspond.
    pub(super) is_own_topic: bool,
    pub(super) is_compacted: bool,
}

/// A committed record that the partition lacks at its offset. The rest of the partition decides its state.
struct Absent {
    offset: Offset,
    epoch: LeaderEpoch,
    /// The hash of its key, in a compacted topic.
    key: Option<u64>,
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
    /// The originals of the partition's restored records.
    restored: BTreeSet<(Offset, LeaderEpoch)>,
    /// The last offset at which both sides have the same record.
    last_common: Option<Offset>,
    /// The first offset at which the partition has another record, or has never had one.
    diverges_at: Option<Offset>,
    /// The last offset of each key in a compacted partition, except in restored records.
    key_offsets: HashMap<u64, Offset>,
    hasher: RandomState,
}

impl Comparison {
    pub(super) fn new(rules: PartitionRules, origin_prefix: String) -> Self {
        Self {
            rules,
            origin_prefix,
            entries: Vec::new(),
            restored: BTreeSet::new(),
            last_common: None,
            diverges_at: None,
            key_offsets: HashMap::new(),
            hasher: RandomState::new(),
        }
    }

    /// Adds the log's next record. `counterpart` is the partition's record at the same offset.
    pub(super) fn add_local(&mut self, local: &LocalRecord, counterpart: Option<&ReadRecord>) {
        let offset = local.offset;
        let is_present = counterpart.is_some_and(|other| local.has_content_of(other));
        if is_present {
            self.last_common = Some(offset);
        } else if counterpart.is_some() || offset >= self.rules.offsets.end {
            self.diverges_at.get_or_insert(offset);
        }
        let state = match local.outcome {
            BatchOutcome::Aborted => State::Aborted,
            _ if is_present => State::Present,
            BatchOutcome::Undecided => State::Undecided,
            BatchOutcome::Committed => {
                let key = local.key().filter(|_| self.rules.is_compacted);
                return self.entries.push(Entry::Absent(Absent {
                    offset,
                    epoch: local.epoch,
                    key: key.map(|key| self.hasher.hash_one(&key[..])),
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
        if let Some(original) = original_of(record, &self.origin_prefix) {
            self.restored.insert(original);
        } else if let Some(key) = record.key.as_ref().filter(|_| self.rules.is_compacted) {
            let key = self.hasher.hash_one(&key[..]);
            self.key_offsets.insert(key, record.offset);
        }
    }

    /// Returns the states of all records of the log.
    pub(super) fn finish(self) -> Vec<OffsetRun> {
        let last_restored = self.entries.iter().rev().find_map(|entry| match entry {
            Entry::Absent(it) if self.restored.contains(&(it.offset, it.epoch)) => Some(it.offset),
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

    fn state_of(&self, absent: &Absent, last_restored: Option<Offset>) -> State {
        let (rules, offset) = (&self.rules, absent.offset);
        if self.restored.contains(&(offset, absent.epoch)) {
            return State::Restored;
        }
        if rules.is_own_topic && offset < rules.offsets.start {
            return State::Deleted;
        }
        // Where the two sides do not diverge, a record may be absent because of a purged tombstone.
        let may_be_compacted = rules.is_own_topic && self.diverges_at.is_none_or(|at| offset < at);
        let newer = absent.key.and_then(|key| self.key_offsets.get(&key));
        let has_newer = newer.is_some_and(|at| *at > offset || Some(*at) > self.last_common);
        // Records are restored in order, so compaction has removed the copy of an earlier one.
        let was_restored = Some(offset) < last_restored;
        match rules.is_compacted && (may_be_compacted || has_newer || was_restored) {
            true => State::Superseded,
            false => State::Missing,
        }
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
    use trimaran_types::{PartitionIndex, Timestamp};

    use super::super::source_log::ORIGIN_HEADER;
    use super::State::{Deleted, Missing, Present, Restored, Superseded};
    use super::*;

    /// Compares records written as `KEY=VALUE`, whose index is their offset. `-` is an absent record, and
    /// `@N` marks the restored copy of offset N.
    fn states(log: &str, partition: &str, start: i64, is_compacted: bool) -> Vec<State> {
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
            is_own_topic: true,
            is_compacted,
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
    fn restore_never_replaces_a_newer_value_in_a_compacted_topic() {
        let table: [(&str, &str, &[State]); 4] = [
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

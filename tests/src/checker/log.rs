//! [`Log`]: the part of a history that concerns one partition, indexed for the checks.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::time::Duration;

use trimaran_types::{Offset, PartitionIndex};

use super::record::{Content, KnownRecord, Observation, Write};
use crate::history::{
    Attempt, AttemptOutcome, DeleteRecords, EndOffset, FinalRead, History, Idempotence, Leadership,
    OffsetCommit, OffsetFetch, Outcome, Read, RejectedPosition, ValueId,
};

/// The logs of a run, by topic and partition.
pub(super) type Logs<'a> = BTreeMap<(&'a str, PartitionIndex), Log<'a>>;

/// The combined [`TopicSettings`](crate::history::TopicSettings) of a topic.
#[derive(Clone, Copy, Default)]
pub(super) struct Settings {
    pub(super) compacted: bool,
    pub(super) retention: Option<Duration>,
    pub(super) lossy: bool,
    pub(super) deleted: bool,
    /// Whether any transaction used the topic, or it has other markers.
    pub(super) transactional: bool,
}

/// The operations on one partition.
#[derive(Default)]
pub(super) struct Log<'a> {
    name: String,
    pub(super) settings: Settings,
    pub(super) attempts: Vec<&'a Attempt>,
    pub(super) reads: Vec<&'a Read>,
    pub(super) rejected_positions: Vec<&'a RejectedPosition>,
    pub(super) final_reads: Vec<&'a FinalRead>,
    pub(super) end_offsets: Vec<&'a EndOffset>,
    pub(super) deletions: Vec<&'a DeleteRecords>,
    pub(super) commits: Vec<&'a OffsetCommit>,
    pub(super) fetches: Vec<&'a OffsetFetch>,
    pub(super) leaderships: Vec<&'a Leadership>,
    /// The values that were not rejected on every attempt.
    pub(super) writes: HashMap<ValueId, Write<'a>>,
    /// Every acknowledged or read record, sorted by offset.
    pub(super) records: Vec<KnownRecord<'a>>,
}

/// Splits a history by partition.
pub(super) fn split(history: &History) -> Logs<'_> {
    let mut logs = Logs::new();
    macro_rules! distribute {
        ($($source:ident => $target:ident),*) => {$(
            for entry in &history.$source {
                let key = (entry.topic.as_str(), entry.partition);
                logs.entry(key).or_default().$target.push(entry);
            }
        )*};
    }
    distribute! {
        attempts => attempts, reads => reads, rejected_positions => rejected_positions,
        final_reads => final_reads, end_offsets => end_offsets, deletions => deletions,
        offset_commits => commits, offset_fetches => fetches, leaderships => leaderships
    }
    let settings = settings_by_topic(history);
    for ((topic, partition), log) in &mut logs {
        log.name = format!("{topic}-{partition}");
        log.settings = settings.get(*topic).copied().unwrap_or_default();
        log.index_writes();
        log.index_records();
    }
    logs
}

fn settings_by_topic(history: &History) -> BTreeMap<&str, Settings> {
    let mut by_topic: BTreeMap<&str, Settings> = BTreeMap::new();
    for entry in &history.topics {
        let settings = by_topic.entry(entry.topic.as_str()).or_default();
        settings.compacted |= entry.compacted;
        settings.retention = settings.retention.into_iter().chain(entry.retention).min();
        settings.lossy |= entry.lossy;
        settings.deleted |= entry.deleted;
        settings.transactional |= entry.has_markers;
    }
    for attempt in &history.attempts {
        if attempt.transaction.is_some() {
            let settings = by_topic.entry(attempt.topic.as_str()).or_default();
            settings.transactional = true;
        }
    }
    by_topic
}

impl<'a> Log<'a> {
    fn index_writes(&mut self) {
        self.writes.reserve(self.attempts.len());
        for &attempt in &self.attempts {
            if matches!(attempt.outcome, AttemptOutcome::Rejected(_)) {
                continue;
            }
            let write = self.writes.entry(attempt.value).or_insert(Write {
                first: attempt,
                attempts: 0,
                idempotence: attempt.idempotence,
                is_acked: false,
            });
            write.attempts += 1;
            write.is_acked |= attempt.acked_offset().is_some();
            if attempt.idempotence != write.idempotence {
                write.idempotence = Idempotence::None;
            }
            if attempt.invoked < write.first.invoked {
                write.first = attempt;
            }
        }
    }

    fn index_records(&mut self) {
        let mut observations = self.observations();
        observations.sort_by_key(|(offset, content, it)| (*offset, *content, it.time()));
        for same in observations.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
            let (offset, content, first) = same[0];
            let mut record = KnownRecord::new(offset, content, first);
            for (_, _, observation) in same {
                record.observe(*observation);
            }
            let value = match content {
                Content::Value(value) => value,
                Content::Tombstone(_) => record.ack.map(|attempt| attempt.value),
            };
            record.write = value.and_then(|value| self.writes.get(&value).copied());
            self.records.push(record);
        }
    }

    fn observations(&self) -> Vec<(Offset, Content, Observation<'a>)> {
        let mut all = Vec::new();
        for &attempt in &self.attempts {
            if let Some(offset) = attempt.acked_offset() {
                all.push((offset, Content::sent(attempt), Observation::Ack(attempt)));
            }
        }
        for &read in &self.reads {
            for it in &read.records {
                all.push((
                    it.offset,
                    Content::observed(it),
                    Observation::Read(read, it),
                ));
            }
        }
        for &read in &self.final_reads {
            for it in &read.records {
                all.push((
                    it.offset,
                    Content::observed(it),
                    Observation::Final(read, it),
                ));
            }
        }
        all
    }

    /// Returns the known records in `from..to`.
    pub(super) fn range(&self, from: Offset, to: Offset) -> &[KnownRecord<'a>] {
        let rest = &self.records[self.records.partition_point(|it| it.offset < from)..];
        &rest[..rest.partition_point(|it| it.offset < to)]
    }

    /// Returns the highest log start offset that a `DeleteRecords` request may have set.
    pub(super) fn requested_start(&self) -> Offset {
        self.deletions
            .iter()
            .filter(|deletion| !matches!(deletion.outcome, Outcome::Rejected(_)))
            .map(|deletion| deletion.before)
            .max()
            .unwrap_or(Offset::ZERO)
    }

    /// Returns an offset at or above which no record is deleted at the end of the run.
    pub(super) fn retained_from(&self) -> Offset {
        match self.final_reads.iter().map(|read| read.start).max() {
            Some(start) => start,
            None if self.settings.deleted => Offset(i64::MAX),
            None => Offset::ZERO,
        }
    }

    /// Returns whether compaction or transactions can leave offsets without a visible record.
    pub(super) const fn has_gaps(&self) -> bool {
        self.settings.compacted || self.settings.transactional
    }
}

impl fmt::Display for Log<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

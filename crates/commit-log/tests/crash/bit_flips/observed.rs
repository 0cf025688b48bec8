//! [`ObservedLog`]: everything that can be read from a log, and how it may differ from the original after a bit flip.

use std::collections::BTreeMap;

use trimaran_commit_log::{
    AbortedTransaction, EpochStart, Log, LogDir, OpenError, ProducerPosition, ReadError,
};
use trimaran_records::{RecordBatch, split};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use super::fixture::{DirFixture, time};

/// The result of one bit flip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// All data is intact or was rebuilt.
    Exact,
    /// Some data is unavailable, and an error reports the corruption.
    Reported,
}

/// The header fields that may be wrong without detection, because no other data on disk contradicts
/// them (`docs/internals/invariants.md`).
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct UndetectableFields {
    /// Leader epochs of batches.
    pub(super) epochs: bool,
    /// Offsets of batches.
    pub(super) offsets: bool,
}

/// The result of a read, or `None` if it reported corruption.
type Readable<T> = Option<T>;

/// The state and contents read from a log.
#[derive(Debug, Clone)]
pub(super) struct ObservedLog {
    pub(super) start: Offset,
    pub(super) end: Offset,
    /// The leader epochs and their start offsets.
    epochs: Vec<EpochStart>,
    /// Whole batches, by their base offset.
    pub(super) batches: BTreeMap<Offset, RecordBatch>,
    /// The number of reads that reported corruption.
    corrupt_reads: usize,
    pub(super) producers: Vec<ProducerPosition>,
    unstable: Option<Offset>,
    /// The aborted transactions in each of several offset ranges.
    pub(super) aborted: Vec<Readable<Vec<AbortedTransaction>>>,
    by_time: Vec<Readable<Option<(Timestamp, Offset)>>>,
    /// The maximum timestamp below each of several offsets, including the end.
    latest: Vec<Readable<Option<(Timestamp, Offset)>>>,
    high_watermark: Option<Offset>,
    cleaned_end: Option<Offset>,
}

fn unless_corrupt<T>(result: Result<T, ReadError>, name: &str) -> Readable<T> {
    match result {
        Ok(value) => Some(value),
        Err(ReadError::Corrupt { .. }) => None,
        Err(other) => panic!("{name}: {other:?}"),
    }
}

/// Opens a log and reads all of it. Returns `None` if corruption prevents opening it.
///
/// Reads stop at `before`, because a flipped base offset can make the log end offset huge.
pub(super) fn observe(
    fixture: &DirFixture,
    dir: &LogDir,
    number: usize,
    before: Offset,
    name: &str,
) -> Option<ObservedLog> {
    match fixture.open(dir, number) {
        Ok(mut log) => {
            let partition = crate::expectations::partition(number);
            let mut observed = read(&mut log, before, name);
            observed.high_watermark = dir.high_watermark(&partition);
            observed.cleaned_end = dir.context().cleaner_offsets.get(&partition);
            Some(observed)
        }
        Err(
            OpenError::Corrupt { .. }
            | OpenError::Missing { .. }
            | OpenError::OtherTopic { .. }
            | OpenError::TopicIdMissing { .. },
        ) => None,
        Err(other) => panic!("{name}: {other:?}"),
    }
}

fn read(log: &mut Log, before: Offset, name: &str) -> ObservedLog {
    let reader = log.reader();
    let (start, end) = (reader.log_start(), log.log_end());
    let read_end = end.min(before);
    let (batches, corrupt_reads) = read_batches(log, read_end, name);
    let producers = log.producer_positions();
    log.on_high_watermark(end);
    let (third, half) = (Offset(end.0 / 3), Offset(end.0 / 2));
    let ranges = [(Offset::ZERO, end), (third, half), (half, end)];
    let aborted = |(from, before)| unless_corrupt(reader.aborted_transactions(from, before), name);
    let latest = |before| unless_corrupt(reader.offset_of_max_timestamp(Offset(before)), name);
    let by_time = |offset| unless_corrupt(reader.offset_for_timestamp(time(offset), end), name);
    ObservedLog {
        start,
        end,
        epochs: log.epochs().entries().to_vec(),
        batches,
        corrupt_reads,
        producers,
        unstable: log.first_unstable_offset(),
        aborted: ranges.into_iter().map(aborted).collect(),
        by_time: (start.0..read_end.0).step_by(13).map(by_time).collect(),
        latest: (start.0..read_end.0)
            .step_by(11)
            .chain([read_end.0])
            .map(latest)
            .collect(),
        high_watermark: None,
        cleaned_end: None,
    }
}

fn read_batches(log: &Log, before: Offset, name: &str) -> (BTreeMap<Offset, RecordBatch>, usize) {
    let reader = log.reader();
    let (mut batches, mut corrupt_reads) = (BTreeMap::new(), 0);
    let mut from = reader.log_start();
    while from < before {
        let Some(bytes) = unless_corrupt(reader.read(from, Offset(i64::MAX), 700), name) else {
            corrupt_reads += 1;
            from = from.next();
            continue;
        };
        assert!(!bytes.is_empty(), "{name}: nothing at {from}");
        for batch in split(bytes) {
            let batch = batch.unwrap();
            from = batch.header().next_offset();
            batches.insert(batch.header().base_offset, batch);
        }
    }
    (batches, corrupt_reads)
}

/// Compares two batches bit for bit, ignoring the undetectable fields.
fn is_same(a: &RecordBatch, b: &RecordBatch, undetectable: UndetectableFields) -> bool {
    let (a, b) = (a.bytes(), b.bytes());
    a.len() == b.len()
        && (undetectable.offsets || a[..8] == b[..8])
        && a[8..12] == b[8..12]
        && (undetectable.epochs || a[12..16] == b[12..16])
        && a[16..] == b[16..]
}

impl ObservedLog {
    /// Returns the base offsets of the batches that `aborted` hides. Entries for transactions that
    /// compaction removed completely hide no batch.
    fn hidden_offsets(&self, aborted: &[AbortedTransaction]) -> Vec<Offset> {
        let is_hidden = |(base, batch): (&Offset, &RecordBatch)| {
            let header = batch.header();
            let attributes = header.attributes;
            let is_transactional_data = attributes.is_transactional() && !attributes.is_control();
            let id = header.producer.filter(|_| is_transactional_data)?.id;
            let mut transactions = aborted.iter().filter(|it| it.producer == id);
            transactions
                .any(|it| it.first <= *base && *base <= it.last)
                .then_some(*base)
        };
        self.batches.iter().filter_map(is_hidden).collect()
    }

    fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        let started = self.epochs.iter().take_while(|it| it.start <= offset);
        Some(started.last()?.epoch)
    }

    /// Compares `observed` with the original log, `self`.
    ///
    /// # Panics
    /// Panics if `observed` contains wrong data.
    pub(super) fn compare(
        &self,
        observed: &Self,
        fixture: &DirFixture,
        undetectable: UndetectableFields,
        name: &str,
    ) -> Outcome {
        assert!(
            undetectable.offsets || observed.end == self.end,
            "{name}: {:?}",
            observed.end
        );
        let is_file = |file: &str| name.contains(file);
        // A corrupt log start checkpoint may expose deleted records whose segment still exists, but
        // must not hide any record.
        let shows_more = observed.start == Offset::ZERO && is_file("log-start-offset-checkpoint");
        let is_start = observed.start == self.start;
        assert!(is_start || shows_more, "{name}: {:?}", observed.start);
        for (base, batch) in &observed.batches {
            let mut candidates: Vec<_> = self.batches.get(base).into_iter().collect();
            if undetectable.offsets {
                candidates.extend(self.batches.values());
            }
            let matches_original = candidates.iter().any(|it| is_same(it, batch, undetectable));
            assert!(matches_original, "{name}: wrong batch at {base}: {batch:?}");
        }
        if undetectable.offsets {
            return Outcome::Reported;
        }
        self.compare_state(observed, name);
        for offset in (self.start.0..self.end.0).map(Offset) {
            let (expected, observed) = (self.epoch_of(offset), observed.epoch_of(offset));
            assert!(
                undetectable.epochs || observed == expected,
                "{name}: {observed:?} at {offset}"
            );
        }
        let mut outcome = Outcome::Exact;
        let missing = self
            .batches
            .iter()
            .filter(|(_, batch)| batch.header().next_offset() > self.start)
            .filter(|(base, _)| !observed.batches.contains_key(base));
        if missing.count() > 0 || observed.corrupt_reads > 0 {
            assert!(
                observed.corrupt_reads > 0,
                "{name}: batches are missing without an error"
            );
            outcome = Outcome::Reported;
        }
        for (expected, observed) in self.aborted.iter().zip(&observed.aborted) {
            match (expected.as_ref().unwrap(), observed) {
                (_, None) => outcome = Outcome::Reported,
                (expected, Some(observed)) if fixture.has_gaps => {
                    assert_eq!(
                        self.hidden_offsets(observed),
                        self.hidden_offsets(expected),
                        "{name}: aborted"
                    );
                }
                (expected, Some(observed)) => assert_eq!(observed, expected, "{name}: aborted"),
            }
        }
        if is_start {
            let lookups = self.by_time.iter().chain(&self.latest);
            for (expected, observed) in lookups.zip(observed.by_time.iter().chain(&observed.latest))
            {
                match observed {
                    None => outcome = Outcome::Reported,
                    Some(_) => assert_eq!(observed, expected, "{name}: by time"),
                }
            }
        }
        outcome
    }

    fn compare_state(&self, observed: &Self, name: &str) {
        assert_eq!(observed.producers, self.producers, "{name}: producers");
        assert_eq!(observed.unstable, self.unstable, "{name}: unstable");
        for (expected, observed) in [
            (self.high_watermark, observed.high_watermark),
            (self.cleaned_end, observed.cleaned_end),
        ] {
            assert!(
                observed.is_none() || observed == expected,
                "{name}: {observed:?}"
            );
        }
    }
}

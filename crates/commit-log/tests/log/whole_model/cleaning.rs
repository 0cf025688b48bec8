//! [`CleanerOracle`]: an independent implementation of the rules for what a cleaner pass may and must remove.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;

use super::model::{Batch, Record};
use super::operation::DELETE_RETENTION_MS;

/// The extent of a finished or stopped cleaner pass.
#[derive(Debug)]
pub(super) struct CleanerOracle {
    /// The pass ignores records below this offset, even in the batch that contains it.
    pub(super) log_start: i64,
    /// The pass processed no record at or above this offset.
    pub(super) before: i64,
    /// For a finished pass, the offset below which no key appears twice.
    pub(super) clean_end: Option<i64>,
    pub(super) now: i64,
}

/// The last offset of each key in the range that the pass may have processed.
type LastOffsets<'a> = HashMap<&'a Bytes, i64>;

fn records(batches: &[Batch]) -> impl Iterator<Item = &Record> {
    batches.iter().flat_map(|batch| &batch.records)
}

/// Returns the final value of each key, as a consumer of all records would see it.
fn values(batches: &[Batch]) -> BTreeMap<&Bytes, (i64, &Bytes)> {
    let mut values = BTreeMap::new();
    for record in records(batches) {
        match &record.value {
            Some(value) => values.insert(&record.key, (record.offset, value)),
            None => values.remove(&record.key),
        };
    }
    values
}

impl CleanerOracle {
    /// Checks the `remaining` batches against the `original` ones.
    pub(super) fn check(&self, original: &[Batch], remaining: &[Batch]) {
        let processed = records(original).filter(|record| record.offset < self.before);
        let last: LastOffsets<'_> = processed
            .map(|record| (&record.key, record.offset))
            .collect();
        let mut by_base: BTreeMap<i64, &Batch> = remaining.iter().map(|it| (it.base, it)).collect();
        for batch in original {
            self.check_batch(batch, by_base.remove(&batch.base), &last);
        }
        let new: Vec<&i64> = by_base.keys().collect();
        assert!(new.is_empty(), "batches that were never written: {new:?}");
        assert_eq!(
            values(original),
            values(remaining),
            "the last value of each key"
        );
        self.check_required_batches(original, remaining);
        if let Some(end) = self.clean_end {
            self.check_finished(remaining, end);
        }
    }

    fn is_removable(&self, record: &Record, batch: &Batch, last: &LastOffsets<'_>) -> bool {
        let is_superseded = last
            .get(&record.key)
            .is_some_and(|last| *last > record.offset);
        let is_past_horizon = batch.horizon.is_some_and(|horizon| horizon <= self.now);
        record.offset < self.before
            && (is_superseded || (record.value.is_none() && is_past_horizon))
    }

    fn check_batch(&self, original: &Batch, remaining: Option<&Batch>, last: &LastOffsets<'_>) {
        let retained_offsets: BTreeSet<i64> = remaining
            .iter()
            .flat_map(|batch| &batch.records)
            .map(|record| record.offset)
            .collect();
        let (retained, removed): (Vec<&Record>, Vec<&Record>) = original
            .records
            .iter()
            .partition(|record| retained_offsets.contains(&record.offset));
        for record in removed {
            let is_removable = self.is_removable(record, original, last);
            assert!(
                is_removable,
                "record {} was removed without being superseded or expired",
                record.offset
            );
        }
        let Some(remaining) = remaining else { return };
        let actual: Vec<&Record> = remaining.records.iter().collect();
        assert_eq!(
            actual, retained,
            "records of the batch at {}",
            original.base
        );
        assert_eq!(
            (remaining.last, remaining.epoch, remaining.producer),
            (original.last, original.epoch, original.producer),
            "last offset, epoch and producer of the batch at {}",
            original.base
        );
        if remaining.records.is_empty() {
            return;
        }
        assert_eq!(remaining.codec, original.codec);
        if remaining.has_tombstone() && remaining.horizon != original.horizon {
            assert_eq!(original.horizon, None, "a horizon is set once");
            let horizon = Some(self.now + DELETE_RETENTION_MS);
            assert_eq!(remaining.horizon, horizon);
            assert!(original.last < self.before);
        } else if remaining.records == original.records {
            assert_eq!(
                remaining.bytes, original.bytes,
                "the batch at {}",
                original.base
            );
        }
    }

    /// Checks the batches that must be retained even if empty: the last batch, the first of each
    /// epoch, and each producer's last, both overall and within the processed range.
    fn check_required_batches(&self, original: &[Batch], remaining: &[Batch]) {
        let mut required = BTreeSet::new();
        required.extend(original.last().map(|batch| batch.base));
        for pair in original
            .windows(2)
            .filter(|pair| pair[0].epoch != pair[1].epoch)
        {
            required.insert(pair[1].base);
        }
        let mut ends = HashMap::new();
        for batch in original {
            if let Some((producer, _)) = batch.producer {
                ends.insert((producer, batch.last < self.before), batch.base);
                // A batch within the processed range may also be the producer's last batch overall.
                ends.entry((producer, false))
                    .and_modify(|base| *base = batch.base)
                    .or_insert(batch.base);
            }
        }
        required.extend(ends.into_values());
        for base in required {
            let is_retained = remaining.iter().any(|batch| batch.base == base);
            assert!(is_retained, "the required batch at {base} was removed");
        }
    }

    fn check_finished(&self, remaining: &[Batch], end: i64) {
        let mut keys = BTreeSet::new();
        let cleaned_range = self.log_start..end;
        for record in records(remaining).filter(|record| cleaned_range.contains(&record.offset)) {
            let is_only = keys.insert(&record.key);
            assert!(
                is_only,
                "record {} has the same key as an older record",
                record.offset
            );
        }
        for batch in remaining.iter().filter(|batch| batch.last < end) {
            let is_stamped = batch.horizon.is_some() || !batch.has_tombstone();
            assert!(
                is_stamped,
                "tombstones at {} have no delete horizon",
                batch.base
            );
            let horizon = batch.horizon.filter(|_| batch.has_tombstone());
            let is_due = horizon.is_some_and(|horizon| horizon <= self.now);
            assert!(
                !is_due,
                "tombstones at {} are past their delete horizon",
                batch.base
            );
        }
    }
}

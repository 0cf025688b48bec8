//! The compaction rules that decide which records of each batch are retained.
//!
//! A record is retained if it is beyond the offset map, or is the latest of its key. A tombstone is
//! retained only until its batch's delete horizon, which is set by the first pass that retains it.
//! Records of aborted transactions are removed immediately. A marker expires like a tombstone once
//! no record of its transaction remains. As in Kafka, records without a key are removed.

use std::collections::HashSet;

use trimaran_records::{BatchHeader, FilteredBatch, RecordBatch, RecordView};
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use super::error::RecordsError;
use super::inputs::CleanInputs;
use super::offset_map::OffsetMap;
use super::recode;
use super::transactions::Transactions;

#[cfg(test)]
mod filter_test;

/// The result of filtering a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FilterDecision {
    RetainAll,
    /// The batch is replaced with this filtered batch.
    Replace(RecordBatch),
    Discard,
}

/// Record statistics for one pass.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct RecordCounts {
    pub records: u64,
    pub dropped: u64,
    pub without_key: u64,
}

/// Applies the compaction rules to the batches of one pass, in order.
#[derive(Debug)]
pub(super) struct BatchFilter<'a> {
    pub map: &'a OffsetMap,
    /// The map contains every key below this offset.
    pub map_end: Offset,
    pub inputs: &'a CleanInputs,
    pub now: Timestamp,
    pub delete_retention_ms: u64,
    pub transactions: Transactions,
    pub latest_epoch: Option<LeaderEpoch>,
    pub counts: RecordCounts,
    /// The offsets of the markers removed from the current group.
    pub removed_markers: HashSet<Offset>,
    /// Tombstones and markers from this offset on stay even if they have expired.
    pub purge_limit: Option<Offset>,
    /// The offset after the last expired tombstone or marker that was removed from the current group.
    pub purged_end: Option<Offset>,
}

impl BatchFilter<'_> {
    /// Filters the next batch of the log. `is_last` marks the last batch of the segment being
    /// written.
    pub(super) fn filter(
        &mut self,
        batch: &RecordBatch,
        is_last: bool,
    ) -> Result<FilterDecision, RecordsError> {
        let header = batch.header();
        let starts_epoch = self.latest_epoch != header.leader_epoch;
        self.latest_epoch = header.leader_epoch;
        let is_lone_marker = self.transactions.is_lone_marker(header);
        let retain_header = is_last || starts_epoch || self.inputs.is_last_of_producer(header);
        let expired = self.may_purge(header);
        let discard_records = self.inputs.is_aborted(header) || (is_lone_marker && expired);
        self.counts.records += u64::from(header.record_count);
        if discard_records {
            if header.attributes.is_control() {
                self.removed_markers.insert(header.base_offset);
                if header.record_count > 0 {
                    self.purged_end = Some(header.next_offset());
                }
            }
            self.counts.dropped += u64::from(header.record_count);
            return Ok(without_records(header, retain_header));
        }
        if header.record_count == 0 {
            return Ok(if retain_header {
                FilterDecision::RetainAll
            } else {
                FilterDecision::Discard
            });
        }
        let plain = recode::decompress_records(batch)?;
        let mut retained = Vec::new();
        let mut has_tombstone = false;
        for record in plain.views() {
            let record = record?;
            if header.attributes.is_control() || self.should_retain(&record, expired) {
                // Set the horizon only if the map covers the whole batch. A tombstone beyond the
                // map may delete records that a later pass must still remove, and all tombstones in
                // a batch share one horizon.
                has_tombstone |= record.value.is_none() && header.next_offset() <= self.map_end;
                retained.push(record);
            }
        }
        self.counts.dropped += u64::from(header.record_count) - retained.len() as u64;
        if retained.is_empty() {
            return Ok(without_records(header, retain_header));
        }
        let has_horizon = header.attributes.has_delete_horizon();
        let needs_horizon = !has_horizon && (has_tombstone || is_lone_marker);
        if needs_horizon {
            let stamped = FilteredBatch::new(header).delete_horizon(self.horizon());
            match rebuild_with(batch, stamped, &retained) {
                // The horizon lengthens the timestamp deltas. If the batch no longer fits, keep the
                // tombstones without a horizon.
                Err(RecordsError::TooLarge(_)) => {}
                stamped => return stamped.map(FilterDecision::Replace),
            }
        }
        if retained.len() == header.record_count as usize {
            return Ok(FilterDecision::RetainAll);
        }
        rebuild_with(batch, FilteredBatch::new(header), &retained).map(FilterDecision::Replace)
    }

    fn should_retain(&mut self, record: &RecordView<'_>, expired: bool) -> bool {
        if record.offset >= self.map_end {
            return true;
        }
        let Some(key) = record.key else {
            self.counts.without_key += 1;
            return false;
        };
        let is_last = self.map.get(key).is_none_or(|last| record.offset >= last);
        let is_purged = is_last && record.value.is_none() && expired;
        if is_purged {
            self.purged_end = Some(record.offset.next());
        }
        is_last && !is_purged
    }

    fn horizon(&self) -> Timestamp {
        let retention_ms = i64::try_from(self.delete_retention_ms).unwrap_or(i64::MAX);
        Timestamp(self.now.0.saturating_add(retention_ms))
    }

    /// Whether the batch is past its delete horizon and no copying replica still needs it.
    fn may_purge(&self, header: &BatchHeader) -> bool {
        header.attributes.has_delete_horizon()
            && header.base_timestamp <= self.now
            && self
                .purge_limit
                .is_none_or(|limit| header.next_offset() <= limit)
    }
}

fn rebuild_with(
    source: &RecordBatch,
    mut filtered: FilteredBatch,
    retained: &[RecordView<'_>],
) -> Result<RecordBatch, RecordsError> {
    retained.iter().for_each(|record| filtered.push(record));
    recode::rebuild(source, filtered)
}

/// Removes all records of a batch, and retains its header if `retain_header` is set.
fn without_records(header: &BatchHeader, retain_header: bool) -> FilterDecision {
    if !retain_header {
        return FilterDecision::Discard;
    }
    if header.record_count == 0 {
        return FilterDecision::RetainAll;
    }
    // A 61-byte header never exceeds the batch size limit.
    FilteredBatch::new(header)
        .build()
        .map_or(FilterDecision::RetainAll, FilterDecision::Replace)
}

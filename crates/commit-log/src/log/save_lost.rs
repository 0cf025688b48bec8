//! Saves a log's copies of the records that the salvage of another replica has lost (ADR 0073).
//!
//! The two logs agree in their offsets and epochs, so replication never returns these records, and a move would
//! delete them. The file `saved-offsets` records the work, so that a discarded tail is not saved again.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};
use std::path::Path;

use trimaran_records::BatchHeader;
use trimaran_types::offset_ranges::{covers, merged};
use trimaran_types::{Offset, Timestamp, TopicId, TopicPartition};

use crate::dir::LogDir;
use crate::dir::saved_tails::SavedTail;
use crate::disk::{Disk, atomic_file};
use crate::log::save_tail::{CHUNK_BYTES, headers};
use crate::log::{Log, TruncateError};
use crate::segment::loss_report::LossReport;
use crate::segment::names::SAVED_OFFSETS;

/// Returns the offsets in the file of the log in `dir`. An unreadable file only causes another copy.
fn saved_offsets(disk: &dyn Disk, dir: &Path) -> Vec<Range<Offset>> {
    let text = atomic_file::read_text(disk, &dir.join(SAVED_OFFSETS));
    let report = text.ok().flatten().as_deref().and_then(LossReport::parse);
    report.unwrap_or_default().lost
}

impl LogDir {
    /// Returns whether a partition's log has saved its records at the `lost` offsets. Blocks.
    pub fn has_saved(&self, partition: &TopicPartition, lost: &[Range<Offset>]) -> bool {
        let saved = saved_offsets(self.context().disk.as_ref(), &self.partition_dir(partition));
        lost.iter().all(|offsets| covers(&saved, offsets))
    }
}

impl Log {
    /// Durably copies the records at the `lost` offsets into saved tails, unless an earlier call has done that.
    ///
    /// # Errors
    /// Fails if the batches cannot be read or a copy cannot be written. The log is unchanged.
    pub fn save_lost_records(
        &self,
        topic_id: TopicId,
        lost: &[Range<Offset>],
        now: Timestamp,
    ) -> Result<Vec<SavedTail>, TruncateError> {
        let disk = self.context().disk.as_ref();
        let saved = saved_offsets(disk, self.dir());
        let unsaved: Vec<_> = lost.iter().filter(|it| !covers(&saved, it)).collect();
        let mut tails = Vec::new();
        if unsaved.is_empty() {
            return Ok(tails);
        }
        for offsets in unsaved {
            let offsets = offsets.start.max(self.log_start())..offsets.end;
            if self.has_records(&offsets)? {
                let copied = offsets.start..self.end_of_transactions(&offsets)?;
                tails.extend(self.save_offsets(topic_id, copied, true, now)?);
            }
        }
        let report = LossReport {
            lost: merged(saved.into_iter().chain(lost.iter().cloned()), usize::MAX),
            ..LossReport::default()
        };
        let path = self.dir().join(SAVED_OFFSETS);
        atomic_file::replace(disk, &path, report.format().as_bytes())
            .map_err(|error| self.close_error(error))?;
        Ok(tails)
    }

    /// Returns whether the log has a record at `offsets` that is neither a marker nor aborted.
    fn has_records(&self, offsets: &Range<Offset>) -> Result<bool, TruncateError> {
        if offsets.start >= offsets.end.min(self.log_end) {
            return Ok(false);
        }
        let aborted = (self.reader()).aborted_transactions(offsets.start, offsets.end)?;
        let is_aborted = |batch: &BatchHeader| {
            let producer = batch.producer.map(|producer| producer.id);
            batch.attributes.is_transactional()
                && aborted.iter().any(|it| {
                    Some(it.producer) == producer
                        && (it.first..it.last).contains(&batch.base_offset)
                })
        };
        let found = self.scan(offsets.start, |batch| {
            if batch.base_offset >= offsets.end {
                ControlFlow::Break(false)
            } else if batch.record_count > 0 && !batch.attributes.is_control() && !is_aborted(batch)
            {
                ControlFlow::Break(true)
            } else {
                ControlFlow::Continue(())
            }
        });
        Ok(found?.unwrap_or(false))
    }

    /// Returns the offset after `offsets` and after the markers of their transactions, so that a copy shows the outcomes.
    fn end_of_transactions(&self, offsets: &Range<Offset>) -> Result<Offset, TruncateError> {
        let mut open = BTreeSet::new();
        let end = self.scan(offsets.start, |batch| {
            let is_lost = batch.base_offset < offsets.end;
            if !is_lost && open.is_empty() {
                return ControlFlow::Break(batch.base_offset);
            }
            let producer = batch.producer.map(|producer| producer.id);
            if batch.attributes.is_control() {
                open.remove(&producer);
            } else if is_lost && batch.attributes.is_transactional() {
                open.insert(producer);
            }
            ControlFlow::Continue(())
        });
        Ok(end?.unwrap_or(self.log_end))
    }

    /// Visits the batches from the one that contains `from`, until `visit` breaks or the log ends.
    fn scan<T>(
        &self,
        mut from: Offset,
        mut visit: impl FnMut(&BatchHeader) -> ControlFlow<T>,
    ) -> Result<Option<T>, TruncateError> {
        let reader = self.reader();
        loop {
            let batches = reader.read(from, self.log_end, CHUNK_BYTES)?;
            if batches.is_empty() {
                return Ok(None);
            }
            for batch in headers(&batches) {
                if let ControlFlow::Break(result) = visit(&batch) {
                    return Ok(Some(result));
                }
                from = batch.next_offset();
            }
        }
    }
}

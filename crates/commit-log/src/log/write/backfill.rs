//! Backfills a producer's recent batches from the log. A snapshot stores only the last batch, so
//! older ones are searched for when a new batch may duplicate one of them.
//!
//! A duplicate is acknowledged with the offsets found here, so they are verified as strictly as a
//! read: the batches must be contiguous, and the returned ones must have valid checksums.

use std::collections::VecDeque;

use trimaran_records::{EndMarker, RecordBatch};
use trimaran_types::{Offset, ProducerId};

use crate::disk::OpenMode;
use crate::log::Log;
use crate::log::open::replay::read_producer_batch;
use crate::log::reader::{ReadError, find_batch};
use crate::log::shared::SegmentView;
use crate::segment::damage::Damage;
use crate::segment::header_iter::{HeaderIter, HeaderIterError, PositionedHeader};
use crate::segment::names::SegmentFile;
use crate::segment::producers::{BATCHES_RETAINED, ProducerBatch};
use crate::segment::successor::Successor;

/// The distances, in offsets, of the successive backward searches. Only the last can exceed the
/// batch limit.
const LOOK_BACK_OFFSETS: [i64; 4] = [1 << 10, 1 << 14, 1 << 16, 1 << 18];

/// The maximum number of batches scanned in one search.
const LOOK_BACK_BATCHES_MAX: usize = 100_000;

/// A producer's most recent batches, oldest first, up to the number that is retained.
type RecentBatches = VecDeque<(SegmentView, PositionedHeader)>;

impl Log {
    /// Searches the log for batches that `batches` may duplicate, for producers restored from a
    /// snapshot. This runs once per producer; a duplicate that is not found is rejected as out of
    /// order.
    pub(crate) fn backfill_producers(&mut self, batches: &[RecordBatch]) {
        for batch in batches {
            let Some(batch) = read_producer_batch(batch.header(), batch) else {
                continue;
            };
            let Some(before) = self.producers.backfill_before(&batch) else {
                continue;
            };
            match self.earlier_batches(batch.producer, before) {
                Ok(older_batches) => self.producers.backfill(batch.producer, &older_batches),
                Err(error) => {
                    tracing::warn!(
                        dir = %self.dir().display(),
                        %error,
                        producer = %batch.producer,
                        "cannot read earlier batches of a producer; a retried batch may be \
                         rejected"
                    );
                }
            }
        }
    }

    /// Returns a producer's last batches before `before`, oldest first. A search that hits the
    /// batch limit has not reached the most recent batches, so the previous search's result is
    /// used.
    fn earlier_batches(
        &self,
        producer: ProducerId,
        before: Offset,
    ) -> Result<Vec<ProducerBatch>, ReadError> {
        let start = self.log_start;
        let mut recent = RecentBatches::new();
        for distance in LOOK_BACK_OFFSETS {
            let from = Offset(before.0.saturating_sub(distance)).max(start);
            let Some(all) = self.find_producer_batches(producer, from, before)? else {
                break;
            };
            recent = all;
            if recent.len() >= BATCHES_RETAINED || from == start {
                break;
            }
        }
        recent
            .iter()
            .map(|batch| self.read_verified(batch))
            .collect()
    }

    /// Returns a producer's last batches between two offsets, or `None` if the range exceeds the
    /// batch limit.
    fn find_producer_batches(
        &self,
        producer: ProducerId,
        from: Offset,
        before: Offset,
    ) -> Result<Option<RecentBatches>, ReadError> {
        let gaps_allowed = self.shared.gaps_allowed();
        let mut recent = RecentBatches::new();
        let mut scanned_batches = 0;
        let mut next = from;
        while next < before
            && let Some(batch) = find_batch(&self.shared, next)?
        {
            let segment = batch.segment;
            next = batch.positioned.header.base_offset;
            let file = self
                .shared
                .file(&segment, SegmentFile::Log, OpenMode::Existing)
                .map_err(|source| self.shared.io_error(segment.base, source))?;
            let mut position = batch.positioned.position;
            for step in HeaderIter::new(file.as_ref(), position, segment.bytes) {
                let positioned = step.map_err(|error| match error {
                    HeaderIterError::Io(source) => self.shared.io_error(segment.base, source),
                    HeaderIterError::Batch { position, cause } => {
                        self.shared
                            .corruption_error(segment.base, position, next, cause.into())
                    }
                })?;
                let header = positioned.header;
                Successor::Batch(Some(header.base_offset))
                    .check_contiguous(next, gaps_allowed)
                    .map_err(|cause| {
                        self.shared
                            .corruption_error(segment.base, position, next, cause)
                    })?;
                (position, next) = (positioned.position, header.next_offset());
                scanned_batches += 1;
                if header.base_offset >= before {
                    return Ok(Some(recent));
                }
                if scanned_batches > LOOK_BACK_BATCHES_MAX {
                    return Ok(None);
                }
                // Clients never resend transaction markers.
                if header.producer.is_some_and(|other| other.id == producer)
                    && !header.attributes.is_control()
                {
                    recent.push_back((segment, positioned));
                    if recent.len() > BATCHES_RETAINED {
                        recent.pop_front();
                    }
                }
            }
            Successor::End(batch.segment_end)
                .check_contiguous(next, gaps_allowed)
                .map_err(|cause| {
                    self.shared
                        .corruption_error(segment.base, position, next, cause)
                })?;
        }
        Ok(Some(recent))
    }

    /// Reads a located batch and verifies its checksum.
    fn read_verified(
        &self,
        (segment, positioned): &(SegmentView, PositionedHeader),
    ) -> Result<ProducerBatch, ReadError> {
        let file = self
            .shared
            .file(segment, SegmentFile::Log, OpenMode::Existing)
            .map_err(|source| self.shared.io_error(segment.base, source))?;
        let batch = positioned
            .read(file.as_ref())
            .map_err(|source| self.shared.io_error(segment.base, source))?;
        let (position, offset) = (positioned.position, positioned.header.base_offset);
        let batch = batch.map_err(|cause| {
            self.shared
                .corruption_error(segment.base, position, offset, cause.into())
        })?;
        let producer_batch = ProducerBatch::from_header(batch.header(), || None::<EndMarker>);
        // The header had a producer id when it was scanned, so the batch must have changed.
        let changed = || Damage::OffsetOutOfOrder {
            expected: offset,
            found: batch.header().base_offset,
        };
        producer_batch.ok_or_else(|| {
            self.shared
                .corruption_error(segment.base, position, offset, changed())
        })
    }
}

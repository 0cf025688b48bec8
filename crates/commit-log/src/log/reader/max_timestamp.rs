//! Finds the record with the largest timestamp (`ListOffsets` by `MAX_TIMESTAMP`, KIP-734).
//!
//! The time indexes select which segments are read, and where. Data that they do not cover is
//! scanned: batches after the last entry, a segment with a missing or wrong index, and a segment
//! whose indexed record was deleted or compacted away.

use std::ops::ControlFlow;

use trimaran_records::{BatchHeader, RecordBatch, split};
use trimaran_types::{Offset, Timestamp};

use super::timestamp_bound::{PendingEntries, TimestampBound};
use super::{LogReader, ReadError, batches};

/// A record's timestamp and offset.
type Candidate = (Timestamp, Offset);

/// The part of one segment that a search covers.
struct SegmentRange {
    start: Offset,
    end: Offset,
    bound: Option<TimestampBound>,
}

impl SegmentRange {
    /// Returns whether, according to the index, this range may hold a better record than `best`.
    fn can_beat(&self, best: Option<Candidate>) -> bool {
        match &self.bound {
            Some(bound) if bound.end >= self.end => beats((bound.timestamp, self.start), best),
            _ => true,
        }
    }
}

impl LogReader {
    /// Returns the timestamp and offset of the first record below `before` with the largest
    /// timestamp, or `None` if no record has one. `before` is the high watermark or the last stable
    /// offset. As in Kafka, transaction markers are included.
    ///
    /// Reads the last time index entry of each segment and its batch header, the batch with the
    /// largest timestamp, and the unindexed end of the segment that contains `before`. An index is
    /// trusted if its last entry matches its batch. A segment is read completely if its index is
    /// missing or wrong, or if its indexed record is gone and it could still hold the maximum.
    /// Memory use is a few bytes per segment, one read (256 KiB or one batch), two batches and the
    /// records of one.
    ///
    /// # Errors
    /// See [`ReadError`]. Returns [`ReadError::Records`] if the batch with the largest timestamp
    /// cannot be decoded.
    pub fn offset_of_max_timestamp(
        &self,
        before: Offset,
    ) -> Result<Option<(Timestamp, Offset)>, ReadError> {
        loop {
            let log_start = self.log_start();
            match self.search_max(before) {
                // The data was deleted during the search, so retry.
                Err(ReadError::OutOfRange { .. }) if self.log_start() > log_start => {}
                candidate => return Ok(candidate?.filter(|(timestamp, _)| timestamp.0 >= 0)),
            }
        }
    }

    fn search_max(&self, before: Offset) -> Result<Option<Candidate>, ReadError> {
        let (log_start, mut ranges) = self.ranges(before);
        // Search unbounded ranges first, then by descending bound, so that the rest can be skipped.
        ranges.sort_by_key(|range| match &range.bound {
            Some(bound) if bound.end >= range.end => (-1, bound.timestamp.0.saturating_neg()),
            _ => (-2, 0),
        });
        let mut best = None;
        for range in &ranges {
            if range.can_beat(best) {
                best = self.max_in_range(range, log_start, best)?;
            }
        }
        Ok(best)
    }

    /// Returns the segment ranges between the log start offset and `before`, oldest first.
    fn ranges(&self, before: Offset) -> (Offset, Vec<SegmentRange>) {
        let (log_start, end, segments, pending) = {
            let state = self.shared.read();
            let end = before.min(state.log_end);
            let segments = state.segments.clone();
            (
                state.log_start,
                end,
                segments,
                PendingEntries::before(&state, end),
            )
        };
        let mut ranges = Vec::new();
        for (at, segment) in segments.iter().enumerate() {
            let next = segments.get(at + 1).map(|next| next.base);
            let range_end = next.map_or(end, |next| next.min(end));
            let start = segment.base.max(log_start);
            if start >= range_end {
                continue;
            }
            let bound = match next {
                Some(next) if next <= end => {
                    TimestampBound::for_segment(&self.shared, segment, next)
                }
                Some(_) => {
                    TimestampBound::for_prefix(&self.shared, segment, &PendingEntries::NONE, end)
                }
                None => TimestampBound::for_prefix(&self.shared, segment, &pending, end),
            };
            ranges.push(SegmentRange {
                start,
                end: range_end,
                bound,
            });
        }
        (log_start, ranges)
    }

    /// Returns the better of `best` and the range's first record with the largest timestamp.
    fn max_in_range(
        &self,
        range: &SegmentRange,
        log_start: Offset,
        best: Option<Candidate>,
    ) -> Result<Option<Candidate>, ReadError> {
        let (mut best, mut from) = (best, range.start);
        if let Some(bound) = &range.bound
            && bound.end > range.start
        {
            if !beats((bound.timestamp, range.start), best) {
                from = bound.end;
            } else if bound.batch_last >= range.start {
                let indexed = self.max_at(bound.batch_last, range.end, log_start)?;
                // On a mismatch the indexed record was removed, and the range must be scanned.
                if indexed.is_some_and(|(timestamp, _)| timestamp == bound.timestamp) {
                    best = later(best, indexed);
                    from = bound.end;
                }
            }
        }
        self.max_by_scan(from, range.end, log_start, best)
    }

    /// Returns the first record with the largest timestamp in the batch that contains `offset`.
    fn max_at(
        &self,
        offset: Offset,
        end: Offset,
        log_start: Offset,
    ) -> Result<Option<Candidate>, ReadError> {
        // The batch was verified by the read, so it parses.
        match split(self.read(offset, end, 1)?).next() {
            Some(Ok(batch)) => max_of_batch(&batch, log_start),
            _ => Ok(None),
        }
    }

    /// Scans the batches of a range for a better record than `best`. Decodes only the batch with
    /// the largest timestamp and the one that contains the log start offset.
    fn max_by_scan(
        &self,
        from: Offset,
        end: Offset,
        log_start: Offset,
        best: Option<Candidate>,
    ) -> Result<Option<Candidate>, ReadError> {
        let mut best = best;
        let mut latest: Option<RecordBatch> = None;
        self.for_each_batch(from, end, |batch| {
            let header = *batch.header();
            if header_bound(&header).is_some_and(|header_bound| beats(header_bound, best)) {
                if header.base_offset < log_start || header.may_understate_max_timestamp() {
                    best = later(best, max_of_batch(&batch, log_start)?);
                } else if latest
                    .as_ref()
                    .is_none_or(|it| header.max_timestamp > it.header().max_timestamp)
                {
                    latest = Some(batch);
                }
            }
            Ok(ControlFlow::<()>::Continue(()))
        })?;
        let Some(latest) = latest else {
            return Ok(best);
        };
        let candidate = max_of_batch(&latest, log_start)?;
        if candidate.is_some_and(|(timestamp, _)| timestamp == latest.header().max_timestamp) {
            return Ok(later(best, candidate));
        }
        // The header overstates its max timestamp, so decode every candidate batch.
        self.for_each_batch(from, end, |batch| {
            if header_bound(batch.header()).is_some_and(|header_bound| beats(header_bound, best)) {
                best = later(best, max_of_batch(&batch, log_start)?);
            }
            Ok(ControlFlow::<()>::Continue(()))
        })?;
        Ok(best)
    }
}

/// Returns the best record that a batch can hold, or `None` if compaction emptied it; its header
/// then keeps a stale timestamp.
fn header_bound(header: &BatchHeader) -> Option<Candidate> {
    let timestamp = match header.may_understate_max_timestamp() {
        true => Timestamp(i64::MAX),
        false => header.max_timestamp,
    };
    (header.record_count > 0).then_some((timestamp, header.base_offset))
}

/// Returns whether a record beats `best`: it has a larger timestamp, or an equal one and a lower
/// offset.
fn beats((timestamp, offset): Candidate, best: Option<Candidate>) -> bool {
    best.is_none_or(|best| (timestamp, best.1) > (best.0, offset))
}

fn later(best: Option<Candidate>, other: Option<Candidate>) -> Option<Candidate> {
    match other {
        Some(other) if beats(other, best) => Some(other),
        _ => best,
    }
}

fn max_of_batch(batch: &RecordBatch, log_start: Offset) -> Result<Option<Candidate>, ReadError> {
    let mut best = None;
    for record in batches::decompress_records(batch)?.views() {
        let record = record.map_err(|error| batches::records_error(batch, error))?;
        if record.offset >= log_start {
            best = later(best, Some((record.timestamp, record.offset)));
        }
    }
    Ok(best)
}

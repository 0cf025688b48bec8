//! Finds the first record at or after a timestamp (`ListOffsets` by timestamp).

use std::ops::ControlFlow;

use trimaran_records::RecordBatch;
use trimaran_types::{Offset, Timestamp};

use super::timestamp_bound::{TimestampBound, matches_batch};
use super::{LogReader, ReadError, batches};
use crate::disk::OpenMode;
use crate::log::shared::{SegmentView, Shared};
use crate::segment::index::{TimeEntry, count_in_file, floor_in_file};
use crate::segment::names::SegmentFile;

impl LogReader {
    /// Returns the timestamp and offset of the first record below `before` whose timestamp is at
    /// least `min_timestamp`.
    ///
    /// Checks the last time index entry of each segment until one is late enough, then reads from
    /// the indexed batch. Only batches that can contain the record are decompressed. A segment with
    /// a missing or wrong index is read from its start. Memory use is one read (256 KiB or one
    /// batch) and the records of one batch.
    pub fn offset_for_timestamp(
        &self,
        min_timestamp: Timestamp,
        before: Offset,
    ) -> Result<Option<(Timestamp, Offset)>, ReadError> {
        loop {
            let log_start = self.log_start();
            match self.search_segments(min_timestamp, before) {
                // The data was deleted during the search, so retry.
                Err(ReadError::OutOfRange { .. }) if self.log_start() > log_start => {}
                result => return result,
            }
        }
    }

    fn search_segments(
        &self,
        min_timestamp: Timestamp,
        before: Offset,
    ) -> Result<Option<(Timestamp, Offset)>, ReadError> {
        let (log_start, segments, newest) = {
            let state = self.shared.read();
            let pending = &state.times.pending;
            let newest = pending
                .partition_point(|e| e.timestamp <= min_timestamp)
                .checked_sub(1);
            let newest = newest.map(|index| pending[index]);
            (
                state.log_start,
                state.segments.clone(),
                (newest, state.times.written),
            )
        };
        for (index, segment) in segments.iter().enumerate() {
            let next = segments.get(index + 1).map(|next| next.base);
            let start = match next {
                None => active_search_start(&self.shared, segment, newest, min_timestamp),
                Some(next) => match sealed_search_start(&self.shared, segment, next, min_timestamp)
                {
                    Some(start) => start,
                    None => continue,
                },
            };
            let start = start.max(log_start);
            let end = next.unwrap_or(before).min(before);
            if start >= end {
                continue;
            }
            if let Some(result) = self.search(start, end, log_start, min_timestamp)? {
                return Ok(Some(result));
            }
        }
        Ok(None)
    }

    fn search(
        &self,
        start: Offset,
        end: Offset,
        log_start: Offset,
        min_timestamp: Timestamp,
    ) -> Result<Option<(Timestamp, Offset)>, ReadError> {
        self.for_each_batch(start, end, |batch| {
            let result = first_in_batch(&batch, log_start, min_timestamp)?;
            Ok(result.map_or(ControlFlow::Continue(()), ControlFlow::Break))
        })
    }
}

fn first_in_batch(
    batch: &RecordBatch,
    log_start: Offset,
    min_timestamp: Timestamp,
) -> Result<Option<(Timestamp, Offset)>, ReadError> {
    let header = batch.header();
    if header.max_timestamp < min_timestamp && !header.may_understate_max_timestamp() {
        return Ok(None);
    }
    for record in batches::decompress_records(batch)?.views() {
        let record = record.map_err(|error| batches::records_error(batch, error))?;
        if record.timestamp >= min_timestamp && record.offset >= log_start {
            return Ok(Some((record.timestamp, record.offset)));
        }
    }
    Ok(None)
}

fn entry_offset(segment: &SegmentView, entry: Option<TimeEntry>) -> Offset {
    entry.map_or(segment.base, |entry| {
        segment.base.plus(i64::from(entry.relative_offset))
    })
}

/// Returns where to start searching a sealed segment that ends at `end`, or `None` if all its
/// records are older.
fn sealed_search_start(
    shared: &Shared,
    segment: &SegmentView,
    end: Offset,
    min_timestamp: Timestamp,
) -> Option<Offset> {
    // A segment with a missing or wrong index is scanned from its start.
    let Some(bound) = TimestampBound::for_segment(shared, segment, end) else {
        return Some(segment.base);
    };
    if bound.timestamp < min_timestamp {
        return None;
    }
    let floor = || {
        let file = shared.file(segment, SegmentFile::TimeIndex, OpenMode::Existing)?;
        let count = count_in_file::<TimeEntry>(file.as_ref())?;
        floor_in_file(file.as_ref(), count, |e: TimeEntry| {
            e.timestamp <= min_timestamp
        })
    };
    let floor: Option<TimeEntry> = floor().unwrap_or(None);
    let floor = floor.filter(|entry| matches_batch(shared, segment, *entry));
    Some(entry_offset(segment, floor))
}

/// Returns where to start searching the active segment.
fn active_search_start(
    shared: &Shared,
    segment: &SegmentView,
    (newest, written): (Option<TimeEntry>, usize),
    min_timestamp: Timestamp,
) -> Offset {
    if newest.is_some() || written == 0 {
        return entry_offset(segment, newest);
    }
    let floor = shared
        .file(segment, SegmentFile::TimeIndex, OpenMode::Existing)
        .and_then(|file| {
            floor_in_file(file.as_ref(), written, |e: TimeEntry| {
                e.timestamp <= min_timestamp
            })
        });
    entry_offset(
        segment,
        floor
            .unwrap_or(None)
            .filter(|entry| matches_batch(shared, segment, *entry)),
    )
}

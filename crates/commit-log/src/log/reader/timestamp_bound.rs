//! [`TimestampBound`]: an upper bound on a segment's timestamps, taken from its indexes and checked against its batches.
//!
//! A time index entry is written with each offset index entry if the largest timestamp has grown,
//! and once more when the segment is sealed. So at every offset entry, the last time entry up to
//! there holds the largest timestamp so far. The following time entry is checked too, because if it
//! is corrupt it may really be the one that applies.

use std::io;

use trimaran_types::{Offset, Timestamp};

use super::find_batch;
use crate::disk::OpenMode;
use crate::log::shared::{ReadState, SegmentView, Shared};
use crate::segment::header_iter::{HeaderIter, HeaderIterError};
use crate::segment::index::{
    IndexEntry, OffsetEntry, TimeEntry, count_in_file, floor_and_next_in_file, last_in_file,
};
use crate::segment::names::SegmentFile;

/// No batch of the segment that ends at or before `end` has a timestamp above `timestamp`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct TimestampBound {
    pub(super) timestamp: Timestamp,
    /// The last offset of the first batch with that timestamp.
    pub(super) batch_last: Offset,
    pub(super) end: Offset,
}

/// The active segment's index entries that are not yet in its files.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingEntries {
    /// The last pending entries at or before the requested offset.
    offset: Option<OffsetEntry>,
    time: Option<TimeEntry>,
    /// The number of valid entries in the files (`None` for all).
    offsets_written: Option<usize>,
    times_written: Option<usize>,
}

impl PendingEntries {
    /// No pending entries, as for a sealed segment.
    pub(super) const NONE: Self = Self {
        offset: None,
        time: None,
        offsets_written: None,
        times_written: None,
    };

    /// Selects the active segment's pending entries for batches that end at or before `end`.
    pub(super) fn before(state: &ReadState, end: Offset) -> Self {
        let base = state.segments.last().map_or(end, |segment| segment.base);
        let relative_end = end.distance_from(base);
        let offset = floor(&state.offsets.pending, |entry| {
            i64::from(entry.last) < relative_end
        });
        let time = offset.and_then(|offset| {
            floor(&state.times.pending, |entry| {
                entry.relative_offset <= offset.last
            })
        });
        Self {
            offset,
            time,
            offsets_written: Some(state.offsets.written),
            times_written: Some(state.times.written),
        }
    }
}

/// Returns whether the entry's batch exists and has the entry's timestamp.
pub(super) fn matches_batch(shared: &Shared, segment: &SegmentView, entry: TimeEntry) -> bool {
    let last = segment.base.plus(i64::from(entry.relative_offset));
    matches!(find_batch(shared, last), Ok(Some(located))
        if located.segment.id == segment.id
            && located.positioned.header.last_offset() == last
            && located.positioned.header.max_timestamp == entry.timestamp)
}

/// Returns the last time index entry of a sealed segment, which holds its largest timestamp, or
/// `None` if the index is missing or wrong.
fn last_time_entry(shared: &Shared, segment: &SegmentView) -> Option<TimeEntry> {
    let file = shared.file(segment, SegmentFile::TimeIndex, OpenMode::Existing);
    let last = last_in_file::<TimeEntry>(file.ok()?.as_ref()).ok()??;
    matches_batch(shared, segment, last).then_some(last)
}

/// Returns the largest timestamp of a sealed segment, from its index or else by scanning its
/// batches.
pub(crate) fn largest_timestamp(
    shared: &Shared,
    segment: &SegmentView,
) -> Result<Option<Timestamp>, HeaderIterError> {
    if let Some(last) = last_time_entry(shared, segment) {
        return Ok(Some(last.timestamp));
    }
    let file = shared.file(segment, SegmentFile::Log, OpenMode::Existing);
    let file = file.map_err(HeaderIterError::Io)?;
    HeaderIter::new(file.as_ref(), 0, segment.bytes).largest_timestamp()
}

impl TimestampBound {
    /// Returns the bound for a whole sealed segment that ends at `end`, or `None` if its index is
    /// missing or wrong.
    pub(super) fn for_segment(shared: &Shared, segment: &SegmentView, end: Offset) -> Option<Self> {
        last_time_entry(shared, segment).map(|last| Self::new(segment, last, end))
    }

    /// Returns the bound for a segment's indexed batches that end at or before `end`. Returns
    /// `None` if there are none, or an entry is missing or wrong.
    pub(super) fn for_prefix(
        shared: &Shared,
        segment: &SegmentView,
        pending: &PendingEntries,
        end: Offset,
    ) -> Option<Self> {
        let relative_end = end.distance_from(segment.base);
        let offset = pending.offset.or_else(|| {
            let kind = SegmentFile::OffsetIndex;
            floor_in(shared, segment, kind, pending.offsets_written, |entry| {
                let OffsetEntry { last, .. } = entry;
                i64::from(last) < relative_end
            })
        })?;
        let time = match pending.time {
            Some(time) => time,
            None => time_in_file(shared, segment, pending.times_written, offset)?,
        };
        let indexed_last = segment.base.plus(i64::from(offset.last));
        let located = find_batch(shared, indexed_last).ok()??;
        let offset_matches = located.segment.id == segment.id
            && located.positioned.header.last_offset() == indexed_last
            && located.positioned.position == u64::from(offset.position);
        (offset_matches && matches_batch(shared, segment, time))
            .then(|| Self::new(segment, time, indexed_last.next()))
    }

    fn new(segment: &SegmentView, entry: TimeEntry, end: Offset) -> Self {
        Self {
            timestamp: entry.timestamp,
            batch_last: segment.base.plus(i64::from(entry.relative_offset)),
            end,
        }
    }
}

/// Returns the last time entry at or before the offset entry, or `None` if the following time entry
/// is wrong.
fn time_in_file(
    shared: &Shared,
    segment: &SegmentView,
    count: Option<usize>,
    offset: OffsetEntry,
) -> Option<TimeEntry> {
    let is_before = |entry: TimeEntry| entry.relative_offset <= offset.last;
    let (time, next) =
        floor_and_next_in(shared, segment, SegmentFile::TimeIndex, count, is_before)?;
    let next_matches = next.is_none_or(|next| matches_batch(shared, segment, next));
    time.filter(|_| next_matches)
}

/// Returns the last entry that satisfies `is_at_most`, which must hold for a prefix of the entries.
fn floor<E: IndexEntry>(entries: &[E], is_at_most: impl Fn(&E) -> bool) -> Option<E> {
    let index = entries.partition_point(is_at_most).checked_sub(1)?;
    entries.get(index).copied()
}

/// Returns the last entry in an index file that satisfies `is_at_most`. An error yields `None`.
fn floor_in<E: IndexEntry>(
    shared: &Shared,
    segment: &SegmentView,
    kind: SegmentFile,
    count: Option<usize>,
    is_at_most: impl Fn(E) -> bool,
) -> Option<E> {
    floor_and_next_in(shared, segment, kind, count, is_at_most)?.0
}

/// Returns the last entry in an index file that satisfies `is_at_most`, and the entry after it.
fn floor_and_next_in<E: IndexEntry>(
    shared: &Shared,
    segment: &SegmentView,
    kind: SegmentFile,
    count: Option<usize>,
    is_at_most: impl Fn(E) -> bool,
) -> Option<(Option<E>, Option<E>)> {
    let search = || -> io::Result<(Option<E>, Option<E>)> {
        if count == Some(0) {
            return Ok((None, None));
        }
        let file = shared.file(segment, kind, OpenMode::Existing)?;
        let count = match count {
            Some(count) => count,
            None => count_in_file::<E>(file.as_ref())?,
        };
        floor_and_next_in_file(file.as_ref(), count, is_at_most)
    };
    search().ok()
}

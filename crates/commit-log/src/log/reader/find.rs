//! Locates the batch that contains an offset.

use trimaran_types::Offset;

use super::ReadError;
use crate::disk::{DiskFile, OpenMode};
use crate::log::read_positions::ReadPoint;
use crate::log::shared::{ReadState, SegmentView, Shared};
use crate::segment::damage::Damage;
use crate::segment::epochs::EpochCache;
use crate::segment::header_iter::{HeaderIter, HeaderIterError, PositionedHeader};
use crate::segment::index::{OffsetEntry, count_in_file, floor_in_file};
use crate::segment::names::SegmentFile;

pub(crate) struct LocatedBatch {
    pub segment: SegmentView,
    /// The segment's end offset: the next segment's base offset, or the log end offset.
    pub segment_end: Offset,
    pub positioned: PositionedHeader,
    /// The leader epochs of the records up to the segment's end.
    pub epochs: EpochCache,
}

/// The starting point of a lookup, taken under the lock.
struct LookupPlan {
    segment: SegmentView,
    next_base: Option<Offset>,
    log_end: Offset,
    epochs: EpochCache,
    hint: IndexHint,
}

/// Where to find the index entry for a lookup.
enum IndexHint {
    /// An entry that is still in memory.
    Entry(OffsetEntry),
    /// The index file, with its number of valid entries (`None` for all).
    File(Option<usize>),
}

impl LookupPlan {
    fn new(state: &ReadState, from: Offset) -> Self {
        let segment_index = state
            .segments
            .partition_point(|segment| segment.base <= from)
            .saturating_sub(1);
        let segment = state.segments[segment_index];
        let next_base = state.segments.get(segment_index + 1).map(|next| next.base);
        Self {
            segment,
            next_base,
            log_end: state.log_end,
            epochs: state.epochs.clone(),
            hint: IndexHint::new(state, &segment, ends_by(&segment, from)),
        }
    }

    fn located(self, positioned: PositionedHeader) -> LocatedBatch {
        LocatedBatch {
            segment: self.segment,
            segment_end: self.next_base.unwrap_or(self.log_end),
            positioned,
            epochs: self.epochs,
        }
    }
}

impl IndexHint {
    /// Selects the segment's last index entry that satisfies `at_most`.
    fn new(
        state: &ReadState,
        segment: &SegmentView,
        at_most: impl Fn(OffsetEntry) -> bool,
    ) -> Self {
        let last = state.segments.last();
        if last.is_some_and(|last| last.base != segment.base) {
            return Self::File(None);
        }
        let pending = &state.offsets.pending;
        match pending
            .partition_point(|entry| at_most(*entry))
            .checked_sub(1)
        {
            Some(index) => Self::Entry(pending[index]),
            None => Self::File(Some(state.offsets.written)),
        }
    }

    fn entry(
        &self,
        shared: &Shared,
        segment: &SegmentView,
        at_most: impl Fn(OffsetEntry) -> bool,
    ) -> Option<OffsetEntry> {
        match self {
            Self::Entry(entry) => Some(*entry),
            Self::File(Some(0)) => None,
            Self::File(count) => entry_in_file(shared, segment, *count, at_most),
        }
    }
}

/// Matches the index entries of the batches that end at or before `from`.
fn ends_by(segment: &SegmentView, from: Offset) -> impl Fn(OffsetEntry) -> bool + Copy {
    move |entry| segment.base.plus(i64::from(entry.last)) <= from
}

/// Returns an offset in the segment's last indexed batch that starts at or before `position`.
pub(super) fn indexed_offset_at(
    shared: &Shared,
    segment: &SegmentView,
    position: u64,
) -> Option<Offset> {
    let at_most = |entry: OffsetEntry| u64::from(entry.position) <= position;
    let hint = IndexHint::new(&shared.read(), segment, at_most);
    let entry = hint.entry(shared, segment, at_most)?;
    Some(segment.base.plus(i64::from(entry.last)))
}

/// Returns the first batch whose last offset is at least `from`, or `None` at the log end.
///
/// Its offset is checked against the preceding batches, but not against its successor, and its
/// checksum is not verified.
///
/// A concurrent truncation can make the result stale, so callers other than the owner must check
/// the generation.
pub(crate) fn find_batch(shared: &Shared, from: Offset) -> Result<Option<LocatedBatch>, ReadError> {
    let plan = LookupPlan::new(&shared.read(), from);
    search(shared, plan, from)
}

/// Like [`find_batch`], but reads nothing if an earlier read in `generation` ended at `from`.
pub(super) fn find_next_batch(
    shared: &Shared,
    generation: u64,
    from: Offset,
) -> Result<Option<LocatedBatch>, ReadError> {
    let plan = LookupPlan::new(&shared.read(), from);
    let point = ReadPoint {
        generation,
        segment: plan.segment.id,
        offset: from,
    };
    let known = shared.read_positions.lock().take(point);
    // The segment may have been truncated since the caller read the generation.
    match known.filter(|it| it.position < plan.segment.bytes) {
        Some(positioned) => Ok(Some(plan.located(positioned))),
        None => search(shared, plan, from),
    }
}

fn search(
    shared: &Shared,
    plan: LookupPlan,
    from: Offset,
) -> Result<Option<LocatedBatch>, ReadError> {
    if let Some(positioned) = find_in_segment(shared, &plan, from)? {
        return Ok(Some(plan.located(positioned)));
    }
    let segment = &plan.segment;
    let missing_batch_error =
        |cause| shared.corruption_error(segment.base, segment.bytes, from, cause);
    match plan.next_base {
        // Even with gaps allowed, the last batch of a sealed segment extends to the next segment.
        Some(found) => Err(missing_batch_error(Damage::SegmentNotContiguous {
            expected: from,
            found,
        })),
        None if from >= plan.log_end => Ok(None),
        None => Err(missing_batch_error(Damage::EndsTooEarly {
            end: from,
            synced_end: plan.log_end,
        })),
    }
}

/// Returns the end offset of the batches before a located batch. In a log with gaps, this can be
/// below its base offset.
///
/// Reads headers from the preceding index entry, which covers about `index.interval.bytes`.
pub(crate) fn end_before(shared: &Shared, located: &LocatedBatch) -> Result<Offset, ReadError> {
    let (segment, positioned) = (&located.segment, &located.positioned);
    let base = positioned.header.base_offset;
    if positioned.position == 0 {
        return Ok(segment.base);
    }
    if !shared.gaps_allowed() {
        return Ok(base);
    }
    let file = shared.file(segment, SegmentFile::Log, OpenMode::Existing);
    let file = file.map_err(|source| shared.io_error(segment.base, source))?;
    let scanner = HeaderScanner {
        shared,
        file: file.as_ref(),
        segment,
        compacted: true,
    };
    let from = Offset(base.0 - 1);
    let hint = IndexHint::new(&shared.read(), segment, ends_by(segment, from));
    let entry = hint.entry(shared, segment, ends_by(segment, from));
    if let Some(entry) = entry.filter(|entry| u64::from(entry.position) < positioned.position)
        && let Ok(Some(end)) = scanner.end_before(positioned.position, Some(entry))
    {
        return Ok(end);
    }
    let end = scanner.end_before(positioned.position, None)?;
    Ok(end.unwrap_or(segment.base))
}

fn find_in_segment(
    shared: &Shared,
    plan: &LookupPlan,
    from: Offset,
) -> Result<Option<PositionedHeader>, ReadError> {
    let segment = &plan.segment;
    if segment.bytes == 0 {
        return Ok(None);
    }
    let file = shared.file(segment, SegmentFile::Log, OpenMode::Existing);
    let file = file.map_err(|source| shared.io_error(segment.base, source))?;
    let scanner = HeaderScanner {
        shared,
        file: file.as_ref(),
        segment,
        compacted: shared.gaps_allowed(),
    };
    let entry = plan.hint.entry(shared, segment, ends_by(segment, from));
    // A wrong or corrupt index only costs a scan of the segment.
    if let Some(entry) = entry.filter(|entry| u64::from(entry.position) < segment.bytes)
        && let Ok(located) = scanner.find(from, Some(entry))
    {
        return Ok(located);
    }
    scanner.find(from, None)
}

fn entry_in_file(
    shared: &Shared,
    segment: &SegmentView,
    count: Option<usize>,
    at_most: impl Fn(OffsetEntry) -> bool,
) -> Option<OffsetEntry> {
    let file = shared
        .file(segment, SegmentFile::OffsetIndex, OpenMode::Existing)
        .ok()?;
    let count = match count {
        Some(count) => count,
        None => count_in_file::<OffsetEntry>(file.as_ref()).ok()?,
    };
    floor_in_file(file.as_ref(), count, at_most).ok()?
}

struct HeaderScanner<'a> {
    shared: &'a Shared,
    file: &'a dyn DiskFile,
    segment: &'a SegmentView,
    compacted: bool,
}

impl HeaderScanner<'_> {
    /// Scans the headers from an index entry, or from the start of the segment.
    ///
    /// An entry gives its batch's position and last offset. If bytes were lost before that
    /// position, the batch found there would have a higher offset. A matching entry therefore shows
    /// that nothing before it is missing.
    fn find(
        &self,
        from: Offset,
        entry: Option<OffsetEntry>,
    ) -> Result<Option<PositionedHeader>, ReadError> {
        let start = entry.map_or(0, |entry| u64::from(entry.position));
        let mut expected = entry.is_none().then_some(self.segment.base);
        let mut indexed_last = entry.map(|entry| self.segment.base.plus(i64::from(entry.last)));
        for step in HeaderIter::new(self.file, start, self.segment.bytes) {
            let positioned =
                step.map_err(|error| self.to_read_error(error, expected.unwrap_or(from)))?;
            let found = positioned.header.base_offset;
            let next = expected.unwrap_or(found);
            let last = positioned.header.last_offset();
            if found < next
                || (found > next && !self.compacted)
                || indexed_last
                    .take()
                    .is_some_and(|indexed_last| indexed_last != last)
            {
                let cause = Damage::OffsetOutOfOrder {
                    expected: next,
                    found,
                };
                return Err(self.shared.corruption_error(
                    self.segment.base,
                    positioned.position,
                    next,
                    cause,
                ));
            }
            if last >= from {
                return Ok(Some(positioned));
            }
            expected = Some(positioned.header.next_offset());
        }
        Ok(None)
    }

    /// Returns the end offset of the last batch before `position`, scanning from an index entry or
    /// from the start of the segment. Returns `None` if the entry is wrong or there is no such
    /// batch.
    fn end_before(
        &self,
        position: u64,
        entry: Option<OffsetEntry>,
    ) -> Result<Option<Offset>, ReadError> {
        let start = entry.map_or(0, |entry| u64::from(entry.position));
        let mut indexed_last = entry.map(|entry| self.segment.base.plus(i64::from(entry.last)));
        let mut end = None;
        for step in HeaderIter::new(self.file, start, position) {
            let expected = end.unwrap_or(self.segment.base);
            let header = step
                .map_err(|error| self.to_read_error(error, expected))?
                .header;
            if indexed_last
                .take()
                .is_some_and(|last| last != header.last_offset())
            {
                return Ok(None);
            }
            end = Some(header.next_offset());
        }
        Ok(end)
    }

    fn to_read_error(&self, error: HeaderIterError, offset: Offset) -> ReadError {
        let base = self.segment.base;
        match error {
            HeaderIterError::Io(source) => self.shared.io_error(base, source),
            HeaderIterError::Batch { position, cause } => {
                self.shared
                    .corruption_error(base, position, offset, cause.into())
            }
        }
    }
}

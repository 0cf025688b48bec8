//! [`Cursor`]: the progress of a search request in one partition, and the size of its next read.

use std::ops::Range;

use trimaran_api::rest::search::ResolvedRange;
use trimaran_types::{Offset, PartitionIndex};

use super::query::Query;
use super::scan::{Chunk, Window};

/// Maximum size of a read, unless a single batch is larger.
const READ_BYTES_MAX: usize = 1024 * 1024;
/// Minimum size of a partition's first read, unless the budget is smaller.
const FIRST_READ_BYTES_MIN: usize = 16 * 1024;
/// The size that the first read assumes for a record.
const BYTES_PER_RECORD: usize = 512;
/// Minimum number of offsets in the first read of a search with filters, where few records match.
const FILTERED_SPAN_MIN: usize = 512;
/// The factor by which a partition's reads grow.
const GROWTH: u8 = 4;

/// The state of one partition.
#[derive(Debug)]
pub(super) struct Cursor {
    pub(super) range: ResolvedRange,
    is_backward: bool,
    unscanned: Range<i64>,
    /// The offsets that were deleted before they could be scanned, in ascending order.
    deleted: Vec<Range<Offset>>,
    /// The number of visible records that were scanned.
    pub(super) records: u64,
    /// The ordinal and the offset of the first match that does not fit into the response.
    first_omitted: Option<(u64, Offset)>,
    /// Why the partition cannot be scanned further.
    pub(super) error: Option<String>,
    /// The number of offsets that the next backward read attempts to cover. It is at least 1.
    span: i64,
    read_bytes: usize,
    read_bytes_max: usize,
}

impl Cursor {
    /// Creates the cursor for one of `partitions` non-empty ranges. The first read is sized for
    /// twice the partition's share of the limit.
    pub(super) fn new(query: &Query, range: ResolvedRange, partitions: usize) -> Self {
        let mut span = (2 * query.limit).div_ceil(partitions.max(1)).max(1);
        if !query.filters.is_empty() {
            span = span.max(FILTERED_SPAN_MIN);
        }
        let budget = usize::try_from(query.scan_bytes_max).unwrap_or(usize::MAX);
        let read_bytes_max = budget.clamp(1, READ_BYTES_MAX);
        let read_bytes = (span * BYTES_PER_RECORD).max(FIRST_READ_BYTES_MIN);
        Self {
            range,
            is_backward: query.is_backward(),
            unscanned: range.start.0..range.end.0,
            deleted: Vec::new(),
            records: 0,
            first_omitted: None,
            error: None,
            span: to_i64(span),
            read_bytes: read_bytes.min(read_bytes_max),
            read_bytes_max,
        }
    }

    pub(super) const fn partition(&self) -> PartitionIndex {
        self.range.partition
    }

    /// Returns whether another read can make progress.
    pub(super) fn is_readable(&self) -> bool {
        !self.unscanned.is_empty() && self.error.is_none()
    }

    /// Returns whether any offset has been scanned.
    pub(super) fn has_advanced(&self) -> bool {
        self.unscanned.is_empty()
            || match self.is_backward {
                true => self.unscanned.end < self.range.end.0,
                false => self.unscanned.start > self.range.start.0,
            }
    }

    /// Returns whether the next request would begin at the offset that has failed.
    pub(super) const fn is_blocked(&self) -> bool {
        self.error.is_some() && self.first_omitted.is_none()
    }

    /// Returns the next read. `index` is the position of this cursor in the request.
    pub(super) fn window(&self, index: usize) -> Window {
        let Range { start, end } = self.unscanned;
        Window {
            cursor: index,
            partition: self.partition(),
            unscanned: start..end,
            from: match self.is_backward {
                true => end.saturating_sub(self.span).max(start),
                false => start,
            },
            bytes_max: self.read_bytes,
        }
    }

    /// Moves past the offsets of a chunk, and sizes the next read.
    pub(super) fn advance(&mut self, window: &Window, chunk: &Chunk) {
        self.records += chunk.records;
        self.error.clone_from(&chunk.error);
        self.read_bytes = (self.read_bytes * usize::from(GROWTH)).min(self.read_bytes_max);
        if !self.is_backward {
            self.unscanned.start = chunk.boundary;
            return;
        }
        let end = std::mem::replace(&mut self.unscanned.end, chunk.boundary);
        let covered = end - chunk.boundary;
        let grown = covered.saturating_mul(i64::from(GROWTH));
        let span = if chunk.read_end < end {
            // This is at most half of the failed window, and a window of one offset cannot fail.
            (end - chunk.read_end).min(chunk.read_end - window.from)
        } else if chunk.stored_bytes == 0 {
            grown
        } else {
            // Plan to fill half of the read, because the window may begin within a batch.
            let fitting = covered.saturating_mul(to_i64(self.read_bytes / 2));
            grown.min(fitting / to_i64(chunk.stored_bytes))
        };
        self.span = span.max(1);
    }

    /// Skips the offsets below a new log start offset.
    pub(super) fn skip_deleted(&mut self, log_start: Offset) {
        let Range { start, end } = self.unscanned;
        self.unscanned.start = log_start.0.clamp(start, end);
        self.deleted
            .push(Offset(start)..Offset(self.unscanned.start));
    }

    /// Leaves a match and everything after it to the next request.
    pub(super) fn omit(&mut self, ordinal: u64, offset: Offset) {
        if self.first_omitted.is_none_or(|(first, _)| ordinal < first) {
            self.first_omitted = Some((ordinal, offset));
        }
    }

    /// Returns the number of visible records in the scanned range.
    pub(super) fn scanned_records(&self) -> u64 {
        self.first_omitted
            .map_or(self.records, |(ordinal, _)| ordinal)
    }

    /// Splits the range into the non-empty scanned parts and the remaining part, which may be empty.
    /// Deleted offsets belong to neither.
    pub(super) fn split(&self) -> (Vec<ResolvedRange>, ResolvedRange) {
        let range = self.range;
        let omitted = self.first_omitted.map(|(_, offset)| offset);
        let at = match (self.is_backward, omitted) {
            (false, Some(offset)) => offset,
            (false, None) => Offset(self.unscanned.start),
            (true, Some(offset)) => offset.next(),
            (true, None) if self.unscanned.is_empty() => range.start,
            (true, None) => Offset(self.unscanned.end),
        };
        let lower = ResolvedRange { end: at, ..range };
        let upper = ResolvedRange { start: at, ..range };
        let (mut rest, mut remaining) = match self.is_backward {
            true => (upper, lower),
            false => (lower, upper),
        };
        let mut scanned = Vec::new();
        for gap in &self.deleted {
            let end = rest.end.min(gap.start);
            scanned.push(ResolvedRange { end, ..rest });
            rest.start = rest.start.max(gap.end);
            remaining.start = gap.end.clamp(remaining.start, remaining.end);
        }
        scanned.push(rest);
        scanned.retain(|part| part.start < part.end);
        (scanned, remaining)
    }
}

fn to_i64(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

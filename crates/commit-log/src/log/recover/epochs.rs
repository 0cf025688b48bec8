//! Verifies the leader epoch checkpoint against the batches below the start of the recovery scan.
//!
//! Kafka's `leader-epoch-checkpoint` has no checksum, and recovery does not scan those batches. A
//! wrong epoch start could hide a divergence from a follower, leaving two different records at one
//! offset (P-ORDER, KIP-101). So this module checks the log's first batch and the batches on both
//! sides of every epoch start. Epochs only increase, so a range that matches at both ends matches
//! throughout.
//!
//! A wrong checkpoint is rebuilt from all batches. A batch's epoch has no checksum either, so if
//! only a single batch contradicts the checkpoint, neither can be trusted and the log is reported
//! as corrupt.
//!
//! The cost, in addition to about twenty disk calls for any start:
//!
//! * None if the scan begins at the log start, as for a single segment without index entries.
//! * Otherwise one 4 KiB read for the first batch, plus an open if it is in another segment.
//! * One or two reads for each epoch that starts above the log start offset (usually few), and up
//!   to 18 more if the segment's index exceeds 64 KiB (32 MiB of small batches).
//! * Four more calls for each segment with such an epoch. An epoch that starts a segment also reads
//!   the end of the previous one.

use std::io;
use std::path::Path;
use std::sync::Arc;

use trimaran_records::BatchHeader;
use trimaran_types::Offset;

use super::{Recovery, at_path};
use crate::disk::{Disk, DiskFile, OpenMode, ignore_not_found};
use crate::log::OpenError;
use crate::segment::header_iter::{HeaderIter, HeaderIterError, PositionedHeader};
use crate::segment::index::{self, IndexEntry, OffsetEntry};
use crate::segment::names::SegmentFile;
use crate::segment::scan::check_epoch;

/// An index up to this size is read whole, in bytes.
const INDEX_READ_BYTES_MAX: u64 = 64 * 1024;

/// A batch adjacent to an offset, and its segment.
#[derive(Clone, Copy)]
struct Neighbour {
    segment: usize,
    positioned: PositionedHeader,
}

impl Neighbour {
    const fn header(&self) -> &BatchHeader {
        &self.positioned.header
    }
}

/// The last batch that ends below an offset, and the batch after it. An unreadable batch is `None`.
#[derive(Clone, Copy, Default)]
struct AdjacentBatches {
    before: Option<Neighbour>,
    at: Option<Neighbour>,
}

/// An open segment.
struct OpenSegment {
    segment: usize,
    log: Arc<dyn DiskFile>,
    index: Option<OffsetIndex>,
}

enum OffsetIndex {
    /// The loaded entries; empty if the index is missing or corrupt.
    Loaded(Vec<OffsetEntry>),
    /// An index that is searched on disk, because it is too large to load for a few lookups.
    Large(Arc<dyn DiskFile>, u64),
}

impl OffsetIndex {
    fn open(disk: &dyn Disk, path: &Path) -> io::Result<Self> {
        let Some(file) = ignore_not_found(disk.open(path, OpenMode::Existing))? else {
            return Ok(Self::Loaded(Vec::new()));
        };
        let bytes = file.bytes()?;
        if bytes > INDEX_READ_BYTES_MAX {
            return Ok(Self::Large(file, bytes));
        }
        let entries = index::load(file.as_ref(), INDEX_READ_BYTES_MAX)?;
        Ok(Self::Loaded(entries.unwrap_or_default()))
    }

    /// Returns the last entry that satisfies `is_below`, which must hold for a prefix of the
    /// entries.
    fn last(&self, is_below: impl Fn(OffsetEntry) -> bool) -> io::Result<Option<OffsetEntry>> {
        match self {
            Self::Loaded(entries) => {
                let below = entries.partition_point(|entry| is_below(*entry));
                Ok(below.checked_sub(1).map(|at| entries[at]))
            }
            Self::Large(file, bytes) => {
                let count = usize::try_from(*bytes).unwrap_or(usize::MAX) / OffsetEntry::BYTES;
                index::floor_in_file(file.as_ref(), count, is_below)
            }
        }
    }
}

/// Checks individual batches against the epoch checkpoint.
struct EpochChecker<'r, 'a> {
    recovery: &'r Recovery<'a>,
    opened: Option<OpenSegment>,
}

impl Recovery<'_> {
    /// Returns whether the checkpoint matches the batches below `scan_start`. `first` is the scan's
    /// first segment, already open.
    pub(super) fn epochs_match_below(
        &self,
        scan_start: Offset,
        first: (usize, &Arc<dyn DiskFile>),
    ) -> Result<bool, OpenError> {
        let first_offset = self.first_readable();
        if scan_start <= first_offset {
            return Ok(true);
        }
        let mut checker = EpochChecker::new(self, first);
        let Some(at) = checker.adjacent(first_offset)?.at else {
            return Ok(false);
        };
        let has_expected_offset = at.header().base_offset <= first_offset || self.config.compacted;
        if !has_expected_offset || !checker.check_range_start(&at)? {
            return Ok(false);
        }
        let entries = self.epochs.entries().iter();
        for entry in entries.filter(|entry| entry.start > first_offset && entry.start < scan_start)
        {
            let adjacent = checker.adjacent(entry.start)?;
            let Some(at) = adjacent.at else {
                return Ok(false);
            };
            let base = at.header().base_offset;
            // Compaction may have removed the first batch of an epoch, or even the last one.
            let has_expected_offset =
                base == entry.start || (base > entry.start && self.config.compacted);
            if !has_expected_offset
                || !checker.check_range_start(&at)?
                || !checker.check_range_end(adjacent.before)?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether the batch before `scan_start` matches the checkpoint, given that a new epoch
    /// starts there.
    pub(super) fn epochs_match_before(
        &self,
        scan_start: Offset,
        first: (usize, &Arc<dyn DiskFile>),
    ) -> Result<bool, OpenError> {
        if scan_start <= self.first_readable() {
            return Ok(true);
        }
        let mut checker = EpochChecker::new(self, first);
        let before = checker.adjacent(scan_start)?.before;
        checker.check_range_end(before)
    }

    /// Returns the lowest offset that is expected to exist.
    pub(super) fn first_readable(&self) -> Offset {
        self.log_start.max(self.segments[self.first_live_segment].0)
    }

    /// Returns whether a batch has the epoch that the checkpoint gives it. A checkpoint that starts
    /// after the batch does not match: it was trimmed for a log start offset that was not
    /// persisted.
    fn matches_epoch(&self, batch: &Neighbour) -> bool {
        let header = batch.header();
        let readable = header.base_offset.max(self.first_readable());
        let first = self.epochs.entries().first();
        check_epoch(header, &self.epochs).is_ok()
            && first.is_none_or(|first| first.start <= readable)
    }
}

impl<'r, 'a> EpochChecker<'r, 'a> {
    fn new(recovery: &'r Recovery<'a>, (segment, log): (usize, &Arc<dyn DiskFile>)) -> Self {
        let opened = Some(OpenSegment {
            segment,
            log: Arc::clone(log),
            index: None,
        });
        Self { recovery, opened }
    }

    /// Returns whether the first batch of an epoch's range matches the checkpoint. On a mismatch,
    /// consults the next batch.
    fn check_range_start(&mut self, batch: &Neighbour) -> Result<bool, OpenError> {
        if self.recovery.matches_epoch(batch) {
            return Ok(true);
        }
        let next = self.adjacent(batch.header().next_offset())?.at;
        self.classify_mismatch(batch, next)
    }

    /// Returns whether the last batch of an epoch's range matches the checkpoint. On a mismatch,
    /// consults the previous batch.
    fn check_range_end(&mut self, batch: Option<Neighbour>) -> Result<bool, OpenError> {
        let Some(batch) = batch.filter(|batch| !self.recovery.matches_epoch(batch)) else {
            return Ok(true);
        };
        let next = self.adjacent(batch.header().base_offset)?.before;
        self.classify_mismatch(&batch, next)
    }

    /// Handles a batch that contradicts the checkpoint. Returns `false` (the checkpoint is wrong)
    /// if its neighbour contradicts it too, and a corruption error otherwise.
    fn classify_mismatch(
        &self,
        batch: &Neighbour,
        next: Option<Neighbour>,
    ) -> Result<bool, OpenError> {
        let recovery = self.recovery;
        match check_epoch(batch.header(), &recovery.epochs) {
            Err(cause) if next.is_none_or(|next| recovery.matches_epoch(&next)) => {
                let (base, _) = recovery.segments[batch.segment];
                Err(OpenError::Corrupt {
                    file: SegmentFile::Log.path(recovery.dir, base),
                    position: batch.positioned.position,
                    offset: batch.header().base_offset,
                    cause,
                })
            }
            _ => Ok(false),
        }
    }

    fn adjacent(&mut self, offset: Offset) -> Result<AdjacentBatches, OpenError> {
        let recovery = self.recovery;
        let segments = &recovery.segments;
        let segment = segments
            .partition_point(|(base, _)| *base <= offset)
            .saturating_sub(1);
        let mut adjacent = self.find_adjacent_in_segment(segment, offset)?;
        if adjacent.before.is_none() && segment > recovery.first_live_segment {
            // The whole previous segment is below `offset`.
            adjacent.before = self.find_adjacent_in_segment(segment - 1, offset)?.before;
        }
        Ok(adjacent)
    }

    /// Finds the batches adjacent to `offset` within one segment.
    fn find_adjacent_in_segment(
        &mut self,
        segment: usize,
        offset: Offset,
    ) -> Result<AdjacentBatches, OpenError> {
        let (base, bytes) = self.recovery.segments[segment];
        let entry = self.entry_below(segment, offset)?;
        let path = SegmentFile::Log.path(self.recovery.dir, base);
        let log = Arc::clone(&self.open(segment)?.log);
        let scan_from = |entry| scan_adjacent(log.as_ref(), segment, (base, bytes), entry, offset);
        let result = match scan_from(entry).map_err(at_path(&path))? {
            None => scan_from(None).map_err(at_path(&path))?,
            result => result,
        };
        Ok(result.unwrap_or_default())
    }

    fn open(&mut self, segment: usize) -> Result<&mut OpenSegment, OpenError> {
        let recovery = self.recovery;
        let opened = match self.opened.take() {
            Some(opened) if opened.segment == segment => opened,
            _ => {
                let (base, _) = recovery.segments[segment];
                let log = recovery.open(&SegmentFile::Log.path(recovery.dir, base))?;
                let index = None;
                OpenSegment {
                    segment,
                    log,
                    index,
                }
            }
        };
        Ok(self.opened.insert(opened))
    }

    /// Returns the last index entry whose batch ends below `offset`. Without one, the segment is
    /// scanned from its start.
    fn entry_below(
        &mut self,
        segment: usize,
        offset: Offset,
    ) -> Result<Option<OffsetEntry>, OpenError> {
        let recovery = self.recovery;
        let (base, bytes) = recovery.segments[segment];
        if offset <= base {
            return Ok(None);
        }
        let path = SegmentFile::OffsetIndex.path(recovery.dir, base);
        let opened = self.open(segment)?;
        let index = match opened.index.take() {
            Some(index) => index,
            None => {
                OffsetIndex::open(recovery.context.disk.as_ref(), &path).map_err(at_path(&path))?
            }
        };
        let is_below = |entry: OffsetEntry| base.plus(i64::from(entry.last)) < offset;
        let result = opened.index.insert(index).last(is_below);
        let result = result.map_err(at_path(&path))?;
        Ok(result.filter(|entry| u64::from(entry.position) < bytes))
    }
}

/// Scans one segment from `entry` for the batches adjacent to `offset`. Returns `None` if the entry
/// is wrong.
fn scan_adjacent(
    file: &dyn DiskFile,
    segment: usize,
    (base, bytes): (Offset, u64),
    entry: Option<OffsetEntry>,
    offset: Offset,
) -> io::Result<Option<AdjacentBatches>> {
    let mut indexed_last = entry.map(|entry| base.plus(i64::from(entry.last)));
    let mut adjacent = AdjacentBatches::default();
    let from = entry.map_or(0, |entry| u64::from(entry.position));
    for step in HeaderIter::new(file, from, bytes) {
        let positioned = match step {
            Ok(positioned) => positioned,
            Err(HeaderIterError::Io(error)) => return Err(error),
            Err(HeaderIterError::Batch { .. }) if indexed_last.is_some() => return Ok(None),
            Err(HeaderIterError::Batch { .. }) => break,
        };
        let last = positioned.header.last_offset();
        if indexed_last
            .take()
            .is_some_and(|indexed_last| indexed_last != last)
        {
            return Ok(None);
        }
        let result = Some(Neighbour {
            segment,
            positioned,
        });
        if last >= offset {
            adjacent.at = result;
            break;
        }
        adjacent.before = result;
    }
    Ok(Some(adjacent))
}

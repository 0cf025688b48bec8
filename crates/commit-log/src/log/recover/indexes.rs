//! Decides which index entries recovery retains, and rebuilds the rest.

use std::collections::BTreeMap;
use std::io;

use trimaran_types::Offset;

use super::{Recovery, at_path};
use crate::disk::{DiskFile, OpenMode, ignore_not_found, is_exhausted};
use crate::log::OpenError;
use crate::log::open::write_error_at;
use crate::log::truncate::index_prefix::IndexPrefix;
use crate::segment::damage::Damage;
use crate::segment::header_iter::{HeaderIter, HeaderIterError};
use crate::segment::index::{self, IndexEntry, IndexTail, OffsetEntry, TimeEntry};
use crate::segment::names::SegmentFile;
use crate::segment::scan::{ScanResult, scan};

impl Recovery<'_> {
    /// Checks a segment below the scan's start. It is scanned after all, and its indexes are rebuilt, if
    /// they are missing or have an invalid size, or if records seem to be missing after it.
    pub(super) fn restore_indexes(&mut self, at: usize) -> Result<(), OpenError> {
        let (base, bytes) = self.segments[at];
        let is_aligned = |sizes: &BTreeMap<Offset, u64>, entry: usize| {
            sizes
                .get(&base)
                .is_some_and(|size| size % entry as u64 == 0)
        };
        if is_aligned(&self.listing.offset_indexes, OffsetEntry::BYTES)
            && is_aligned(&self.listing.time_indexes, TimeEntry::BYTES)
            && !self.ends_before_successor(at)?
        {
            return Ok(());
        }
        let path = SegmentFile::Log.path(self.dir, base);
        let file = self.open(&path)?;
        let prefix = IndexPrefix::empty(base);
        let start = prefix.scan_start(base, None);
        let mut scanned =
            scan(file.as_ref(), bytes, start, self.rules()).map_err(at_path(&path))?;
        self.add_to_report(&prefix, &scanned);
        let (expected, next) = (scanned.end, self.segments.get(at + 1));
        let hole = next
            .map(|(found, _)| *found)
            .filter(|found| *found != expected)
            .map(|found| Damage::SegmentNotContiguous { expected, found });
        if let Some(cause) = scanned.damage.clone().or(hole) {
            let (position, offset) = (scanned.position, scanned.end);
            return Err(OpenError::Corrupt {
                file: path,
                position,
                offset,
                cause,
            });
        }
        self.write_indexes(base, &prefix, &mut scanned, false)
            .map(drop)
    }

    /// Returns whether a segment's last batch ends before the next segment starts, as it does after the
    /// loss of a file. Reads only the headers from the last index entry, and leaves other damage to readers.
    fn ends_before_successor(&self, at: usize) -> Result<bool, OpenError> {
        let ((base, bytes), (next, _)) = (self.segments[at], self.segments[at + 1]);
        let path = SegmentFile::Log.path(self.dir, base);
        let file = self.open(&path)?;
        let start = self.last_indexed(base).unwrap_or(0).min(bytes);
        let mut end = base;
        for positioned in HeaderIter::new(file.as_ref(), start, bytes) {
            match positioned {
                Ok(positioned) => end = positioned.header.next_offset(),
                Err(HeaderIterError::Io(error)) => return Err(at_path(&path)(error)),
                Err(HeaderIterError::Batch { .. }) => return Ok(false),
            }
        }
        Ok(end < next)
    }

    /// Returns the index entries of a segment up to the last indexed batch below `target`.
    pub(super) fn retained_prefix(
        &self,
        file: &dyn DiskFile,
        base: Offset,
        bytes: u64,
        target: Offset,
    ) -> Result<IndexPrefix, OpenError> {
        let offsets = self.load::<OffsetEntry>(SegmentFile::OffsetIndex, base)?;
        let times = self.load::<TimeEntry>(SegmentFile::TimeIndex, base)?;
        let (Some(offsets), Some(times)) = (offsets, times) else {
            return Ok(IndexPrefix::empty(base));
        };
        IndexPrefix::verified(file, base, bytes, target, offsets, times)
            .map_err(at_path(&SegmentFile::Log.path(self.dir, base)))
    }

    fn load<E: IndexEntry>(
        &self,
        kind: SegmentFile,
        base: Offset,
    ) -> Result<Option<Vec<E>>, OpenError> {
        let path = kind.path(self.dir, base);
        let file = ignore_not_found(self.context.disk.open(&path, OpenMode::Existing));
        let Some(file) = file.map_err(at_path(&path))? else {
            return Ok(None);
        };
        // Allow more than the limit, because the final time entry is added on top of it.
        let bytes_max = u64::from(self.config.index_bytes_max).saturating_mul(2);
        index::load(file.as_ref(), bytes_max).map_err(at_path(&path))
    }

    /// Updates a segment's index files after the scan. A sealed segment's indexes are written
    /// completely, while the active segment's new entries stay pending in memory. After a clean
    /// shutdown the active segment's files are already complete.
    pub(super) fn write_indexes(
        &mut self,
        base: Offset,
        prefix: &IndexPrefix,
        scanned: &mut ScanResult,
        is_last: bool,
    ) -> Result<(IndexTail<OffsetEntry>, IndexTail<TimeEntry>), OpenError> {
        let mut offsets = IndexTail {
            written: prefix.offsets.len(),
            pending: scanned.offsets.clone(),
        };
        let mut times = IndexTail {
            written: prefix.times.len(),
            pending: scanned.times.clone(),
        };
        if !is_last {
            times
                .pending
                .extend(scanned.indexer.clone().take_time_entry());
            self.report.indexes_rebuilt += 1;
        } else if self.clean_shutdown && prefix.closing.is_some() && offsets.pending.is_empty() {
            let mut indexer = scanned.indexer.clone();
            if indexer.take_time_entry() == prefix.closing {
                scanned.indexer = indexer;
                times.written += 1;
            }
        }
        let offsets_written =
            self.write_index(SegmentFile::OffsetIndex, base, &mut offsets, !is_last);
        let written = offsets_written
            .and_then(|()| self.write_index(SegmentFile::TimeIndex, base, &mut times, !is_last));
        match written {
            // Do not fail for lack of space: retention cannot free any until the log is open.
            Err(OpenError::Io { source, .. }) if !is_last && is_exhausted(&source) => {
                self.remove_indexes(base, &source)?;
            }
            written => written?,
        }
        Ok((offsets, times))
    }

    /// Removes a sealed segment's indexes. Readers then scan its batches.
    fn remove_indexes(&self, base: Offset, cause: &io::Error) -> Result<(), OpenError> {
        tracing::warn!(
            dir = %self.dir.display(),
            base = base.0,
            %cause,
            "no free space for the indexes of a segment; reads in it are slow until the next start \
             with free space"
        );
        for kind in [SegmentFile::OffsetIndex, SegmentFile::TimeIndex] {
            let path = kind.path(self.dir, base);
            ignore_not_found(self.context.disk.remove_file(&path)).map_err(at_path(&path))?;
        }
        Ok(())
    }

    fn write_index<E: IndexEntry>(
        &self,
        kind: SegmentFile,
        base: Offset,
        tail: &mut IndexTail<E>,
        complete: bool,
    ) -> Result<(), OpenError> {
        let path = kind.path(self.dir, base);
        let retained_bytes = (tail.written * E::BYTES) as u64;
        let file = self
            .context
            .disk
            .open(&path, OpenMode::OrCreate)
            .map_err(at_path(&path))?;
        if file.bytes().map_err(at_path(&path))? != retained_bytes {
            file.truncate(retained_bytes)
                .map_err(write_error_at(self.context, &path))?;
        }
        if complete {
            file.write_all_at(retained_bytes, &tail.encode_pending())
                .map_err(write_error_at(self.context, &path))?;
            file.sync_data().map_err(|e| self.sync_error(&path, &e))?;
            tail.written += tail.pending.len();
            tail.pending.clear();
        }
        Ok(())
    }
}

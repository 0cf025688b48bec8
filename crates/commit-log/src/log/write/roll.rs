//! Writes the active segment's indexes, and seals the segment when it is rolled.
//!
//! Indexes are derived data, so an error writing them does not fail an append. A sealed segment has
//! either complete index files or none; without them, readers scan its batches.

use std::hash::{DefaultHasher, Hash as _};
use std::io;
use std::sync::Arc;

use trimaran_types::{Offset, Timestamp};

use crate::disk::{DiskFile, OpenMode, ignore_not_found, is_out_of_descriptors};
use crate::log::Log;
use crate::log::shared::SegmentView;
use crate::log::write::age::{AgeLimit, SegmentStartTime};
use crate::segment::aborted::AbortedTransaction;
use crate::segment::header_iter::HeaderIter;
use crate::segment::index::IndexEntry;
use crate::segment::names::SegmentFile;

/// The number of pending entries at which they are written to the file.
const PENDING_MAX: usize = 1024;

impl Log {
    /// Returns the active segment's start time, or `None` while it is empty.
    pub(crate) fn active_start_time(&mut self, now: Timestamp) -> Option<SegmentStartTime> {
        if self.active.bytes > 0 && self.active.start_time.is_none() {
            let bytes = self.active.bytes;
            let file = self.active_file().ok()?;
            let first = HeaderIter::new(file.as_ref(), 0, bytes).next()?.ok()?;
            self.active.start_time = Some(SegmentStartTime::recovered(&first.header, now));
        }
        self.active.start_time
    }

    /// Returns the maximum age of this log's segments.
    pub(crate) fn age_limit(&self) -> AgeLimit {
        let mut hasher = DefaultHasher::new();
        self.dir().file_name().hash(&mut hasher);
        AgeLimit {
            ms_max: self.config.segment_age_ms_max(),
            jitter_ms: self.config.segment_jitter_ms,
            hasher,
        }
    }

    /// Seals the active segment and starts an empty one at the log end offset.
    pub(crate) fn roll_empty(&mut self) -> io::Result<()> {
        let end = self.log_end;
        self.pin_indexes()?;
        self.truncate_preallocated()?;
        self.ensure_dir_handle()?;
        let path = self.shared.path(SegmentFile::Log, end);
        let context = self.context();
        let open = || context.open(&path, OpenMode::Empty);
        context.reserve.with_reserve(0, open)?;
        self.roll_to(end);
        Ok(())
    }

    /// Writes the pending index entries if there are enough of them.
    pub(crate) fn spill_if_needed(&mut self) {
        {
            let state = self.shared.read();
            let pending = state.offsets.pending.len().max(state.aborted.pending.len());
            if pending < PENDING_MAX {
                return;
            }
        }
        if let Err(error) = self.spill() {
            tracing::warn!(
                dir = %self.dir().display(),
                %error,
                "cannot write index entries; they are kept in memory"
            );
        }
    }

    /// Writes the pending entries of all indexes together, so that the offset and time indexes
    /// cover the same batches.
    pub(crate) fn spill(&mut self) -> io::Result<()> {
        self.spill_aborted()?;
        let (offsets, times) = {
            let state = self.shared.read();
            (
                (state.offsets.written, state.offsets.encode_pending()),
                (state.times.written, state.times.encode_pending()),
            )
        };
        self.write_entries::<crate::segment::index::TimeEntry>(SegmentFile::TimeIndex, times)?;
        self.write_entries::<crate::segment::index::OffsetEntry>(
            SegmentFile::OffsetIndex,
            offsets,
        )?;
        let mut state = self.shared.write();
        let state = &mut *state;
        state.times.written += state.times.pending.len();
        state.times.pending.clear();
        state.offsets.written += state.offsets.pending.len();
        state.offsets.pending.clear();
        Ok(())
    }

    pub(crate) fn spill_aborted(&mut self) -> io::Result<()> {
        let (written, bytes) = {
            let state = self.shared.read();
            let tail = &state.aborted;
            (tail.written.entries, tail.encode_pending())
        };
        if bytes.is_empty() {
            return Ok(());
        }
        if written == 0 {
            self.ensure_dir_handle()?;
        }
        self.write_entries::<AbortedTransaction>(SegmentFile::TxnIndex, (written, bytes))?;
        let mut state = self.shared.write();
        state.aborted.mark_written();
        if written == 0 {
            drop(state);
            self.flush.record_dir_change();
        }
        Ok(())
    }

    fn write_entries<E: IndexEntry>(
        &self,
        kind: SegmentFile,
        (written, bytes): (usize, Vec<u8>),
    ) -> io::Result<()> {
        let file = self.index_file(kind)?;
        file.write_all_at((written * E::BYTES) as u64, &bytes)
    }

    /// Opens the active segment's indexes and keeps them open until it is sealed. If descriptors
    /// are exhausted the roll fails and can be retried, rather than sealing a segment without
    /// indexes.
    pub(crate) fn pin_indexes(&mut self) -> io::Result<()> {
        let has_aborted = {
            let state = self.shared.read();
            state.aborted.written.entries > 0 || !state.aborted.pending.is_empty()
        };
        let kinds = [SegmentFile::OffsetIndex, SegmentFile::TimeIndex];
        let aborted = has_aborted.then_some(SegmentFile::TxnIndex);
        let pinned = kinds.into_iter().chain(aborted).map(|kind| {
            let file = self
                .shared
                .file(&self.active_view(), kind, OpenMode::OrCreate);
            match file {
                // A full or failing disk is handled when the indexes are written.
                Err(error) if !is_out_of_descriptors(&error) => Ok(None),
                opened => opened.map(|file| Some((kind, file))),
            }
        });
        let pinned: Vec<_> = pinned.collect::<io::Result<_>>()?;
        self.active.indexes = pinned.into_iter().flatten().collect();
        Ok(())
    }

    pub(crate) fn index_file(&self, kind: SegmentFile) -> io::Result<Arc<dyn DiskFile>> {
        match self
            .active
            .indexes
            .iter()
            .find(|(pinned, _)| *pinned == kind)
        {
            Some((_, file)) => Ok(Arc::clone(file)),
            None => self
                .shared
                .file(&self.active_view(), kind, OpenMode::OrCreate),
        }
    }

    /// Adds the final time entry and writes all pending entries.
    pub(crate) fn complete_indexes(&mut self) -> io::Result<()> {
        let last = self.active.indexer.take_time_entry();
        self.shared.write().times.pending.extend(last);
        self.spill()
    }

    /// Seals the active segment: completes its indexes, writes a producer snapshot for the segment
    /// at `next`, and queues the files for a flush. Stops writing as soon as the directory has
    /// failed.
    pub(crate) fn seal_active(&mut self, next: Offset) {
        let segment = self.active_view();
        let mut files: Vec<_> = self.active.file.take().into_iter().collect();
        if !self.has_failed() {
            files.extend(self.seal_aborted(&segment));
        }
        if !self.has_failed() {
            files.extend(self.snapshot_producers(next));
        }
        if !self.has_failed() {
            files.extend(self.seal_indexes(&segment));
        }
        let end = self.log_end;
        self.flush.record_seal(end, files);
    }

    fn has_failed(&self) -> bool {
        self.context().health.failure().is_some()
    }

    /// Completes the offset and time indexes, or removes them on an error.
    fn seal_indexes(&mut self, segment: &SegmentView) -> Vec<Arc<dyn DiskFile>> {
        let completed = self.complete_indexes().and_then(|()| {
            let kinds = [SegmentFile::OffsetIndex, SegmentFile::TimeIndex].into_iter();
            kinds.map(|kind| self.index_file(kind)).collect()
        });
        completed.unwrap_or_else(|error| {
            self.drop_indexes_of(segment, &error);
            Vec::new()
        })
    }

    /// Removes a segment's indexes after a failed write. If that fails too, the directory fails,
    /// because the incomplete index would be trusted.
    pub(crate) fn drop_indexes_of(&self, segment: &SegmentView, cause: &io::Error) {
        tracing::warn!(
            dir = %self.dir().display(),
            base = segment.base.0,
            %cause,
            "cannot write the indexes of a segment; reads in it are slow until the next start"
        );
        for kind in [SegmentFile::OffsetIndex, SegmentFile::TimeIndex] {
            let path = self.shared.path(kind, segment.base);
            if let Err(error) = ignore_not_found(self.context().disk.remove_file(&path)) {
                self.context().health.fail("remove", &path, &error);
            }
        }
        self.context().files.close_segment(segment.id);
    }

    /// Completes the segment's transaction index, if it has one. Without it, readers would treat
    /// aborted records as committed, so it may use the reserved space on a full disk.
    fn seal_aborted(&mut self, segment: &SegmentView) -> Option<Arc<dyn DiskFile>> {
        let reserve = Arc::clone(&self.context().reserve);
        let spilled = reserve.with_reserve(0, || self.spill_aborted());
        let result = spilled.and_then(|()| {
            let written = self.shared.read().aborted.written;
            if written.entries == 0 {
                return Ok(None);
            }
            let file = self.index_file(SegmentFile::TxnIndex)?;
            self.shared
                .write()
                .sealed_txn_checksums
                .insert(segment.base, written);
            Ok(Some(file))
        });
        match result {
            Ok(file) => file,
            Err(error) => {
                let path = self.shared.path(SegmentFile::TxnIndex, segment.base);
                self.context().health.fail("write", &path, &error);
                None
            }
        }
    }
}

//! Opens and removes the segment files of a log.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use trimaran_types::Offset;

use super::Log;
use crate::dir::tail_budget::HasTail as _;
use crate::disk::{DiskFile, OpenMode, ignore_not_found};
use crate::log::reader::ReadError;
use crate::log::shared::{SegmentView, Shared};
use crate::segment::damage::Damage;
use crate::segment::names::SegmentFile;

impl Shared {
    pub(crate) fn path(&self, kind: SegmentFile, base: Offset) -> PathBuf {
        kind.path(&self.dir, base)
    }

    /// Returns a segment's file from the open file cache.
    pub(crate) fn file(
        &self,
        segment: &SegmentView,
        kind: SegmentFile,
        mode: OpenMode,
    ) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.path(kind, segment.base);
        self.context
            .files
            .get(self.context.disk.as_ref(), (segment.id, kind), &path, mode)
    }

    /// Builds the error for a failed read of the segment at `base`.
    pub(crate) fn io_error(&self, base: Offset, source: io::Error) -> ReadError {
        let path = self.path(SegmentFile::Log, base);
        ReadError::Io { path, source }
    }

    /// Builds the error for corruption at a position and offset in the segment at `base`.
    pub(crate) fn corruption_error(
        &self,
        base: Offset,
        position: u64,
        offset: Offset,
        cause: Damage,
    ) -> ReadError {
        ReadError::Corrupt {
            file: self.path(SegmentFile::Log, base),
            position,
            offset,
            cause,
        }
    }

    /// Removes all files of a segment, ignoring missing ones.
    pub(crate) fn remove_segment_files(&self, base: Offset) -> io::Result<()> {
        let mut kinds = SegmentFile::ALL.into_iter();
        kinds.try_for_each(|kind| self.remove_segment_file(kind, base))
    }

    /// Removes one file of a segment, if it exists.
    pub(crate) fn remove_segment_file(&self, kind: SegmentFile, base: Offset) -> io::Result<()> {
        ignore_not_found(self.context.disk.remove_file(&self.path(kind, base))).map(drop)
    }

    /// Removes a segment's small files, renames its log file for deletion and returns the new path.
    /// The owner thus avoids waiting for a large removal, which may start once the rename is
    /// durable.
    pub(crate) fn detach_segment(&self, base: Offset) -> io::Result<Option<PathBuf>> {
        let small = SegmentFile::ALL.into_iter();
        small
            .filter(|kind| *kind != SegmentFile::Log)
            .try_for_each(|kind| self.remove_segment_file(kind, base))?;
        let path = self.path(SegmentFile::Log, base);
        let deleted_path = SegmentFile::Log.deleted_path(&self.dir, base);
        if self.context.disk.rename(&path, &deleted_path).is_ok() {
            return Ok(Some(deleted_path));
        }
        // The rename can fail on a full disk, because a longer name may need a directory block.
        // Remove the file directly instead.
        self.remove_segment_file(SegmentFile::Log, base)
            .map(|()| None)
    }
}

impl Log {
    /// Returns the active segment's file, opening it on first use.
    pub(super) fn active_file(&mut self) -> io::Result<Arc<dyn DiskFile>> {
        if let Some(file) = &self.active.file {
            return Ok(Arc::clone(file));
        }
        let path = self.shared.path(SegmentFile::Log, self.active.base);
        let file = self.context().open(&path, OpenMode::Existing)?;
        self.active.file = Some(Arc::clone(&file));
        Ok(file)
    }

    /// Closes the active segment's file if all its writes are synced; the next append reopens it.
    /// This saves descriptors on a broker with thousands of idle logs. The file stays open if it
    /// has unsynced writes, because only that descriptor reports a write failure, or preallocated
    /// space, which the next checkpoint truncates.
    ///
    /// Also clears the tail cache, so readers get the newest records from the file.
    pub fn close_idle_file(&mut self) {
        self.shared.drop_tail();
        if let Some(unsynced) = &mut self.unsynced {
            unsynced.shrink();
        }
        if self.flush.is_all_synced(self.log_end) && self.active.preallocated.bytes() == 0 {
            self.active.file = None;
        }
    }

    /// The active segment as readers see it.
    pub(super) const fn active_view(&self) -> SegmentView {
        SegmentView {
            id: self.active.id,
            base: self.active.base,
            bytes: self.active.bytes,
        }
    }
}

//! [`Log::delete_segments`] detaches the segments below the log start offset and renames their
//! files.
//!
//! A segment is hidden from readers before its files are renamed, so a read in progress retries and
//! gets an out-of-range error. Indexes are renamed before their segment.

use std::io;
use std::path::PathBuf;

use parking_lot::Mutex;
use trimaran_types::Offset;

use crate::disk::{DirFailed, DiskDir, ignore_not_found, is_exhausted};
use crate::log::Log;
use crate::log::retention::DeletedSegments;
use crate::log::shared::SegmentView;
use crate::segment::names::SegmentFile;

/// The maximum number of segments per call, so that renames do not block the owner for long.
const SEGMENTS_PER_CALL_MAX: usize = 64;

/// The reason why segments could not be deleted.
#[derive(Debug, thiserror::Error)]
pub enum DeleteError {
    /// The directory is out of service, possibly because of this deletion.
    #[error(transparent)]
    DirFailed(#[from] DirFailed),
    /// A resource is exhausted. A retry may succeed.
    #[error("cannot delete segments in {}", dir.display())]
    Io {
        /// The log's directory.
        dir: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

impl Log {
    /// Detaches up to 64 segments, oldest first, that end at or below both `durable_start` and the
    /// log start offset. `durable_start` is the log start offset in the directory's checkpoint, so
    /// they stay deleted after a restart. The active segment is never deleted.
    ///
    /// The files are only renamed; see [`DeletedSegments`]. Returns `None` if there is nothing to
    /// delete.
    pub fn delete_segments(
        &mut self,
        durable_start: Offset,
    ) -> Result<Option<DeletedSegments>, DeleteError> {
        self.context().health.check()?;
        let start = durable_start.min(self.log_start);
        if self.oldest_deletable(start).is_none() {
            self.flush.record_deletion_up_to(start);
            return Ok(None);
        }
        let dir_handle = self.open_dir_handle()?;
        let mut deleted = DeletedSegments {
            context: self.context().clone(),
            dir: self.dir().to_owned(),
            dir_handle: Mutex::new(dir_handle),
            files: Vec::new(),
            segments: 0,
            bytes: 0,
            delay_ms: self.config.file_delete_delay_ms,
            is_last_round: false,
        };
        while deleted.segments < SEGMENTS_PER_CALL_MAX {
            let Some(segment) = self.hide_oldest(start) else {
                deleted.is_last_round = true;
                break;
            };
            match self.rename_files(&segment) {
                Ok(files) => deleted.files.extend(files),
                Err(error) => {
                    // The segment is intact or only lacks indexes, which readers do not need.
                    self.shared.write().segments.insert(0, segment);
                    let rename_error = self.delete_error("rename a segment in", &error);
                    if deleted.segments == 0 {
                        return Err(rename_error);
                    }
                    deleted.is_last_round = true;
                    break;
                }
            }
            deleted.segments += 1;
            deleted.bytes += segment.bytes;
        }
        self.flush.record_deletion_up_to(start);
        Ok((deleted.segments > 0).then_some(deleted))
    }

    /// Returns the oldest segment if it is below `start` and not active.
    fn oldest_deletable(&self, start: Offset) -> Option<SegmentView> {
        let state = self.shared.read();
        let next = state.segments.get(1)?;
        (next.base <= start).then_some(state.segments[0])
    }

    /// Opens the directory now, because it may be renamed after the log is closed and before the
    /// file renames are synced. Returns `None` if an operator has already renamed it.
    fn open_dir_handle(&self) -> Result<Option<Box<dyn DiskDir>>, DeleteError> {
        let dir_handle = ignore_not_found(self.context().open_dir(self.dir()));
        dir_handle.map_err(|error| self.delete_error("open", &error))
    }

    /// Hides the oldest segment from readers if it is below `start`.
    fn hide_oldest(&self, start: Offset) -> Option<SegmentView> {
        self.oldest_deletable(start)?;
        let mut state = self.shared.write();
        state.generation += 1;
        let segment = state.segments.remove(0);
        drop(state);
        self.context().files.close_segment(segment.id);
        Some(segment)
    }

    fn rename_files(&mut self, segment: &SegmentView) -> io::Result<Vec<PathBuf>> {
        let retained_from = self.shared.read().segments[0].base;
        assert!(
            segment.base < retained_from
                && retained_from <= self.log_start
                && segment.id != self.active.id,
            "{segment:?} ends at {retained_from}, and the log starts at {}",
            self.log_start
        );
        self.snapshots.forget(segment.base);
        let mut renamed = Vec::with_capacity(SegmentFile::ALL.len());
        for kind in SegmentFile::ALL {
            let (from, to) = (
                self.shared.path(kind, segment.base),
                kind.deleted_path(self.dir(), segment.base),
            );
            let context = self.context();
            let rename = || context.disk.rename(&from, &to);
            // The longer name may need a new directory block, so the rename may use the space
            // reserve. A missing file is ignored: an index may not exist, or an operator may have
            // renamed the directory.
            if ignore_not_found(context.reserve.with_reserve(0, rename))?.is_some() {
                renamed.push(to);
            }
        }
        Ok(renamed)
    }

    /// Converts an I/O error, and fails the directory unless a resource is merely exhausted.
    pub(crate) fn delete_error(&self, operation: &'static str, error: &io::Error) -> DeleteError {
        if is_exhausted(error) {
            DeleteError::Io {
                dir: self.dir().to_owned(),
                source: io::Error::new(error.kind(), error.to_string()),
            }
        } else {
            self.context()
                .health
                .fail(operation, self.dir(), error)
                .into()
        }
    }
}

//! Advances the recovery point and closes logs, so that the next start is fast.
//!
//! Below the recovery point, the indexes and epochs are durable as well as the records, so recovery
//! can start there.

use std::io;
use std::path::Path;
use std::sync::Arc;

use trimaran_types::Offset;

use crate::dir::flusher::FlushRequest;
use crate::disk::change_error::{ChangeError, sync_entries};
use crate::disk::{DirFailed, DiskFile, atomic_file, is_exhausted};
use crate::log::Log;
use crate::segment::epoch_file;
use crate::segment::names::{LEADER_EPOCH_CHECKPOINT, SegmentFile};

/// Why a log could not be closed cleanly. Opening it again recovers it.
#[derive(Debug, thiserror::Error)]
pub enum CloseError {
    /// The directory is out of service.
    #[error(transparent)]
    DirFailed(#[from] DirFailed),
    /// A resource such as disk space is exhausted. The directory stays in service.
    #[error("cannot checkpoint the log in {}", dir.display())]
    Io {
        /// The log's directory.
        dir: std::path::PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

impl Log {
    /// Starts a checkpoint; called about once a minute. It works like [`Log::begin_flush`], but
    /// also covers indexes and epochs. Completing the request advances the recovery point, which
    /// the directory's next checkpoint persists.
    ///
    /// If the log has been idle since the last checkpoint, this only truncates any preallocated
    /// space. Returns `None` if there is nothing to sync.
    ///
    /// # Errors
    /// Fails if the indexes or epochs cannot be written, or the preallocated space cannot be
    /// truncated.
    pub fn begin_checkpoint(&mut self) -> Result<Option<FlushRequest>, CloseError> {
        self.context().health.check()?;
        let is_up_to_date = !self.epochs_changed() && !self.txn_checksums_changed();
        if self.flush.checkpointed_end >= self.log_end && is_up_to_date {
            return self.checkpoint_idle();
        }
        self.flush_sizes.record_flush();
        self.write_epochs()?;
        self.spill().map_err(|source| self.close_error(source))?;
        self.write_txn_checksums()?;
        let mut request = self.flush_request(true);
        request.files.extend(
            self.index_files()
                .map_err(|source| self.close_error(source))?,
        );
        Ok(Some(request))
    }

    /// Truncates an idle log's preallocated space, and returns what must then be synced.
    fn checkpoint_idle(&mut self) -> Result<Option<FlushRequest>, CloseError> {
        self.flush_sizes.reset();
        self.truncate_preallocated()
            .map_err(|source| self.close_error(source))?;
        Ok(
            (self.flush.has_unsynced_truncation() || self.flush.needs_dir_sync())
                .then(|| self.flush_request(false)),
        )
    }

    /// Syncs and closes the log. Returns the log end offset, which is its new recovery point.
    ///
    /// # Errors
    /// Fails if anything is not durable. The directory must then not be marked as cleanly shut
    /// down.
    pub fn close(mut self) -> Result<Offset, CloseError> {
        self.shared.cleaning.close_and_wait();
        self.context().health.check()?;
        let has_pending = {
            let state = self.shared.read();
            !state.offsets.pending.is_empty() || !state.aborted.pending.is_empty()
        };
        // A sealed segment may need a sync even if all records are flushed.
        let is_already_synced =
            self.active.file.is_none() && self.flush.is_all_synced(self.log_end) && !has_pending;
        self.write_epochs()?;
        if !is_already_synced {
            let dir_handle = self.context().open_dir(self.dir());
            let dir_handle = dir_handle.map_err(|source| self.close_error(source))?;
            self.truncate_preallocated()
                .map_err(|source| self.close_error(source))?;
            let indexes = self.finish_indexes()?;
            let mut request = self.flush_request(true);
            request.files.extend(indexes);
            let end = self.log_end;
            if self.snapshots.latest().is_none_or(|latest| latest < end) {
                request.files.extend(self.snapshot_producers(end));
                // Writes to a failed directory cannot be trusted.
                self.context().health.check()?;
            }
            for file in &request.files {
                self.sync_file(file)
                    .map_err(|error| self.close_error(error))?;
            }
            sync_entries(dir_handle.as_ref()).map_err(|error| self.close_error(error))?;
            // Write these before advancing the recovery point, which another thread may persist at
            // any time.
            self.write_txn_checksums()?;
            self.flushed(&request.token());
        }
        self.write_txn_checksums()?;
        self.flush.checkpointed_end = self.log_end;
        self.record_recovery_point();
        Ok(self.log_end)
    }

    /// Closes a log whose directory is about to be removed. Stops the cleaner and invalidates all
    /// readers.
    pub fn discard(self) {
        self.shared.retire();
        self.shared.cleaning.close_and_wait();
    }

    /// Records the recovery point for the directory's next checkpoint.
    pub(crate) fn record_recovery_point(&self) {
        if let Some(partition) = &self.topic_partition {
            self.context()
                .recovery_points
                .set(partition, self.flush.checkpointed_end);
        }
    }

    /// Writes the pending index entries on close, and returns the files to sync. On a full disk the
    /// offset and time indexes are dropped, which only costs a scan at the next start; the
    /// transaction index is required.
    fn finish_indexes(&mut self) -> Result<Vec<Arc<dyn DiskFile>>, CloseError> {
        let reserve = Arc::clone(&self.context().reserve);
        reserve
            .with_reserve(0, || self.spill_aborted())
            .map_err(|source| self.close_error(source))?;
        match self.complete_indexes().and_then(|()| self.index_files()) {
            Ok(files) => Ok(files),
            Err(error) if is_exhausted(&error) => {
                self.drop_indexes_of(&self.active_view(), &error);
                self.context().health.check()?;
                let aborted = self.aborted_file().transpose();
                let aborted = aborted.map_err(|source| self.close_error(source))?;
                Ok(aborted.into_iter().collect())
            }
            Err(error) => Err(self.close_error(error)),
        }
    }

    /// Returns the active segment's aborted transaction index, if it has one.
    fn aborted_file(&self) -> Option<io::Result<Arc<dyn DiskFile>>> {
        let has_aborted = self.shared.read().aborted.written.entries > 0;
        has_aborted.then(|| self.index_file(SegmentFile::TxnIndex))
    }

    fn index_files(&self) -> io::Result<Vec<Arc<dyn DiskFile>>> {
        [SegmentFile::OffsetIndex, SegmentFile::TimeIndex]
            .into_iter()
            .map(|kind| self.index_file(kind))
            .chain(self.aborted_file())
            .collect()
    }

    pub(crate) fn epochs_changed(&self) -> bool {
        self.epochs_on_disk.as_deref() != Some(self.epochs.entries())
    }

    /// Writes `leader-epoch-checkpoint` durably if it has changed.
    pub(crate) fn write_epochs(&mut self) -> Result<(), CloseError> {
        if !self.epochs_changed() {
            return Ok(());
        }
        let path = self.dir().join(LEADER_EPOCH_CHECKPOINT);
        let content = epoch_file::format(self.epochs.entries());
        self.epochs_on_disk = None;
        self.replace_file(&path, content.as_bytes())?;
        self.epochs_on_disk = Some(self.epochs.entries().to_vec());
        Ok(())
    }

    pub(crate) fn replace_file(&self, path: &Path, content: &[u8]) -> Result<(), CloseError> {
        let context = self.context();
        let replaced = context.reserve.with_reserve(content.len(), || {
            atomic_file::replace(context.disk.as_ref(), path, content)
        });
        replaced.map_err(|source| self.close_error(source))
    }

    /// Converts a write error, and fails the directory unless a resource is merely exhausted.
    pub(crate) fn close_error(&self, error: impl Into<ChangeError>) -> CloseError {
        let error = error.into();
        let health = &self.context().health;
        match health.record_error("checkpoint", self.dir(), &error) {
            Ok(()) => CloseError::Io {
                dir: self.dir().to_owned(),
                source: error.into_io(),
            },
            Err(failed) => failed.into(),
        }
    }
}

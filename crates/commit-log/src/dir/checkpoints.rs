//! Writes the files that the next start reads: offset checkpoints, flushed end offsets and the
//! clean shutdown marker. A full disk leaves the directory in service; any other I/O error fails
//! it.
//!
//! Writes that free space or allow a clean shutdown use the reserved space when the disk is full.
//! The high watermark checkpoint does not.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use trimaran_types::{BrokerEpoch, Offset, TopicPartition};

use super::{
    CleanShutdown, HIGH_WATERMARKS, LogDir, LogDirError, checkpoint_file, clean_shutdown,
    io_error_at,
};
use crate::dir::context::LogContext;
use crate::disk::change_error::{ChangeError, sync_entries};
use crate::disk::{atomic_file, is_exhausted};

impl LogContext {
    /// See [`LogDir::write_log_starts`].
    pub fn write_log_starts(&self) -> Result<(), LogDirError> {
        self.health.check()?;
        let starts = &self.log_starts;
        starts
            .write()
            .map_err(|error| self.handle_write_error(starts.path(), error))
    }

    /// See [`LogDir::write_high_watermarks`].
    pub fn write_high_watermarks(
        &self,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), LogDirError> {
        self.health.check()?;
        let path = self.log_starts.path().with_file_name(HIGH_WATERMARKS);
        let content = checkpoint_file::format(offsets);
        atomic_file::replace(self.disk.as_ref(), &path, content.as_bytes())
            .map_err(|error| self.handle_write_error(&path, error))
    }

    fn handle_write_error(&self, path: &Path, error: impl Into<ChangeError>) -> LogDirError {
        let error = error.into();
        match self.health.record_error("write", path, &error) {
            Ok(()) => io_error_at(path)(error.into_io()),
            Err(failed) => failed.into(),
        }
    }
}

impl LogDir {
    /// Writes the logs' current recovery points. Called about once a minute.
    pub fn write_recovery_points(&self) -> Result<(), LogDirError> {
        self.context.health.check()?;
        let points = &self.context.recovery_points;
        points
            .write()
            .map_err(|error| self.handle_write_error(&self.logs_dir, error))
    }

    /// Returns whether [`Self::sync_flushed_ends`] has anything to sync.
    pub fn flushed_ends_are_dirty(&self) -> bool {
        let ends = self.context.recovery_points.flushed_ends();
        ends.is_some_and(|ends| ends.is_dirty())
    }

    /// Persists the flushed end offsets of all logs with a single sync. Called about once a second.
    /// The older this file is after a power failure, the larger the range in which corruption is
    /// mistaken for a torn tail.
    ///
    /// # Errors
    /// Fails if the directory has failed, possibly because of this sync.
    pub fn sync_flushed_ends(&self) -> Result<(), LogDirError> {
        self.context.health.check()?;
        let Some(ends) = self.context.recovery_points.flushed_ends() else {
            return Ok(());
        };
        ends.sync()
            .map_err(|error| self.handle_write_error(ends.path(), error))
    }

    /// Writes the high watermarks of all logs. Called every few seconds.
    pub fn write_high_watermarks(
        &self,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), LogDirError> {
        self.context.write_high_watermarks(offsets)
    }

    /// Writes the logs' current start offsets. Called every few seconds, before segments are
    /// removed, and before a DeleteRecords request is acknowledged.
    pub fn write_log_starts(&self) -> Result<(), LogDirError> {
        self.context.write_log_starts()
    }

    /// Syncs a log's directory entries, blocking until done. Succeeds if the log was renamed away
    /// in the meantime, because it is then no longer in use.
    ///
    /// # Errors
    /// Fails if the directory has failed, or file descriptors are temporarily exhausted.
    pub fn sync_log(&self, partition: &TopicPartition) -> Result<(), LogDirError> {
        self.context.health.check()?;
        let dir = self.partition_dir(partition);
        match self.context.open_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            opened => opened
                .map_err(ChangeError::from)
                .and_then(|dir_handle| sync_entries(dir_handle.as_ref()))
                .map_err(|error| self.handle_write_error(&dir, error)),
        }
    }

    /// Resizes the reserved space to `bytes`, as far as free space allows, and returns its size.
    /// Called at startup and when space may have been freed. Blocks.
    pub fn fill_reserve(&self, bytes: u64) -> Result<u64, LogDirError> {
        self.context.health.check()?;
        let reserve = &self.context.reserve;
        let filled = reserve.fill(bytes);
        filled.map_err(|error| self.handle_write_error(reserve.path(), error))
    }

    /// Returns whether `bytes` are free in addition to the reserved space and a file descriptor is
    /// available, by allocating and releasing them. Blocks.
    pub fn has_free_space(&self, bytes: u64) -> Result<bool, LogDirError> {
        self.context.health.check()?;
        let reserve = &self.context.reserve;
        match reserve.probe_free_space(bytes) {
            Err(error) if is_exhausted(&error) => Ok(false),
            result => result.map_err(|error| self.handle_write_error(reserve.path(), error)),
        }
    }

    /// Converts a write error, and fails the directory unless a resource is merely exhausted.
    pub(super) fn handle_write_error(
        &self,
        path: &Path,
        error: impl Into<ChangeError>,
    ) -> LogDirError {
        self.context.handle_write_error(path, error)
    }

    /// Empties the journal, writes the recovery points and then writes the clean shutdown marker.
    /// Call this last, after every log was closed without an error.
    ///
    /// # Errors
    /// Fails on an I/O error or if the directory has failed. The marker is then not written.
    pub fn mark_clean_shutdown(
        &self,
        broker_epoch: Option<BrokerEpoch>,
    ) -> Result<(), LogDirError> {
        if let Some(journal) = &self.context.journal {
            journal.close()?;
        }
        self.write_recovery_points()?;
        let marker = CleanShutdown { broker_epoch };
        let (disk, reserve) = (self.context.disk.as_ref(), &self.context.reserve);
        let written =
            reserve.with_reserve(0, || clean_shutdown::write(disk, &self.logs_dir, marker));
        written.map_err(|error| self.handle_write_error(&self.logs_dir, error))
    }
}

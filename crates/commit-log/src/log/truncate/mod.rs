//! Log truncation, which a follower performs when its log diverges from the leader's.
//!
//! The order of the steps makes it crash-safe:
//!
//! 1. The recovery point and the epoch checkpoint are durably lowered, so that they never cover
//!    truncated data.
//! 2. The log is purged from the journal, so that replay cannot restore that data. An error up to
//!    here leaves the log unchanged.
//! 3. The new end is published to readers.
//! 4. Later segments are removed, newest first, and the last one is truncated.
//! 5. The truncation is synced before any append, so that old bytes cannot reappear after new ones.

pub(crate) mod files;
pub(crate) mod index_prefix;
pub(crate) mod indexes;

use std::io;
use std::path::PathBuf;

use trimaran_types::Offset;

use crate::dir::LogDirError;
use crate::disk::{DirFailed, DiskDir};
use crate::log::reader::{ReadError, end_before, find_batch};
use crate::log::shared::SegmentView;
use crate::log::sync::checkpoint::CloseError;
use crate::log::truncate::files::TruncationFiles;
use crate::log::{ActiveSegment, Log};
use crate::segment::aborted::TxnIndexTail;
use crate::segment::index::{IndexTail, Indexer};
use crate::segment::names::SegmentFile;
use crate::segment::producers::ProducerStates;

/// Why a log was not truncated.
#[derive(Debug, thiserror::Error)]
pub enum TruncateError {
    /// The directory is out of service, possibly because of this truncation.
    #[error(transparent)]
    DirFailed(#[from] DirFailed),
    /// The truncation point could not be located, or the log is corrupt there.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The epochs or the recovery point could not be lowered. The log is unchanged.
    #[error("cannot truncate the log in {}", dir.display())]
    Io {
        /// The log's directory.
        dir: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

impl From<CloseError> for TruncateError {
    fn from(error: CloseError) -> Self {
        match error {
            CloseError::DirFailed(failed) => Self::DirFailed(failed),
            CloseError::Io { dir, source } => Self::Io { dir, source },
        }
    }
}

impl Log {
    /// Truncates the log to at most `offset` and returns the new log end offset. A batch that spans
    /// `offset` is removed entirely. At or beyond the log end, only an epoch without records is
    /// removed. Below the first segment, the log is emptied and restarts at `offset`.
    ///
    /// # Errors
    /// See [`TruncateError`]. If modifying the segments fails, the directory is taken out of
    /// service.
    pub fn truncate_to(&mut self, offset: Offset) -> Result<Offset, TruncateError> {
        self.context().health.check()?;
        if offset >= self.log_end {
            self.epochs.truncate_from(self.log_end);
            return Ok(self.log_end);
        }
        let first = self.shared.read().segments[0].base;
        if offset < first {
            self.truncate_fully_and_start_at(offset)?;
            return Ok(offset);
        }
        let (segment, position, end) = self.locate_truncation(offset)?;
        assert!(
            position <= segment.bytes && self.has_segment(segment.base),
            "position {position} of {segment:?} is not in the log"
        );
        let producers = self.producers_before(end)?;
        let files = self.open_truncation(&segment, end)?;
        self.lower_checkpoints(end, end)?;
        self.purge_from_journal()?;
        let removed = self.publish_truncation(segment, position, end, &files);
        self.truncate_files(&removed, segment, position, end, files)
            .map_err(|error| self.context().health.fail("truncate", self.dir(), &error))?;
        self.producers = producers;
        Ok(end)
    }

    /// Empties the log and restarts it at `offset`. A follower uses this when the leader's log
    /// starts beyond its own end.
    ///
    /// # Errors
    /// See [`TruncateError`]. If modifying the segments fails, the directory is taken out of
    /// service.
    pub fn truncate_fully_and_start_at(&mut self, offset: Offset) -> Result<(), TruncateError> {
        self.context().health.check()?;
        let epochs = self.epochs.clone();
        self.lower_checkpoints(Offset::ZERO, offset)?;
        // Purge before creating the file, because the journal may hold data for a file of that
        // name.
        self.purge_from_journal()?;
        let (dir_handle, file) = match self.open_start(offset) {
            Ok(opened) => opened,
            Err(source) => {
                // The checkpoints stay lowered, which only slows down the next start.
                self.epochs = epochs;
                self.restore_recorded_log_start();
                return Err(TruncateError::from(self.close_error(source)));
            }
        };
        let id = self.context().files.next_id();
        let view = SegmentView {
            id,
            base: offset,
            bytes: 0,
        };
        let removed = {
            let mut state = self.shared.write();
            state.generation += 1;
            state.log_start = offset;
            state.log_end = offset;
            state.epochs = self.epochs.clone();
            state.offsets = IndexTail::default();
            state.times = IndexTail::default();
            state.aborted = TxnIndexTail::default();
            state.sealed_txn_checksums.clear();
            self.shared
                .with_tail(&mut state, crate::log::tail::TailCache::clear);
            std::mem::replace(&mut state.segments, vec![view])
        };
        (self.log_start, self.lost_from) = (offset, None);
        self.log_end = offset;
        self.active = ActiveSegment::new(view, Indexer::new(offset, None), self.context());
        self.flush.record_restart(offset);
        self.discard_journal_buffer(offset);
        self.producers = ProducerStates::default();
        self.active.file = Some(file);
        self.reset_segments(&removed, dir_handle.as_ref())
            .map_err(|error| self.context().health.fail("truncate", self.dir(), &error))?;
        self.record_log_start();
        // Without the stored start, the next recovery would take the earlier offsets for lost segments. If the
        // disk is full, the next checkpoint stores it.
        match self.context().write_log_starts() {
            Err(LogDirError::DirFailed(failed)) => Err(failed.into()),
            _ => Ok(()),
        }
    }

    /// Returns the segment and position of the first batch that extends past `offset`, and the end
    /// offset of the batches before it. In a log with gaps that end can be below the batch's base
    /// offset, which matches what recovery would find.
    fn locate_truncation(
        &self,
        offset: Offset,
    ) -> Result<(SegmentView, u64, Offset), TruncateError> {
        let Some(located) = find_batch(&self.shared, offset)? else {
            return Ok((self.active_view(), self.active.bytes, self.log_end));
        };
        let end = end_before(&self.shared, &located)?;
        Ok((located.segment, located.positioned.position, end))
    }

    /// Durably lowers the log's checkpoints to `end`, and its checkpointed start offset to
    /// `log_start`.
    fn lower_checkpoints(&mut self, end: Offset, log_start: Offset) -> Result<(), TruncateError> {
        // Increment first, so that a running cleaner pass can no longer advance the cleaner offset.
        self.shared.write().truncations += 1;
        if let Some(partition) = &self.topic_partition {
            let context = self.context();
            let points = context.recovery_points.lower(partition, end);
            let lowered = points
                .and_then(|()| context.cleaner_offsets.lower(partition, end))
                .and_then(|()| context.log_starts.lower(partition, log_start));
            if let Err(error) = lowered {
                self.restore_recorded_log_start();
                return Err(self.close_error(error).into());
            }
        }
        let before = self.epochs.clone();
        self.epochs.truncate_from(end);
        let reaches_past = self
            .epochs_on_disk
            .as_ref()
            .is_none_or(|entries| entries.iter().any(|entry| entry.start >= end));
        if reaches_past && let Err(error) = self.write_epochs() {
            self.epochs = before;
            self.restore_recorded_log_start();
            return Err(error.into());
        }
        Ok(())
    }

    /// Restores the recorded log start offset after a failed truncation lowered it.
    fn restore_recorded_log_start(&self) {
        if self.log_start > Offset::ZERO {
            self.record_log_start();
        }
    }

    /// Publishes the truncation to readers and flushes before the files change. Returns the
    /// segments to remove.
    fn publish_truncation(
        &mut self,
        segment: SegmentView,
        position: u64,
        end: Offset,
        files: &TruncationFiles,
    ) -> Vec<SegmentView> {
        let mut state = self.shared.write();
        state.generation += 1;
        state.truncations += 1;
        state.log_end = end;
        state.epochs = self.epochs.clone();
        state.log_start = state.log_start.min(end);
        let retained = state
            .segments
            .partition_point(|view| view.base <= segment.base);
        let removed = state.segments.split_off(retained);
        state.segments[retained - 1].bytes = position;
        let is_active = self.active.id == segment.id;
        state.truncate_txn_index(&segment, end, is_active, files.aborted.as_ref());
        if is_active {
            state
                .offsets
                .pending
                .retain(|entry| u64::from(entry.position) < position);
        } else {
            state.offsets = IndexTail::default();
            state.times = IndexTail::default();
        }
        self.shared
            .with_tail(&mut state, crate::log::tail::TailCache::clear);
        drop(state);
        self.log_end = end;
        self.log_start = self.log_start.min(end);
        self.flush.record_truncation(end);
        self.discard_journal_buffer(end);
        removed
    }

    fn truncate_files(
        &mut self,
        removed: &[SegmentView],
        segment: SegmentView,
        position: u64,
        end: Offset,
        files: TruncationFiles,
    ) -> io::Result<()> {
        let TruncationFiles {
            log: file,
            aborted,
            dir_handle,
        } = files;
        // Remove snapshots first, because one that survived a crash would be trusted once the log
        // grows past it.
        self.remove_snapshots_beyond(end, dir_handle.as_ref())?;
        self.remove_segments(removed, dir_handle.as_ref())?;
        let was_active = self.active.id == segment.id;
        if let Some(aborted) = aborted {
            aborted.truncate_file()?;
        }
        file.truncate(position)?;
        file.sync_data()?;
        let start_time = self
            .active
            .start_time
            .filter(|_| was_active && position > 0);
        let segment = SegmentView {
            bytes: position,
            ..segment
        };
        let indexes = self
            .truncate_indexes(segment, end, file.as_ref(), was_active)
            .or_else(|error| self.drop_indexes(segment, file.as_ref(), &error))?;
        self.active = ActiveSegment::new(segment, indexes.indexer, self.context());
        self.active.file = Some(file);
        self.active.start_time = start_time;
        let mut state = self.shared.write();
        state.offsets = indexes.offsets;
        state.times = indexes.times;
        Ok(())
    }

    /// Replaces all segments with the new empty one. The new segment is synced first, because a
    /// directory without segments counts as a lost log.
    fn reset_segments(
        &mut self,
        removed: &[SegmentView],
        dir_handle: &dyn DiskDir,
    ) -> io::Result<()> {
        self.remove_snapshots_beyond(Offset(-1), dir_handle)?;
        let base = self.active.base;
        let file = self.active_file()?;
        file.truncate(0)?;
        file.sync_data()?;
        dir_handle.sync()?;
        let (same_base, others): (Vec<SegmentView>, Vec<SegmentView>) =
            removed.iter().partition(|view| view.base == base);
        for view in same_base {
            self.context().files.close_segment(view.id);
            for kind in SegmentFile::ALL
                .into_iter()
                .filter(|kind| *kind != SegmentFile::Log)
            {
                self.shared.remove_segment_file(kind, base)?;
            }
        }
        self.remove_segments(&others, dir_handle)?;
        dir_handle.sync()
    }

    /// Returns whether readers see a segment that begins at `base`.
    fn has_segment(&self, base: Offset) -> bool {
        let state = self.shared.read();
        state
            .segments
            .binary_search_by_key(&base, |segment| segment.base)
            .is_ok()
    }

    fn remove_segments(&self, removed: &[SegmentView], dir_handle: &dyn DiskDir) -> io::Result<()> {
        let remover = &self.context().remover;
        let mut to_remove = Vec::new();
        for segment in removed.iter().rev() {
            assert!(
                !self.has_segment(segment.base),
                "readers still see {segment:?}"
            );
            if remover.is_large(segment.bytes) {
                to_remove.extend(self.shared.detach_segment(segment.base)?);
            } else {
                self.shared.remove_segment_files(segment.base)?;
            }
            self.context().files.close_segment(segment.id);
        }
        if !removed.is_empty() {
            dir_handle.sync()?;
        }
        remover.enqueue(to_remove);
        Ok(())
    }
}

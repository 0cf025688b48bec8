//! Tracks which files must be synced for which offsets, and applies completed flushes.
//!
//! A flush runs concurrently with appends and truncations. Its token records the truncation count,
//! and a flush that spans a truncation advances no offset, so rewritten bytes never count as
//! synced. The next flush covers them.
//!
//! A sealed segment needs a flush that started after it was sealed, because an earlier one may miss
//! its indexes and the truncation of its preallocated space. Until then the recovery point does not
//! pass its end, because its final time index entry may be written after a running checkpoint
//! started.
//!
//! If only appended bytes need to be durable, a request carries them as a journal entry. It still
//! lists the file, because syncing that satisfies the request too.

use std::io;
use std::sync::Arc;

use trimaran_types::Offset;

use crate::dir::FlushedEndSlot;
use crate::dir::flusher::{FlushRequest, FlushToken};
use crate::dir::unsynced_budget::{UnsyncedBudget, UnsyncedTracker};
use crate::disk::change_error::ChangeError;
use crate::disk::{DiskDir, DiskFile};
use crate::log::Log;

/// The durability state of a log.
#[derive(Debug)]
pub(crate) struct FlushState {
    pub flushed_end: Offset,
    /// The offset up to which the segment files are synced, not counting the journal.
    file_end: Offset,
    /// The recovery point. Below it, the indexes and epochs are durable too.
    pub checkpointed_end: Offset,
    pub unsynced: UnsyncedTracker,
    /// The number of truncations. A 64-bit counter does not wrap.
    truncations: u64,
    sealed: Vec<UnsyncedSegment>,
    /// The number of segments sealed so far.
    seals: u64,
    dir_changes: u64,
    dir_changes_synced: u64,
    /// The directory, held open from before its entries change until they are synced.
    pub open_dir_handle: Option<Arc<dyn DiskDir>>,
    /// How many times the preallocated space of the active segment was truncated.
    preallocation_truncations: u64,
    preallocation_truncations_synced: u64,
    /// The log's slot in `flushed-ends`; `None` outside a `LogDir`.
    slot: Option<Arc<FlushedEndSlot>>,
}

/// A sealed segment that may not be synced yet.
#[derive(Debug)]
struct UnsyncedSegment {
    /// The sequence number of the seal, starting at 1.
    number: u64,
    end: Offset,
    files: Vec<Arc<dyn DiskFile>>,
}

impl FlushState {
    /// Creates the state of a fully durable log.
    pub(crate) fn new(
        log_end: Offset,
        recovery_point: Offset,
        flushed_end_slot: Option<Arc<FlushedEndSlot>>,
        unsynced: &Arc<UnsyncedBudget>,
    ) -> Self {
        Self {
            flushed_end: log_end,
            file_end: log_end,
            checkpointed_end: recovery_point.min(log_end),
            unsynced: UnsyncedTracker::new(Arc::clone(unsynced)),
            truncations: 0,
            sealed: Vec::new(),
            seals: 0,
            dir_changes: 0,
            dir_changes_synced: 0,
            open_dir_handle: None,
            preallocation_truncations: 0,
            preallocation_truncations_synced: 0,
            slot: flushed_end_slot,
        }
    }

    /// Records a write of `bytes`.
    pub(crate) fn record_write(&mut self, bytes: u64) {
        self.unsynced.record_write(bytes);
    }

    /// Records that a segment ending at `end` was sealed.
    pub(crate) fn record_seal(&mut self, end: Offset, files: Vec<Arc<dyn DiskFile>>) {
        self.seals += 1;
        let number = self.seals;
        self.sealed.push(UnsyncedSegment { number, end, files });
    }

    /// Records that the preallocated space of the active segment was truncated.
    pub(crate) const fn record_preallocation_truncation(&mut self) {
        self.preallocation_truncations += 1;
    }

    /// Returns whether a truncation of preallocated space is not yet synced.
    pub(crate) const fn has_unsynced_truncation(&self) -> bool {
        self.preallocation_truncations > self.preallocation_truncations_synced
    }

    /// Returns whether the directory has unsynced entries.
    pub(crate) const fn needs_dir_sync(&self) -> bool {
        self.dir_changes > self.dir_changes_synced
    }

    /// Records that a directory entry was added or removed.
    pub(crate) const fn record_dir_change(&mut self) {
        self.dir_changes += 1;
    }

    /// Records a truncation to `end`, which invalidates all running flushes.
    pub(crate) fn record_truncation(&mut self, end: Offset) {
        self.truncations += 1;
        self.unsynced.reset();
        self.flushed_end = self.flushed_end.min(end);
        self.file_end = self.file_end.min(end);
        self.checkpointed_end = self.checkpointed_end.min(end);
        self.sealed.retain(|sealed| sealed.end <= end);
    }

    /// Returns whether a flush must sync more than the appended bytes.
    pub(crate) const fn needs_file_sync(&self) -> bool {
        self.dir_changes != self.dir_changes_synced
            || !self.sealed.is_empty()
            || self.has_unsynced_truncation()
    }

    /// Returns whether all files and the directory are synced up to `log_end`.
    pub(crate) fn is_all_synced(&self, log_end: Offset) -> bool {
        self.file_end >= log_end
            && self.dir_changes == self.dir_changes_synced
            && self.sealed.is_empty()
            && !self.has_unsynced_truncation()
    }

    /// Records that the segments ending at or below `end` were deleted and need no sync.
    pub(crate) fn record_deletion_up_to(&mut self, end: Offset) {
        self.sealed.retain(|sealed| sealed.end > end);
    }

    /// Records that the log was durably emptied and now starts at `start`.
    pub(crate) fn record_restart(&mut self, start: Offset) {
        self.record_truncation(Offset(i64::MIN));
        self.flushed_end = start;
        self.file_end = start;
        self.checkpointed_end = Offset::ZERO;
    }
}

impl Log {
    /// Opens the directory before an entry is added to it, so that a later flush cannot fail for
    /// lack of a descriptor.
    pub(crate) fn ensure_dir_handle(&mut self) -> io::Result<()> {
        if self.flush.open_dir_handle.is_none() {
            let dir_handle = self.context().open_dir(self.dir())?;
            self.flush.open_dir_handle = Some(Arc::from(dir_handle));
        }
        Ok(())
    }

    /// Returns the number of records that are not yet flushed.
    pub fn unflushed_records(&self) -> u64 {
        self.log_end
            .distance_from(self.flush.flushed_end)
            .unsigned_abs()
    }

    /// Returns whether a flush is due: `flush.messages` is reached, a segment was sealed (so that
    /// open files do not accumulate), or too much data is unsynced (see [`crate::UnsyncedBudget`]).
    /// The owner handles `flush.ms`.
    pub fn is_flush_due(&self) -> bool {
        let unflushed = self.unflushed_records();
        let reached_flush_messages = || unflushed >= self.config.flush_messages;
        unflushed > 0
            && (reached_flush_messages()
                || !self.flush.sealed.is_empty()
                || self.flush.unsynced.needs_sync())
    }

    /// Returns whether appends must wait for a flush, because the broker has too much unsynced data
    /// and this log holds unsynced data that no request is waiting for.
    pub fn must_throttle_appends(&self) -> bool {
        self.config.flush_messages > 1 && self.flush.unsynced.must_throttle()
    }

    /// Returns whether the flush with this token, once it completes, leaves no record unflushed.
    pub fn is_covered_by(&self, token: &FlushToken) -> bool {
        token.truncations == self.flush.truncations && token.up_to_end >= self.log_end
    }

    /// Returns a request that makes everything appended so far durable, or `None` if it already is.
    ///
    /// Flushes may overlap; each covers everything that no completed flush covers.
    #[must_use]
    pub fn begin_flush(&mut self) -> Option<FlushRequest> {
        let state = &self.flush;
        let is_fully_flushed =
            state.flushed_end >= self.log_end && state.dir_changes == state.dir_changes_synced;
        if is_fully_flushed && !state.has_unsynced_truncation() {
            return None;
        }
        self.begin_journalled_flush().or_else(|| {
            self.flush_sizes.record_flush();
            Some(self.flush_request(false))
        })
    }

    /// Like [`Self::begin_flush`], but returns `None` if the flush would have to sync the log's files.
    #[must_use]
    pub fn begin_journalled_flush(&mut self) -> Option<FlushRequest> {
        let entry = self.journal_entry()?;
        self.flush_sizes.reset();
        Some(FlushRequest {
            entry: Some(entry),
            token: self.journalled_token(),
            ..self.flush_request(false)
        })
    }

    /// Adds everything appended since the latest journalled flush to that flush, if the journal has not begun to write it.
    /// Returns the token that replaces the flush's own.
    #[must_use]
    pub fn extend_flush(&mut self) -> Option<FlushToken> {
        self.extend_journal_entry().then(|| {
            self.flush_sizes.reset();
            self.journalled_token()
        })
    }

    /// Returns a request that syncs the segment, if the journal holds the only durable copy of too many of its bytes. No
    /// append has to wait for it.
    #[must_use]
    pub fn begin_segment_sync(&self) -> Option<FlushRequest> {
        let is_due = self.unsynced.as_ref()?.needs_segment_sync();
        is_due.then(|| self.flush_request(false))
    }

    fn journalled_token(&self) -> FlushToken {
        FlushToken {
            is_in_segment_files: false,
            ..self.flush_token(false)
        }
    }

    fn flush_token(&self, is_checkpoint: bool) -> FlushToken {
        let state = &self.flush;
        FlushToken {
            up_to_end: self.log_end,
            written: state.unsynced.written(),
            truncations: state.truncations,
            dir_changes: state.dir_changes,
            seals: state.seals,
            preallocation_truncations: state.preallocation_truncations,
            is_in_segment_files: true,
            is_checkpoint,
        }
    }

    pub(crate) fn flush_request(&self, is_checkpoint: bool) -> FlushRequest {
        let state = &self.flush;
        let mut files: Vec<_> = state
            .sealed
            .iter()
            .flat_map(|sealed| sealed.files.iter().cloned())
            .collect();
        if self.log_end > state.file_end || state.has_unsynced_truncation() {
            files.extend(self.active.file.clone());
        }
        FlushRequest {
            files,
            dir_handle: state
                .open_dir_handle
                .clone()
                .filter(|_| state.needs_dir_sync()),
            up_to_end: self.log_end,
            log_dir: Arc::clone(&self.shared.dir),
            entry: None,
            journal: self
                .unsynced
                .as_ref()
                .map(|unsynced| Arc::clone(unsynced.journal())),
            token: self.flush_token(is_checkpoint),
        }
    }

    /// Applies a successful flush. Failed flushes are not reported, because they take the directory
    /// offline.
    pub fn flushed(&mut self, token: &FlushToken) {
        let state = &mut self.flush;
        let is_current = token.truncations == state.truncations;
        if is_current {
            state.unsynced.record_sync(token.written);
            state.flushed_end = state.flushed_end.max(token.up_to_end);
            if token.is_in_segment_files {
                state.file_end = state.file_end.max(token.up_to_end);
            }
        }
        state.dir_changes_synced = state.dir_changes_synced.max(token.dir_changes);
        if state.dir_changes_synced == state.dir_changes {
            state.open_dir_handle = None;
        }
        state.preallocation_truncations_synced = state
            .preallocation_truncations_synced
            .max(token.preallocation_truncations);
        state.sealed.retain(|sealed| sealed.number > token.seals);
        let flushed_end = state.flushed_end;
        if let Some(unsynced) = &mut self.unsynced {
            unsynced.flushed(flushed_end, token.is_in_segment_files);
        }
        let slot = state.slot.as_ref().map(|slot| slot.record(flushed_end));
        let advances_checkpoint = token.is_checkpoint && token.up_to_end > state.checkpointed_end;
        // The checkpoint does not fully cover a segment that was sealed since it started; the next
        // one will.
        let mut unsynced_segments = state.sealed.iter();
        if is_current
            && advances_checkpoint
            && unsynced_segments.all(|sealed| sealed.end > token.up_to_end)
        {
            state.checkpointed_end = token.up_to_end;
            self.record_recovery_point();
        }
        if let Some(Err(error)) = slot {
            // The records are durable regardless. A full disk is not fatal, and the next slot write
            // may succeed.
            let health = &self.context().health;
            let _ =
                health.record_error("save a flushed end in", self.dir(), &ChangeError::Io(error));
        }
    }
}

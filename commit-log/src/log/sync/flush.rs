//! Which files must be synced for which offsets, and what a finished sync means.
//!
//! A flush runs beside appends and truncations. Its token remembers which truncation it came after: one
//! that spans a truncation moves no end, so bytes that were written there later are never taken for
//! synced. The next flush covers what it covered.
//!
//! A finished segment waits for a flush that began after it was finished: an earlier one may have
//! synced its records, and not its indexes, nor the truncation of its preallocated space. So no recovery point passes its end
//! before: a segment that is finished while a checkpoint is under way has its last time entry later.
//!
//! Where the bytes behind the flushed end are all that is needed, a request carries them as an entry for
//! the journal, and still names the file: whoever syncs the file has done what was asked for, too.

use std::io;
use std::sync::Arc;

use trimaran_types::Offset;

use crate::dir::FlushedEnd;
use crate::dir::flusher::{FlushRequest, FlushToken};
use crate::dir::unsynced_budget::{Unsynced, UnsyncedBudget};
use crate::disk::change_error::ChangeError;
use crate::disk::{DiskDir, DiskFile};
use crate::log::Log;

/// What of a log is durable.
#[derive(Debug)]
pub(crate) struct FlushState {
    pub flushed_end: Offset,
    /// The same without the journal: the files are synced up to here.
    file_end: Offset,
    /// Everything that a restart needs below it is durable, indexes and epochs included.
    pub checkpointed_end: Offset,
    pub unsynced: Unsynced,
    /// How often the log was truncated. A 64-bit count does not come round.
    truncations: u64,
    sealed: Vec<Sealed>,
    /// How many segments were finished.
    seals: u64,
    names: u64,
    names_synced: u64,
    /// The directory, from before its names changed until they are synced.
    pub names_open: Option<Arc<dyn DiskDir>>,
    /// How often the preallocated space of the active segment was truncated.
    preallocation_truncations: u64,
    preallocation_truncations_synced: u64,
    /// Where the flushed end is noted for the next start; `None` without a directory of logs.
    noted: Option<Arc<FlushedEnd>>,
}

/// A finished segment that may not be synced yet.
#[derive(Debug)]
struct Sealed {
    /// Counted from 1.
    number: u64,
    end: Offset,
    files: Vec<Arc<dyn DiskFile>>,
}

impl FlushState {
    /// Of a log that is durable up to its end.
    pub(crate) fn new(
        log_end: Offset,
        recovery_point: Offset,
        noted: Option<Arc<FlushedEnd>>,
        unsynced: &Arc<UnsyncedBudget>,
    ) -> Self {
        Self {
            flushed_end: log_end,
            file_end: log_end,
            checkpointed_end: recovery_point.min(log_end),
            unsynced: Unsynced::none(Arc::clone(unsynced)),
            truncations: 0,
            sealed: Vec::new(),
            seals: 0,
            names: 0,
            names_synced: 0,
            names_open: None,
            preallocation_truncations: 0,
            preallocation_truncations_synced: 0,
            noted,
        }
    }

    /// So many bytes were written.
    pub(crate) fn wrote(&mut self, bytes: u64) {
        self.unsynced.wrote(bytes);
    }

    /// A segment that ends at `end` was finished.
    pub(crate) fn sealed(&mut self, end: Offset, files: Vec<Arc<dyn DiskFile>>) {
        self.seals += 1;
        let number = self.seals;
        self.sealed.push(Sealed { number, end, files });
    }

    /// The preallocated space of the active segment was truncated.
    pub(crate) const fn preallocation_truncated(&mut self) {
        self.preallocation_truncations += 1;
    }

    /// Whether a truncation of preallocated space waits for a sync.
    pub(crate) const fn owes_truncation(&self) -> bool {
        self.preallocation_truncations > self.preallocation_truncations_synced
    }

    /// Whether a name waits for a sync of the directory.
    pub(crate) const fn owes_names(&self) -> bool {
        self.names > self.names_synced
    }

    /// A name was added to the directory, or taken away.
    pub(crate) const fn name_added(&mut self) {
        self.names += 1;
    }

    /// The log was truncated to `end`; unfinished flushes may claim nothing any more.
    pub(crate) fn truncated(&mut self, end: Offset) {
        self.truncations += 1;
        self.unsynced.forget();
        self.flushed_end = self.flushed_end.min(end);
        self.file_end = self.file_end.min(end);
        self.checkpointed_end = self.checkpointed_end.min(end);
        self.sealed.retain(|sealed| sealed.end <= end);
    }

    /// Whether a flush must make more durable than bytes behind the flushed end.
    pub(crate) const fn needs_more_than_bytes(&self) -> bool {
        self.names != self.names_synced || !self.sealed.is_empty() || self.owes_truncation()
    }

    /// Whether no file has anything to sync.
    pub(crate) fn is_all_synced(&self, log_end: Offset) -> bool {
        self.file_end >= log_end
            && self.names == self.names_synced
            && self.sealed.is_empty()
            && !self.owes_truncation()
    }

    /// Segments that end at or below `end` are gone; their files need no sync any more.
    pub(crate) fn deleted_up_to(&mut self, end: Offset) {
        self.sealed.retain(|sealed| sealed.end > end);
    }

    /// The log was emptied and starts at `start`, durably.
    pub(crate) fn restarted(&mut self, start: Offset) {
        self.truncated(Offset(i64::MIN));
        self.flushed_end = start;
        self.file_end = start;
        self.checkpointed_end = Offset::ZERO;
    }
}

impl Log {
    /// Comes before a name is added to the directory: without a descriptor none is, and no flush ever
    /// lacks one.
    pub(crate) fn hold_names(&mut self) -> io::Result<()> {
        if self.flush.names_open.is_none() {
            let names = self.context().open_dir(self.dir())?;
            self.flush.names_open = Some(Arc::from(names));
        }
        Ok(())
    }

    /// Records that are in the log and not known to be durable.
    pub fn unflushed_records(&self) -> u64 {
        self.log_end
            .distance_from(self.flush.flushed_end)
            .unsigned_abs()
    }

    /// Whether a flush is due: `flush.messages` asks for it; or, whatever the settings say, a segment was
    /// finished, so that open files do not pile up, or there is much that is in memory alone (see
    /// [`crate::UnsyncedBudget`]). `flush.ms` is the owner's to watch.
    pub fn is_flush_due(&self) -> bool {
        let unflushed = self.unflushed_records();
        let asks = || unflushed >= self.config.flush_messages;
        unflushed > 0 && (asks() || !self.flush.sealed.is_empty() || self.flush.unsynced.is_much())
    }

    /// Whether nothing more is to be appended before a flush has ended: the logs of the broker have too
    /// much in memory alone, and this one some of it, which nobody waits for.
    pub fn is_ahead_of_disk(&self) -> bool {
        self.config.flush_messages > 1 && self.flush.unsynced.is_too_much()
    }

    /// What must be synced so that everything appended so far is durable; `None` when it is.
    ///
    /// Flushes may overlap: each covers all that no finished one covers.
    #[must_use]
    pub fn begin_flush(&mut self) -> Option<FlushRequest> {
        let state = &self.flush;
        let has_all = state.flushed_end >= self.log_end && state.names == state.names_synced;
        if has_all && !state.owes_truncation() {
            return None;
        }
        let mut request = self.flush_request(false);
        request.entry = self.journal_entry();
        if request.entry.is_some() {
            // No file needs to be synced for it, so none needs a sync.
            request.token.in_files = false;
            self.flush_sizes.forget();
        } else {
            self.flush_sizes.flush_began();
        }
        Some(request)
    }

    pub(crate) fn flush_request(&self, is_checkpoint: bool) -> FlushRequest {
        let state = &self.flush;
        let mut files: Vec<_> = state
            .sealed
            .iter()
            .flat_map(|sealed| sealed.files.iter().cloned())
            .collect();
        if self.log_end > state.file_end || state.owes_truncation() {
            files.extend(self.active.file.clone());
        }
        FlushRequest {
            files,
            names: state.names_open.clone().filter(|_| state.owes_names()),
            up_to_end: self.log_end,
            log_dir: self.dir().to_owned(),
            entry: None,
            journal: self
                .unsynced
                .as_ref()
                .map(|unsynced| Arc::clone(unsynced.journal())),
            token: FlushToken {
                up_to_end: self.log_end,
                written: state.unsynced.written(),
                truncations: state.truncations,
                names: state.names,
                seals: state.seals,
                preallocation_truncations: state.preallocation_truncations,
                in_files: true,
                is_checkpoint,
            },
        }
    }

    /// Takes note of a flush that has succeeded. One that failed is not told: the directory
    /// is offline by then.
    pub fn flushed(&mut self, token: &FlushToken) {
        let state = &mut self.flush;
        let is_whole = token.truncations == state.truncations;
        if is_whole {
            state.unsynced.synced(token.written);
            state.flushed_end = state.flushed_end.max(token.up_to_end);
            if token.in_files {
                state.file_end = state.file_end.max(token.up_to_end);
            }
        }
        state.names_synced = state.names_synced.max(token.names);
        if state.names_synced == state.names {
            state.names_open = None;
        }
        state.preallocation_truncations_synced = state
            .preallocation_truncations_synced
            .max(token.preallocation_truncations);
        state.sealed.retain(|sealed| sealed.number > token.seals);
        let flushed_end = state.flushed_end;
        if let Some(unsynced) = &mut self.unsynced {
            unsynced.flushed(flushed_end);
        }
        let noted = state.noted.as_ref().map(|noted| noted.note(flushed_end));
        let is_passing = token.is_checkpoint && token.up_to_end > state.checkpointed_end;
        // Of one that waits, the checkpoint has not seen all: its next one does.
        let mut waiting = state.sealed.iter();
        if is_whole && is_passing && waiting.all(|sealed| sealed.end > token.up_to_end) {
            state.checkpointed_end = token.up_to_end;
            self.note_recovery_point();
        }
        if let Some(Err(error)) = noted {
            // What is durable stays durable. A full disk ends nothing; the next note may succeed.
            let health = &self.context().health;
            let _ = health.refused(
                "note a flushed end in",
                self.dir(),
                &ChangeError::Refused(error),
            );
        }
    }
}

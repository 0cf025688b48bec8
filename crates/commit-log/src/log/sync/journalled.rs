//! [`UnsyncedAppends`] buffers a log's recent appends for flushing through the journal.
//!
//! It holds the bytes appended since the log was last durable, as long as they are small and in the
//! active segment. Together with the durable part of the segment, they make up the whole log. If
//! some were discarded, the next flush syncs the file instead, and buffering resumes from there.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use trimaran_types::Offset;

use crate::dir::journal::{Journal, PendingEntry, file_id};
use crate::disk::change_error::{ChangeError, sync_data};
use crate::disk::{DirFailed, DiskFile};
use crate::log::Log;
use crate::log::write::run::Run;

/// Once the journal has made this many of a log's bytes durable, the next flush syncs the segment.
/// Otherwise megabytes would be synced at once when a half of the journal is full, and every flush
/// would wait for the device meanwhile.
const JOURNALLED_BYTES_MAX: usize = 128 * 1024;

/// The buffered bytes of one append.
#[derive(Debug)]
struct BufferedAppend {
    position: u64,
    /// The log end offset after this append.
    end: Offset,
    bytes: Bytes,
    /// The memory that is reserved for this append in the journal's budget.
    memory_bytes: usize,
}

/// A directory's journal, and the log's name in it.
pub(crate) type JournalHandle = (Arc<Journal>, Arc<str>);

/// A log's buffer for the journal.
#[derive(Debug)]
pub(crate) struct UnsyncedAppends {
    journal: Arc<Journal>,
    name: Arc<str>,
    /// Replacing or dropping this token cancels the log's pending journal entries.
    validity_token: Arc<()>,
    appends: VecDeque<BufferedAppend>,
    bytes: usize,
    /// Appends below this offset are not all buffered.
    buffered_from: Offset,
    /// The bytes flushed through the journal since a flush last synced the segment.
    journalled_bytes: usize,
}

impl UnsyncedAppends {
    /// Creates an empty buffer for a log that is durable up to `end`.
    pub(crate) fn new((journal, name): JournalHandle, end: Offset) -> Self {
        Self {
            journal,
            name,
            validity_token: Arc::default(),
            appends: VecDeque::new(),
            bytes: 0,
            buffered_from: end,
            journalled_bytes: 0,
        }
    }

    pub(crate) const fn journal(&self) -> &Arc<Journal> {
        &self.journal
    }

    /// Buffers an append at `position` that ends at offset `end`, if it fits the limits. A follower
    /// sets `must_copy`, because its bytes are a slice of a large fetch response.
    pub(crate) fn appended(&mut self, position: u64, end: Offset, run: &Run, must_copy: bool) {
        let (bytes, memory_bytes) = (&run.bytes, run.memory_bytes());
        let after = self.bytes.saturating_add(bytes.len());
        if after >= self.journal.flush_bytes_limit()
            || !self.journal.try_reserve_buffer(memory_bytes)
        {
            return self.discard(end);
        }
        self.bytes = after;
        let bytes = if must_copy {
            Bytes::copy_from_slice(bytes)
        } else {
            bytes.clone()
        };
        self.appends.push_back(BufferedAppend {
            position,
            end,
            bytes,
            memory_bytes,
        });
    }

    /// Discards all buffered appends. `end` is the log end offset.
    pub(crate) fn discard(&mut self, end: Offset) {
        self.buffered_from = end;
        self.bytes = 0;
        let memory_bytes = self.appends.drain(..).map(|append| append.memory_bytes);
        self.journal.release_buffer(memory_bytes.sum());
    }

    /// Frees unused capacity.
    pub(crate) fn shrink(&mut self) {
        self.appends.shrink_to_fit();
    }

    /// Releases the appends that are durable up to `end`.
    pub(crate) fn flushed(&mut self, end: Offset, is_in_segment_files: bool) {
        while let Some(append) = self.appends.pop_front_if(|append| append.end <= end) {
            self.bytes -= append.bytes.len();
            self.journalled_bytes += append.bytes.len();
            self.journal.release_buffer(append.memory_bytes);
        }
        if is_in_segment_files {
            self.journalled_bytes = 0;
        }
    }
}

impl Drop for UnsyncedAppends {
    fn drop(&mut self) {
        self.discard(self.buffered_from);
    }
}

impl Log {
    /// Returns the journal entry that makes the whole log durable, or `None` if the flush cannot
    /// use the journal.
    pub(crate) fn journal_entry(&self) -> Option<PendingEntry> {
        let unsynced = self.unsynced.as_ref()?;
        let flush = &self.flush;
        let first = unsynced.appends.front()?;
        if !unsynced.journal.is_contended() || unsynced.journalled_bytes >= JOURNALLED_BYTES_MAX {
            return None;
        }
        if flush.needs_file_sync() || flush.flushed_end < unsynced.buffered_from {
            return None;
        }
        Some(PendingEntry {
            name: Arc::clone(&unsynced.name),
            validity_token: Arc::downgrade(&unsynced.validity_token),
            base: self.active.base,
            position: first.position,
            chunks: unsynced.appends.iter().map(|p| p.bytes.clone()).collect(),
            file: Arc::clone(self.active.file.as_ref()?),
            log_dir: self.dir().to_owned(),
            request_id: 0,
        })
    }

    /// Removes the log's data from the journal, after making it durable in the segment files. Call
    /// this before any change to the files other than an append.
    pub(crate) fn purge_from_journal(&mut self) -> Result<(), DirFailed> {
        let end = self.log_end;
        if let Some(unsynced) = &mut self.unsynced {
            // Cancel pending entries first, so that none is written after the purge.
            unsynced.validity_token = Arc::default();
            unsynced
                .journal
                .purge(std::slice::from_ref(&unsynced.name))?;
            unsynced.discard(end);
        }
        Ok(())
    }

    /// Syncs a file and notifies the journal, which then need not sync it.
    pub(crate) fn sync_file(&self, file: &Arc<dyn DiskFile>) -> Result<(), ChangeError> {
        let journal = self.unsynced.as_ref().map(UnsyncedAppends::journal);
        let write_seq = journal.map(|journal| journal.write_seq());
        sync_data(file.as_ref())?;
        if let (Some(journal), Some(write_seq)) = (journal, write_seq) {
            journal.record_sync(file_id(file), write_seq);
        }
        Ok(())
    }

    /// Discards the journal buffer, which the next flush cannot use. `end` is the log end offset.
    pub(crate) fn discard_journal_buffer(&mut self, end: Offset) {
        if let Some(unsynced) = &mut self.unsynced {
            unsynced.discard(end);
        }
    }
}

//! [`UnsyncedAppends`] buffers a log's recent appends for flushing through the journal.
//!
//! It holds the bytes appended since the log was last durable, as long as they are small and in the
//! active segment. Together with the durable part of the segment, they make up the whole log. If
//! some were discarded, the next flush syncs the file instead, and buffering resumes from there.
//!
//! An append joins the log's latest entry while that is still queued. Otherwise it begins another one.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use trimaran_types::Offset;

use crate::dir::journal::{EntryContent, Journal, PendingEntry, Repeated, file_id};
use crate::disk::change_error::{ChangeError, sync_data};
use crate::disk::{DirFailed, DiskFile};
use crate::log::Log;
use crate::log::write::run::Run;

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

/// The latest journal entry of a log, until the log learns that it is durable.
#[derive(Debug)]
struct LatestEntry {
    content: EntryContent,
    /// The log end offset after its appends.
    end: Offset,
    /// The size of the appends that no earlier entry has.
    own_bytes: usize,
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
    /// The size of the appends that no entry has yet.
    new_bytes: usize,
    latest: Option<LatestEntry>,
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
            new_bytes: 0,
            latest: None,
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
        let open = self.latest.as_ref().filter(|it| it.content.is_open());
        let next_sync_bytes = open.map_or(0, |it| it.own_bytes) + self.new_bytes + bytes.len();
        if next_sync_bytes >= self.journal.flush_bytes_limit()
            || !self.journal.try_reserve_buffer(memory_bytes)
        {
            return self.discard(end);
        }
        self.new_bytes += bytes.len();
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
        (self.new_bytes, self.latest) = (0, None);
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
            if self.latest.as_ref().is_none_or(|it| append.end > it.end) {
                self.new_bytes -= append.bytes.len();
            }
            self.journalled_bytes += append.bytes.len();
            self.journal.release_buffer(append.memory_bytes);
        }
        self.latest.take_if(|latest| latest.end <= end);
        if is_in_segment_files {
            self.journalled_bytes = 0;
        }
    }

    pub(crate) fn needs_segment_sync(&self) -> bool {
        self.journalled_bytes >= self.journal.journalled_bytes_max()
    }

    /// Returns how many of the buffered appends end at or before `end`.
    fn count_up_to(&self, end: Offset) -> usize {
        self.appends.partition_point(|append| append.end <= end)
    }

    /// Returns the content of an entry with all buffered appends, and those of them that the previous entry has.
    fn begin_entry(&mut self, end: Offset) -> (EntryContent, Option<Repeated>) {
        let content = EntryContent::new(self.appends.iter().map(|it| it.bytes.clone()).collect());
        let previous = self.latest.replace(LatestEntry {
            content: content.clone(),
            end,
            own_bytes: std::mem::take(&mut self.new_bytes),
        });
        let repeated = previous.map(|previous| Repeated {
            appends: self.count_up_to(previous.end),
            from: previous.content,
        });
        (content, repeated)
    }

    /// Adds the new appends to the latest entry, and returns whether it was still open.
    fn extend_entry(&mut self, end: Offset) -> bool {
        let first_new = self.latest.as_ref().map(|it| self.count_up_to(it.end));
        let Some((latest, first_new)) = self.latest.as_mut().zip(first_new) else {
            return false;
        };
        let new = self.appends.range(first_new..);
        if !latest.content.extend(new.map(|it| it.bytes.clone())) {
            return false;
        }
        latest.end = end;
        latest.own_bytes += std::mem::take(&mut self.new_bytes);
        true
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
    pub(crate) fn journal_entry(&mut self) -> Option<PendingEntry> {
        let unsynced = self.unsynced.as_mut()?;
        let flush = &self.flush;
        let position = unsynced.appends.front()?.position;
        if !unsynced.journal.is_contended()
            || flush.needs_file_sync()
            || flush.flushed_end < unsynced.buffered_from
        {
            return None;
        }
        let file = Arc::clone(self.active.file.as_ref()?);
        let (content, repeated) = unsynced.begin_entry(self.log_end);
        Some(PendingEntry {
            name: Arc::clone(&unsynced.name),
            validity_token: Arc::downgrade(&unsynced.validity_token),
            base: self.active.base,
            position,
            content,
            repeated,
            file,
            log_dir: Arc::clone(&self.shared.dir),
            request_id: 0,
        })
    }

    /// Makes the latest journal entry cover the whole log, and returns whether that was possible. A discarded
    /// buffer has no latest entry, so no append can be missing in between.
    pub(crate) fn extend_journal_entry(&mut self) -> bool {
        let end = self.log_end;
        !self.flush.needs_file_sync()
            && (self.unsynced.as_mut()).is_some_and(|it| it.extend_entry(end))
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

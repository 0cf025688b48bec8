//! [`PendingEntry`]: the bytes appended to a log since it was last durable, waiting to be written to the journal.
//!
//! The log can add appends to its entry until the journal *closes* the entry to write it. Later appends go into
//! another entry, which repeats the bytes of the closed one, because the journal may still reject that. The journal omits
//! the repeated bytes if it has made them durable.

use std::path::Path;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use trimaran_types::Offset;

use super::format::ENTRY_OVERHEAD_BYTES;
use crate::disk::DiskFile;

#[derive(Debug)]
enum Stage {
    /// The entry is queued with these appends.
    Open(Vec<Bytes>),
    /// The entry is being written, or was rejected.
    Closed,
    /// The journal has synced the entry.
    Durable,
}

/// The part of an entry that its log and the journal share.
#[derive(Debug, Clone)]
pub(crate) struct EntryContent(Arc<Mutex<Stage>>);

impl EntryContent {
    pub(crate) fn new(appends: Vec<Bytes>) -> Self {
        Self(Arc::new(Mutex::new(Stage::Open(appends))))
    }

    pub(crate) fn is_open(&self) -> bool {
        matches!(*self.0.lock(), Stage::Open(_))
    }

    /// Adds the appends that follow the entry's, and returns whether it was still open.
    pub(crate) fn extend(&self, appends: impl Iterator<Item = Bytes>) -> bool {
        match &mut *self.0.lock() {
            Stage::Open(chunks) => chunks.extend(appends),
            Stage::Closed | Stage::Durable => return false,
        }
        true
    }
}

/// The appends at the start of an entry that the log's previous entry has too.
#[derive(Debug)]
pub(crate) struct Repeated {
    pub(crate) from: EntryContent,
    pub(crate) appends: usize,
}

/// The bytes of one segment from its durable position to its end.
#[derive(Debug)]
pub(crate) struct PendingEntry {
    /// The name of the log's directory.
    pub(crate) name: Arc<str>,
    /// Expires when the log cancels the entry or is dropped.
    pub(crate) validity_token: Weak<()>,
    /// The segment's base offset.
    pub(crate) base: Offset,
    /// The position of the bytes in the segment file.
    pub(crate) position: u64,
    pub(crate) content: EntryContent,
    pub(crate) repeated: Option<Repeated>,
    /// The open segment file that the bytes were written to.
    pub(crate) file: Arc<dyn DiskFile>,
    /// The log's directory, for messages.
    pub(crate) log_dir: Arc<Path>,
    /// The flusher's id for the request that this entry belongs to.
    pub(crate) request_id: u64,
}

impl PendingEntry {
    /// Returns whether the log's files have changed only by appends since the entry was created.
    pub(super) fn is_valid(&self) -> bool {
        self.validity_token.strong_count() > 0
    }

    /// Closes the entry. All its appends are in the segment file by now, so a later sync of that file covers them too.
    pub(super) fn close(mut self) -> ClosedEntry {
        let stage = std::mem::replace(&mut *self.content.0.lock(), Stage::Closed);
        let Stage::Open(mut chunks) = stage else {
            unreachable!("only the journal closes an entry, and it consumes the entry to do so");
        };
        if let Some(repeated) = self.repeated.take()
            && matches!(*repeated.from.0.lock(), Stage::Durable)
        {
            let omitted = chunks.drain(..repeated.appends);
            self.position += omitted.map(|chunk| chunk.len() as u64).sum::<u64>();
        }
        ClosedEntry {
            entry: self,
            chunks,
        }
    }
}

/// An entry whose bytes are final.
#[derive(Debug)]
pub(super) struct ClosedEntry {
    pub(super) entry: PendingEntry,
    pub(super) chunks: Vec<Bytes>,
}

impl ClosedEntry {
    /// Returns the maximum encoded size of the entry.
    pub(super) fn bytes_max(&self) -> usize {
        self.chunks.iter().map(Bytes::len).sum::<usize>() + ENTRY_OVERHEAD_BYTES
    }

    /// Records that the journal has synced the entry.
    pub(super) fn mark_durable(&self) {
        *self.entry.content.0.lock() = Stage::Durable;
    }
}

//! [`PendingEntry`]: the bytes appended to a log since it was last durable, waiting to be written to the journal.

use std::path::PathBuf;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use trimaran_types::Offset;

use super::format::ENTRY_OVERHEAD_BYTES;
use crate::disk::DiskFile;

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
    pub(crate) chunks: Vec<Bytes>,
    /// The open segment file that the bytes were written to.
    pub(crate) file: Arc<dyn DiskFile>,
    /// The log's directory, for messages.
    pub(crate) log_dir: PathBuf,
    /// The flusher's id for the request that this entry belongs to.
    pub(crate) request_id: u64,
}

impl PendingEntry {
    /// Returns whether the log's files have changed only by appends since the entry was created.
    pub(super) fn is_valid(&self) -> bool {
        self.validity_token.strong_count() > 0
    }

    /// Returns the maximum encoded size of the entry.
    pub(super) fn bytes_max(&self) -> usize {
        self.chunks.iter().map(Bytes::len).sum::<usize>() + ENTRY_OVERHEAD_BYTES
    }
}

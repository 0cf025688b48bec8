//! [`FlushRequest`] lists what a log needs synced, and [`FlushToken`] reports the completed flush
//! back to the log.

use std::path::Path;
use std::sync::Arc;

use trimaran_types::Offset;

use crate::dir::journal::{Journal, PendingEntry};
use crate::disk::{DiskDir, DiskFile};

/// What must be synced to make a log durable up to an offset.
#[derive(Debug)]
pub struct FlushRequest {
    /// Files whose data must be synced.
    pub files: Vec<Arc<dyn DiskFile>>,
    /// The log's directory, if its entries must be synced. It was opened before they changed.
    pub dir_handle: Option<Arc<dyn DiskDir>>,
    /// All records below this offset are durable once the request completes.
    pub up_to_end: Offset,
    /// The path of the log's directory, for error messages.
    pub log_dir: Arc<Path>,
    /// The journal entry to write instead of syncing the files, if the request can use the journal.
    pub(crate) entry: Option<PendingEntry>,
    /// The journal of the directory.
    pub(crate) journal: Option<Arc<Journal>>,
    pub(crate) token: FlushToken,
}

impl FlushRequest {
    /// Returns the token to pass to the log once the request has completed.
    pub fn token(&self) -> FlushToken {
        self.token.clone()
    }
}

/// Identifies a completed flush to its log. Tokens may be applied in any order and more than once.
#[derive(Debug, Clone)]
pub struct FlushToken {
    pub(crate) up_to_end: Offset,
    /// The total bytes written when the flush began.
    pub(crate) written: u64,
    /// The log's truncation count when the flush began.
    pub(crate) truncations: u64,
    pub(crate) dir_changes: u64,
    pub(crate) seals: u64,
    pub(crate) preallocation_truncations: u64,
    /// Whether the records are durable in the segment files, rather than only in the journal.
    pub(crate) is_in_segment_files: bool,
    /// Whether the indexes and epochs below the end are durable too.
    pub(crate) is_checkpoint: bool,
}

impl FlushToken {
    /// Returns whether the flush was begun through the journal, and not as a sync of the log's files.
    pub const fn is_journalled(&self) -> bool {
        !self.is_in_segment_files
    }
}

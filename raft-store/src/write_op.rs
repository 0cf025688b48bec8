//! [`WriteOp`]: the operations queued for the writer thread.

use tokio::sync::OwnedSemaphorePermit;

use crate::fault::WriteError;
use crate::format::SyncedEnd;
use crate::stored_types::{StoredLogId, StoredVote};

/// A completion callback, invoked once and in call order when the write has the durability that its
/// operation requires.
pub(crate) type Done = Box<dyn FnOnce(Result<(), WriteError>) + Send>;

pub(crate) enum WriteOp {
    /// Synced.
    Vote {
        vote: StoredVote,
        value: Vec<u8>,
        done: Done,
    },
    /// Synced. `write` numbers the appends, so that readers know which entries are in the database.
    Append {
        entries: Vec<(u64, Vec<u8>)>,
        last: StoredLogId,
        write: u64,
        budget: OwnedSemaphorePermit,
        done: Done,
    },
    /// Synced. Deletes `[from, end)`; the log then ends with `last`.
    Truncate {
        from: u64,
        end: u64,
        last: Option<StoredLogId>,
        done: Done,
    },
    /// Synced, although no caller waits for it. Writes the purge marker and deletes `[from, end)`.
    /// The log then ends with `last`.
    Purge {
        last: Option<StoredLogId>,
        last_purged: Vec<u8>,
        from: u64,
        end: u64,
    },
    /// Not synced, because the committed index is only a hint.
    Committed { value: Vec<u8> },
    /// Not synced; the switch that follows syncs it.
    SnapshotChunk {
        key: [u8; 12],
        value: Vec<u8>,
        done: Done,
    },
    /// Synced. Makes the snapshot of this sequence the current one.
    SnapshotSwitch {
        value: Vec<u8>,
        sequence: u64,
        covers: Option<StoredLogId>,
        done: Done,
    },
    /// Discards the chunks of an abandoned snapshot.
    SnapshotForget { sequence: u64 },
    /// Closes the store. No later operation is processed.
    Close { done: Done },
}

impl WriteOp {
    /// Bytes that the operation adds to the database, roughly.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Append { entries, .. } => entries.iter().map(|(_, value)| value.len() + 8).sum(),
            Self::SnapshotChunk { value, .. } => value.len(),
            _ => 64,
        }
    }

    /// Whether it must be on the disk before it is acknowledged.
    pub(crate) fn is_synced(&self) -> bool {
        match self {
            Self::Vote { .. }
            | Self::Append { .. }
            | Self::Truncate { .. }
            | Self::Purge { .. }
            | Self::SnapshotSwitch { .. } => true,
            Self::Committed { .. }
            | Self::SnapshotChunk { .. }
            | Self::SnapshotForget { .. }
            | Self::Close { .. } => false,
        }
    }

    /// Returns the store's end after this operation, given the previous `end`.
    pub(crate) fn end_after(&self, end: SyncedEnd) -> SyncedEnd {
        match self {
            Self::Vote { vote, .. } => SyncedEnd {
                vote: Some(*vote),
                ..end
            },
            Self::Append { last, .. } => SyncedEnd {
                last: Some(*last),
                ..end
            },
            Self::Truncate { last, .. } | Self::Purge { last, .. } => {
                SyncedEnd { last: *last, ..end }
            }
            _ => end,
        }
    }

    /// Returns whether the operation is rare enough to justify syncing the synced-end file.
    pub(crate) fn syncs_end_file(&self) -> bool {
        matches!(
            self,
            Self::Vote { .. } | Self::Purge { .. } | Self::SnapshotSwitch { .. }
        )
    }

    /// Completes the operation and notifies its caller.
    pub(crate) fn complete(self, result: Result<(), WriteError>) {
        match self {
            Self::Vote { done, .. }
            | Self::Truncate { done, .. }
            | Self::SnapshotChunk { done, .. }
            | Self::SnapshotSwitch { done, .. }
            | Self::Close { done } => done(result),
            Self::Append { done, budget, .. } => {
                drop(budget);
                done(result);
            }
            Self::Purge { .. } | Self::Committed { .. } | Self::SnapshotForget { .. } => {}
        }
    }
}

//! [`WriteOp`]: the operations queued for the writer thread.

use tokio::sync::OwnedSemaphorePermit;

use crate::fault::WriteError;
use crate::format::SyncedEnd;
use crate::stored_types::{StoredLogId, StoredVote};

/// A completion callback, invoked once and in call order when the write has the durability that its
/// operation requires.
pub(crate) type WriteCallback = Box<dyn FnOnce(Result<(), WriteError>) + Send>;

pub(crate) enum WriteOp {
    /// Saves the vote and syncs.
    Vote {
        vote: StoredVote,
        value: Vec<u8>,
        done: WriteCallback,
    },
    /// Appends entries and syncs. `write` is the append's sequence number, which readers use to
    /// determine which entries are in the database.
    Append {
        entries: Vec<(u64, Vec<u8>)>,
        last: StoredLogId,
        write: u64,
        budget: OwnedSemaphorePermit,
        done: WriteCallback,
    },
    /// Deletes `[from, end)` and syncs. The log then ends with `last`.
    Truncate {
        from: u64,
        end: u64,
        last: Option<StoredLogId>,
        done: WriteCallback,
    },
    /// Writes the purge marker, deletes `[from, end)` and syncs, although no caller waits for it.
    /// The log then ends with `last`.
    Purge {
        last: Option<StoredLogId>,
        last_purged: Vec<u8>,
        from: u64,
        end: u64,
    },
    /// Saves the committed log id without syncing, because it is only a hint.
    Committed { value: Vec<u8> },
    /// Writes a snapshot chunk without syncing. The subsequent snapshot switch syncs it.
    SnapshotChunk {
        key: [u8; 12],
        value: Vec<u8>,
        done: WriteCallback,
    },
    /// Makes snapshot `sequence` the current snapshot and syncs.
    SnapshotSwitch {
        value: Vec<u8>,
        sequence: u64,
        last_log_id: Option<StoredLogId>,
        done: WriteCallback,
    },
    /// Discards the chunks of an abandoned snapshot.
    SnapshotDiscard { sequence: u64 },
    /// Closes the store. No later operation is processed.
    Close { done: WriteCallback },
}

impl WriteOp {
    /// Returns the approximate number of bytes that the operation adds to the database.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Append { entries, .. } => entries.iter().map(|(_, value)| value.len() + 8).sum(),
            Self::SnapshotChunk { value, .. } => value.len(),
            _ => 64,
        }
    }

    /// Returns whether the operation must be synced to disk before it is acknowledged.
    pub(crate) fn requires_sync(&self) -> bool {
        match self {
            Self::Vote { .. }
            | Self::Append { .. }
            | Self::Truncate { .. }
            | Self::Purge { .. }
            | Self::SnapshotSwitch { .. } => true,
            Self::Committed { .. }
            | Self::SnapshotChunk { .. }
            | Self::SnapshotDiscard { .. }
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
            Self::Purge { .. } | Self::Committed { .. } | Self::SnapshotDiscard { .. } => {}
        }
    }
}

//! [`StoreFault`] and [`WriteError`]: permanent store failures and the errors of individual calls.

use std::io;
use std::sync::Arc;

/// A permanent failure of the store. Only the first is recorded, and it lasts until the process
/// exits.
#[derive(Debug, thiserror::Error)]
pub enum StoreFault {
    /// A disk operation failed. It is not retried: after a failed sync the kernel may have dropped
    /// the dirty pages, so a successful retry would not guarantee durability.
    #[error("the metadata log failed to {operation}: {cause}")]
    Disk {
        /// The operation that failed.
        operation: &'static str,
        /// The error reported by the disk or the database.
        cause: String,
    },
    /// The leader's log conflicts with entries that this node has committed and applied. Raft
    /// prevents this unless synced data was lost. Following the leader would change results that
    /// were already returned.
    #[error(
        "the leader's log contradicts entry {index}, and this node has committed and applied \
         everything up to entry {committed}: a controller has lost synced data"
    )]
    Contradicted {
        /// The first entry that would be removed.
        index: u64,
        /// The last locally committed entry.
        committed: u64,
    },
    /// Two nodes were elected in the same term, so some node voted twice.
    #[error(
        "nodes {known} and {other} are both leader of term {term}: a controller has lost its vote"
    )]
    TwoLeaders {
        /// The term.
        term: u64,
        /// The leader that this node has followed in the term.
        known: u64,
        /// The other node that claims to lead the term.
        other: u64,
    },
    /// The application detected that its state has diverged from the leader's.
    #[error("{0}")]
    Diverged(String),
}

impl StoreFault {
    pub(crate) fn new(operation: &'static str, cause: impl std::fmt::Display) -> Self {
        Self::Disk {
            operation,
            cause: cause.to_string(),
        }
    }
}

/// The reason why a write failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum WriteError {
    /// The store failed, now or at an earlier call.
    #[error(transparent)]
    Fault(#[from] Arc<StoreFault>),
    /// The store was closed.
    #[error("the metadata log is closed")]
    Closed,
    /// The snapshot was discarded because a newer one is already current.
    #[error("a newer snapshot is already in place")]
    Superseded,
}

impl From<WriteError> for io::Error {
    fn from(error: WriteError) -> Self {
        Self::other(error)
    }
}

//! [`Action`]: what the owner of a follower must do.

use trimaran_types::{KafkaError, Offset};

/// An effect for the owner to execute. Actions must be executed in the order returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Append the fetched records to the log.
    Append,
    /// Copy the records from `from` on beside the log. If that fails, skip the remaining actions.
    SaveTail {
        /// The first offset at which the logs are known to differ.
        from: Offset,
        /// Whether some of these records are known to have been committed.
        is_committed: bool,
        /// Whether they were written after the records that the leader has, or had, at their offsets.
        is_newer: bool,
    },
    /// Remove all records at or after offset `to`.
    TruncateTo {
        /// The log's new end.
        to: Offset,
        /// Whether the truncation removes records that consumers may have read, which warrants a
        /// warning.
        below_high_watermark: bool,
    },
    /// Delete the whole log and restart it at `at`, because it cannot be continued from the
    /// leader's log.
    TruncateFullyAndStartAt {
        /// The log's new start and end.
        at: Offset,
    },
    /// Delete the whole log and its producer state, and replicate again from offset 0, because the
    /// leader has purged tombstones or transaction markers that this replica never received.
    ResyncFromStart,
    /// Keep the log, stop fetching until the next leader epoch, and alert the operator: the leader
    /// lacks committed records, and the metadata does not show why.
    KeepCommitted {
        /// The first offset at which the logs are known to differ.
        from: Offset,
    },
    /// Raise the log start offset to match the leader's.
    RaiseLogStart {
        /// The log's new start.
        to: Offset,
    },
    /// Advance the high watermark.
    AdvanceHighWatermark {
        /// The new high watermark.
        to: Offset,
    },
    /// Retry the fetch after a delay.
    BackOff {
        /// The cause.
        error: KafkaError,
    },
    /// Stop fetching until the next leader epoch.
    Park {
        /// The cause.
        error: KafkaError,
    },
}

//! [`Damage`]: the kinds of corruption that a log can have.

use trimaran_records::BatchError;
use trimaran_types::{LeaderEpoch, Offset};

use trimaran_records::DecompressError;

/// A kind of corruption found in a log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// A batch is truncated, or has invalid fields or a wrong checksum.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The records of an otherwise valid batch cannot be decompressed.
    #[error(transparent)]
    Records(#[from] DecompressError),
    /// A valid batch has an unexpected base offset.
    #[error("batch has base offset {found}, expected {expected}")]
    OffsetOutOfOrder {
        /// The expected base offset.
        expected: Offset,
        /// The batch's base offset.
        found: Offset,
    },
    /// A valid batch is not contiguous with what follows it. One of the two offsets is wrong;
    /// neither is covered by a checksum.
    #[error(
        "batch ends before offset {end}, but {}",
        match found {
            Some(found) => format!("the next batch starts at offset {found}"),
            None => "the file ends too early".to_owned(),
        }
    )]
    NotContiguous {
        /// The first offset after the batch.
        end: Offset,
        /// The offset that follows the batch, or `None` if that field is truncated.
        found: Option<Offset>,
    },
    /// A batch whose leader epoch is missing or older than the one before it.
    #[error("batch has {} after {}", epoch_text(*found), epoch_text(*latest))]
    EpochOutOfOrder {
        /// The epoch of the preceding batch.
        latest: Option<LeaderEpoch>,
        /// The batch's epoch.
        found: Option<LeaderEpoch>,
    },
    /// A batch's leader epoch differs from the epoch cache's entry for its offset (KIP-101).
    #[error("batch has {} where the log is in epoch {expected}", epoch_text(*found))]
    EpochMismatch {
        /// The epoch according to the epoch cache.
        expected: LeaderEpoch,
        /// The batch's epoch.
        found: Option<LeaderEpoch>,
    },
    /// The log ends before the offset up to which it was synced.
    #[error("log ends at offset {end} but was synced up to {synced_end}")]
    EndsTooEarly {
        /// The log end offset.
        end: Offset,
        /// The offset up to which the log was synced.
        synced_end: Offset,
    },
    /// A `.txnindex` file has invalid entries.
    #[error("the index of aborted transactions is corrupt")]
    AbortedTransactions,
    /// A segment does not start where the one before it ends.
    #[error("segment starts at offset {found}, expected {expected}")]
    SegmentNotContiguous {
        /// The end offset of the preceding segment.
        expected: Offset,
        /// The segment's base offset.
        found: Offset,
    },
}

/// Formats an optional leader epoch for error messages.
pub(crate) fn epoch_text(epoch: Option<LeaderEpoch>) -> String {
    epoch.map_or_else(
        || "no leader epoch".to_owned(),
        |epoch| format!("leader epoch {epoch}"),
    )
}

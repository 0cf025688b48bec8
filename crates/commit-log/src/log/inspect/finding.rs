//! [`Finding`]: a problem found by inspection, with its location and its effect on the next start.

use std::path::{Path, PathBuf};

use trimaran_types::{Offset, Timestamp};

use crate::segment::damage::Damage;

/// What a finding means for the broker that opens the directory next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// No action is needed. The finding can result from normal operation, although the files alone do
    /// not show whether it did.
    Note,
    /// The file is derived from the log, and the next start rebuilds it.
    Rebuilt,
    /// An unsynced write was interrupted by a crash. The next start truncates it and everything
    /// after it.
    TornTail,
    /// Records are damaged or missing: the replica must be fetched again.
    Damage,
}

/// The kind of problem.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// A batch is invalid or out of order.
    #[error(
        "{cause}; {skipped_bytes} bytes are skipped{}",
        resumes_at.map_or_else(String::new, |offset| format!(", and the next batch starts at offset {offset}"))
    )]
    Batch {
        /// The kind of corruption.
        cause: Damage,
        /// The number of bytes up to the next valid batch, or up to the end of the file.
        skipped_bytes: u64,
        /// The base offset of the next valid batch in the file, if the inspection continues there.
        resumes_at: Option<Offset>,
    },
    /// The file ends in preallocated zeros. A log truncates them when it is closed, or opened after
    /// a crash.
    #[error("{bytes} bytes of preallocated space after the data")]
    Preallocated {
        /// The number of zero bytes.
        bytes: u64,
    },
    /// Some bytes are durable only in the journal. The next start replays them, and inspection treats
    /// them as already replayed.
    #[error("{bytes} bytes are in the flush journal, the next start puts them in place")]
    Journalled {
        /// The number of bytes.
        bytes: u64,
    },
    /// Recovery reports the log as corrupt, for a reason that no other finding covers.
    #[error("recovery will report the log as damaged: {cause}")]
    RecoveryFails {
        /// The kind of corruption.
        cause: Damage,
    },
    /// A segment does not start where the previous one ends. Below the log start offset, a deletion
    /// can cause this.
    #[error("offsets {from} to {before} (exclusive) are missing between two segments")]
    Hole {
        /// The end offset of the previous segment.
        from: Offset,
        /// The base offset of this segment.
        before: Offset,
    },
    /// The first segment begins after the log's stored start.
    #[error("the oldest segments, with offsets {from} to {before} (exclusive), are missing")]
    LostStart {
        /// The stored log start offset.
        from: Offset,
        /// The base offset of the first segment.
        before: Offset,
    },
    /// Offsets are missing before a batch. This is expected after compaction (which creates the
    /// `gaps-allowed` marker) and below the log start offset; otherwise it is data loss.
    #[error(
        "offsets {from} to {before} (exclusive) are missing: this is expected only in a \
         compacted topic"
    )]
    Gap {
        /// The first absent offset.
        from: Offset,
        /// The first offset after the gap.
        before: Offset,
    },
    /// A valid batch is not contiguous with what follows it. Offsets have no checksum, so either
    /// one may be wrong, and readers receive neither batch.
    #[error(
        "the batch ends before offset {end}, but {}: the batch's own offset may be the wrong one",
        match found {
            Some(found) => format!("the next batch starts at offset {found}"),
            None => "the next batch header is truncated".to_owned(),
        }
    )]
    NotContiguous {
        /// The first offset after the batch.
        end: Offset,
        /// The offset that follows the batch, or `None` if that field is truncated.
        found: Option<Offset>,
    },
    /// The log ends before its recovery point or its stored flushed end offset.
    #[error("the log ends at offset {end} but was synced up to {synced_end}")]
    EndsTooEarly {
        /// The end offset of the valid batches.
        end: Offset,
        /// The higher of the recovery point and the flushed end offset.
        synced_end: Offset,
    },
    /// The transaction index has invalid entries, so readers cannot determine which records were
    /// committed.
    #[error(
        "the transaction index is corrupt: an entry is invalid or is not greater than the one \
         before it"
    )]
    AbortedTransactions,
    /// A producer snapshot has an invalid checksum or is truncated.
    #[error("the producer snapshot is corrupt or truncated")]
    Snapshot,
    /// The log has no segments.
    #[error(
        "the log has no segments{}",
        match synced_end {
            Some(end) => format!(", but it was created and synced up to offset {end}"),
            None => ", and partition.metadata is missing: the directory is not a log, or its files \
                 were lost".to_owned(),
        }
    )]
    NoSegments {
        /// The offset up to which the log was synced, or `None` if it is not registered.
        synced_end: Option<Offset>,
    },
    /// The file's length is not a multiple of its entry size.
    #[error("{bytes} bytes are not a whole number of entries")]
    PartialEntry {
        /// The file's length.
        bytes: u64,
    },
    /// An index entry is not greater than the previous one.
    #[error("entry {number} is not greater than the one before it")]
    NotIncreasing {
        /// The zero-based index of the entry.
        number: u64,
    },
    /// An offset index entry points to no batch that ends with its offset.
    #[error(
        "entry {number} points to a batch at {position} with last offset {last}, but there is no \
         such batch"
    )]
    NoSuchBatch {
        /// The zero-based index of the entry.
        number: u64,
        /// The entry's position.
        position: u32,
        /// The entry's offset.
        last: Offset,
    },
    /// A time index entry does not give the largest timestamp up to its offset.
    #[error(
        "entry {number} gives {} as the largest timestamp up to offset {last}; {}",
        timestamp.0,
        largest.map_or_else(|| "no batch ends there".to_owned(), |largest| format!("it is {}", largest.0))
    )]
    WrongTimestamp {
        /// The zero-based index of the entry.
        number: u64,
        /// The entry's timestamp.
        timestamp: Timestamp,
        /// The entry's offset.
        last: Offset,
        /// The actual largest timestamp, or `None` if no batch ends with that offset.
        largest: Option<Timestamp>,
    },
    /// A small text file cannot be parsed.
    #[error("the file cannot be parsed")]
    Unreadable,
    /// A required file is missing.
    #[error("the file is missing, although the log has segments")]
    Missing,
    /// A batch's epoch differs from the checkpoint. Recovery trusts the checkpoint below the
    /// recovery point and rebuilds it above.
    #[error(
        "the epoch checkpoint does not match the batches; the first mismatching epoch starts at \
         offset {start}"
    )]
    EpochsDiffer {
        /// The start offset of the first mismatching epoch.
        start: Offset,
    },
}

/// A problem found by inspection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The file.
    pub file: PathBuf,
    /// The position in the file, if the problem has one.
    pub position: Option<u64>,
    /// The affected offset, if any.
    pub offset: Option<Offset>,
    /// The effect on the next start.
    pub severity: Severity,
    /// The kind of problem.
    pub problem: Problem,
}

impl Finding {
    /// Creates a finding about a whole file or directory.
    pub(super) fn new(file: &Path, severity: Severity, problem: Problem) -> Self {
        Self {
            file: file.to_owned(),
            position: None,
            offset: None,
            severity,
            problem,
        }
    }
}

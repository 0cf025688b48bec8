//! [`LogReader`] reads a log concurrently with its owner, from the tail cache or else from the
//! files.
//!
//! Every batch read from a file is verified first (invariant P-CORRUPT): by its checksum, and by
//! contiguity with its neighbours, because no checksum covers its offset. Indexes are only hints:
//! each entry is checked against its batch, and on a mismatch the segment is scanned from its
//! start.

mod aborted;
mod batches;
mod by_timestamp;
mod file_range;
mod find;
mod from_file;
mod max_timestamp;
mod scrub;
mod timestamp_bound;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use trimaran_types::limits::REPLICA_FETCH_BYTES_MAX;
use trimaran_types::{LeaderEpoch, Offset};

use crate::disk::is_unreadable;
use crate::log::shared::Shared;
use crate::log::tail;
use crate::segment::aborted::AbortedTransaction;
use crate::segment::damage::Damage;
use crate::segment::epochs::EpochCache;

pub(crate) use aborted::aborted_between;
pub use file_range::FileRange;
pub(crate) use find::{end_before, find_batch};
pub use scrub::{ScrubCursor, ScrubProgress, SealedSegment};
pub(crate) use timestamp_bound::largest_timestamp;

/// The maximum number of attempts for a read that races with truncations.
const ATTEMPTS_MAX: u32 = 100;

/// The reason why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The offset is below the log's start or beyond its end.
    #[error("offset {offset} is out of range, the log has {log_start} to {log_end}")]
    OutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The log start offset.
        log_start: Offset,
        /// The log end offset.
        log_end: Offset,
    },
    /// The stored data is corrupt.
    #[error("{} is corrupt at position {position}, offset {offset}: {cause}", file.display())]
    Corrupt {
        /// The file.
        file: PathBuf,
        /// The position in the file.
        position: u64,
        /// The offset that was expected there.
        offset: Offset,
        /// The kind of corruption.
        cause: Damage,
    },
    /// A batch is intact, but its records are malformed.
    #[error("records at offset {offset} cannot be read: {cause}")]
    Records {
        /// The batch's first offset.
        offset: Offset,
        /// The underlying error.
        cause: Damage,
    },
    /// An I/O error occurred.
    #[error("cannot read {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The log was truncated during every attempt, or it is being removed.
    #[error("log is being truncated or removed")]
    Truncating,
}

impl ReadError {
    /// Returns whether data is permanently lost, so that the replica must be replicated again.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Corrupt { .. } => true,
            Self::Io { source, .. } => is_unreadable(source),
            Self::OutOfRange { .. } | Self::Records { .. } | Self::Truncating => false,
        }
    }
}

/// Reads one log. Cheap to clone; any number of readers may read at once.
#[derive(Debug, Clone)]
pub struct LogReader {
    pub(crate) shared: Arc<Shared>,
    /// The offset from which this reader also sees records below the log start offset.
    hidden_from: Option<Offset>,
}

impl LogReader {
    /// Makes all readers of a closed log fail. Call it before the log's directory is renamed, so
    /// that none reads a successor's files.
    pub fn retire(&self) {
        self.shared.retire();
    }

    /// Prepares a log that was dropped without being closed for being opened again by this process. It
    /// retires the readers, waits for the cleaner, and purges the log from the journal. Blocks.
    ///
    /// # Errors
    /// Fails if the directory is out of service.
    pub fn release_abandoned(&self) -> Result<(), crate::disk::DirFailed> {
        self.shared.retire();
        self.shared.cleaning.close_and_wait();
        match (&self.shared.context.journal, self.shared.dir.file_name()) {
            (Some(journal), Some(name)) => journal.purge(&[Arc::from(name.to_string_lossy())]),
            _ => Ok(()),
        }
    }

    pub(crate) const fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            hidden_from: None,
        }
    }

    /// Returns a reader for which the log starts at `start`, as far as the segments still exist. That affects only
    /// [`Self::log_start`], [`Self::read`] and [`Self::aborted_transactions`]. The caller must keep those segments from
    /// being deleted or compacted.
    #[must_use]
    pub fn including_hidden(&self, start: Offset) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            hidden_from: Some(start),
        }
    }

    /// Returns the log start offset, which is the first readable offset.
    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.shared.read().readable_start(self.hidden_from)
    }

    /// Returns the total size of all segments, excluding their indexes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let state = self.shared.read();
        state.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// Returns the base offset and the size of each segment, oldest first.
    #[must_use]
    pub fn segment_sizes(&self) -> Vec<(Offset, u64)> {
        let state = self.shared.read();
        let segments = state.segments.iter();
        segments.map(|it| (it.base, it.bytes)).collect()
    }

    /// Returns the log end offset.
    #[must_use]
    pub fn log_end(&self) -> Offset {
        self.shared.read().log_end
    }

    /// Returns a snapshot of the log's leader epochs.
    #[must_use]
    pub fn epochs(&self) -> EpochCache {
        self.shared.read().epochs.clone()
    }

    /// Returns the latest leader epoch, if any.
    #[must_use]
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.shared.read().epochs.latest()
    }

    /// Returns the aborted transactions that have records or a marker in `from..before`, in marker
    /// order. A `read_committed` consumer skips their records.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub fn aborted_transactions(
        &self,
        from: Offset,
        before: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        aborted_between(&self.shared, self.hidden_from, from, before)
    }

    /// Reads complete batches, starting with the one that contains `from` and ending at or before
    /// `before`. Returns at most `bytes_max` bytes, but always at least one batch if there is one,
    /// and may return less than is available. An empty result means that there is no such batch
    /// yet.
    ///
    /// # Errors
    /// See [`ReadError`]. Reading at the log end offset is not an error.
    pub fn read(&self, from: Offset, before: Offset, bytes_max: usize) -> Result<Bytes, ReadError> {
        let bytes_max = bytes_max.min(REPLICA_FETCH_BYTES_MAX);
        for _ in 0..ATTEMPTS_MAX {
            let (generation, end, chunks) = {
                let state = self.shared.read();
                if self.shared.is_retired() {
                    break;
                }
                let (log_start, log_end) = (state.readable_start(self.hidden_from), state.log_end);
                if from < log_start || from > log_end {
                    return Err(ReadError::OutOfRange {
                        offset: from,
                        log_start,
                        log_end,
                    });
                }
                let end = before.min(log_end);
                if from >= end {
                    return Ok(Bytes::new());
                }
                (
                    state.generation,
                    end,
                    state.tail.chunks_from(from, bytes_max),
                )
            };
            if let Some(chunks) = chunks {
                return Ok(tail::slice_batches(&chunks, from, end, bytes_max));
            }
            let result = from_file::read(&self.shared, generation, from..end, bytes_max);
            if self.shared.read().generation != generation {
                continue;
            }
            match &result {
                Ok((_, offsets)) if offsets.is_empty() => {}
                Ok((_, offsets)) => {
                    let mut verified = self.shared.verified.lock();
                    verified.insert(offsets.clone(), generation, Instant::now());
                }
                // A cache miss counts too, because the kernel now reads ahead from the device.
                Err(_) => self.shared.forget_verified(),
            }
            return result.map(|(bytes, _)| bytes);
        }
        Err(ReadError::Truncating)
    }
}

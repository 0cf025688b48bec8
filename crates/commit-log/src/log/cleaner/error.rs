//! [`CleanError`]: the reasons why a cleaner pass ends early. Segments that it already swapped in remain; the rest is unchanged.

use std::io;
use std::path::{Path, PathBuf};

use trimaran_records::{BatchError, BatchTooLarge};
use trimaran_types::Offset;

use crate::disk::change_error::ChangeError;
use crate::disk::{DirFailed, DirHealth, is_exhausted, is_unreadable};
use crate::log::ReplaceError;
use crate::log::reader::ReadError;
use crate::segment::damage::Damage;
use trimaran_records::{CompressError, DecompressError};

/// Why a pass ended early.
#[derive(Debug, thiserror::Error)]
pub enum CleanError {
    /// The pass was stopped, the log was closed, or another pass is running.
    #[error("cleaning was stopped")]
    Stopped,
    /// The log was truncated or lost segments since the pass was planned, so it must be planned
    /// again.
    #[error("the log has changed since compaction was planned")]
    Changed,
    /// The directory is out of service, possibly because of this pass.
    #[error(transparent)]
    DirFailed(#[from] DirFailed),
    /// Disk space or file descriptors are exhausted. A later pass may succeed.
    #[error("no free space is left to write {}: {cause}", path.display())]
    NoSpace {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        cause: String,
    },
    /// A segment cannot be read.
    #[error("cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// A segment is damaged.
    #[error("{} is corrupt at position {position}, offset {offset}: {cause}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The position in the file.
        position: u64,
        /// The offset that was expected there.
        offset: Offset,
        /// The kind of corruption.
        cause: Damage,
    },
    /// The records of a batch cannot be read, or the retained ones cannot be re-encoded.
    #[error("the batch at offset {offset} of {} cannot be compacted: {cause}", path.display())]
    Records {
        /// The file.
        path: PathBuf,
        /// The batch's base offset.
        offset: Offset,
        /// The underlying error.
        cause: RecordsError,
    },
}

/// The reason why a batch's records cannot be read, or the retained ones cannot be re-encoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordsError {
    /// A record cannot be parsed.
    #[error(transparent)]
    Malformed(#[from] BatchError),
    /// The records cannot be decompressed.
    #[error(transparent)]
    Compressed(#[from] DecompressError),
    /// The retained records exceed the batch size limit after recompression.
    #[error("the compacted batch is too large: {0}")]
    TooLarge(#[from] BatchTooLarge),
    /// The retained records cannot be compressed at the moment.
    #[error(transparent)]
    Codec(#[from] CompressError),
}

impl CleanError {
    /// Returns whether a retry would fail in the same way until an operator intervenes.
    pub fn is_permanent(&self) -> bool {
        match self {
            // A shortage of file descriptors may be temporary.
            Self::Read { source, .. } => !is_exhausted(source),
            Self::Records {
                cause: RecordsError::Codec(_),
                ..
            } => false,
            Self::Corrupt { .. } | Self::Records { .. } => true,
            Self::Stopped | Self::Changed | Self::DirFailed(_) | Self::NoSpace { .. } => false,
        }
    }

    /// Returns whether data is lost rather than temporarily unavailable: it is corrupt or
    /// unreadable, or its file is missing.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Corrupt { .. } => true,
            Self::Read { source, .. } => is_unreadable(source),
            _ => false,
        }
    }

    /// Returns the file that could not be read or compacted, if the error has one.
    pub(super) const fn damaged_file(&self) -> Option<&PathBuf> {
        match self {
            Self::Read { path, .. } | Self::Corrupt { path, .. } | Self::Records { path, .. } => {
                Some(path)
            }
            _ => None,
        }
    }

    /// Converts a failed write or sync. Exhausted disk space or descriptors only end the pass; any
    /// other error fails the directory.
    pub(super) fn from_write_error(
        health: &DirHealth,
        path: &Path,
        error: impl Into<ChangeError>,
    ) -> Self {
        let error = error.into();
        match health.record_error("write", path, &error) {
            Ok(()) => Self::NoSpace {
                path: path.to_owned(),
                cause: error.to_string(),
            },
            Err(failed) => failed.into(),
        }
    }
}

impl From<ReadError> for CleanError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Io { path, source } => Self::Read { path, source },
            ReadError::Corrupt {
                file,
                position,
                offset,
                cause,
            } => Self::Corrupt {
                path: file,
                position,
                offset,
                cause,
            },
            ReadError::OutOfRange { .. } | ReadError::Records { .. } | ReadError::Truncating => {
                Self::Changed
            }
        }
    }
}

impl From<ReplaceError> for CleanError {
    fn from(error: ReplaceError) -> Self {
        match error {
            ReplaceError::DirFailed(failed) => Self::DirFailed(failed),
            ReplaceError::NoDescriptor { dir, cause }
            | ReplaceError::PurgeNotRecorded { dir, cause } => Self::NoSpace { path: dir, cause },
            ReplaceError::Changed => Self::Changed,
        }
    }
}

//! [`OpenError`]: why a log cannot be opened.

use std::io;
use std::path::{Path, PathBuf};

use trimaran_types::{Offset, TopicId};

use crate::dir::context::LogContext;
use crate::disk::DirFailed;
use crate::disk::change_error::{ChangeError, sync_entries};
use crate::log::config::InvalidLogConfig;
use crate::log::reader::ReadError;
use crate::segment::damage::Damage;

/// Why a log cannot be opened. Nothing was truncated from it.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory is out of service.
    #[error(transparent)]
    DirFailed(#[from] DirFailed),
    /// A setting is out of bounds.
    #[error(transparent)]
    Config(#[from] InvalidLogConfig),
    /// Synced bytes are corrupt or missing. The replica must be fetched again.
    #[error("{} is corrupt at position {position}, offset {offset}: {cause}", file.display())]
    Corrupt {
        /// The file, or the directory.
        file: PathBuf,
        /// The position in the file at which the corruption starts.
        position: u64,
        /// The offset that was expected there.
        offset: Offset,
        /// The kind of corruption.
        cause: Damage,
    },
    /// The directory is missing although records in it were synced.
    #[error("{} does not exist, but was synced up to offset {recovery_point}", dir.display())]
    Missing {
        /// The directory.
        dir: PathBuf,
        /// The offset up to which the log was synced.
        recovery_point: Offset,
    },
    /// The oldest segments are missing, although nothing has deleted them.
    #[error("{} has lost its oldest segments, with the offsets {from} to {}", dir.display(), before.plus(-1))]
    LostStart {
        /// The directory.
        dir: PathBuf,
        /// The stored log start offset.
        from: Offset,
        /// The first offset that remains.
        before: Offset,
    },
    /// The directory belongs to another topic, possibly one with the same name.
    #[error("{} belongs to topic id {found}, not to {expected}", dir.display())]
    OtherTopic {
        /// The directory.
        dir: PathBuf,
        /// The stored topic id.
        found: TopicId,
        /// The requested topic id.
        expected: TopicId,
    },
    /// The log's path exists but is not a directory.
    #[error("{} is not a directory", path.display())]
    NoDirectory {
        /// The path.
        path: PathBuf,
    },
    /// There are segments but no valid `partition.metadata`.
    #[error("{} has segments but no readable topic id", dir.display())]
    TopicIdMissing {
        /// The directory.
        dir: PathBuf,
    },
    /// An I/O error occurred.
    #[error("cannot open the log in {}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

impl From<ReadError> for OpenError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Corrupt {
                file,
                position,
                offset,
                cause,
            } => Self::Corrupt {
                file,
                position,
                offset,
                cause,
            },
            ReadError::Io { path, source } => Self::Io { path, source },
            // These cannot occur while opening, when records are not parsed and no truncation runs.
            ReadError::OutOfRange { .. } | ReadError::Records { .. } | ReadError::Truncating => {
                Self::Io {
                    path: PathBuf::new(),
                    source: io::Error::other(error.to_string()),
                }
            }
        }
    }
}

/// Returns a closure that attaches `path` to an I/O error.
pub(in crate::log) fn io_error_at(path: &Path) -> impl FnOnce(io::Error) -> OpenError {
    let path = path.to_owned();
    move |source| OpenError::Io { path, source }
}

/// Returns a closure that attaches `path` to a write error, and fails the log directory unless
/// space or descriptors are merely exhausted.
pub(in crate::log) fn write_error_at<'a, E: Into<ChangeError>>(
    context: &'a LogContext,
    path: &'a Path,
) -> impl FnOnce(E) -> OpenError + 'a {
    move |error| {
        let error = error.into();
        match context.health.record_error("open a log in", path, &error) {
            Ok(()) => io_error_at(path)(error.into_io()),
            Err(failed) => failed.into(),
        }
    }
}

/// Syncs a directory's entries.
pub(in crate::log) fn sync_dir(context: &LogContext, dir: &Path) -> Result<(), ChangeError> {
    sync_entries(context.open_dir(dir)?.as_ref())
}

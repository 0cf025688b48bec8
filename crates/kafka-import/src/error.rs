//! [`ImportError`]: why a volume was not imported.

use std::io;
use std::path::{Path, PathBuf};

pub(crate) type Result<T> = std::result::Result<T, ImportError>;

/// Why a volume was not imported.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// Kafka holds the lock of a directory, or has started during the import.
    #[error("Kafka is running on {}: stop it, and import again", .0.display())]
    KafkaIsRunning(PathBuf),
    /// The volume is intact, but the import does not support it.
    #[error("cannot import {}: {reason}", .path.display())]
    Unsupported {
        /// The directory or file.
        path: PathBuf,
        /// What is not supported, and the remedy.
        reason: String,
    },
    /// Data that Kafka had synced is invalid or missing.
    #[error(
        "{} is damaged: {cause}; restore it from a backup, or delete the affected records or topic \
         in Kafka",
        .path.display()
    )]
    Damaged {
        /// The directory or file.
        path: PathBuf,
        /// What is wrong.
        cause: String,
    },
    /// The new directory cannot be used.
    #[error("cannot import into {}: {reason}", .path.display())]
    UnusableTarget {
        /// The new directory.
        path: PathBuf,
        /// The cause, and the remedy.
        reason: String,
    },
    /// A file of Kafka cannot be read.
    #[error("cannot read {}: {cause}", .path.display())]
    Read {
        /// The directory or file.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
    },
    /// A new file cannot be written.
    #[error("cannot write {}: {cause}", .path.display())]
    Write {
        /// The directory or file.
        path: PathBuf,
        /// The error, with its sources.
        cause: String,
    },
}

impl ImportError {
    /// Returns whether a retry fails in the same way until an operator intervenes.
    pub const fn needs_operator(&self) -> bool {
        !matches!(self, Self::KafkaIsRunning(_))
    }

    pub(crate) fn unsupported(path: &Path, reason: impl ToString) -> Self {
        Self::Unsupported {
            path: path.to_owned(),
            reason: reason.to_string(),
        }
    }

    pub(crate) fn damaged(path: &Path, cause: impl ToString) -> Self {
        Self::Damaged {
            path: path.to_owned(),
            cause: cause.to_string(),
        }
    }

    pub(crate) fn read(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |cause| Self::Read {
            path: path.to_owned(),
            cause,
        }
    }

    pub(crate) fn write<E: std::error::Error>(path: &Path) -> impl FnOnce(E) -> Self {
        move |error| {
            let sources = std::iter::successors(error.source(), |it| it.source());
            Self::Write {
                path: path.to_owned(),
                cause: sources.fold(error.to_string(), |text, it| format!("{text}: {it}")),
            }
        }
    }
}

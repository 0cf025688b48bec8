//! [`OpenError`]: why a store could not be opened.

use crate::database::DatabaseError;
use crate::format::FormatError;

/// Why a store could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The database returned an error.
    #[error("cannot open the metadata log: {0}")]
    Database(#[from] DatabaseError),
    /// A stored value is corrupt or was written by a newer release.
    #[error("the metadata log is damaged: {what}: {cause}")]
    Format {
        /// A description of the value.
        what: String,
        /// The decoding error.
        cause: FormatError,
    },
    /// An entry is missing from the log.
    #[error("the metadata log is damaged: entry {expected} is missing from the log, found {found}")]
    Hole {
        /// The expected index.
        expected: u64,
        /// The actual index.
        found: u64,
    },
    /// A term or index is implausibly large, and Raft could overflow it.
    #[error(
        "the metadata log cannot be used: {what} has term {term} and index {index}, which is out \
         of range and must have come from a forged or corrupt message. Leave this controller \
         stopped; if the others are a majority, remove it from the quorum and add it again with \
         an empty directory"
    )]
    OutOfRange {
        /// A description of the value.
        what: &'static str,
        /// The value's term.
        term: u64,
        /// The value's index, or 0 for a vote.
        index: u64,
    },
    /// The database is missing data that was previously synced.
    #[error(
        "the metadata log has lost what it had synced: it contains {found}, but had synced \
         {recorded}; the disk lost or corrupted data, or the directory was replaced with an \
         older copy. No files were modified. Leave this controller stopped while the others are \
         a majority: it can start once the original data is restored. Never delete \
         raft.synced-end"
    )]
    LostTail {
        /// The recorded synced end.
        recorded: String,
        /// The end found in the database.
        found: String,
    },
    /// The file that records the synced end cannot be read or created.
    #[error("cannot use {path}, which records how far the metadata log was synced: {cause}")]
    SyncedEndFile {
        /// The file.
        path: String,
        /// The I/O error.
        cause: std::io::Error,
    },
    /// The write-ahead log cannot be read.
    #[error("cannot read the write-ahead log of the metadata log in {path}: {cause}")]
    ReadLog {
        /// The database directory.
        path: String,
        /// The I/O error.
        cause: std::io::Error,
    },
    /// The database contains data but no format marker.
    #[error("the metadata log is damaged: it has no format marker")]
    Unmarked,
    /// The writer thread could not be started.
    #[error("cannot start the thread that writes the metadata log: {0}")]
    Thread(std::io::Error),
}

impl From<rocksdb::Error> for OpenError {
    fn from(error: rocksdb::Error) -> Self {
        Self::Database(error.into())
    }
}

impl OpenError {
    pub(crate) fn format(what: impl Into<String>) -> impl FnOnce(FormatError) -> Self {
        let what = what.into();
        move |cause| Self::Format { what, cause }
    }
}

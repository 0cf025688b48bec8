//! [`ChangeError`] distinguishes a failed file operation, which may be retried, from a failed sync,
//! which is fatal.
//!
//! An open, write or rename can fail because disk space or file descriptors are temporarily
//! exhausted. A failed sync is fatal whatever its error code: the kernel may have dropped the dirty
//! pages, so a successful retry proves nothing (ADR 0004).

use std::io;

use crate::disk::{DiskDir, DiskFile, is_exhausted};

/// The reason why a change on disk may not be durable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangeError {
    /// An operation other than a sync failed. It may have been partly applied.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A file or directory could not be synced.
    #[error("the sync failed: {0}")]
    SyncFailed(#[source] io::Error),
}

impl ChangeError {
    /// Returns whether a resource is exhausted, in which case a retry may succeed.
    pub(crate) fn is_exhausted(&self) -> bool {
        matches!(self, Self::Io(error) if is_exhausted(error))
    }

    /// Returns the underlying I/O error.
    pub(crate) fn into_io(self) -> io::Error {
        match self {
            Self::Io(error) | Self::SyncFailed(error) => error,
        }
    }
}

/// Syncs a file's data.
pub(crate) fn sync_data(file: &dyn DiskFile) -> Result<(), ChangeError> {
    file.sync_data().map_err(ChangeError::SyncFailed)
}

/// Syncs a directory's entries.
pub(crate) fn sync_entries(dir: &dyn DiskDir) -> Result<(), ChangeError> {
    dir.sync().map_err(ChangeError::SyncFailed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_sync_is_never_retriable() {
        const ENOSPC: i32 = 28;
        const EIO: i32 = 5;
        let errno = io::Error::from_raw_os_error;
        assert!(ChangeError::from(errno(ENOSPC)).is_exhausted());
        assert!(!ChangeError::from(errno(EIO)).is_exhausted());
        assert!(!ChangeError::SyncFailed(errno(ENOSPC)).is_exhausted());
    }
}

//! [`DeletedSegments`]: renamed segment files that are waiting to be removed.
//!
//! A reader that still has one open discards what it reads ([`crate::disk::Remover`]). Files left
//! by a crash are removed when the log is next opened.

use std::io;
use std::path::PathBuf;

use parking_lot::Mutex;

use crate::dir::context::LogContext;
use crate::disk::{DirFailed, DiskDir, ignore_not_found};

/// The renamed files of some segments of one log.
#[derive(Debug)]
#[must_use = "the files stay on the disk until they are removed"]
pub struct DeletedSegments {
    pub(crate) context: LogContext,
    pub(crate) dir: PathBuf,
    /// The log's directory. It is closed once synced, because many deletions may be pending.
    pub(crate) dir_handle: Mutex<Option<Box<dyn DiskDir>>>,
    pub(crate) files: Vec<PathBuf>,
    pub(crate) segments: usize,
    pub(crate) bytes: u64,
    pub(crate) delay_ms: u64,
    pub(crate) is_last_round: bool,
}

impl DeletedSegments {
    /// Returns the number of segments.
    pub const fn segments(&self) -> usize {
        self.segments
    }

    /// Returns the total size of the segments in bytes, excluding indexes.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the delay before the files may be removed.
    pub const fn delay_ms(&self) -> u64 {
        self.delay_ms
    }

    /// Returns whether the log has no further segments that can be deleted now.
    pub const fn is_last_round(&self) -> bool {
        self.is_last_round
    }

    /// Makes the renames durable, even if the log's directory has since been renamed or removed.
    /// Blocks; later calls do nothing.
    pub fn sync(&self) -> Result<(), DirFailed> {
        let health = &self.context.health;
        health.check()?;
        let dir_handle = self.dir_handle.lock().take();
        let synced = dir_handle.map_or(Ok(()), |dir_handle| dir_handle.sync());
        synced.map_err(|error| health.fail("sync", &self.dir, &error))
    }

    /// Removes the files, truncating large ones in steps. Missing files are ignored. Blocks.
    ///
    /// # Errors
    /// Fails if a file cannot be removed; the others are still removed, and the next start retries.
    /// Also fails, without removing anything, if the directory has failed.
    pub fn remove(self) -> io::Result<()> {
        self.context.health.check().map_err(io::Error::other)?;
        let mut result = Ok(());
        for path in &self.files {
            if let Err(error) = ignore_not_found(self.context.remover.remove_file(path)) {
                result = Err(error);
            }
        }
        result
    }
}

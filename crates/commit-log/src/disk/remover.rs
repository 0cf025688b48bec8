//! [`Remover`] deletes files without stalling syncs of other files.
//!
//! A file system frees all blocks of a file at once when it is unlinked, and ext4 with `discard`
//! blocks every sync until the device has discarded them. A large file is therefore first truncated
//! in steps, with a pause after each step to let syncs through. Only one file per directory is
//! truncated at a time.
//!
//! * A crash can leave a partly truncated file. So a file is passed here only after it has been
//!   durably renamed to a name that no log opens. Leftovers are removed after the next start.
//! * Readers may still have the file open. The log's generation was incremented when the file left
//!   the log, so they discard what they read and retry.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::{Disk, DiskFile, OpenMode, ignore_not_found};
use crate::disk::DirHealth;

/// The rate at which large files are truncated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemovalSteps {
    /// The number of bytes truncated per step. Smaller files are removed directly.
    pub step_bytes: u64,
    /// The pause after each step.
    pub pause: Duration,
}

impl Default for RemovalSteps {
    /// Removes over 1 GB per second, which is faster than a broker writes.
    fn default() -> Self {
        Self {
            step_bytes: 16 * 1024 * 1024,
            pause: Duration::from_millis(10),
        }
    }
}

/// Removes the files of one log directory.
#[derive(Debug)]
pub struct Remover {
    disk: Arc<dyn Disk>,
    health: Arc<DirHealth>,
    steps: RemovalSteps,
    /// Allows only one truncation at a time.
    truncate_lock: Mutex<()>,
    /// Files queued by callers that cannot wait for their removal.
    pending: Mutex<Vec<PathBuf>>,
}

impl Remover {
    /// Creates the remover for the directory that `health` tracks.
    pub fn new(disk: Arc<dyn Disk>, health: Arc<DirHealth>, steps: RemovalSteps) -> Self {
        Self {
            disk,
            health,
            steps,
            truncate_lock: Mutex::default(),
            pending: Mutex::default(),
        }
    }

    /// Returns whether a file of this size must be truncated in steps before it is removed.
    pub(crate) const fn is_large(&self, bytes: u64) -> bool {
        bytes > self.steps.step_bytes
    }

    /// Truncates a file in steps and removes it. Blocks until done.
    ///
    /// # Errors
    /// Fails on an I/O error or if the directory has failed. The rest of the file then remains.
    pub(crate) fn remove_file(&self, path: &Path) -> io::Result<()> {
        // If the file cannot be opened, for example because descriptors are exhausted, remove it
        // without truncating it.
        if let Ok(file) = self.disk.open(path, OpenMode::Existing) {
            self.shrink(file.as_ref());
        }
        self.health.check().map_err(io::Error::other)?;
        self.disk.remove_file(path)
    }

    /// Removes a directory recursively, truncating large files in steps first. Blocks until done.
    pub(crate) fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        for entry in self.disk.list(dir)? {
            if !entry.is_dir
                && self.is_large(entry.bytes)
                && let Ok(file) = self.disk.open(&dir.join(&entry.name), OpenMode::Existing)
            {
                self.shrink(file.as_ref());
            }
        }
        self.health.check().map_err(io::Error::other)?;
        self.disk.remove_dir(dir)
    }

    /// Truncates a file in steps until at most one step remains or an error occurs. Blocks until
    /// done.
    pub(crate) fn shrink(&self, file: &dyn DiskFile) {
        while self.health.check().is_ok() && self.shrink_once(file).unwrap_or(false) {}
    }

    /// Truncates one step and returns whether the file shrank.
    fn shrink_once(&self, file: &dyn DiskFile) -> io::Result<bool> {
        let mut guard = self.truncate_lock.lock();
        let bytes = file.bytes()?;
        if !self.is_large(bytes) {
            return Ok(false);
        }
        // Truncating inside a page would zero the rest of it, which a socket may still be sending.
        let step_bytes = self.steps.step_bytes;
        file.truncate((bytes - 1) / step_bytes * step_bytes)?;
        trimaran_runtime::sleep_holding(&mut guard, self.steps.pause);
        Ok(true)
    }

    /// Queues files for [`Self::remove_pending`].
    pub(crate) fn enqueue(&self, files: Vec<PathBuf>) {
        self.pending.lock().extend(files);
    }

    /// Returns whether files are queued for [`Self::remove_pending`].
    pub fn has_pending(&self) -> bool {
        !self.pending.lock().is_empty()
    }

    /// Removes the queued files, blocking until done. A file that cannot be removed now is removed
    /// when its log is next opened.
    pub fn remove_pending(&self) {
        let pending = std::mem::take(&mut *self.pending.lock());
        for path in pending {
            if let Err(error) = ignore_not_found(self.remove_file(&path)) {
                tracing::warn!(
                    file = %path.display(),
                    %error,
                    "cannot remove an old file, which takes space until the next start"
                );
            }
        }
    }
}

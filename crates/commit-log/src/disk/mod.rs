//! [`Disk`], [`DiskDir`] and [`DiskFile`]: the file system operations that the log needs.
//!
//! The crate uses `std::fs` only through these three traits, so a simulated disk only has to
//! implement them. All calls block. A completed change can still be lost on power failure until the
//! file is synced or, for a directory entry, its directory is synced.

pub(crate) mod atomic_file;
pub(crate) mod change_error;
pub(crate) mod checksum_line;
mod descriptor_reserve;
mod dir_health;
mod io_errors;
mod non_blocking;
pub(crate) mod overlay;
mod read_only;
mod real;
mod remover;
mod reserve;
pub(crate) mod zeros;

use std::fmt::Debug;
use std::io;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;

use trimaran_types::Timestamp;

pub use dir_health::{DirFailed, DirHealth, FLUSH_PANICKED};
pub(crate) use io_errors::{ignore_not_found, is_full, is_out_of_descriptors};
pub use io_errors::{is_exhausted, is_unreadable};
pub use non_blocking::{check_blocking_allowed, is_cache_only, without_blocking};
pub use read_only::ReadOnlyDisk;
pub use real::RealDisk;
pub use remover::{RemovalSteps, Remover};
pub use reserve::{RESERVE_BYTES_DEFAULT, Reserve};

/// A directory entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskEntry {
    /// The name, without the directory. Names that are not UTF-8 are not listed.
    pub name: String,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// The length in bytes; meaningless for a directory.
    pub bytes: u64,
}

/// Controls whether opening a file creates or truncates it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist.
    Existing,
    /// The file is created if it does not exist.
    OrCreate,
    /// The file is created, or truncated if it exists.
    Empty,
}

/// A real or simulated file system.
pub trait Disk: Debug + Send + Sync {
    /// Opens a file for positioned reads and writes.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens an existing file that is not part of a log. The file need not be writable.
    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open(path, OpenMode::Existing)
    }

    /// Creates a file for writing that only its owner may read. No file may exist at `path`.
    fn create_private(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open(path, OpenMode::Empty)
    }

    /// Creates a directory and its parents. Succeeds if it already exists.
    fn create_dir(&self, path: &Path) -> io::Result<()>;

    /// Lists a directory in unspecified order.
    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>>;

    /// Renames a file or directory, replacing any file at `to`.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Removes a directory recursively.
    fn remove_dir(&self, path: &Path) -> io::Result<()>;

    /// Opens a directory so that it can be synced. Its entries may change while it is open.
    ///
    /// # Errors
    /// Returns the I/O error. Unlike a failed sync, this loses nothing: a caller that opens the
    /// directory before making a change can still abandon the change.
    fn open_dir(&self, dir: &Path) -> io::Result<Box<dyn DiskDir>>;

    /// Opens and syncs a directory. Use this only if both kinds of failure are fatal for the
    /// directory.
    ///
    /// # Errors
    /// See [`Self::open_dir`] and [`DiskDir::sync`].
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.open_dir(dir)?.sync()
    }

    /// Takes an exclusive lock, which is released when the guard is dropped or the process exits.
    /// Returns `None` if the lock is already held.
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>>;

    /// Returns the total and the available bytes of the file system that holds `path`, or `None` if
    /// they are unknown.
    fn space(&self, _path: &Path) -> Option<(u64, u64)> {
        None
    }

    /// Like [`Self::space`], but the total omits reserved blocks, as the percentage of `df` does.
    fn usable_space(&self, path: &Path) -> Option<(u64, u64)> {
        self.space(path)
    }
}

/// An open directory.
pub trait DiskDir: Debug + Send + Sync {
    /// Makes the directory's current entries durable.
    ///
    /// # Errors
    /// Returns the I/O error. The state of the directory on disk is then unknown.
    fn sync(&self) -> io::Result<()>;
}

/// An open file.
pub trait DiskFile: Debug + Send + Sync {
    /// Reads up to `bytes_max` bytes at `position` and appends them to `into`. Returns the number
    /// of bytes read, which is smaller only at the end of the file.
    ///
    /// # Errors
    /// Returns the I/O error. Some bytes may already have been appended to `into`.
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize>;

    /// Fills `into` from `position` on, and returns the number of bytes read, which is smaller only at the end
    /// of the file.
    ///
    /// # Errors
    /// Returns the I/O error. The contents of `into` are then unspecified.
    fn read_into(&self, position: u64, into: &mut [u8]) -> io::Result<usize> {
        let mut bytes = Vec::new();
        self.read_at(position, into.len(), &mut bytes)?;
        into[..bytes.len()].copy_from_slice(&bytes);
        Ok(bytes.len())
    }

    /// Reads like [`Self::read_at`], but replaces the contents of `buffer`.
    ///
    /// # Errors
    /// Returns the I/O error. The contents of `buffer` are then unspecified.
    fn read_over(
        &self,
        position: u64,
        bytes_max: usize,
        buffer: &mut Vec<u8>,
    ) -> io::Result<usize> {
        buffer.clear();
        self.read_at(position, bytes_max, buffer)
    }

    /// Writes all of `bytes` at `position`.
    ///
    /// # Errors
    /// Returns the I/O error. Any part of `bytes` may have been written.
    fn write_all_at(&self, position: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes all previous writes and the file length durable (`fdatasync`).
    ///
    /// # Errors
    /// Returns the I/O error. Unsynced data must then be considered lost, even if a retry succeeds
    /// (Rebello et al., ATC 2020).
    fn sync_data(&self) -> io::Result<()>;

    /// Sets the file length.
    fn truncate(&self, bytes: u64) -> io::Result<()>;

    /// Returns the file length.
    fn bytes(&self) -> io::Result<u64>;

    /// Returns the file's modification time, or `None` if it is not available.
    fn modified_at(&self) -> io::Result<Option<Timestamp>> {
        Ok(None)
    }

    /// Sets the time that [`Self::modified_at`] returns until the next write. Does nothing if
    /// modification times are not supported.
    fn set_modified_at(&self, _at: Timestamp) -> io::Result<()> {
        Ok(())
    }

    /// Advises the OS to drop this file from the page cache, so that the next read comes from the
    /// device. Best effort; dirty pages remain.
    fn drop_page_cache(&self);

    /// Advises the OS to evict this already synced range from the page cache. Best effort.
    fn evict(&self, _bytes: Range<u64>) {}

    /// Returns the operating system's descriptor, for `sendfile`. A simulated file has none.
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

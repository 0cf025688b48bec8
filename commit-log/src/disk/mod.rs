//! [`Disk`], [`DiskDir`] and [`DiskFile`]: everything that the log asks of a file system, and nothing more.
//!
//! This is the only way to `std::fs`; a simulated disk needs to implement these three traits. All
//! calls block. A call that returned may still be lost in a power cut until the file, or the
//! directory for a name, has been synced.

mod answers;
pub(crate) mod atomic_file;
pub(crate) mod change_error;
pub(crate) mod checksum_line;
pub(crate) mod copied;
mod descriptor_reserve;
mod dir_health;
mod real;
mod remover;
mod reserve;
mod waiting;
pub(crate) mod zeros;

use std::fmt::Debug;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use trimaran_types::Timestamp;

pub(crate) use answers::{if_there, is_full, lacks_descriptor};
pub use answers::{is_exhausted, is_unreadable};
pub use dir_health::{DirFailed, DirHealth};
pub use real::RealDisk;
pub use remover::{RemovalSteps, Remover};
pub use reserve::{RESERVE_BYTES_DEFAULT, Reserve};
pub use waiting::{may_wait, without_waiting};

/// A name in a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskEntry {
    /// The name, without the directory. Names that are not UTF-8 are not listed.
    pub name: String,
    /// Whether it is a directory.
    pub is_dir: bool,
    /// Length in bytes; of no meaning for a directory.
    pub bytes: u64,
}

/// What to do about the file's presence when it is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenHow {
    /// It must be there.
    Existing,
    /// It is made when it is absent.
    OrCreate,
    /// It is made, or emptied.
    Empty,
}

/// A file system, or something that behaves like one.
pub trait Disk: Debug + Send + Sync {
    /// Opens a file for positioned reads and writes.
    fn open(&self, path: &Path, how: OpenHow) -> io::Result<Arc<dyn DiskFile>>;

    /// Makes a directory and those above it; one that exists is fine.
    fn create_dir(&self, path: &Path) -> io::Result<()>;

    /// The names in a directory, in no order.
    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>>;

    /// Gives a file or directory another name, replacing a file of that name.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Removes a directory and all in it.
    fn remove_dir(&self, path: &Path) -> io::Result<()>;

    /// Opens a directory, to make the names in it durable. Names may change while it is open.
    ///
    /// # Errors
    /// Those of the system. Nothing was synced and nothing is lost: whoever opens before a change can
    /// still leave it undone.
    fn open_dir(&self, dir: &Path) -> io::Result<Box<dyn DiskDir>>;

    /// Opens a directory and makes the names in it durable, for those who give it up after either
    /// failure.
    ///
    /// # Errors
    /// As [`Self::open_dir`] and [`DiskDir::sync`].
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.open_dir(dir)?.sync()
    }

    /// Takes an exclusive lock that ends with the value or with the process. `None` when another
    /// holder has it.
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>>;
}

/// An open directory.
pub trait DiskDir: Debug + Send + Sync {
    /// Makes the names durable that are in the directory now.
    ///
    /// # Errors
    /// Those of the system. After one, nothing about the directory may be believed.
    fn sync(&self) -> io::Result<()>;
}

/// An open file.
pub trait DiskFile: Debug + Send + Sync {
    /// Appends up to `bytes_max` bytes from `position` on to `into` and tells how many there were:
    /// fewer only at the end of the file.
    ///
    /// # Errors
    /// Those of the system; `into` may then hold some bytes more.
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize>;

    /// Writes all of `bytes` at `position`.
    ///
    /// # Errors
    /// Those of the system; any part may then have been written.
    fn write_all_at(&self, position: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes what was written before, and the length, durable (`fdatasync`).
    ///
    /// # Errors
    /// Those of the system. After one, nothing unsynced may be believed, and a second try proves
    /// nothing (Rebello et al., ATC 2020).
    fn sync_data(&self) -> io::Result<()>;

    /// Sets the length.
    fn truncate(&self, bytes: u64) -> io::Result<()>;

    /// The length.
    fn bytes(&self) -> io::Result<u64>;

    /// When the file was last written, by the system's clock; `None` when it cannot tell.
    fn written_at(&self) -> io::Result<Option<Timestamp>> {
        Ok(None)
    }

    /// Makes [`Self::written_at`] tell `at`; without effect where it cannot tell. A later write tells its
    /// own time again.
    fn set_written_at(&self, _at: Timestamp) -> io::Result<()> {
        Ok(())
    }

    /// Lets the system drop what it holds in memory of this file, so that the next read shows what
    /// the device has. A wish; dirty pages stay.
    fn forget_cached(&self);

    /// Lets the system use the memory of these bytes, which are synced, for something else. A wish.
    fn evict(&self, _bytes: Range<u64>) {}
}

//! [`RuledDisk`]: the real file system, where a [`Rule`] hears of every call before it is carried out, and
//! may refuse it, cut it short, hold it up or leave it out.

use std::fmt::Debug;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_commit_log::{Disk, DiskDir, DiskEntry, DiskFile, OpenHow, RealDisk};
use trimaran_types::Timestamp;

/// What is asked of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call<'a> {
    Open(OpenHow),
    OpenDir,
    List,
    /// Give this name to what has the path.
    Rename(&'a Path),
    Remove,
    /// Read so many bytes from a position on.
    Read(u64, usize),
    /// Write so many bytes.
    Write(usize),
    Length,
    /// Sync a file's data.
    Sync,
    /// Sync the names in a directory.
    SyncDir,
    /// Drop the bytes from one position up to another from the page cache. It cannot be refused.
    Evict(u64, u64),
    /// A file or directory that was open is no more. It cannot be refused.
    Close,
}

/// What becomes of a call that is not refused.
#[derive(Debug)]
pub enum Fate {
    /// It is carried out.
    Done,
    /// It succeeds and has no effect; for syncs, where no test cuts the power.
    LeftOut,
    /// So many bytes of a write are put down, then it fails like this.
    Short(usize, io::Error),
}

/// Decides on calls. It may wait, count, or do something else to the log meanwhile.
pub trait Rule: Send + Sync + 'static {
    /// A call that concerns what has this path, or had it when it was opened.
    fn on(&self, call: Call<'_>, path: &Path) -> io::Result<Fate>;
}

impl<F: Fn(Call<'_>, &Path) -> io::Result<Fate> + Send + Sync + 'static> Rule for F {
    fn on(&self, call: Call<'_>, path: &Path) -> io::Result<Fate> {
        self(call, path)
    }
}

pub fn errno(number: i32) -> io::Error {
    io::Error::from_raw_os_error(number)
}

/// The real file system under a rule.
#[derive(Default)]
pub struct RuledDisk<R>(pub Arc<R>);

/// Something open.
struct Opened<T, R: Rule> {
    it: T,
    path: PathBuf,
    rule: Arc<R>,
}

impl<R> Debug for RuledDisk<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RuledDisk")
    }
}

impl<T, R: Rule> Debug for Opened<T, R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.path.fmt(f)
    }
}

impl<T, R: Rule> Drop for Opened<T, R> {
    fn drop(&mut self) {
        // Nobody hears of a refusal.
        let _ = self.rule.on(Call::Close, &self.path);
    }
}

impl<R: Rule> RuledDisk<R> {
    /// The real file system under this rule.
    pub fn new(rule: R) -> Self {
        Self(Arc::new(rule))
    }

    fn open_as<T>(
        &self,
        call: Call<'_>,
        path: &Path,
        open: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<Opened<T, R>> {
        self.0.on(call, path)?;
        let it = open().inspect_err(|_| drop(self.0.on(Call::Close, path)))?;
        Ok(Opened {
            it,
            path: path.to_owned(),
            rule: Arc::clone(&self.0),
        })
    }
}

impl<R: Rule> Disk for RuledDisk<R> {
    fn open(&self, path: &Path, how: OpenHow) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.open_as(Call::Open(how), path, || RealDisk.open(path, how))?;
        Ok(Arc::new(file))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        RealDisk.create_dir(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>> {
        self.0.on(Call::List, dir)?;
        RealDisk.list(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.on(Call::Rename(to), from)?;
        RealDisk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.0.on(Call::Remove, path)?;
        RealDisk.remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove_dir(path)
    }

    fn open_dir(&self, dir: &Path) -> io::Result<Box<dyn DiskDir>> {
        let opened = self.open_as(Call::OpenDir, dir, || RealDisk.open_dir(dir))?;
        Ok(Box::new(opened))
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>> {
        RealDisk.lock(path)
    }
}

impl<R: Rule> DiskDir for Opened<Box<dyn DiskDir>, R> {
    fn sync(&self) -> io::Result<()> {
        match self.rule.on(Call::SyncDir, &self.path)? {
            Fate::Done => self.it.sync(),
            Fate::LeftOut => Ok(()),
            Fate::Short(_, error) => Err(error),
        }
    }
}

impl<R: Rule> DiskFile for Opened<Arc<dyn DiskFile>, R> {
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize> {
        self.rule.on(Call::Read(position, bytes_max), &self.path)?;
        self.it.read_at(position, bytes_max, into)
    }

    fn write_all_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        match self.rule.on(Call::Write(bytes.len()), &self.path)? {
            Fate::Done => self.it.write_all_at(position, bytes),
            Fate::LeftOut => Ok(()),
            Fate::Short(written, error) => {
                let written = &bytes[..written.min(bytes.len())];
                self.it.write_all_at(position, written)?;
                Err(error)
            }
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        match self.rule.on(Call::Sync, &self.path)? {
            Fate::Done => self.it.sync_data(),
            Fate::LeftOut => Ok(()),
            Fate::Short(_, error) => Err(error),
        }
    }

    fn truncate(&self, bytes: u64) -> io::Result<()> {
        self.it.truncate(bytes)
    }

    fn bytes(&self) -> io::Result<u64> {
        self.rule.on(Call::Length, &self.path)?;
        self.it.bytes()
    }

    fn written_at(&self) -> io::Result<Option<Timestamp>> {
        self.it.written_at()
    }

    fn set_written_at(&self, at: Timestamp) -> io::Result<()> {
        self.it.set_written_at(at)
    }

    fn forget_cached(&self) {
        self.it.forget_cached();
    }

    fn evict(&self, bytes: Range<u64>) {
        let _ = self
            .rule
            .on(Call::Evict(bytes.start, bytes.end), &self.path);
        self.it.evict(bytes);
    }
}

//! [`RuledDisk`]: wraps the real file system with a [`Rule`] that intercepts each call and can fail, shorten, delay or skip it.

use std::fmt::Debug;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_commit_log::{Disk, DiskDir, DiskEntry, DiskFile, OpenMode, RealDisk};
use trimaran_types::Timestamp;

/// An intercepted disk call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call<'a> {
    Open(OpenMode),
    OpenDir,
    List,
    /// Renames the call's path to this path.
    Rename(&'a Path),
    Remove,
    /// A read, with its position and length.
    Read(u64, usize),
    /// A write, with its length.
    Write(usize),
    Length,
    /// Sync a file's data.
    Sync,
    /// Sync the names in a directory.
    SyncDir,
    /// Evicts a byte range from the page cache. A rule cannot fail this call.
    Evict(u64, u64),
    /// Closes a file or directory. A rule cannot fail this call.
    Close,
}

/// How to handle a call that the rule does not fail.
#[derive(Debug)]
pub enum CallAction {
    /// Executes the call normally.
    Execute,
    /// Reports success without executing the call. Used to skip syncs in tests that simulate no
    /// power cut.
    Skip,
    /// Writes this many bytes and then fails with the error.
    ShortWrite(usize, io::Error),
}

/// Decides how each call is handled. A rule may also block, count calls or modify the log.
pub trait Rule: Send + Sync + 'static {
    /// Intercepts a call on `path`. For an open file, `path` is the path with which it was opened.
    fn on(&self, call: Call<'_>, path: &Path) -> io::Result<CallAction>;
}

impl<F: Fn(Call<'_>, &Path) -> io::Result<CallAction> + Send + Sync + 'static> Rule for F {
    fn on(&self, call: Call<'_>, path: &Path) -> io::Result<CallAction> {
        self(call, path)
    }
}

pub fn errno(number: i32) -> io::Error {
    io::Error::from_raw_os_error(number)
}

/// The real file system, with calls intercepted by a [`Rule`].
#[derive(Default)]
pub struct RuledDisk<R>(pub Arc<R>);

/// An open file or directory whose calls are intercepted.
struct Opened<T, R: Rule> {
    inner: T,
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
        // An error cannot be reported from `drop`.
        let _ = self.rule.on(Call::Close, &self.path);
    }
}

impl<R: Rule> RuledDisk<R> {
    /// Wraps the real file system with `rule`.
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
        let inner = open().inspect_err(|_| drop(self.0.on(Call::Close, path)))?;
        Ok(Opened {
            inner,
            path: path.to_owned(),
            rule: Arc::clone(&self.0),
        })
    }
}

impl<R: Rule> Disk for RuledDisk<R> {
    fn open(&self, path: &Path, how: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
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

    fn space(&self, path: &Path) -> Option<(u64, u64)> {
        RealDisk.space(path)
    }
}

impl<R: Rule> DiskDir for Opened<Box<dyn DiskDir>, R> {
    fn sync(&self) -> io::Result<()> {
        match self.rule.on(Call::SyncDir, &self.path)? {
            CallAction::Execute => self.inner.sync(),
            CallAction::Skip => Ok(()),
            CallAction::ShortWrite(_, error) => Err(error),
        }
    }
}

impl<R: Rule> DiskFile for Opened<Arc<dyn DiskFile>, R> {
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize> {
        self.rule.on(Call::Read(position, bytes_max), &self.path)?;
        self.inner.read_at(position, bytes_max, into)
    }

    fn write_all_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        match self.rule.on(Call::Write(bytes.len()), &self.path)? {
            CallAction::Execute => self.inner.write_all_at(position, bytes),
            CallAction::Skip => Ok(()),
            CallAction::ShortWrite(written, error) => {
                let written = &bytes[..written.min(bytes.len())];
                self.inner.write_all_at(position, written)?;
                Err(error)
            }
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        match self.rule.on(Call::Sync, &self.path)? {
            CallAction::Execute => self.inner.sync_data(),
            CallAction::Skip => Ok(()),
            CallAction::ShortWrite(_, error) => Err(error),
        }
    }

    fn truncate(&self, bytes: u64) -> io::Result<()> {
        self.inner.truncate(bytes)
    }

    fn bytes(&self) -> io::Result<u64> {
        self.rule.on(Call::Length, &self.path)?;
        self.inner.bytes()
    }

    fn modified_at(&self) -> io::Result<Option<Timestamp>> {
        self.inner.modified_at()
    }

    fn set_modified_at(&self, at: Timestamp) -> io::Result<()> {
        self.inner.set_modified_at(at)
    }

    fn drop_page_cache(&self) {
        self.inner.drop_page_cache();
    }

    fn evict(&self, bytes: Range<u64>) {
        let _ = self
            .rule
            .on(Call::Evict(bytes.start, bytes.end), &self.path);
        self.inner.evict(bytes);
    }
}

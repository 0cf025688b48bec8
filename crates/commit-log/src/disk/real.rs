//! [`RealDisk`]: the operating system's file system.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::fs::{FileExt, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use parking_lot::Mutex;
use rustix::buffer::spare_capacity;
use rustix::fs::FlockOperation;
use rustix::io::Errno;
use trimaran_types::Timestamp;

use super::non_blocking::{check_blocking_allowed, is_cache_only};
use super::{Disk, DiskDir, DiskEntry, DiskFile, OpenMode, ignore_not_found};

/// The size of each non-blocking read.
const CHUNK_BYTES: usize = 64 * 1024;

/// The operating system's file system.
#[derive(Debug, Clone, Copy, Default)]
pub struct RealDisk;

#[derive(Debug)]
struct RealFile {
    file: File,
    /// The error of an earlier sync. Linux reports a lost write to only one sync of an open file, so each
    /// sync holds this lock, and none succeeds after one has failed.
    sync_error: Mutex<Option<i32>>,
}

#[derive(Debug)]
struct RealDir(File);

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        // Opening a file may have to read its directory entry and inode from the device.
        check_blocking_allowed()?;
        super::descriptor_reserve::check()?;
        let mut options = OpenOptions::new();
        options.read(true).write(true);
        match mode {
            OpenMode::Existing => {}
            OpenMode::OrCreate => {
                options.create(true).truncate(false);
            }
            OpenMode::Empty => {
                options.create(true).truncate(true);
            }
        }
        Ok(RealFile::shared(options.open(path)?))
    }

    /// May use the reserved descriptors, because the file is not part of a log.
    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(RealFile::shared(File::open(path)?))
    }

    /// May use the reserved descriptors, because the file is not part of a log.
    fn create_private(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.write(true).create_new(true).mode(0o600);
        Ok(RealFile::shared(options.open(path)?))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let Ok(name) = entry.file_name().into_string() else {
                continue;
            };
            // Skip an entry that was removed after the directory was read.
            entries.extend(ignore_not_found(entry.metadata())?.map(|meta| DiskEntry {
                name,
                is_dir: meta.is_dir(),
                bytes: meta.len(),
            }));
        }
        Ok(entries)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir_all(path)
    }

    fn open_dir(&self, dir: &Path) -> io::Result<Box<dyn DiskDir>> {
        Ok(Box::new(RealDir(File::open(dir)?)))
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Some(Box::new(file))),
            Err(Errno::WOULDBLOCK) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    fn space(&self, path: &Path) -> Option<(u64, u64)> {
        let stats = rustix::fs::statvfs(path).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(stats.f_frsize);
        Some((bytes(stats.f_blocks), bytes(stats.f_bavail)))
    }

    fn usable_space(&self, path: &Path) -> Option<(u64, u64)> {
        let stats = rustix::fs::statvfs(path).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(stats.f_frsize);
        let reserved = stats.f_bfree.saturating_sub(stats.f_bavail);
        Some((
            bytes(stats.f_blocks.saturating_sub(reserved)),
            bytes(stats.f_bavail),
        ))
    }
}

impl DiskDir for RealDir {
    fn sync(&self) -> io::Result<()> {
        self.0.sync_all()
    }
}

impl RealFile {
    fn shared(file: File) -> Arc<dyn DiskFile> {
        let sync_error = Mutex::new(None);
        Arc::new(Self { file, sync_error })
    }

    fn sync_with(&self, sync: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
        let mut sync_error = self.sync_error.lock();
        if let Some(code) = *sync_error {
            return Err(io::Error::from_raw_os_error(code));
        }
        sync(&self.file).inspect_err(|error| *sync_error = error.raw_os_error())
    }

    /// Returns `Ok` if a read that failed with `error` should be repeated, possibly without `cache_only`.
    fn recover_read(&self, error: Errno, cache_only: &mut bool) -> io::Result<()> {
        match error {
            Errno::INTR => Ok(()),
            Errno::OPNOTSUPP
                if *cache_only && trimaran_platform::is_in_memory(self.file.as_fd()) =>
            {
                *cache_only = false;
                Ok(())
            }
            // A file system that cannot report what is cached, for example NFS or FUSE, can hang. That
            // counts as a cache miss.
            Errno::AGAIN | Errno::OPNOTSUPP if *cache_only => check_blocking_allowed(),
            error => Err(error.into()),
        }
    }

    /// Reads one chunk from the page cache. Fails with `AGAIN` if the start of the chunk is not
    /// cached.
    fn read_cached(
        &self,
        position: u64,
        bytes_max: usize,
        into: &mut Vec<u8>,
    ) -> rustix::io::Result<usize> {
        let start = into.len();
        // `preadv2` needs initialised memory. A chunk is small enough to stay in the CPU cache
        // between being zeroed and being filled.
        into.resize(start + bytes_max.min(CHUNK_BYTES), 0);
        let read = trimaran_platform::read_cached(self.file.as_fd(), position, &mut into[start..]);
        into.truncate(start + read.unwrap_or(0));
        read
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize> {
        let start = into.len();
        let mut bytes_read = 0;
        let mut cache_only = is_cache_only()?;
        while bytes_read < bytes_max {
            into.reserve_exact(bytes_max - bytes_read);
            let read_position = position + bytes_read as u64;
            let read = match cache_only {
                true => self.read_cached(read_position, bytes_max - bytes_read, into),
                // This reads into uninitialised spare capacity and may read slightly past
                // `bytes_max`. The excess is truncated below.
                false => rustix::io::pread(&self.file, spare_capacity(into), read_position),
            };
            match read {
                Ok(0) => break,
                Ok(_) => bytes_read = into.len() - start,
                Err(error) => self.recover_read(error, &mut cache_only)?,
            }
        }
        let returned_bytes = bytes_read.min(bytes_max);
        into.truncate(start + returned_bytes);
        Ok(returned_bytes)
    }

    fn read_into(&self, position: u64, into: &mut [u8]) -> io::Result<usize> {
        let mut bytes_read = 0;
        let mut cache_only = is_cache_only()?;
        while bytes_read < into.len() {
            let (position, rest) = (position + bytes_read as u64, &mut into[bytes_read..]);
            let read = match cache_only {
                true => trimaran_platform::read_cached(self.file.as_fd(), position, rest),
                false => rustix::io::pread(&self.file, rest, position),
            };
            match read {
                Ok(0) => break,
                Ok(bytes) => bytes_read += bytes,
                Err(error) => self.recover_read(error, &mut cache_only)?,
            }
        }
        Ok(bytes_read)
    }

    fn write_all_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, position)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync_with(File::sync_data)
    }

    fn truncate(&self, bytes: u64) -> io::Result<()> {
        self.file.set_len(bytes)
    }

    fn bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn modified_at(&self) -> io::Result<Option<Timestamp>> {
        let since_epoch = self.file.metadata()?.modified()?.duration_since(UNIX_EPOCH);
        let ms = since_epoch
            .ok()
            .and_then(|since_epoch| i64::try_from(since_epoch.as_millis()).ok());
        Ok(ms.map(Timestamp))
    }

    fn set_modified_at(&self, at: Timestamp) -> io::Result<()> {
        let since_epoch = u64::try_from(at.0).ok().map(Duration::from_millis);
        match since_epoch.and_then(|since_epoch| UNIX_EPOCH.checked_add(since_epoch)) {
            Some(time) => self.file.set_modified(time),
            None => Ok(()),
        }
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        Some(self.file.as_fd())
    }

    fn drop_page_cache(&self) {
        trimaran_platform::evict(self.file.as_fd(), 0, None);
    }

    fn evict(&self, bytes: Range<u64>) {
        // A length of zero would evict everything up to the end of the file.
        if let Some(length) = NonZeroU64::new(bytes.end.saturating_sub(bytes.start)) {
            trimaran_platform::evict(self.file.as_fd(), bytes.start, Some(length));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn no_sync_succeeds_during_or_after_one_that_fails() {
        let file = RealFile {
            file: tempfile::tempfile().unwrap(),
            sync_error: Mutex::new(None),
        };
        file.sync_data().unwrap();
        let (started, has_started) = mpsc::channel();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                file.sync_with(|_| {
                    started.send(()).unwrap();
                    Err(Errno::IO.into())
                })
            });
            has_started.recv().unwrap();
            let error = file.sync_data().unwrap_err();
            assert_eq!(Errno::from_io_error(&error), Some(Errno::IO));
        });
        file.sync_data().unwrap_err();
    }
}

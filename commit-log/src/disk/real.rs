//! [`RealDisk`]: the operating system's file system.

use std::fs::{self, File, OpenOptions};
use std::io::{self, IoSliceMut};
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use rustix::buffer::spare_capacity;
use rustix::fs::{Advice, FlockOperation};
use rustix::io::{Errno, ReadWriteFlags};
use trimaran_types::Timestamp;

use super::waiting::{may_wait, only_memory};
use super::{Disk, DiskDir, DiskEntry, DiskFile, OpenHow, if_there};

/// What is read at once where nobody may wait.
const PIECE_BYTES: usize = 64 * 1024;

/// The operating system's file system.
#[derive(Debug, Clone, Copy, Default)]
pub struct RealDisk;

#[derive(Debug)]
struct RealFile(File);

#[derive(Debug)]
struct RealDir(File);

impl Disk for RealDisk {
    fn open(&self, path: &Path, how: OpenHow) -> io::Result<Arc<dyn DiskFile>> {
        // Its name and its place may have to come from the device.
        may_wait()?;
        super::descriptor_reserve::check()?;
        let mut options = OpenOptions::new();
        options.read(true).write(true);
        match how {
            OpenHow::Existing => {}
            OpenHow::OrCreate => {
                options.create(true).truncate(false);
            }
            OpenHow::Empty => {
                options.create(true).truncate(true);
            }
        }
        Ok(Arc::new(RealFile(options.open(path)?)))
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
            // Removed since the directory was read: then it is not in it.
            entries.extend(if_there(entry.metadata())?.map(|meta| DiskEntry {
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
}

impl DiskDir for RealDir {
    fn sync(&self) -> io::Result<()> {
        self.0.sync_all()
    }
}

impl RealFile {
    /// Whether the file is on tmpfs, which alone supports seals. Unlike `statfs`, this call never waits for a device.
    fn is_in_memory(&self) -> bool {
        rustix::fs::fcntl_get_seals(&self.0).is_ok()
    }

    /// Reads a piece of what is in the page cache; `AGAIN` when its beginning is not.
    fn read_cached(
        &self,
        position: u64,
        bytes_max: usize,
        into: &mut Vec<u8>,
    ) -> rustix::io::Result<usize> {
        let start = into.len();
        // This call takes no memory that was never written. A piece is still in the processor's cache when it
        // is written again.
        into.resize(start + bytes_max.min(PIECE_BYTES), 0);
        let pieces = &mut [IoSliceMut::new(&mut into[start..])];
        let read = rustix::io::preadv2(&self.0, pieces, position, ReadWriteFlags::NOWAIT);
        into.truncate(start + read.unwrap_or(0));
        read
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize> {
        let start = into.len();
        let mut got = 0;
        let mut only_memory = only_memory()?;
        while got < bytes_max {
            into.reserve_exact(bytes_max - got);
            let at = position + got as u64;
            let read = match only_memory {
                true => self.read_cached(at, bytes_max - got, into),
                // Reads into memory that was never zeroed, and perhaps a little past `bytes_max`.
                false => rustix::io::pread(&self.0, spare_capacity(into), at),
            };
            match read {
                Ok(0) => break,
                Ok(_) => got = into.len() - start,
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) if only_memory => may_wait()?,
                Err(Errno::OPNOTSUPP) if only_memory && self.is_in_memory() => only_memory = false,
                // The file system cannot tell what is cached. Those that cannot, such as NFS and FUSE, can hang.
                Err(Errno::OPNOTSUPP) if only_memory => may_wait()?,
                Err(error) => return Err(error.into()),
            }
        }
        let kept = got.min(bytes_max);
        into.truncate(start + kept);
        Ok(kept)
    }

    fn write_all_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, position)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn truncate(&self, bytes: u64) -> io::Result<()> {
        self.0.set_len(bytes)
    }

    fn bytes(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn written_at(&self) -> io::Result<Option<Timestamp>> {
        let since = self.0.metadata()?.modified()?.duration_since(UNIX_EPOCH);
        let ms = since
            .ok()
            .and_then(|since| i64::try_from(since.as_millis()).ok());
        Ok(ms.map(Timestamp))
    }

    fn set_written_at(&self, at: Timestamp) -> io::Result<()> {
        let since = u64::try_from(at.0).ok().map(Duration::from_millis);
        match since.and_then(|since| UNIX_EPOCH.checked_add(since)) {
            Some(time) => self.0.set_modified(time),
            None => Ok(()),
        }
    }

    fn forget_cached(&self) {
        // Advice only: a file system that cannot follow it loses nothing.
        let _ = rustix::fs::fadvise(&self.0, 0, None, Advice::DontNeed);
    }

    fn evict(&self, bytes: Range<u64>) {
        // Without a length it would mean all that follows.
        if let Some(length) = NonZeroU64::new(bytes.end.saturating_sub(bytes.start)) {
            let _ = rustix::fs::fadvise(&self.0, bytes.start, Some(length), Advice::DontNeed);
        }
    }
}

//! [`TimedDisk`]: a file system that reports its reads, writes and syncs to a monitor, and that dates
//! writes by the cluster's time.

use std::io;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;

use trimaran_clock::ClusterClock;
use trimaran_commit_log::{Disk, DiskDir, DiskEntry, DiskFile, OpenMode, is_cache_only};
use trimaran_disk_health::{DiskCall, DiskMonitor};
use trimaran_types::Timestamp;

/// A file system, a file or a directory, with the monitor of its log directory.
#[derive(Debug)]
pub(super) struct Timed<T> {
    pub(super) inner: T,
    pub(super) monitor: Arc<DiskMonitor>,
    pub(super) clock: ClusterClock,
}

pub(super) type TimedDisk = Timed<Arc<dyn Disk>>;

impl TimedDisk {
    fn wrap<T>(&self, inner: T) -> Timed<T> {
        Timed {
            inner,
            monitor: Arc::clone(&self.monitor),
            clock: self.clock.clone(),
        }
    }
}

impl Disk for TimedDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(self.wrap(self.inner.open(path, mode)?)))
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(self.wrap(self.inner.open_read_only(path)?)))
    }

    fn create_private(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(self.wrap(self.inner.create_private(path)?)))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.inner.create_dir(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>> {
        self.inner.list(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.inner.remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.inner.remove_dir(path)
    }

    fn open_dir(&self, dir: &Path) -> io::Result<Box<dyn DiskDir>> {
        Ok(Box::new(self.wrap(self.inner.open_dir(dir)?)))
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.inner.lock(path)
    }

    fn space(&self, path: &Path) -> Option<(u64, u64)> {
        self.inner.space(path)
    }

    fn usable_space(&self, path: &Path) -> Option<(u64, u64)> {
        self.inner.usable_space(path)
    }
}

impl DiskDir for Timed<Box<dyn DiskDir>> {
    fn sync(&self) -> io::Result<()> {
        self.monitor.time(DiskCall::Sync, || self.inner.sync())
    }
}

impl Timed<Arc<dyn DiskFile>> {
    fn time_read(&self, read: impl FnOnce() -> io::Result<usize>) -> io::Result<usize> {
        // A read from the page cache says nothing about the device.
        if is_cache_only()? {
            return read();
        }
        self.monitor.time_transfer(DiskCall::Read, read)
    }

    /// The kernel dates a write by this node's clock, and retention uses that time for records without a
    /// usable timestamp.
    fn correct_modification_time(&self) {
        if let Some(time) = self.clock.correction()
            && let Err(error) = self.inner.set_modified_at(time)
        {
            tracing::warn!(%error, "cannot correct the modification time of a file");
        }
    }
}

impl DiskFile for Timed<Arc<dyn DiskFile>> {
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize> {
        self.time_read(|| self.inner.read_at(position, bytes_max, into))
    }

    fn read_into(&self, position: u64, into: &mut [u8]) -> io::Result<usize> {
        self.time_read(|| self.inner.read_into(position, into))
    }

    fn write_all_at(&self, position: u64, bytes: &[u8]) -> io::Result<()> {
        let write = || {
            self.inner
                .write_all_at(position, bytes)
                .map(|()| bytes.len())
        };
        self.monitor.time_transfer(DiskCall::Write, write)?;
        self.correct_modification_time();
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.monitor.time(DiskCall::Sync, || self.inner.sync_data())
    }

    fn truncate(&self, bytes: u64) -> io::Result<()> {
        self.inner.truncate(bytes)?;
        self.correct_modification_time();
        Ok(())
    }

    fn bytes(&self) -> io::Result<u64> {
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
        self.inner.evict(bytes);
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        self.inner.descriptor()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use trimaran_clock::{TimeBounds, local_time};
    use trimaran_commit_log::RealDisk;

    use super::*;

    #[test]
    fn writes_are_dated_by_the_clusters_time() {
        let dir = tempfile::tempdir().unwrap();
        let (clock, time) = (
            ClusterClock::unknown(),
            Timestamp(local_time().0 + 86_400_000),
        );
        clock.update(TimeBounds::between(time, time), Duration::ZERO);
        let disk = TimedDisk {
            inner: Arc::new(RealDisk),
            monitor: DiskMonitor::new(dir.path()),
            clock,
        };
        let file = disk.create_private(&dir.path().join("file")).unwrap();
        file.write_all_at(0, b"records").unwrap();
        assert!(file.modified_at().unwrap() >= Some(time));
        file.truncate(1).unwrap();
        assert!(file.modified_at().unwrap() >= Some(time));
    }
}

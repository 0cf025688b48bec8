//! [`ReadOnlyDisk`]: reads what is left on a disk that may be failing, or mounted read-only.

use std::io;
use std::path::Path;
use std::sync::Arc;

use rustix::io::Errno;

use super::{Disk, DiskDir, DiskEntry, DiskFile, OpenMode};

const PAGE_BYTES: usize = 4096;
/// Replaces the bytes of an unreadable page. Zeros could be mistaken for preallocated space.
const UNREADABLE_BYTE: u8 = 0xff;

/// A view of a disk that needs no write access, and rejects every change.
///
/// A page that the device cannot read is returned as invalid bytes, so that the caller finds damage
/// there and can read the rest of the file.
#[derive(Debug)]
pub struct ReadOnlyDisk(Arc<dyn Disk>);

impl ReadOnlyDisk {
    /// Returns a read-only view of `disk`.
    pub fn wrap(disk: Arc<dyn Disk>) -> Arc<dyn Disk> {
        Arc::new(Self(disk))
    }
}

fn reject<T>() -> io::Result<T> {
    Err(io::ErrorKind::ReadOnlyFilesystem.into())
}

impl Disk for ReadOnlyDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        if mode != OpenMode::Existing {
            return reject();
        }
        Ok(Arc::new(ReadOnlyFile(self.0.open_read_only(path)?)))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DiskEntry>> {
        self.0.list(dir)
    }

    fn create_dir(&self, _: &Path) -> io::Result<()> {
        reject()
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        reject()
    }

    fn remove_file(&self, _: &Path) -> io::Result<()> {
        reject()
    }

    fn remove_dir(&self, _: &Path) -> io::Result<()> {
        reject()
    }

    fn open_dir(&self, _: &Path) -> io::Result<Box<dyn DiskDir>> {
        reject()
    }

    fn lock(&self, _: &Path) -> io::Result<Option<Box<dyn Send + Sync>>> {
        reject()
    }
}

#[derive(Debug)]
struct ReadOnlyFile(Arc<dyn DiskFile>);

fn is_device_error(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::IO)
}

impl ReadOnlyFile {
    fn read_pages(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<()> {
        let end = self.bytes()?.min(position.saturating_add(bytes_max as u64));
        let mut at = position;
        while at < end {
            let page_end = (at + 1).next_multiple_of(PAGE_BYTES as u64).min(end);
            let (start, length) = (into.len(), (page_end - at) as usize);
            match self.0.read_at(at, length, into) {
                Err(error) if is_device_error(&error) => {
                    into.truncate(start);
                    into.resize(start + length, UNREADABLE_BYTE);
                }
                read => drop(read?),
            }
            at = page_end;
        }
        Ok(())
    }
}

impl DiskFile for ReadOnlyFile {
    fn read_at(&self, position: u64, bytes_max: usize, into: &mut Vec<u8>) -> io::Result<usize> {
        let start = into.len();
        match self.0.read_at(position, bytes_max, into) {
            Err(error) if is_device_error(&error) => {
                into.truncate(start);
                self.read_pages(position, bytes_max, into)?;
                Ok(into.len() - start)
            }
            read => read,
        }
    }

    fn bytes(&self) -> io::Result<u64> {
        self.0.bytes()
    }

    fn write_all_at(&self, _: u64, _: &[u8]) -> io::Result<()> {
        reject()
    }

    fn sync_data(&self) -> io::Result<()> {
        reject()
    }

    fn truncate(&self, _: u64) -> io::Result<()> {
        reject()
    }

    fn drop_page_cache(&self) {
        self.0.drop_page_cache();
    }
}

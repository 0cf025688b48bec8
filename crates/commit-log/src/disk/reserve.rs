//! [`Reserve`]: disk space set aside so that checkpoints can be written on a full disk.
//!
//! Retention persists the new log start offset before it deletes a file, truncation lowers the
//! checkpoints first, and a clean shutdown writes a marker. On a full disk these writes would all
//! fail, and space could never be freed. Each log directory therefore has a file,
//! [`RESERVED_SPACE`], that releases a few blocks at a time when such a write fails. The write is
//! then retried, and the reserve immediately reclaims the space that the write freed.
//!
//! * The file's length and content do not matter, so it is valid even after a power failure.
//! * Writes that can wait for free space, such as the high watermark checkpoint, do not use the
//!   reserve.
//! * Growing the reserve never fails a write: it takes the space that is free and stops.
//!
//! The file is truncated rather than deleted, so that concurrent appends find almost no free space
//! to take in the meantime.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::disk::change_error::ChangeError;
use crate::disk::{Disk, DiskFile, OpenMode, is_full};

/// The name of the reserve file in the log directory.
pub(crate) const RESERVED_SPACE: &str = "reserved-space";

/// The default reserve per log directory, in bytes. It fits a second copy of the largest checkpoint
/// for 10,000 partitions with topic names of 180 characters (207 bytes per line).
pub const RESERVE_BYTES_DEFAULT: u64 = 2 * 1024 * 1024;

/// The typical file system block size. With larger blocks, a write needs more retries.
const BLOCK_BYTES: u64 = 4096;

/// Extra blocks released for each write, because the directory entry and the file's metadata may
/// also need blocks.
const EXTRA_BLOCKS: u64 = 4;

/// The size of each write when the reserve grows.
const CHUNK_BYTES: usize = 64 * 1024;

/// The reserved space of one log directory. It is empty until it is filled.
#[derive(Debug)]
pub struct Reserve {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// Serialises use of the reserve, so that one caller does not reclaim the space that another
    /// has just released.
    lock: Mutex<()>,
}

/// An error type that can indicate a full disk.
pub(crate) trait WriteError: From<io::Error> {
    /// Returns whether freeing disk space would help.
    fn is_full(&self) -> bool;

    /// Wraps a failed sync, which is fatal whatever its error code (ADR 0004).
    fn sync_failed(error: io::Error) -> Self;
}

impl WriteError for io::Error {
    fn is_full(&self) -> bool {
        is_full(self)
    }

    fn sync_failed(error: io::Error) -> Self {
        Self::other(error)
    }
}

impl WriteError for ChangeError {
    fn is_full(&self) -> bool {
        matches!(self, Self::Io(error) if is_full(error))
    }

    fn sync_failed(error: io::Error) -> Self {
        Self::SyncFailed(error)
    }
}

impl Reserve {
    /// Creates the reserve for `logs_dir`, reusing any file left by an earlier process.
    pub(crate) fn new(disk: Arc<dyn Disk>, logs_dir: &Path) -> Self {
        Self {
            disk,
            path: logs_dir.join(RESERVED_SPACE),
            lock: Mutex::new(()),
        }
    }

    /// Returns the path of the reserve file.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Resizes the reserve to `bytes`, as far as free space allows, and returns its new size.
    pub(crate) fn fill(&self, bytes: u64) -> io::Result<u64> {
        let _guard = self.lock.lock();
        let file = match self.disk.open(&self.path, OpenMode::OrCreate) {
            Err(error) if is_full(&error) => return Ok(0),
            opened => opened?,
        };
        let initial_bytes = file.bytes()?;
        if initial_bytes >= bytes {
            if initial_bytes > bytes {
                // A crash during a free space probe left the file too large.
                file.truncate(bytes)?;
            }
            return Ok(bytes);
        }
        // No sync is needed: after a crash the file is simply grown again.
        grow(file.as_ref(), initial_bytes, bytes)?;
        file.bytes()
    }

    /// Probes whether `bytes` are free in addition to the reserve, by allocating and then releasing
    /// them. Concurrent writes may see a full disk during the probe.
    pub(crate) fn probe_free_space(&self, bytes: u64) -> io::Result<bool> {
        let _guard = self.lock.lock();
        let file = self.disk.open(&self.path, OpenMode::OrCreate)?;
        let initial_bytes = file.bytes()?;
        let target_bytes = initial_bytes.saturating_add(bytes);
        grow(file.as_ref(), initial_bytes, target_bytes)?;
        let has_space = file.bytes()? >= target_bytes;
        file.truncate(initial_bytes)?;
        Ok(has_space)
    }

    /// Runs `write`, which writes about `bytes`. While the disk is full, releases reserved blocks
    /// and retries, until the write succeeds or the reserve is exhausted. `write` must be safe to
    /// retry after a partial failure.
    ///
    /// # Errors
    /// Returns the error of the last attempt, or an error from resizing the reserve.
    pub(crate) fn with_reserve<T, E: WriteError>(
        &self,
        bytes: usize,
        mut write: impl FnMut() -> Result<T, E>,
    ) -> Result<T, E> {
        match write() {
            Err(error) if error.is_full() => self.retry_with_reserve(bytes as u64, error, write),
            result => result,
        }
    }

    fn retry_with_reserve<T, E: WriteError>(
        &self,
        bytes: u64,
        first_error: E,
        mut write: impl FnMut() -> Result<T, E>,
    ) -> Result<T, E> {
        let _guard = self.lock.lock();
        let Ok(file) = self.disk.open(&self.path, OpenMode::Existing) else {
            return Err(first_error);
        };
        let initial_bytes = file.bytes()?;
        let step = (bytes.div_ceil(BLOCK_BYTES) + EXTRA_BLOCKS) * BLOCK_BYTES;
        let (mut remaining, mut result) = (initial_bytes, Err(first_error));
        while remaining > 0 && matches!(&result, Err(error) if error.is_full()) {
            remaining = remaining.saturating_sub(step);
            file.truncate(remaining)?;
            // Some file systems free blocks only after the truncation is synced.
            file.sync_data().map_err(E::sync_failed)?;
            result = write();
        }
        tracing::info!(
            file = %self.path.display(), initial_bytes, given_up = initial_bytes - remaining,
            "the disk is full: a checkpoint was written to reserved space; shorten retention or delete \
             records"
        );
        // Reclaim the space even if the disk stayed full, so that other writers cannot take it. Any
        // other error returns at once.
        if matches!(&result, Err(error) if !error.is_full()) {
            return result;
        }
        grow(file.as_ref(), remaining, initial_bytes)?;
        result
    }
}

/// Grows a file from `from` to `bytes`, stopping early if the disk is full.
fn grow(file: &dyn DiskFile, from: u64, bytes: u64) -> io::Result<()> {
    let mut at = from;
    let mut piece = Vec::with_capacity(CHUNK_BYTES);
    while at < bytes {
        let remaining = usize::try_from(bytes - at).unwrap_or(usize::MAX);
        noise(at, remaining.min(CHUNK_BYTES), &mut piece);
        match file.write_all_at(at, &piece) {
            Err(error) if is_full(&error) => return Ok(()),
            written => written?,
        }
        at += piece.len() as u64;
    }
    Ok(())
}

/// Generates incompressible bytes (splitmix64 of the file position).
fn noise(at: u64, bytes: usize, into: &mut Vec<u8>) {
    into.clear();
    for position in (at..).step_by(8).take(bytes.div_ceil(8)) {
        let mut mixed = position.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        into.extend_from_slice(&(mixed ^ (mixed >> 31)).to_be_bytes());
    }
    into.truncate(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    fn full() -> io::Error {
        io::Error::from_raw_os_error(28)
    }

    fn reserve(bytes: u64) -> (tempfile::TempDir, Reserve) {
        let dir = tempfile::tempdir().unwrap();
        let reserve = Reserve::new(Arc::new(RealDisk), dir.path());
        assert_eq!(reserve.fill(bytes).unwrap(), bytes);
        (dir, reserve)
    }

    fn file_size(reserve: &Reserve) -> u64 {
        std::fs::metadata(&reserve.path).unwrap().len()
    }

    #[test]
    fn successful_write_does_not_use_the_reserve() {
        let dir = tempfile::tempdir().unwrap();
        let reserve = Reserve::new(Arc::new(RealDisk), dir.path());
        assert_eq!(reserve.with_reserve(9, || io::Result::Ok(7)).unwrap(), 7);
        assert!(!reserve.path.exists());
        // A write on a full disk does not create the reserve file either.
        let error = reserve
            .with_reserve(9, || Err::<(), _>(full()))
            .unwrap_err();
        assert!(is_full(&error) && !reserve.path.exists());
    }

    #[test]
    fn blocks_are_released_until_the_write_succeeds_and_then_reclaimed() {
        let (_dir, reserve) = reserve(100_000);
        let mut sizes = Vec::new();
        let result = reserve.with_reserve(5000, || {
            sizes.push(file_size(&reserve));
            if sizes.len() < 4 { Err(full()) } else { Ok(()) }
        });
        result.unwrap();
        assert_eq!(sizes, [100_000, 75_424, 50_848, 26_272]);
        assert_eq!(file_size(&reserve), 100_000);
    }

    #[test]
    fn retries_stop_when_the_reserve_is_exhausted() {
        let (_dir, reserve) = reserve(50_000);
        let mut tries = 0;
        let error = reserve
            .with_reserve(5000, || {
                tries += 1;
                Err::<(), _>(full())
            })
            .unwrap_err();
        assert!(is_full(&error));
        assert_eq!((tries, file_size(&reserve)), (4, 50_000));
    }

    #[test]
    fn other_errors_are_not_retried() {
        let (_dir, reserve) = reserve(50_000);
        let mut errors = vec![io::Error::from_raw_os_error(5), full()];
        let error = reserve.with_reserve(1, || Err::<(), _>(errors.pop().unwrap()));
        assert_eq!(error.unwrap_err().raw_os_error(), Some(5));
        assert!(errors.is_empty());
        // Freeing space does not help with EMFILE or EFBIG.
        for errno in [24, 27] {
            let mut tries = 0;
            let result = reserve.with_reserve(1, || {
                tries += 1;
                Err::<(), _>(io::Error::from_raw_os_error(errno))
            });
            assert_eq!(result.unwrap_err().raw_os_error(), Some(errno));
            assert_eq!(tries, 1);
        }
    }

    #[test]
    fn free_space_probe_restores_the_reserve_size() {
        let (_dir, reserve) = reserve(5000);
        assert!(reserve.probe_free_space(300_000).unwrap());
        assert_eq!(file_size(&reserve), 5000);
    }

    #[test]
    fn fill_resizes_the_reserve_with_incompressible_data() {
        let (_dir, reserve) = reserve(170_001);
        assert_eq!(reserve.fill(170_001).unwrap(), 170_001);
        assert_eq!(reserve.fill(70_001).unwrap(), 70_001);
        assert_eq!(reserve.fill(140_000).unwrap(), 140_000);
        let content = std::fs::read(&reserve.path).unwrap();
        let zeros = content.chunks(4096).filter(|it| it.iter().all(|b| *b == 0));
        assert_eq!((content.len(), zeros.count()), (140_000, 0));
    }
}

//! Non-blocking reads, for threads that must not wait for the device.
//!
//! The mode is thread-local rather than a parameter, because a lookup passes through many calls. A
//! lookup also treats an unreadable index as corrupt and falls back to scanning the segment. A
//! cache miss is therefore recorded separately from the error, and it makes all remaining reads of
//! the lookup fail.

use std::cell::Cell;
use std::io;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BlockingMode {
    Allowed,
    Forbidden,
    /// Blocking is forbidden, and a read has missed the page cache.
    CacheMiss,
}

thread_local! {
    static BLOCKING_MODE: Cell<BlockingMode> = const { Cell::new(BlockingMode::Allowed) };
}

/// Allows blocking again when dropped. This must also happen on a panic, because a runtime thread
/// goes on to run other tasks.
struct ResetModeGuard;

impl Drop for ResetModeGuard {
    fn drop(&mut self) {
        BLOCKING_MODE.set(BlockingMode::Allowed);
    }
}

/// Runs `read` without blocking on the device. Returns its result if all the data was in memory,
/// including the page cache, and `None` if the thread would have had to wait. A file system that
/// cannot report what is cached always counts as a cache miss.
pub fn without_blocking<T>(read: impl FnOnce() -> T) -> Option<T> {
    BLOCKING_MODE.set(BlockingMode::Forbidden);
    let _guard = ResetModeGuard;
    let result = read();
    (BLOCKING_MODE.get() == BlockingMode::Forbidden).then_some(result)
}

/// Checks that this thread may block. A [`super::Disk`] calls this before it waits for its device.
///
/// # Errors
/// Returns `WouldBlock` inside [`without_blocking`].
pub fn check_blocking_allowed() -> io::Result<()> {
    if BLOCKING_MODE.get() == BlockingMode::Allowed {
        return Ok(());
    }
    BLOCKING_MODE.set(BlockingMode::CacheMiss);
    Err(io::ErrorKind::WouldBlock.into())
}

/// Returns whether reads are restricted to cached data.
///
/// # Errors
/// Returns `WouldBlock` after an earlier cache miss, because the result of the lookup will be
/// discarded anyway.
pub fn is_cache_only() -> io::Result<bool> {
    match BLOCKING_MODE.get() {
        BlockingMode::Allowed => Ok(false),
        BlockingMode::Forbidden => Ok(true),
        BlockingMode::CacheMiss => Err(io::ErrorKind::WouldBlock.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Disk as _, OpenMode, RealDisk};

    #[test]
    fn non_blocking_mode_reads_only_cached_data() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let file = RealDisk.open(&path, OpenMode::Empty).unwrap();
        let content: Vec<u8> = (0..=250).cycle().take(200_000).collect();
        file.write_all_at(0, &content).unwrap();
        let read = |from: usize, bytes_max| {
            let mut bytes = vec![7];
            let bytes_read = file.read_at(from as u64, bytes_max, &mut bytes)?;
            io::Result::Ok((bytes_read, bytes))
        };
        for (from, to) in [
            (0, 200_000),
            (1_000, 150_000),
            (199_990, 300_000),
            (200_000, 200_008),
        ] {
            let expected = &content[from..to.min(content.len())];
            let (bytes_read, bytes) = without_blocking(|| read(from, to - from)).unwrap().unwrap();
            assert_eq!((bytes_read, &bytes[1..]), (expected.len(), expected));
        }
        file.sync_data().unwrap();
        file.drop_page_cache();
        // Not every file system honours the request to drop cached pages.
        let result = without_blocking(|| read(0, 200_000).ok());
        assert!(result.is_none_or(|result| result.unwrap().1[1..] == content));
        assert_eq!(read(0, 200_000).unwrap().1[1..], content);
        assert!(without_blocking(|| RealDisk.open(&path, OpenMode::Existing).is_ok()).is_none());
        RealDisk.open(&path, OpenMode::Existing).unwrap();
    }

    #[test]
    fn read_into_a_buffer_stops_only_at_the_end_of_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = RealDisk
            .open(&dir.path().join("file"), OpenMode::Empty)
            .unwrap();
        let content: Vec<u8> = (0..=250).cycle().take(200_000).collect();
        file.write_all_at(0, &content).unwrap();
        for (from, to) in [(3, 150_000), (199_990, 300_000), (200_000, 200_008)] {
            let read = || {
                let mut buffer = vec![255; to - from];
                let bytes = file.read_into(from as u64, &mut buffer).unwrap();
                buffer[..bytes] == content[from..to.min(content.len())]
            };
            assert_eq!(without_blocking(read), Some(true), "{from}");
            assert!(read(), "{from}");
        }
    }

    #[test]
    fn blocking_is_allowed_again_after_a_panic() {
        let result = std::panic::catch_unwind(|| without_blocking(|| panic!("on purpose")));
        assert!(result.is_err());
        check_blocking_allowed().unwrap();
    }
}

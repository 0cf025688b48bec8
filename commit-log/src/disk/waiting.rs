//! Reads on a thread that must not wait for a device.
//!
//! Whether it may is known to the thread and not told in every call. A lookup goes through many calls, and takes
//! an index that it cannot read for a damaged one, which costs a walk over the segment. So what was not in memory
//! is noted beside the errors, and ends the rest of the lookup, too.

use std::cell::Cell;
use std::io;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Waiting {
    Allowed,
    Refused,
    /// Something was not in memory.
    Missed,
}

thread_local! {
    static WAITING: Cell<Waiting> = const { Cell::new(Waiting::Allowed) };
}

/// Also after a panic: a runtime's thread goes on with others' work.
struct AllowedAtEnd;

impl Drop for AllowedAtEnd {
    fn drop(&mut self) {
        WAITING.set(Waiting::Allowed);
    }
}

/// What `read` gives when all that it needs is in memory, the page cache included; `None` when this thread would
/// have had to wait for a device. A file system that cannot tell counts as having nothing in memory.
pub fn without_waiting<T>(read: impl FnOnce() -> T) -> Option<T> {
    WAITING.set(Waiting::Refused);
    let _end = AllowedAtEnd;
    let found = read();
    (WAITING.get() == Waiting::Refused).then_some(found)
}

/// To be asked by a [`super::Disk`] before it waits for its device.
///
/// # Errors
/// `WouldBlock`: the thread is in [`without_waiting`].
pub fn may_wait() -> io::Result<()> {
    if WAITING.get() == Waiting::Allowed {
        return Ok(());
    }
    WAITING.set(Waiting::Missed);
    Err(io::ErrorKind::WouldBlock.into())
}

/// Whether only what is in memory may be read.
///
/// # Errors
/// `WouldBlock`: something was not, and whatever else is found counts for nothing.
pub(super) fn only_memory() -> io::Result<bool> {
    match WAITING.get() {
        Waiting::Allowed => Ok(false),
        Waiting::Refused => Ok(true),
        Waiting::Missed => Err(io::ErrorKind::WouldBlock.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Disk as _, OpenHow, RealDisk};

    #[test]
    fn what_is_in_memory_is_read_and_nothing_is_waited_for() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        let file = RealDisk.open(&path, OpenHow::Empty).unwrap();
        let content: Vec<u8> = (0..=250).cycle().take(200_000).collect();
        file.write_all_at(0, &content).unwrap();
        let read = |from: usize, bytes_max| {
            let mut bytes = vec![7];
            let got = file.read_at(from as u64, bytes_max, &mut bytes)?;
            io::Result::Ok((got, bytes))
        };
        for (from, to) in [
            (0, 200_000),
            (1_000, 150_000),
            (199_990, 300_000),
            (200_000, 200_008),
        ] {
            let expected = &content[from..to.min(content.len())];
            let (got, bytes) = without_waiting(|| read(from, to - from)).unwrap().unwrap();
            assert_eq!((got, &bytes[1..]), (expected.len(), expected));
        }
        file.sync_data().unwrap();
        file.forget_cached();
        // A wish, which not every file system grants.
        let found = without_waiting(|| read(0, 200_000).ok());
        assert!(found.is_none_or(|found| found.unwrap().1[1..] == content));
        assert_eq!(read(0, 200_000).unwrap().1[1..], content);
        assert!(without_waiting(|| RealDisk.open(&path, OpenHow::Existing).is_ok()).is_none());
        RealDisk.open(&path, OpenHow::Existing).unwrap();
    }

    #[test]
    fn a_thread_may_wait_again_after_a_panic() {
        let broken = std::panic::catch_unwind(|| without_waiting(|| panic!("on purpose")));
        assert!(broken.is_err());
        may_wait().unwrap();
    }
}

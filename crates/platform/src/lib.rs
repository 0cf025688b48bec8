//! The system calls that only Linux has, and what replaces each of them elsewhere.
//!
//! A fallback also applies if Linux rejects the call, as an emulator or a seccomp filter may, and
//! `TRIMARAN_PORTABLE_CALLS=1` selects all of them.

#![cfg_attr(
    not(target_os = "linux"),
    allow(unused_variables, reason = "some fallbacks do nothing")
)]

use std::io;
use std::num::NonZeroU64;
use std::os::fd::BorrowedFd;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use rustix::io::Errno;

/// The size of each read and write that replace `sendfile`.
const COPY_BYTES: usize = 64 * 1024;

/// Returns the result of a Linux call, or `None` if its fallback applies.
#[cfg(target_os = "linux")]
fn attempt<T>(call: impl FnOnce() -> Result<T, Errno>) -> Option<Result<T, Errno>> {
    static IS_PORTABLE: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| {
        std::env::var_os("TRIMARAN_PORTABLE_CALLS").is_some_and(|value| value == "1")
    });
    if *IS_PORTABLE {
        return None;
    }
    Some(call()).filter(|result| !matches!(result, Err(Errno::NOSYS | Errno::PERM)))
}

/// Reads from the page cache, without waiting for the device.
///
/// # Errors
/// Fails with `AGAIN` if the first byte is not cached, and with `OPNOTSUPP` if the system cannot tell.
pub fn read_cached(file: BorrowedFd<'_>, position: u64, buffer: &mut [u8]) -> Result<usize, Errno> {
    #[cfg(target_os = "linux")]
    if let Some(result) = attempt(|| {
        let buffers = &mut [io::IoSliceMut::new(buffer)];
        rustix::io::preadv2(file, buffers, position, rustix::io::ReadWriteFlags::NOWAIT)
    }) {
        return result;
    }
    Err(Errno::OPNOTSUPP)
}

/// Returns whether the file is known to be on tmpfs, which its support for seals shows. Unlike `statfs`,
/// this never waits for a device.
pub fn is_in_memory(file: BorrowedFd<'_>) -> bool {
    #[cfg(target_os = "linux")]
    if let Some(seals) = attempt(|| rustix::fs::fcntl_get_seals(file)) {
        return seals.is_ok();
    }
    false
}

/// Advises the system to drop `bytes` from `position` on, or the rest of the file, from the page cache.
pub fn evict(file: BorrowedFd<'_>, position: u64, bytes: Option<NonZeroU64>) {
    #[cfg(target_os = "linux")]
    attempt(|| rustix::fs::fadvise(file, position, bytes, rustix::fs::Advice::DontNeed));
}

/// Sends `bytes` of a file to a socket, and advances `position`. It returns a smaller count only if the
/// socket is full or the file ends.
///
/// # Errors
/// Fails like a read of the file or a write to the socket. `position` then still covers what was sent.
pub fn send_file(
    socket: BorrowedFd<'_>,
    file: BorrowedFd<'_>,
    position: &mut u64,
    bytes: usize,
) -> Result<usize, Errno> {
    #[cfg(target_os = "linux")]
    if let Some(result) = attempt(|| rustix::fs::sendfile(socket, file, Some(position), bytes)) {
        return result;
    }
    copy_file(socket, file, position, bytes)
}

fn copy_file(
    socket: BorrowedFd<'_>,
    file: BorrowedFd<'_>,
    position: &mut u64,
    bytes: usize,
) -> Result<usize, Errno> {
    let mut buffer = vec![0; COPY_BYTES];
    let mut sent = 0;
    while sent < bytes {
        let chunk = &mut buffer[..COPY_BYTES.min(bytes - sent)];
        let read = rustix::io::pread(file, &mut *chunk, *position)?;
        if read == 0 {
            break;
        }
        let written = rustix::io::write(socket, &chunk[..read])?;
        *position += written as u64;
        sent += written;
    }
    Ok(sent)
}

/// Keeps this process from using transparent huge pages, if the system has them.
pub fn disable_huge_pages() {
    #[cfg(target_os = "linux")]
    attempt(|| rustix::thread::disable_transparent_huge_pages(true));
}

/// Sets the name that `top` and `pgrep` show instead of the executable's. Call it on the main thread.
pub fn set_process_name(name: &str) {
    #[cfg(target_os = "linux")]
    attempt(|| rustix::thread::set_name(&std::ffi::CString::new(name).unwrap_or_default()));
}

/// Returns a path at which this process can execute its own program. On Linux, that works even after the
/// file was replaced.
///
/// # Errors
/// Fails if the system does not know the path.
pub fn own_executable() -> io::Result<PathBuf> {
    let path = std::env::current_exe()?;
    if cfg!(target_os = "linux") && !path.exists() {
        return Ok(PathBuf::from("/proc/self/exe"));
    }
    Ok(path)
}

/// Arranges that this process is killed when the thread that started it ends, also after an `exec`.
///
/// The process must lead its own process group, and its standard input must be a pipe that the parent holds.
///
/// # Errors
/// Fails if the system rejects the request, or cannot start a shell.
pub fn exit_with_parent() -> io::Result<()> {
    use rustix::process;

    #[cfg(target_os = "linux")]
    if let Some(result) =
        attempt(|| process::set_parent_process_death_signal(Some(process::Signal::KILL)))
    {
        return Ok(result?);
    }
    if process::getpgrp() != process::getpid() {
        return Err(io::Error::other("the process does not lead its group"));
    }
    // The shell belongs to the group, so no other process can have taken the group's id.
    Command::new("/bin/sh")
        .args(["-c", "read -r line; kill -s KILL 0"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map(drop)
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::os::fd::AsFd as _;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn only_a_missing_or_forbidden_call_selects_the_fallback() {
        assert_eq!(attempt::<()>(|| Err(Errno::NOSYS)), None);
        assert_eq!(attempt::<()>(|| Err(Errno::PERM)), None);
        assert_eq!(attempt::<()>(|| Err(Errno::IO)), Some(Err(Errno::IO)));
    }

    #[test]
    fn copy_continues_after_a_full_socket() {
        let contents: Vec<u8> = (0..=250).cycle().take(3_000_000).collect();
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&contents).unwrap();
        let (sender, mut receiver) = UnixStream::pair().unwrap();
        sender.set_nonblocking(true).unwrap();
        receiver.set_nonblocking(true).unwrap();
        let end = contents.len() - 9;
        let mut position = 7;
        let mut received = Vec::new();
        while position < end as u64 {
            let remaining = end - position as usize;
            let result = copy_file(sender.as_fd(), file.as_fd(), &mut position, remaining);
            assert!(result == Ok(remaining) || result == Err(Errno::AGAIN));
            receiver.read_to_end(&mut received).unwrap_err();
        }
        assert!(received == contents[7..end]);
    }
}

//! Classifies I/O errors, for example into temporary resource exhaustion and lost files.

use std::io;

use rustix::io::Errno;

/// Converts a `NotFound` error to `Ok(None)`.
pub(crate) fn ignore_not_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Returns whether the error is a possibly temporary shortage of disk space, quota or file
/// descriptors.
pub fn is_exhausted(error: &io::Error) -> bool {
    const EXHAUSTED: [Errno; 5] = [
        Errno::NOSPC,
        Errno::DQUOT,
        Errno::FBIG,
        Errno::MFILE,
        Errno::NFILE,
    ];
    Errno::from_io_error(error).is_some_and(|errno| EXHAUSTED.contains(&errno))
        || error.kind() == io::ErrorKind::StorageFull
}

/// Returns whether freeing disk space would help. This excludes a shortage of file descriptors and
/// the file size limit.
pub(crate) fn is_full(error: &io::Error) -> bool {
    Errno::from_io_error(error).is_some_and(|errno| matches!(errno, Errno::NOSPC | Errno::DQUOT))
        || error.kind() == io::ErrorKind::StorageFull
}

/// Returns whether the process or the system has reached its limit of open files.
pub(crate) fn is_out_of_descriptors(error: &io::Error) -> bool {
    Errno::from_io_error(error).is_some_and(|errno| errno == Errno::MFILE || errno == Errno::NFILE)
}

/// Returns whether a log file is missing or cannot be read from the device. Other files in the
/// directory are not affected.
pub fn is_unreadable(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::IO) || error.kind() == io::ErrorKind::NotFound
}

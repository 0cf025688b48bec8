//! Atomic replacement of small files: write a temporary file, sync it, rename it and sync the
//! directory.

use std::io;
use std::path::{Path, PathBuf};

use crate::disk::change_error::{ChangeError, sync_data, sync_entries};
use crate::disk::{Disk, OpenMode};

/// The suffix of a temporary file. Such a file remains if the process dies while writing it.
pub(crate) const TEMPORARY_SUFFIX: &str = ".tmp";

/// Appends `suffix` to the file name.
pub(crate) fn suffixed(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// Maximum size of a file that is read as text, in bytes. A checkpoint of 100,000 partitions fits.
const SMALL_FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Replaces the file at `path` durably.
///
/// # Errors
/// After [`ChangeError::Io`] the old file is intact. After [`ChangeError::SyncFailed`] either
/// version may be on disk.
pub(crate) fn replace(disk: &dyn Disk, path: &Path, content: &[u8]) -> Result<(), ChangeError> {
    let temporary = suffixed(path, TEMPORARY_SUFFIX);
    let temporary = temporary.as_path();
    let parent_dir = disk.open_dir(path.parent().unwrap_or_else(|| Path::new(".")))?;
    let file = disk.open(temporary, OpenMode::Empty)?;
    file.write_all_at(0, content)?;
    sync_data(file.as_ref())?;
    disk.rename(temporary, path)?;
    sync_entries(parent_dir.as_ref())
}

/// Reads a file as text. Returns `None` if it does not exist, and an empty string if it is not a
/// small text file.
pub(crate) fn read_text(disk: &dyn Disk, path: &Path) -> io::Result<Option<String>> {
    match read_text_strict(disk, path) {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(Some(String::new())),
        read => read,
    }
}

/// Reads a file as text. Returns `None` if it does not exist.
///
/// # Errors
/// Returns [`io::ErrorKind::InvalidData`] if it is not a small text file, which does not indicate a
/// disk failure. Other errors are I/O errors.
pub(crate) fn read_text_strict(disk: &dyn Disk, path: &Path) -> io::Result<Option<String>> {
    let file = match disk.open(path, OpenMode::Existing) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::IsADirectory => {
            return Err(io::Error::new(io::ErrorKind::InvalidData, error));
        }
        Err(error) => return Err(error),
    };
    let bytes = file.bytes()?;
    if bytes > SMALL_FILE_BYTES_MAX {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("the file is too large: {bytes} bytes"),
        ));
    }
    let mut content = Vec::new();
    file.read_at(
        0,
        usize::try_from(bytes).unwrap_or(usize::MAX),
        &mut content,
    )?;
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    String::from_utf8(content).map(Some).map_err(invalid)
}

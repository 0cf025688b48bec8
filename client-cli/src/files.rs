//! Reads and writes the small files that hold settings, certificates and secrets.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use crate::failure::{Failure, Result};

/// The largest value that is read, in bytes. It fits the CA bundle of an operating system.
const VALUE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Who may read a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Readers {
    /// Mode 0600, for files with a secret.
    Owner,
    /// Mode 0644.
    Everyone,
}

/// Returns the text of a file, without the line break at its end.
pub(crate) fn read_value(path: &Path) -> Result<String> {
    File::open(path)
        .and_then(read_value_from)
        .map_err(|error| Failure::failed(format!("cannot read {}: {error}", path.display())))
}

/// Returns the text of `input`, without the line break at its end.
pub(crate) fn read_value_from(input: impl Read) -> io::Result<String> {
    let mut text = String::new();
    input.take(VALUE_BYTES_MAX + 1).read_to_string(&mut text)?;
    if text.len() as u64 > VALUE_BYTES_MAX {
        return Err(io::Error::other("it is larger than 4 MiB"));
    }
    text.truncate(text.trim_end_matches(['\r', '\n']).len());
    Ok(text)
}

/// Creates or replaces a file atomically, so that a reader sees either the old or the new text.
pub(crate) fn replace(path: &Path, text: &str, readers: Readers) -> Result {
    let temporary = temporary_path(path);
    let written =
        write_new(&temporary, text.as_bytes(), readers).and_then(|()| fs::rename(&temporary, path));
    if written.is_err() {
        // The temporary file may not have been created.
        let _ = fs::remove_file(&temporary);
    }
    written.map_err(|error| write_failure(path, &error))
}

/// Creates a file, and fails if it exists.
pub(crate) fn create(path: &Path, text: &str, readers: Readers) -> Result {
    create_binary(path, text.as_bytes(), readers)
}

/// Creates a file that need not hold text, and fails if it exists.
pub(crate) fn create_binary(path: &Path, bytes: &[u8], readers: Readers) -> Result {
    write_new(path, bytes, readers).map_err(|error| write_failure(path, &error))
}

/// Writes to `path`, which may be a pipe. Only its owner can read a new file.
pub(crate) fn overwrite_privately(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(path)?.write_all(bytes)
}

fn write_new(path: &Path, bytes: &[u8], readers: Readers) -> io::Result<()> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    let mode = match readers {
        Readers::Owner => 0o600,
        Readers::Everyone => 0o644,
    };
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(mode).open(path)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    // A truncated file could be taken for a complete one.
    written.inspect_err(|_| drop(fs::remove_file(path)))
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(format!(".{:08x}.new", rand::random::<u32>()));
    temporary.into()
}

fn write_failure(path: &Path, error: &io::Error) -> Failure {
    Failure::failed(format!("cannot write {}: {error}", path.display()))
}

/// Returns the absolute form of `path`, without resolving symbolic links.
pub(crate) fn absolute(path: &Path) -> Result<PathBuf> {
    std::path::absolute(path)
        .map_err(|error| Failure::failed(format!("{}: {error}", path.display())))
}

/// Returns the permission bits of a file.
#[cfg(test)]
pub(crate) fn mode(path: &Path) -> u32 {
    use std::os::unix::fs::PermissionsExt as _;
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacing_a_file_applies_the_mode_and_leaves_no_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        create(&path, "old", Readers::Everyone).unwrap();
        assert!(create(&path, "other", Readers::Owner).is_err());
        assert_eq!(read_value(&path).unwrap(), "old");
        replace(&path, " new \n", Readers::Owner).unwrap();
        assert_eq!(read_value(&path).unwrap(), " new ");
        assert_eq!(mode(&path), 0o600);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn endless_input_is_rejected() {
        let error = read_value_from(io::repeat(b'x')).unwrap_err();
        assert_eq!(error.to_string(), "it is larger than 4 MiB");
    }
}

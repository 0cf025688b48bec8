//! Writes and detects the zero-filled region after a file's data.

use std::io;

use crate::disk::DiskFile;

const CHUNK_BYTES: usize = 64 * 1024;
const WINDOW_BYTES: usize = 1024 * 1024;

static ZERO_CHUNK: [u8; CHUNK_BYTES] = [0; CHUNK_BYTES];

/// Fills the range `from..end` of a file with zeros.
///
/// # Errors
/// Returns the I/O error. Any part of the range may have been written.
pub(crate) fn write(file: &dyn DiskFile, from: u64, end: u64) -> io::Result<()> {
    let mut at = from;
    while at < end {
        let remaining = usize::try_from(end - at).unwrap_or(usize::MAX);
        let chunk = &ZERO_CHUNK[..remaining.min(CHUNK_BYTES)];
        file.write_all_at(at, chunk)?;
        at += chunk.len() as u64;
    }
    Ok(())
}

/// Returns whether the range `from..end` contains only zeros. The range may extend past the end of
/// the file.
pub(crate) fn is_zeroed(file: &dyn DiskFile, from: u64, end: u64) -> io::Result<bool> {
    let mut at = from;
    let mut window = Vec::new();
    while at < end {
        window.clear();
        let remaining = usize::try_from(end - at).unwrap_or(usize::MAX);
        let bytes_read = file.read_at(at, remaining.min(WINDOW_BYTES), &mut window)?;
        if window.iter().any(|byte| *byte != 0) {
            return Ok(false);
        }
        if bytes_read == 0 {
            break;
        }
        at += bytes_read as u64;
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Disk, OpenMode, RealDisk};

    #[test]
    fn is_zeroed_detects_non_zero_bytes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let file = RealDisk.open(&path, OpenMode::Empty).unwrap();
        assert!(is_zeroed(file.as_ref(), 0, 0).unwrap());
        file.write_all_at(0, b"data\0\0").unwrap();
        let end = 2 * WINDOW_BYTES as u64 + 77;
        write(file.as_ref(), 6, end).unwrap();
        assert_eq!(file.bytes().unwrap(), end);
        assert!(!is_zeroed(file.as_ref(), 3, end).unwrap());
        assert!(is_zeroed(file.as_ref(), 4, end + 10).unwrap());
        let at = WINDOW_BYTES as u64 + 9;
        file.write_all_at(at, b"x").unwrap();
        assert!(is_zeroed(file.as_ref(), 4, at).unwrap());
        assert!(!is_zeroed(file.as_ref(), 4, at + 1).unwrap());
        assert!(is_zeroed(file.as_ref(), at + 1, end).unwrap());
    }
}

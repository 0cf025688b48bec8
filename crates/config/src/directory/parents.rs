//! Makes the path to a new data directory durable.

use std::io::{self, ErrorKind};
use std::path::Path;

/// Calls `sync` for every directory above `directory`, so that a power cut cannot remove a new
/// data directory together with the synced files in it.
///
/// A parent that this process may not read, or whose file system has no sync, is skipped.
///
/// # Errors
/// Returns any other error of `sync`.
pub fn sync_parents(
    directory: &Path,
    mut sync: impl FnMut(&Path) -> io::Result<()>,
) -> io::Result<()> {
    for parent in std::path::absolute(directory)?.ancestors().skip(1) {
        sync(parent).or_else(|error| match error.kind() {
            ErrorKind::PermissionDenied
            | ErrorKind::InvalidInput
            | ErrorKind::ReadOnlyFilesystem
            | ErrorKind::Unsupported => Ok(()),
            _ => Err(error),
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parents_of_a_relative_path_are_synced_even_if_one_is_unreadable() {
        let mut synced = Vec::new();
        let sync = |parent: &Path| {
            synced.push(parent.to_owned());
            Err(ErrorKind::PermissionDenied.into())
        };
        sync_parents(Path::new("data"), sync).unwrap();
        let current = std::env::current_dir().unwrap();
        assert_eq!(synced, current.ancestors().collect::<Vec<_>>());
    }

    #[test]
    fn failed_sync_is_reported() {
        let result = sync_parents(Path::new("/data"), |_| Err(ErrorKind::StorageFull.into()));
        assert_eq!(result.unwrap_err().kind(), ErrorKind::StorageFull);
    }
}

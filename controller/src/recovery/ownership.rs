//! [`OwnerGuard`]: keeps a controller's directory usable after root has opened its log.
//!
//! RocksDB replaces some of its files whenever it opens a database, even if nothing is written.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::{Path, PathBuf};

const ROOT: u32 = 0;

/// When dropped, gives the files that root has created in a directory to the directory's owner.
pub(super) struct OwnerGuard {
    directory: PathBuf,
    /// The files that root has owned before.
    earlier: BTreeSet<PathBuf>,
}

impl OwnerGuard {
    pub(super) fn new(directory: PathBuf) -> Self {
        let earlier = files_of_root(&directory);
        Self { directory, earlier }
    }
}

impl Drop for OwnerGuard {
    fn drop(&mut self) {
        let owner = fs::metadata(&self.directory);
        let Some(owner) = owner.ok().filter(|it| it.uid() != ROOT) else {
            return;
        };
        for path in files_of_root(&self.directory).difference(&self.earlier) {
            if let Err(error) = lchown(path, Some(owner.uid()), Some(owner.gid())) {
                eprintln!("warning: {} now belongs to root: {error}", path.display());
            }
        }
    }
}

/// Returns what root owns below `directory`, without following links.
fn files_of_root(directory: &Path) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else {
            continue;
        };
        if metadata.is_dir() {
            found.extend(files_of_root(&entry.path()));
        }
        if metadata.uid() == ROOT {
            found.insert(entry.path());
        }
    }
    found
}

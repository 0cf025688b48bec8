//! [`VolumeSnapshot`], and the faults that make a [`NodeDisk`] lose what it has synced.

use std::path::Path;
use std::sync::Arc;

use super::NodeDisk;
use super::directory::{Entry, EntryChange, SharedDirectory};

/// All files of a disk as its process saw them at one moment.
#[derive(Debug, Clone)]
pub struct VolumeSnapshot(SharedDirectory);

impl NodeDisk {
    /// Copies all files, including their unsynced changes.
    pub fn snapshot(&self) -> VolumeSnapshot {
        VolumeSnapshot(self.0.lock().root.lock().copy())
    }

    /// Ends the current process, and replaces all files with those of `snapshot`.
    pub fn restore(&self, snapshot: &VolumeSnapshot) {
        let mut device = self.0.lock();
        device.generation += 1;
        device.root = snapshot.0.lock().copy();
        device.recount();
    }

    /// Durably returns one file to its state in `snapshot`, which may be that it does not exist.
    pub fn restore_file(&self, snapshot: &VolumeSnapshot, path: &Path) {
        let earlier = Entry::Directory(Arc::clone(&snapshot.0)).find(path);
        self.replace(path, earlier.ok().map(|entry| entry.copy()));
    }

    /// Durably removes a file or a directory.
    pub fn lose(&self, path: &Path) {
        self.replace(path, None);
    }

    /// Does nothing if the parent of `path` does not exist.
    fn replace(&self, path: &Path, entry: Option<Entry>) {
        let mut device = self.0.lock();
        let Ok((directory, name)) = device.find_parent(path) else {
            return;
        };
        directory.lock().change(match entry {
            Some(entry) => EntryChange::Create(name, entry),
            None => EntryChange::Remove(name),
        });
        directory.lock().sync();
        device.recount();
    }
}

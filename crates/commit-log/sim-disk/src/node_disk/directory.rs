//! [`Directory`]: the cached and the durable entries of one directory.
//!
//! Entries and open handles share the ownership of a file, so its memory is freed once no handle is
//! open and no power cut can restore its name.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::io::Errno;

use super::file::File;
use super::names;

/// Beyond this limit the oldest unsynced changes reach the device, like a file system's commit.
const UNSYNCED_CHANGES_MAX: usize = 256;

pub(super) type SharedFile = Arc<Mutex<File>>;
pub(super) type SharedDirectory = Arc<Mutex<Directory>>;
type Entries = BTreeMap<String, Entry>;

#[derive(Debug, Clone)]
pub(super) enum Entry {
    File(SharedFile),
    Directory(SharedDirectory),
}

impl Entry {
    fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::File(a), Self::File(b)) => Arc::ptr_eq(a, b),
            (Self::Directory(a), Self::Directory(b)) => Arc::ptr_eq(a, b),
            _ => false,
        }
    }

    /// Returns a durable copy of everything that readers see at or below this entry.
    pub(super) fn copy(&self) -> Self {
        match self {
            Self::File(file) => Self::File(Arc::new(Mutex::new(file.lock().copy()))),
            Self::Directory(directory) => Self::Directory(directory.lock().copy()),
        }
    }

    /// Returns the entry at `path` below this one.
    pub(super) fn find(mut self, path: &Path) -> io::Result<Self> {
        for name in names(path) {
            let Self::Directory(directory) = self else {
                return Err(Errno::NOTDIR.into());
            };
            let child = directory.lock().cached.get(name).cloned();
            self = child.ok_or(Errno::NOENT)?;
        }
        Ok(self)
    }

    /// Returns the files at or below this entry, whose own path is `path`.
    pub(super) fn files(&self, path: &Path) -> Vec<(PathBuf, SharedFile)> {
        match self {
            Self::File(file) => vec![(path.to_owned(), Arc::clone(file))],
            Self::Directory(directory) => {
                let mut files = Vec::new();
                for (name, entry) in &directory.lock().cached {
                    files.extend(entry.files(&path.join(name)));
                }
                files
            }
        }
    }
}

#[derive(Debug)]
pub(super) enum EntryChange {
    Create(String, Entry),
    Remove(String),
    Rename {
        from: String,
        to: String,
        entry: Entry,
    },
}

impl EntryChange {
    fn apply(&self, entries: &mut Entries) {
        match self {
            Self::Create(name, entry) => drop(entries.insert(name.clone(), entry.clone())),
            Self::Remove(name) => drop(entries.remove(name)),
            // A rename is lost with the change that created its source, so that no file gets two names.
            Self::Rename { from, to, entry } => {
                if entries.get(from).is_some_and(|found| found.is_same(entry)) {
                    entries.remove(from);
                    entries.insert(to.clone(), entry.clone());
                }
            }
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Directory {
    /// The entries that readers see.
    pub(super) cached: Entries,
    durable: Entries,
    unsynced: VecDeque<EntryChange>,
}

impl Directory {
    /// Returns a durable copy of everything that readers see in this directory.
    pub(super) fn copy(&self) -> SharedDirectory {
        let entries = self.cached.iter();
        let cached: Entries = entries
            .map(|(name, it)| (name.clone(), it.copy()))
            .collect();
        Arc::new(Mutex::new(Self {
            durable: cached.clone(),
            cached,
            unsynced: VecDeque::new(),
        }))
    }

    pub(super) fn change(&mut self, change: EntryChange) {
        change.apply(&mut self.cached);
        self.unsynced.push_back(change);
        if self.unsynced.len() > UNSYNCED_CHANGES_MAX {
            self.unsynced.pop_front().unwrap().apply(&mut self.durable);
        }
    }

    pub(super) fn sync(&mut self) {
        for change in self.unsynced.drain(..) {
            change.apply(&mut self.durable);
        }
    }

    /// Keeps the unsynced changes that `survives` selects, here and in all subdirectories.
    pub(super) fn cut_power(&mut self, survives: &mut dyn FnMut() -> bool) {
        self.unsynced.retain(|_| survives());
        self.sync();
        self.cached = self.durable.clone();
        for entry in self.cached.values() {
            if let Entry::Directory(directory) = entry {
                directory.lock().cut_power(survives);
            }
        }
    }
}

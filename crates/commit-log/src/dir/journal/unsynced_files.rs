//! [`UnsyncedFiles`] tracks which logs have data in each journal half, and which segment files are
//! not yet synced.
//!
//! A file is dirty for a half while that half may hold the only durable copy of some of its bytes.
//! It becomes clean when a sync succeeds that started after its last entry was recorded. A log's
//! name stays listed until the half is emptied, because its bytes remain in the half even when they
//! are no longer needed.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;

use trimaran_runtime::is_simulated;

use super::entry::PendingEntry;
use crate::disk::DiskFile;

/// A segment file for which the journal may hold the only durable copy of some bytes.
#[derive(Debug, Clone)]
pub(crate) struct DirtyFile {
    pub(crate) file: Arc<dyn DiskFile>,
    /// The directory of its log, for messages.
    pub(crate) log_dir: Arc<Path>,
    /// The write sequence number of the file's last entry, counted from 1.
    last_write_seq: u64,
}

impl DirtyFile {
    /// Returns a sort key that is the same in every run of a simulation, unlike [`file_id`].
    fn stable_order(&self) -> (u64, &Path) {
        (self.last_write_seq, &self.log_dir)
    }
}

/// The logs and files that have data in the journal.
#[derive(Debug, Default)]
pub(super) struct UnsyncedFiles {
    logs: [HashSet<Arc<str>>; 2],
    dirty: [HashMap<usize, DirtyFile>; 2],
    /// The half that was written most recently.
    current: usize,
    /// The number of groups recorded so far.
    write_seq: u64,
}

/// Identifies an open file by its address, which is stable while any reference to it exists.
pub(crate) fn file_id(file: &Arc<dyn DiskFile>) -> usize {
    Arc::as_ptr(file).cast::<()>().addr()
}

impl UnsyncedFiles {
    /// Records entries that are about to be written to a half. Only a sync that starts after this
    /// call covers them.
    pub(super) fn record_write<'a>(
        &mut self,
        half: usize,
        entries: impl Iterator<Item = &'a PendingEntry>,
    ) {
        self.write_seq += 1;
        let write_seq = self.write_seq;
        self.current = half;
        for entry in entries {
            if !self.logs[half].contains(&entry.name) {
                self.logs[half].insert(Arc::clone(&entry.name));
            }
            let dirty = self.dirty[half].entry(file_id(&entry.file));
            let dirty = dirty.or_insert_with(|| DirtyFile {
                file: Arc::clone(&entry.file),
                log_dir: Arc::clone(&entry.log_dir),
                last_write_seq: write_seq,
            });
            dirty.last_write_seq = write_seq;
        }
    }

    /// Returns the write sequence number that a sync starting now covers.
    pub(super) const fn write_seq(&self) -> u64 {
        self.write_seq
    }

    /// Records the success of a file sync that started when [`Self::write_seq`] returned
    /// `write_seq`.
    pub(super) fn record_sync(&mut self, file: usize, write_seq: u64) {
        for dirty in &mut self.dirty {
            if dirty
                .get(&file)
                .is_some_and(|dirty| dirty.last_write_seq <= write_seq)
            {
                dirty.remove(&file);
            }
        }
    }

    /// Returns whether a half has data of any of these logs.
    pub(super) fn contains_any(&self, half: usize, names: &[Arc<str>]) -> bool {
        names.iter().any(|name| self.logs[half].contains(name))
    }

    /// Returns the halves whose files must be synced before a log can be purged. The active half
    /// comes last, because its files keep receiving writes.
    pub(super) fn halves_to_sync(&self, name: &str) -> Vec<usize> {
        let contains_log = |half: usize| self.logs[half].contains(name);
        let (other, current) = (1 - self.current, self.current);
        if contains_log(current) {
            vec![other, current]
        } else if contains_log(other) {
            vec![other]
        } else {
            Vec::new()
        }
    }

    pub(super) fn mark_emptied(&mut self, half: usize) {
        self.logs[half].clear();
    }

    /// Returns whether all files with entries in the half are synced.
    pub(super) fn is_clean(&self, half: usize) -> bool {
        self.dirty[half].is_empty()
    }

    /// Returns a file that must be synced before the inactive half can be overwritten.
    pub(super) fn next_to_reclaim(&self) -> Option<&DirtyFile> {
        let mut files = self.dirty[1 - self.current].values();
        if is_simulated() {
            files.min_by_key(|&file| file.stable_order())
        } else {
            files.next()
        }
    }

    /// Returns the unsynced files of a half.
    pub(super) fn dirty(&self, half: usize) -> Vec<DirtyFile> {
        let mut files: Vec<DirtyFile> = self.dirty[half].values().cloned().collect();
        if is_simulated() {
            files.sort_by(|a, b| a.stable_order().cmp(&b.stable_order()));
        }
        files
    }
}

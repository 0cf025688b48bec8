//! [`MemoryDisk`]: a disk in memory that can lose power, fail or be slow, for simulation.
//!
//! It replaces only RocksDB and the file system, and gives RocksDB's guarantees: a write is atomic
//! and readable at once, and a power failure preserves a prefix of the writes that includes all
//! synced ones.
//!
//! Small files are durable as soon as they are written. A real disk may do the same, and it is the
//! worst case for the synced-end file, which must never be ahead of the database.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io, mem};

use parking_lot::{Mutex, MutexGuard};

use crate::database::Family;
use crate::format::SyncedEnd;

/// The disk of one Raft node, which outlives the stores that are opened on it. Clones refer to the
/// same disk.
///
/// The disk has no lock. Instead, opening a store disconnects the previous one, whose later reads
/// and writes fail.
#[derive(Clone, Default)]
pub struct MemoryDisk(Arc<Mutex<DiskState>>);

#[derive(Default)]
struct DiskState {
    contents: Contents,
    /// Incremented to disconnect the open database.
    generation: u64,
    is_failing: bool,
    sync_latency: Duration,
}

#[derive(Default)]
struct Contents {
    /// The result of all synced writes.
    durable: Tables,
    /// The writes since the last sync, oldest first.
    unsynced: Vec<Vec<Change>>,
    /// The result of all writes, which readers see.
    visible: Tables,
    /// The content of the synced-end file, which exists once a store has been opened.
    synced_end: Option<SyncedEnd>,
    files: BTreeMap<String, String>,
}

/// One change of a write.
pub(crate) enum Change {
    Put {
        family: Family,
        key: Vec<u8>,
        value: Arc<[u8]>,
    },
    Delete {
        family: Family,
        key: Vec<u8>,
    },
    DeleteRange {
        family: Family,
        keys: Range<Vec<u8>>,
    },
}

type Table = BTreeMap<Vec<u8>, Arc<[u8]>>;

/// The keys and values of each [`Family`].
#[derive(Clone, Default)]
struct Tables([Table; 3]);

impl MemoryDisk {
    /// Sets the duration of each later sync. A power failure during a sync can lose its writes.
    pub fn set_sync_latency(&self, latency: Duration) {
        self.0.lock().sync_latency = latency;
    }

    /// Makes all opens, writes and syncs fail, or succeed again. Reads are not affected.
    pub fn set_failing(&self, is_failing: bool) {
        self.0.lock().is_failing = is_failing;
    }

    /// Returns the number of writes that a power failure could lose.
    pub fn unsynced_writes(&self) -> usize {
        self.0.lock().contents.unsynced.len()
    }

    /// Disconnects the open store, and discards all unsynced writes except the oldest
    /// `surviving_writes`.
    pub fn lose_power(&self, surviving_writes: usize) {
        let mut state = self.0.lock();
        state.generation += 1;
        let contents = &mut state.contents;
        contents.unsynced.truncate(surviving_writes);
        contents.sync();
        contents.visible = contents.durable.clone();
    }

    /// Disconnects the open store and deletes all data.
    pub fn wipe(&self) {
        let mut state = self.0.lock();
        state.generation += 1;
        state.contents = Contents::default();
    }

    /// Returns a new disk with what this one has synced.
    #[must_use]
    pub fn snapshot(&self) -> Self {
        let copy = Self::default();
        copy.restore(self);
        copy
    }

    /// Disconnects the open store, and replaces all data with what `snapshot` has synced.
    pub fn restore(&self, snapshot: &Self) {
        let contents = {
            let source = &snapshot.0.lock().contents;
            Contents {
                durable: source.durable.clone(),
                unsynced: Vec::new(),
                visible: source.durable.clone(),
                synced_end: source.synced_end,
                files: source.files.clone(),
            }
        };
        let mut state = self.0.lock();
        state.generation += 1;
        state.contents = contents;
    }

    /// Returns whether a store has been created on this disk.
    pub fn has_store(&self) -> bool {
        self.0.lock().contents.synced_end.is_some()
    }

    /// Returns the text of a small file that the application keeps next to the store.
    pub fn read_file(&self, name: &str) -> Option<String> {
        self.0.lock().contents.files.get(name).cloned()
    }

    /// Atomically and durably creates or replaces a small file. Never blocks.
    ///
    /// # Errors
    /// Fails if the disk is failing.
    pub fn replace_file(&self, name: &str, text: String) -> io::Result<()> {
        let mut state = self.0.lock();
        state.check_writable()?;
        state.contents.files.insert(name.to_owned(), text);
        Ok(())
    }

    /// Opens or creates the database. Like RocksDB's recovery, this syncs the writes of a process
    /// that was killed.
    pub(crate) fn open_database(&self) -> io::Result<MemoryDatabase> {
        let mut state = self.0.lock();
        state.check_writable()?;
        state.generation += 1;
        state.contents.sync();
        state.contents.synced_end.get_or_insert_default();
        Ok(MemoryDatabase {
            disk: self.clone(),
            generation: state.generation,
        })
    }
}

impl fmt::Debug for MemoryDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryDisk").finish_non_exhaustive()
    }
}

impl DiskState {
    fn check_writable(&self) -> io::Result<()> {
        if self.is_failing {
            return Err(io::Error::other("the simulated disk has failed"));
        }
        Ok(())
    }
}

impl Contents {
    fn sync(&mut self) {
        for changes in mem::take(&mut self.unsynced) {
            self.durable.apply(&changes);
        }
    }
}

impl Tables {
    fn table(&self, family: Family) -> &Table {
        &self.0[family as usize]
    }

    fn apply(&mut self, changes: &[Change]) {
        for change in changes {
            match change {
                Change::Put { family, key, value } => {
                    self.0[*family as usize].insert(key.clone(), Arc::clone(value));
                }
                Change::Delete { family, key } => {
                    self.0[*family as usize].remove(key);
                }
                Change::DeleteRange { family, keys } => {
                    self.0[*family as usize].retain(|key, _| !keys.contains(key));
                }
            }
        }
    }
}

/// The open database of a [`MemoryDisk`].
#[derive(Clone)]
pub(crate) struct MemoryDatabase {
    disk: MemoryDisk,
    generation: u64,
}

impl MemoryDatabase {
    pub(crate) fn get(&self, family: Family, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let state = self.lock()?;
        let value = state.contents.visible.table(family).get(key);
        Ok(value.map(|value| value.to_vec()))
    }

    /// Visits the keys in `[start, end)` and their values, until `visit` returns false.
    pub(crate) fn walk(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        mut visit: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> io::Result<()> {
        let state = self.lock()?;
        let table = state.contents.visible.table(family);
        for (key, value) in table.range::<[u8], _>((Bound::Included(start), Bound::Unbounded)) {
            if end.is_some_and(|end| key.as_slice() >= end) || !visit(key, value) {
                break;
            }
        }
        Ok(())
    }

    pub(crate) fn write(&self, changes: Vec<Change>) -> io::Result<()> {
        let mut state = self.lock_for_write()?;
        if !changes.is_empty() {
            state.contents.visible.apply(&changes);
            state.contents.unsynced.push(changes);
        }
        Ok(())
    }

    /// Blocks for the disk's sync latency, so the caller must not hold a mutex.
    pub(crate) fn sync(&self) -> io::Result<()> {
        let latency = self.lock()?.sync_latency;
        if !latency.is_zero() {
            trimaran_runtime::sleep(latency);
        }
        self.lock_for_write()?.contents.sync();
        Ok(())
    }

    pub(crate) fn synced_end(&self) -> io::Result<SyncedEnd> {
        Ok(self.lock()?.contents.synced_end.unwrap_or_default())
    }

    pub(crate) fn set_synced_end(&self, end: SyncedEnd) -> io::Result<()> {
        self.lock_for_write()?.contents.synced_end = Some(end);
        Ok(())
    }

    fn lock(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let state = self.disk.0.lock();
        if state.generation != self.generation {
            return Err(io::Error::other(
                "the simulated disk lost power, was wiped or was opened by another store",
            ));
        }
        Ok(state)
    }

    fn lock_for_write(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let state = self.lock()?;
        state.check_writable()?;
        Ok(state)
    }
}

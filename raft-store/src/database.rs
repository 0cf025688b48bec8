//! [`Database`]: the ordered key-value store that holds the log, the vote and the snapshots.
//!
//! It is RocksDB in production and a [`crate::MemoryDisk`] in simulation. All code above this
//! module is the same for both.

use std::io;
use std::sync::Arc;

use parking_lot::RwLock;
use rocksdb::WriteBatch;

use crate::batch::Batch;
use crate::format;
use crate::memory_disk::MemoryDatabase;
use crate::open_error::OpenError;
use crate::rocks_database::RocksDatabase;

/// An error from the database.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// RocksDB returned an error.
    #[error(transparent)]
    Rocks(#[from] rocksdb::Error),
    /// A [`crate::MemoryDisk`] has failed or lost power.
    #[error(transparent)]
    Memory(#[from] io::Error),
}

/// A column family. `format::keys` defines the keys of each one.
#[derive(Clone, Copy)]
pub(crate) enum Family {
    Meta,
    Log,
    Snapshot,
}

/// Stored entries as `(index, value)`.
pub(crate) struct LogChunk {
    pub(crate) entries: Vec<(u64, Vec<u8>)>,
    /// The total stored size of `entries`.
    pub(crate) bytes: usize,
    /// Whether the read stopped at the byte limit before the end of the range.
    pub(crate) hit_byte_limit: bool,
}

/// The open database.
pub(crate) enum Database {
    Rocks(RocksDatabase),
    Memory(MemoryDatabase),
}

impl Database {
    /// Returns an empty batch of changes to this database.
    pub(crate) fn batch(&self) -> Batch<'_> {
        match self {
            Self::Rocks(database) => Batch::Rocks(database, WriteBatch::default()),
            Self::Memory(database) => Batch::Memory(database, Vec::new()),
        }
    }

    /// Makes all written batches durable, and returns the sequence number of the last change.
    pub(crate) fn sync(&self) -> Result<u64, DatabaseError> {
        match self {
            Self::Rocks(database) => {
                database.db().flush_wal(true)?;
                Ok(database.db().latest_sequence_number())
            }
            // Sequence numbers are used only to detect torn writes, which cannot occur in memory.
            Self::Memory(database) => Ok(database.sync().map(|()| 0)?),
        }
    }

    pub(crate) fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, DatabaseError> {
        match self {
            Self::Rocks(database) => Ok(database.db().get_cf(database.family(family), key)?),
            Self::Memory(database) => Ok(database.get(family, key)?),
        }
    }

    fn walk(
        &self,
        family: Family,
        start: &[u8],
        end: Option<&[u8]>,
        visit: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), DatabaseError> {
        match self {
            Self::Rocks(database) => Ok(database.walk(family, start, end, visit)?),
            Self::Memory(database) => Ok(database.walk(family, start, end, visit)?),
        }
    }

    pub(crate) fn meta_value(&self, key: &[u8]) -> Result<Option<Vec<u8>>, DatabaseError> {
        self.get(Family::Meta, key)
    }

    /// Reads the entries in `[start, end)`, up to `bytes_max` bytes. The first entry is returned
    /// regardless of its size.
    pub(crate) fn read_log(
        &self,
        start: u64,
        end: u64,
        bytes_max: usize,
    ) -> Result<LogChunk, DatabaseError> {
        let mut chunk = LogChunk {
            entries: Vec::new(),
            bytes: 0,
            hit_byte_limit: false,
        };
        self.walk_log(start, Some(end), |index, value| {
            let bytes = chunk.bytes.saturating_add(value.len());
            if !chunk.entries.is_empty() && bytes > bytes_max {
                chunk.hit_byte_limit = true;
                return false;
            }
            chunk.bytes = bytes;
            chunk.entries.push((index, value.to_vec()));
            true
        })?;
        Ok(chunk)
    }

    /// Visits entries from `start` until `visit` returns false. A malformed key is passed as index
    /// `u64::MAX`, which no log reaches, so that the visitor stops.
    pub(crate) fn walk_log(
        &self,
        start: u64,
        end: Option<u64>,
        mut visit: impl FnMut(u64, &[u8]) -> bool,
    ) -> Result<(), DatabaseError> {
        let (start, end) = (format::log_key(start), end.map(format::log_key));
        let end = end.as_ref().map(|key| key.as_slice());
        self.walk(Family::Log, &start, end, |key, value| {
            visit(format::parse_log_key(key).unwrap_or(u64::MAX), value)
        })
    }

    /// Returns the sequence numbers of the snapshots that have at least one stored chunk.
    pub(crate) fn snapshot_sequences(&self) -> Result<Vec<u64>, OpenError> {
        let mut sequences = Vec::new();
        let mut next = 0_u64;
        loop {
            let start = format::snapshot_first_key(next);
            let mut parsed = None;
            self.walk(Family::Snapshot, &start, None, |key, _| {
                parsed = Some(format::parse_snapshot_sequence(key));
                false
            })?;
            let Some(parsed) = parsed else { break };
            let sequence = parsed.map_err(OpenError::format("a snapshot key"))?;
            sequences.push(sequence);
            let Some(after) = sequence.checked_add(1) else {
                break;
            };
            next = after;
        }
        Ok(sequences)
    }
}

/// A shared handle to the database, which yields `None` once the store is closed.
#[derive(Clone)]
pub(crate) struct DatabaseHandle(Arc<RwLock<Option<Arc<Database>>>>);

impl DatabaseHandle {
    pub(crate) fn new(database: Database) -> Self {
        Self(Arc::new(RwLock::new(Some(Arc::new(database)))))
    }

    pub(crate) fn get(&self) -> Option<Arc<Database>> {
        self.0.read().clone()
    }

    pub(crate) fn take(&self) -> Option<Arc<Database>> {
        self.0.write().take()
    }
}

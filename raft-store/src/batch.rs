//! [`Batch`]: changes that are written to the database atomically.

use rocksdb::WriteBatch;

use crate::database::{DatabaseError, Family};
use crate::format;
use crate::memory_disk::{Change, MemoryDatabase};
use crate::rocks_database::RocksDatabase;
use crate::synced_mark;

/// The changes of one write, and the database that they apply to.
pub(crate) enum Batch<'a> {
    Rocks(&'a RocksDatabase, WriteBatch),
    Memory(&'a MemoryDatabase, Vec<Change>),
}

impl Batch<'_> {
    /// Adds a [`synced_mark`] for `sequence`, if the database has a write-ahead log. The mark must
    /// precede all changes.
    pub(crate) fn mark_synced(&mut self, sequence: u64) {
        if let Self::Rocks(_, batch) = self {
            batch.put_log_data(synced_mark::encode(sequence));
        }
    }

    pub(crate) fn put(&mut self, family: Family, key: &[u8], value: &[u8]) {
        match self {
            Self::Rocks(database, batch) => batch.put_cf(database.family(family), key, value),
            Self::Memory(_, changes) => changes.push(Change::Put {
                family,
                key: key.to_vec(),
                value: value.into(),
            }),
        }
    }

    pub(crate) fn delete(&mut self, family: Family, key: &[u8]) {
        match self {
            Self::Rocks(database, batch) => batch.delete_cf(database.family(family), key),
            Self::Memory(_, changes) => changes.push(Change::Delete {
                family,
                key: key.to_vec(),
            }),
        }
    }

    /// Deletes the keys in `[start, end)`.
    pub(crate) fn delete_range(&mut self, family: Family, start: &[u8], end: &[u8]) {
        match self {
            Self::Rocks(database, batch) => {
                batch.delete_range_cf(database.family(family), start, end);
            }
            Self::Memory(_, changes) => changes.push(Change::DeleteRange {
                family,
                keys: start.to_vec()..end.to_vec(),
            }),
        }
    }

    /// Deletes all chunks of snapshot `sequence`.
    pub(crate) fn delete_snapshot(&mut self, sequence: u64) {
        self.delete_range(
            Family::Snapshot,
            &format::snapshot_first_key(sequence),
            &format::snapshot_first_key(sequence.saturating_add(1)),
        );
    }

    /// Returns whether the batch has no changes. A mark is not a change.
    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Rocks(_, batch) => batch.is_empty(),
            Self::Memory(_, changes) => changes.is_empty(),
        }
    }

    /// Writes the batch without syncing it.
    pub(crate) fn write(self) -> Result<(), DatabaseError> {
        match self {
            Self::Rocks(database, batch) => Ok(database.db().write(batch)?),
            Self::Memory(database, changes) => Ok(database.write(changes)?),
        }
    }
}

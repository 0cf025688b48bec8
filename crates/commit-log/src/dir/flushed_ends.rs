//! [`FlushedEnds`]: the `flushed-ends` file, which stores the flushed end offset of each log in a fixed-size slot.
//!
//! A log writes its slot after each flush without waiting for a sync. The write becomes durable
//! with the next [`FlushedEnds::sync`], about once a second for all logs together, or earlier
//! through kernel writeback. A slot is therefore a lower bound: exact after a process crash, and
//! slightly stale after a power failure. ADR 0011 describes how recovery uses it.
//!
//! A slot must never exceed what is durable. It is written only after the sync that it records, and
//! it is durably lowered before a log is truncated.
//!
//! The `slot` module defines the file format.

mod slot;

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use parking_lot::Mutex;
use trimaran_types::{Offset, PartitionIndex, TopicId, TopicPartition};
use uuid::Uuid;

use slot::{HEADER, Key, SLOT_BYTES, Slot, decode, encode, key};

use crate::dir::coalescer::Coalescer;
use crate::disk::change_error::{ChangeError, sync_data};
use crate::disk::{Disk, DiskFile, OpenMode, ignore_not_found};

pub(super) const FLUSHED_ENDS: &str = "flushed-ends";

/// Largest file that is read, in bytes: two million slots.
const FILE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The assignment of slots to logs.
#[derive(Debug, Default)]
struct SlotTable {
    /// The slot number and offset of each log stored by the previous process and not yet opened.
    entries: HashMap<Key, (u32, Offset)>,
    /// Slots of logs that this process has opened.
    claimed: HashMap<TopicPartition, Arc<FlushedEndSlot>>,
    free: Vec<u32>,
    /// The next unused slot number at the end of the file.
    next: u32,
}

/// The slot assigned to a log, and where it came from.
#[derive(Debug, Clone, Copy)]
enum SlotAssignment {
    /// This process already claimed the slot when it opened the log earlier.
    Claimed(u32),
    /// The previous process left the slot, with this offset.
    Existing(u32, Offset),
    /// The slot was free.
    New(u32),
}

impl SlotAssignment {
    const fn number(self) -> u32 {
        match self {
            Self::Claimed(number) | Self::Existing(number, _) | Self::New(number) => number,
        }
    }
}

/// The open `flushed-ends` file.
#[derive(Debug)]
pub(crate) struct FlushedEnds {
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    table: Mutex<SlotTable>,
    /// The number of completed writes.
    writes: AtomicU64,
    /// The number of writes that the last sync covers. The lock is held during a sync, so a caller
    /// that waits for it often finds its own write already synced.
    synced: Mutex<u64>,
    /// Coalesces the syncs for newly assigned slots.
    claims: Coalescer,
}

/// A read-only copy of the file's content. It is empty if the file is missing or corrupt.
#[derive(Debug, Clone, Default)]
pub struct StoredFlushedEnds(HashMap<Key, Offset>);

impl StoredFlushedEnds {
    pub(crate) fn read(disk: &dyn Disk, logs_dir: &Path) -> io::Result<Self> {
        let file = disk.open(&logs_dir.join(FLUSHED_ENDS), OpenMode::Existing);
        let Some(file) = ignore_not_found(file)? else {
            return Ok(Self::default());
        };
        let table = SlotTable::read(file.as_ref())?.unwrap_or_default();
        let entries = table.entries.into_iter();
        Ok(Self(entries.map(|(key, (_, end))| (key, end)).collect()))
    }

    /// Returns the flushed end offset (a lower bound) of every log, sorted by topic id and
    /// partition.
    pub fn sorted(&self) -> Vec<(TopicId, PartitionIndex, Offset)> {
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_unstable();
        let ids = all.into_iter().filter_map(|(key, end)| {
            let (topic, partition) = key.split_first_chunk::<16>()?;
            let partition = u32::from_be_bytes(partition.try_into().ok()?);
            let topic_id = TopicId::from_uuid(Uuid::from_bytes(*topic));
            Some((topic_id, PartitionIndex(partition), *end))
        });
        ids.collect()
    }

    /// Returns a log's flushed end offset (a lower bound), or `None` if it has no slot.
    pub fn get(&self, topic_id: TopicId, partition: PartitionIndex) -> Option<Offset> {
        self.0.get(&key(topic_id, partition)).copied()
    }
}

/// The slot of one log.
#[derive(Debug)]
pub(crate) struct FlushedEndSlot {
    ends: std::sync::Weak<FlushedEnds>,
    key: Key,
    number: u32,
    end: AtomicI64,
}

impl FlushedEnds {
    /// Opens or creates the file in `logs_dir`. A file with a corrupt header is reset, which is
    /// safe because recovery is strictest for a log without a slot.
    pub(super) fn open(disk: &dyn Disk, logs_dir: &Path) -> io::Result<Arc<Self>> {
        let path = logs_dir.join(FLUSHED_ENDS);
        let file = disk.open(&path, OpenMode::OrCreate)?;
        let read = SlotTable::read(file.as_ref())?;
        if read.is_none() {
            if file.bytes()? > 0 {
                tracing::warn!(
                    file = %path.display(),
                    "the flushed-ends file is damaged and will be rewritten: check the disk"
                );
            }
            file.truncate(0)?;
            file.write_all_at(0, &HEADER)?;
            file.sync_data()?;
            disk.sync_dir(logs_dir)?;
        }
        let empty_table = || SlotTable {
            next: 1,
            ..SlotTable::default()
        };
        Ok(Arc::new(Self {
            path,
            file,
            table: Mutex::new(read.unwrap_or_else(empty_table)),
            writes: AtomicU64::new(0),
            synced: Mutex::new(0),
            claims: Coalescer::default(),
        }))
    }

    /// Returns the path of the file.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a log's flushed end offset, or `None` if it has no slot.
    pub(super) fn get(&self, topic_id: TopicId, partition: &TopicPartition) -> Option<Offset> {
        let key = key(topic_id, partition.partition);
        let table = self.table.lock();
        match table.claimed.get(partition).filter(|slot| slot.key == key) {
            Some(slot) => Some(Offset(slot.end.load(Ordering::Relaxed))),
            None => table.entries.get(&key).map(|(_, end)| *end),
        }
    }

    /// Claims the slot for a newly opened log that is durable up to `end`. A new slot is durable
    /// when this returns, so a log that has been written to always has one.
    pub(super) fn claim(
        self: &Arc<Self>,
        topic_id: TopicId,
        partition: &TopicPartition,
        end: Offset,
    ) -> Result<Arc<FlushedEndSlot>, ChangeError> {
        let key = key(topic_id, partition.partition);
        let (assignment, claimed) = self.table.lock().assign_slot(key, partition)?;
        let number = assignment.number();
        let written = self.write(number, &encode(&key, end));
        let durable = written
            .map_err(ChangeError::from)
            .and_then(|()| match assignment {
                SlotAssignment::New(_) => self.claims.run(|| self.sync()),
                SlotAssignment::Claimed(_) | SlotAssignment::Existing(..) => Ok(()),
            });
        let mut table = self.table.lock();
        if let Err(error) = durable {
            table.undo_assignment(key, assignment);
            return Err(error);
        }
        let slot = claimed.unwrap_or_else(|| {
            Arc::new(FlushedEndSlot {
                ends: Arc::downgrade(self),
                key,
                number,
                end: AtomicI64::new(end.0),
            })
        });
        slot.end.store(end.0, Ordering::Relaxed);
        // Insert only now, so that a retry after an error does not find a slot that is not on disk.
        table.claimed.insert(partition.clone(), Arc::clone(&slot));
        Ok(slot)
    }

    /// Raises the flushed end offset of a log that is not open yet to at least `end`, if it has a
    /// slot.
    pub(super) fn raise(
        &self,
        topic_id: TopicId,
        partition: &TopicPartition,
        end: Offset,
    ) -> io::Result<()> {
        let key = key(topic_id, partition.partition);
        let mut table = self.table.lock();
        match table.entries.get_mut(&key) {
            Some((number, stored)) if *stored < end => {
                *stored = end;
                self.write(*number, &encode(&key, end))
            }
            _ => Ok(()),
        }
    }

    /// Durably lowers a log's flushed end offset to at most `end`.
    pub(super) fn lower(&self, partition: &TopicPartition, end: Offset) -> Result<(), ChangeError> {
        let slot = self.table.lock().claimed.get(partition).cloned();
        match slot {
            Some(slot) if slot.end.load(Ordering::Relaxed) > end.0 => {
                self.write(slot.number, &encode(&slot.key, end))?;
                self.sync()?;
                slot.end.store(end.0, Ordering::Relaxed);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Durably frees the slots of removed logs. Each log is given with its topic id, if that is
    /// known.
    pub(super) fn remove(
        &self,
        logs: &[(&TopicPartition, Option<TopicId>)],
    ) -> Result<(), ChangeError> {
        let mut table = self.table.lock();
        let mut freed = Vec::new();
        for (partition, topic_id) in logs {
            freed.extend(table.claimed.remove(partition).map(|slot| slot.number));
            let slot_key = topic_id.map(|topic_id| key(topic_id, partition.partition));
            freed.extend(
                slot_key.and_then(|key| table.entries.remove(&key).map(|(number, _)| number)),
            );
        }
        if freed.is_empty() {
            return Ok(());
        }
        // Hold the lock, so that no slot is reassigned before it is free on disk.
        for number in &freed {
            self.write(*number, &[0; SLOT_BYTES])?;
        }
        self.sync()?;
        table.free.extend(freed);
        Ok(())
    }

    /// Returns whether any write is not yet synced.
    pub(super) fn is_dirty(&self) -> bool {
        // While a sync is running, report clean: any write that it misses is synced in the next
        // round.
        self.synced
            .try_lock()
            .is_some_and(|synced| *synced < self.writes.load(Ordering::Acquire))
    }

    /// Syncs all writes so far. Does nothing if they are already synced.
    pub(super) fn sync(&self) -> Result<(), ChangeError> {
        let mut synced = self.synced.lock();
        // A write is counted only after it completes, so this sync covers every counted write.
        let writes = self.writes.load(Ordering::Acquire);
        if *synced < writes {
            sync_data(self.file.as_ref())?;
            *synced = writes;
        }
        Ok(())
    }

    fn write(&self, number: u32, slot: &Slot) -> io::Result<()> {
        let position = u64::from(number) * SLOT_BYTES as u64;
        self.file.write_all_at(position, slot)?;
        self.writes.fetch_add(1, Ordering::Release);
        Ok(())
    }
}

impl SlotTable {
    /// Reads the table. Returns `None` if the file is new or its header is corrupt.
    fn read(file: &dyn DiskFile) -> io::Result<Option<Self>> {
        let mut content = Vec::new();
        let bytes = file.bytes()?;
        if bytes <= FILE_BYTES_MAX {
            file.read_at(0, usize::try_from(bytes).unwrap_or(0), &mut content)?;
        }
        let (slots, _) = content.as_chunks::<SLOT_BYTES>();
        if slots.first() != Some(&HEADER) {
            return Ok(None);
        }
        let mut table = Self::default();
        for (number, slot) in (0..).zip(slots).skip(1) {
            match decode(slot) {
                // A log should have only one slot. If it has two, the lower offset is the safe
                // choice.
                Some((key, end))
                    if table
                        .entries
                        .get(&key)
                        .is_none_or(|(_, other)| end < *other) =>
                {
                    if let Some((duplicate, _)) = table.entries.insert(key, (number, end)) {
                        table.free.push(duplicate);
                    }
                }
                _ => table.free.push(number),
            }
        }
        table.next = u32::try_from(slots.len()).unwrap_or(u32::MAX);
        Ok(Some(table))
    }

    /// Assigns a slot to a log: its existing slot if it has one, otherwise a free one.
    fn assign_slot(
        &mut self,
        key: Key,
        partition: &TopicPartition,
    ) -> io::Result<(SlotAssignment, Option<Arc<FlushedEndSlot>>)> {
        let claimed = self.claimed.get(partition).filter(|slot| slot.key == key);
        if let Some(slot) = claimed {
            return Ok((SlotAssignment::Claimed(slot.number), Some(Arc::clone(slot))));
        }
        if let Some((number, end)) = self.entries.remove(&key) {
            return Ok((SlotAssignment::Existing(number, end), None));
        }
        let free = self.free.pop();
        Ok((
            SlotAssignment::New(free.map_or_else(|| self.append(), Ok)?),
            None,
        ))
    }

    /// Reverts an assignment whose slot could not be written.
    fn undo_assignment(&mut self, key: Key, assignment: SlotAssignment) {
        match assignment {
            SlotAssignment::Claimed(_) => {}
            SlotAssignment::Existing(number, end) => {
                self.entries.insert(key, (number, end));
            }
            SlotAssignment::New(number) => self.free.push(number),
        }
    }

    fn append(&mut self) -> io::Result<u32> {
        let number = self.next;
        let bytes = (u64::from(number) + 1) * SLOT_BYTES as u64;
        if bytes > FILE_BYTES_MAX {
            let message = format!("flushed-ends exceeds {FILE_BYTES_MAX} bytes");
            return Err(io::Error::new(io::ErrorKind::QuotaExceeded, message));
        }
        self.next += 1;
        Ok(number)
    }
}

impl FlushedEndSlot {
    /// Records that the log is durable up to `end`. A failed write leaves the slot stale or
    /// corrupt, which only makes recovery stricter.
    pub(crate) fn record(&self, end: Offset) -> io::Result<()> {
        if self.end.swap(end.0, Ordering::Relaxed) == end.0 {
            return Ok(());
        }
        match self.ends.upgrade() {
            Some(ends) => ends.write(self.number, &encode(&self.key, end)),
            None => Ok(()),
        }
    }
}

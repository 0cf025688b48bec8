//! [`RecoveryPoints`] manages `recovery-point-offset-checkpoint`. Only a log's owner changes that
//! log's entry.
//!
//! A log updates its recovery point in memory, and all points are written to the file periodically.
//! Before a log is truncated below its stored point, the file is lowered first: a stored point must
//! never exceed the data that is durable.
//!
//! The `flushed-ends` file holds a second, more frequently updated lower bound. Below the flushed
//! end offset the records are durable. Below the recovery point the indexes and epochs are durable
//! too, so recovery starts there.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use trimaran_types::{Offset, TopicId, TopicPartition};

use super::checkpoint_file;
use super::flushed_ends::{FlushedEndSlot, FlushedEnds};
use super::{LogDirError, io_error_at};
use crate::dir::coalescer::Coalescer;
use crate::disk::change_error::ChangeError;
use crate::disk::{Disk, Reserve, atomic_file};
use crate::segment::partition_metadata;

pub(crate) const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";

type Points = BTreeMap<TopicPartition, Offset>;

/// A checkpoint file with one offset per log. Besides recovery points, this type also stores
/// cleaner offsets and log start offsets.
#[derive(Debug)]
pub struct RecoveryPoints {
    disk: Arc<dyn Disk>,
    reserve: Arc<Reserve>,
    path: PathBuf,
    in_memory: Mutex<Points>,
    /// The file's content, or `None` after a failed write. This lock is taken before `in_memory`
    /// and is held while the file is written.
    on_disk: Mutex<Option<Points>>,
    /// Coalesces the writes that register new logs.
    registrations: Coalescer,
    /// The `flushed-ends` file. Only the recovery points of a `LogDir` have one.
    flushed_ends: Option<Arc<FlushedEnds>>,
}

impl RecoveryPoints {
    fn new(
        disk: Arc<dyn Disk>,
        reserve: &Arc<Reserve>,
        logs_dir: &Path,
        name: &str,
        points: Points,
    ) -> Self {
        Self {
            disk,
            reserve: Arc::clone(reserve),
            path: logs_dir.join(name),
            in_memory: Mutex::new(points.clone()),
            on_disk: Mutex::new(Some(points)),
            registrations: Coalescer::default(),
            flushed_ends: None,
        }
    }

    /// Creates an empty checkpoint for the file `name`, without reading the file.
    pub(crate) fn empty(
        disk: Arc<dyn Disk>,
        reserve: &Arc<Reserve>,
        logs_dir: &Path,
        name: &str,
    ) -> Self {
        Self::new(disk, reserve, logs_dir, name, Points::new())
    }

    /// Reads the recovery points, and also returns whether the file was intact. A missing or
    /// corrupt file yields no points.
    pub(super) fn read(
        disk: Arc<dyn Disk>,
        reserve: &Arc<Reserve>,
        logs_dir: &Path,
    ) -> Result<(Self, bool), LogDirError> {
        let flushed_ends =
            FlushedEnds::open(disk.as_ref(), logs_dir).map_err(io_error_at(logs_dir))?;
        let (mut points, was_intact) = Self::read_named(disk, reserve, logs_dir, RECOVERY_POINTS)?;
        points.flushed_ends = Some(flushed_ends);
        Ok((points, was_intact))
    }

    /// Reads the checkpoint file `name` like [`Self::read`], but without opening `flushed-ends`.
    pub(super) fn read_named(
        disk: Arc<dyn Disk>,
        reserve: &Arc<Reserve>,
        logs_dir: &Path,
        name: &str,
    ) -> Result<(Self, bool), LogDirError> {
        let read = checkpoint_file::read(disk.as_ref(), &logs_dir.join(name))?;
        let was_intact = read.is_some();
        let points = Self::new(disk, reserve, logs_dir, name, read.unwrap_or_default());
        Ok((points, was_intact))
    }

    /// Returns a log's flushed end offset, or `None` if it has no slot.
    pub(crate) fn flushed_end(
        &self,
        topic_id: TopicId,
        partition: &TopicPartition,
    ) -> Option<Offset> {
        self.flushed_ends.as_ref()?.get(topic_id, partition)
    }

    /// Durably raises the flushed end offsets of logs to at least the given offsets.
    pub(super) fn raise_flushed_ends(
        &self,
        flushed: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), ChangeError> {
        let Some(ends) = &self.flushed_ends else {
            return Ok(());
        };
        for (partition, end) in flushed {
            if let Some(topic_id) = self.topic_id(partition) {
                ends.raise(topic_id, partition, *end)?;
            }
        }
        ends.sync()
    }

    /// Claims the `flushed-ends` slot for a newly opened log that is durable up to `end`.
    pub(crate) fn claim(
        &self,
        topic_id: TopicId,
        partition: &TopicPartition,
        end: Offset,
    ) -> Result<Option<Arc<FlushedEndSlot>>, ChangeError> {
        let claim = |ends: &Arc<FlushedEnds>| ends.claim(topic_id, partition, end);
        self.flushed_ends.as_ref().map(claim).transpose()
    }

    /// Returns the `flushed-ends` file, if there is one.
    pub(super) const fn flushed_ends(&self) -> Option<&Arc<FlushedEnds>> {
        self.flushed_ends.as_ref()
    }

    /// Returns the path of the checkpoint file.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns a log's current offset in this checkpoint.
    pub fn get(&self, partition: &TopicPartition) -> Option<Offset> {
        self.in_memory.lock().get(partition).copied()
    }

    /// Sets a log's offset in memory.
    pub(crate) fn set(&self, partition: &TopicPartition, point: Offset) {
        self.in_memory.lock().insert(partition.clone(), point);
    }

    /// Returns every log that has an entry.
    pub(super) fn partitions(&self) -> Vec<TopicPartition> {
        self.in_memory.lock().keys().cloned().collect()
    }

    /// Durably registers new logs, at offset 0 unless they already have an entry. Calls that arrive
    /// during a write share the next write.
    pub(super) fn register(&self, partitions: &[TopicPartition]) -> Result<(), ChangeError> {
        let mut in_memory = self.in_memory.lock();
        for partition in partitions {
            in_memory.entry(partition.clone()).or_insert(Offset::ZERO);
        }
        drop(in_memory);
        let has_all = |points: &Points| partitions.iter().all(|p| points.contains_key(p));
        let is_registered = |on_disk: &Option<Points>| on_disk.as_ref().is_some_and(has_all);
        let is_on_disk = || self.on_disk.try_lock().is_some_and(|it| is_registered(&it));
        if trimaran_runtime::is_simulated() && !is_on_disk() {
            // A simulated write takes no time, so no other call could arrive during it.
            trimaran_runtime::sleep(Duration::from_millis(5));
        }
        if is_on_disk() {
            return Ok(());
        }
        self.registrations.run(|| self.write())
    }

    /// Writes the file whether it changed or not.
    pub(super) fn force_write(&self) -> Result<(), ChangeError> {
        *self.on_disk.lock() = None;
        self.write()
    }

    /// Lowers a log's offset to at most `end`, both in memory and on disk.
    pub(crate) fn lower(&self, partition: &TopicPartition, end: Offset) -> Result<(), ChangeError> {
        if let Some(ends) = &self.flushed_ends {
            ends.lower(partition, end)?;
        }
        // Lower the in-memory value first, so that a concurrent write of the file also has the
        // lower offset.
        if let Some(point) = self.in_memory.lock().get_mut(partition) {
            *point = (*point).min(end);
        }
        let mut on_disk = self.on_disk.lock();
        let is_beyond = |points: &Points| points.get(partition).is_some_and(|point| *point > end);
        if on_disk.as_ref().is_none_or(is_beyond) {
            self.write_locked(&mut on_disk)?;
        }
        Ok(())
    }

    /// Removes the entries of removed logs, both in memory and on disk.
    pub(super) fn remove(&self, partitions: &[TopicPartition]) -> Result<(), ChangeError> {
        if let Some(ends) = &self.flushed_ends {
            let logs: Vec<_> = partitions
                .iter()
                .map(|partition| (partition, self.topic_id(partition)))
                .collect();
            ends.remove(&logs)?;
        }
        let mut in_memory = self.in_memory.lock();
        partitions.iter().for_each(|partition| {
            in_memory.remove(partition);
        });
        drop(in_memory);
        let mut on_disk = self.on_disk.lock();
        let has_any = |points: &Points| partitions.iter().any(|p| points.contains_key(p));
        if on_disk.as_ref().is_none_or(has_any) {
            self.write_locked(&mut on_disk)?;
        }
        Ok(())
    }

    /// Frees the slot of a log whose topic id can no longer be read from its directory.
    pub(super) fn remove_flushed_end(
        &self,
        topic_id: TopicId,
        partition: &TopicPartition,
    ) -> Result<(), ChangeError> {
        let Some(ends) = &self.flushed_ends else {
            return Ok(());
        };
        ends.remove(&[(partition, Some(topic_id))])
    }

    /// Writes all points, if they have changed.
    pub(crate) fn write(&self) -> Result<(), ChangeError> {
        self.write_locked(&mut self.on_disk.lock())
    }

    /// Reads the topic id from a log's directory, for logs that this process has not opened.
    fn topic_id(&self, partition: &TopicPartition) -> Option<TopicId> {
        let dir = self.path.parent()?.join(partition.to_string());
        partition_metadata::read(self.disk.as_ref(), &dir)
    }

    fn write_locked(&self, on_disk: &mut Option<Points>) -> Result<(), ChangeError> {
        let points = self.in_memory.lock().clone();
        if on_disk.as_ref() != Some(&points) {
            let content = checkpoint_file::format(&points);
            *on_disk = None;
            self.reserve.with_reserve(content.len(), || {
                atomic_file::replace(self.disk.as_ref(), &self.path, content.as_bytes())
            })?;
            *on_disk = Some(points);
        }
        Ok(())
    }
}

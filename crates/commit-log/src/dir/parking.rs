//! Parks closed logs under a name that derives from their topic id, and returns them to their own
//! names (ADR 0051).
//!
//! A log's checkpoint entries move with it. So a parked log keeps its start offset, and its loss is
//! detected. Entries exist under the log's own name only while its directory has that name, because
//! they would otherwise apply to a later topic. After a crash or an error, either operation
//! completes from any intermediate state.

use std::path::PathBuf;
use std::sync::Arc;

use trimaran_types::{TopicId, TopicIdPartition, TopicName, TopicPartition};

use super::{LogDir, LogDirError, RecoveryPoints, io_error_at};
use crate::disk::ignore_not_found;
use crate::segment::partition_metadata;

/// Returns the name of a partition's log while it is parked.
pub fn parked_name(id: TopicIdPartition) -> TopicPartition {
    TopicPartition {
        topic: TopicName::parked(id.topic_id),
        partition: id.partition,
    }
}

/// The old and the new name of a log.
type Rename = (TopicPartition, TopicPartition);

impl LogDir {
    /// Durably parks closed logs. For a missing log, only its checkpoint entries move.
    pub fn park_logs(
        &self,
        logs: &[(TopicPartition, TopicIdPartition)],
    ) -> Result<(), LogDirError> {
        self.context.health.check()?;
        let renames: Vec<Rename> = logs
            .iter()
            .map(|(name, id)| (name.clone(), parked_name(*id)))
            .collect();
        let (names, parked): (Vec<_>, Vec<_>) = renames.iter().cloned().unzip();
        self.purge_from_journal(&names)?;
        self.copy_checkpoints(self, &renames)?;
        self.register_logs(&parked)?;
        self.remove_checkpoints(&names)?;
        self.rename_logs(
            renames
                .iter()
                .map(|(from, to)| (self.partition_dir(from), to)),
        )
    }

    /// Durably returns a parked log to `name`, which no other topic's log may have.
    pub fn unpark_log(
        &self,
        id: TopicIdPartition,
        name: &TopicPartition,
    ) -> Result<(), LogDirError> {
        self.context.health.check()?;
        let parked = parked_name(id);
        self.rename_logs([(self.partition_dir(&parked), name)].into_iter())?;
        self.copy_checkpoints(self, &[(parked.clone(), name.clone())])?;
        self.remove_checkpoints(&[parked])
    }

    /// Returns whether a log of this name is registered, whether or not it exists. It does not
    /// access the disk.
    pub fn is_registered(&self, name: &TopicPartition) -> bool {
        self.context.recovery_points.get(name).is_some()
    }

    /// Returns whether the partition's log is in this directory, either parked or under `name`.
    pub fn holds(&self, id: TopicIdPartition, name: &TopicPartition) -> Result<bool, LogDirError> {
        let parked = parked_name(id);
        if !self.is_registered(&parked) && !self.is_registered(name) {
            return Ok(false);
        }
        Ok(self.has_segments(&parked)? || self.stored_topic_id(name) == Some(id.topic_id))
    }

    /// Returns the topic id that is stored in the log of this name.
    pub fn stored_topic_id(&self, name: &TopicPartition) -> Option<TopicId> {
        partition_metadata::read(self.context.disk.as_ref(), &self.partition_dir(name))
    }

    /// The recovery points come last, because they register a log.
    fn offset_checkpoints(&self) -> [&RecoveryPoints; 3] {
        [
            &self.context.log_starts,
            &self.context.cleaner_offsets,
            &self.context.recovery_points,
        ]
    }

    /// Durably gives each new name the entries that the old name has in `source`.
    pub(crate) fn copy_checkpoints(
        &self,
        source: &Self,
        renames: &[Rename],
    ) -> Result<(), LogDirError> {
        for (from, to) in source
            .offset_checkpoints()
            .into_iter()
            .zip(self.offset_checkpoints())
        {
            for (old, new) in renames {
                if let Some(offset) = from.get(old) {
                    to.set(new, offset);
                }
            }
            to.write()
                .map_err(|error| self.handle_write_error(&self.logs_dir, error))?;
        }
        Ok(())
    }

    pub(super) fn remove_checkpoints(&self, names: &[TopicPartition]) -> Result<(), LogDirError> {
        let removed = self
            .offset_checkpoints()
            .into_iter()
            .try_for_each(|it| it.remove(names));
        removed.map_err(|error| self.handle_write_error(&self.logs_dir, error))
    }

    /// Ensures that a replay of the journal cannot write these logs' data into later logs of the
    /// same names.
    pub(super) fn purge_from_journal(&self, names: &[TopicPartition]) -> Result<(), LogDirError> {
        if let Some(journal) = &self.context.journal {
            let names: Vec<_> = names
                .iter()
                .map(|name| Arc::from(name.to_string()))
                .collect();
            journal.purge(&names)?;
        }
        Ok(())
    }

    /// Durably renames those of the directories that exist.
    pub(crate) fn rename_logs<'a>(
        &self,
        renames: impl Iterator<Item = (PathBuf, &'a TopicPartition)>,
    ) -> Result<(), LogDirError> {
        let parent = self
            .context
            .open_dir(&self.logs_dir)
            .map_err(io_error_at(&self.logs_dir))?;
        for (from, to) in renames {
            let rename = || self.context.disk.rename(&from, &self.partition_dir(to));
            ignore_not_found(self.context.reserve.with_reserve(0, rename))
                .map_err(|error| self.handle_write_error(&from, error))?;
        }
        parent.sync().map_err(|error| {
            self.context
                .health
                .fail("sync", &self.logs_dir, &error)
                .into()
        })
    }
}

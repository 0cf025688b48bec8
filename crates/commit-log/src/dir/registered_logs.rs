//! Registers which logs were created in the directory, so that a lost log can be told apart from
//! one that never existed.
//!
//! A log is registered by an entry in `recovery-point-offset-checkpoint`, which is 0 until it has a
//! recovery point. The entry becomes durable after the log's directory and first segment, and
//! before its first record can be acknowledged. So a registered log without a segment has lost its
//! data, and an unregistered log has never held acknowledged records.

use std::io;

use trimaran_types::{TopicId, TopicPartition};

use super::{LogDir, LogDirError, io_error_at};
use crate::segment::names::SegmentFile;

impl LogDir {
    /// Durably registers the logs of these partitions. Does nothing for logs that are already
    /// registered, and concurrent calls share one write.
    pub fn register_logs(&self, partitions: &[TopicPartition]) -> Result<(), LogDirError> {
        self.context.health.check()?;
        let points = &self.context.recovery_points;
        let to_dir_error = |error| self.handle_write_error(&self.logs_dir, error);
        points.register(partitions).map_err(to_dir_error)
    }

    /// Returns every registered log, whether or not it still exists.
    pub fn registered_logs(&self) -> Vec<TopicPartition> {
        self.context.recovery_points.partitions()
    }

    /// Returns whether the list of registered logs is reliable. It is not if the directory was used
    /// before and the checkpoint was missing or corrupt at startup; an unregistered log may then
    /// have existed.
    pub const fn has_checkpoints(&self) -> bool {
        self.has_checkpoints
    }

    /// Returns whether the partition's log is registered but its directory or all its segments are
    /// missing.
    pub fn is_lost(&self, partition: &TopicPartition) -> Result<bool, LogDirError> {
        let is_registered = self.context.recovery_points.get(partition).is_some();
        Ok(is_registered && !self.has_segments(partition)?)
    }

    /// Returns whether the partition's directory exists and contains a segment.
    pub fn has_segments(&self, partition: &TopicPartition) -> Result<bool, LogDirError> {
        let dir = self.partition_dir(partition);
        match self.context.disk.list(&dir) {
            Ok(entries) => Ok(entries.iter().any(|entry| {
                matches!(SegmentFile::parse(&entry.name), Some((SegmentFile::Log, _)))
            })),
            // A regular file in place of the directory also means that there are no segments.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                Ok(false)
            }
            Err(error) => Err(io_error_at(&dir)(error)),
        }
    }

    /// Returns whether `flushed-ends` shows that a log was created here for this topic id and
    /// partition. The slot may be missing, so `false` is not conclusive.
    pub fn was_created_for(&self, topic_id: TopicId, partition: &TopicPartition) -> bool {
        let points = &self.context.recovery_points;
        points.flushed_end(topic_id, partition).is_some()
    }
}

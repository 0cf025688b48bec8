//! Lists the logs in a directory, and retires logs by renaming their directories.

use std::io;
use std::path::{Path, PathBuf};

use trimaran_types::limits::TOPIC_PARTITIONS_MAX;
use trimaran_types::{
    LeaderEpoch, Offset, PartitionIndex, TopicId, TopicIdPartition, TopicName, TopicPartition,
};

use super::{LogDir, LogDirError, io_error_at};
use crate::disk::{Disk, atomic_file, ignore_not_found};
use crate::segment::names::PARTITION_METADATA;
use crate::segment::partition_metadata;

/// Longest file name of the usual file systems, in bytes.
const FILE_NAME_BYTES_MAX: usize = 255;
const UNCOMPARED_SUFFIX: &str = "_uncompared-stray";
const UNCOMPARED_DAMAGED_SUFFIX: &str = "_uncompared-damaged";

/// The file with which an operator accepts that a damaged log lacks records that were synced.
const ACCEPT_DATA_LOSS: &str = "accept-data-loss";

/// A log found in the directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiscoveredLog {
    /// The partition, parsed from the directory name.
    pub partition: TopicPartition,
    /// The topic's id; `None` when it is missing or damaged.
    pub topic_id: Option<TopicId>,
    /// Its directory.
    pub dir: PathBuf,
}

/// The records by which a log is compared with another, each as its offset and its leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LastRecords {
    /// The log's last record. It is unknown for a log that an earlier release has set aside.
    pub last: Option<(Offset, LeaderEpoch)>,
    /// The last record that is known to be committed.
    pub committed: Option<(Offset, LeaderEpoch)>,
}

/// The reason why a log is retired, which determines the suffix of its new name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RetireReason {
    /// A committed metadata record deleted the log; [`LogDir::remove_deleted`] may remove it.
    Delete,
    /// The metadata does not assign the log to this broker. It is kept until an operator removes
    /// it.
    Stray,
    /// A stray log that has committed records which its partition lacks.
    CommittedStray,
    /// A stray log that is still to be compared with its leader. Its name includes its last records.
    UncomparedStray(LastRecords),
    /// The log is corrupt and will be replicated again. It is kept until an operator removes it.
    Damaged,
    /// A damaged log that is still to be compared with a leader which was elected without an ISR.
    UncomparedDamaged(LastRecords),
    /// A damaged log that has intact records which its partition lacks.
    UnmatchedDamaged,
    /// An earlier release found a corrupt journal that may have held more of this log's data, so
    /// the log will be replicated again. It is kept until an operator removes it.
    Distrusted,
}

impl RetireReason {
    /// Returns the end of the names of the logs that were retired for this reason.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Delete => "-delete",
            Self::Stray => "-stray",
            Self::CommittedStray => "_committed-stray",
            Self::UncomparedStray(..) => UNCOMPARED_SUFFIX,
            Self::Damaged => "-damaged",
            Self::UncomparedDamaged(..) => UNCOMPARED_DAMAGED_SUFFIX,
            Self::UnmatchedDamaged => "_unmatched-damaged",
            Self::Distrusted => "-distrusted",
        }
    }
}

/// A log that was retired as [`RetireReason::UncomparedStray`] or [`RetireReason::UncomparedDamaged`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UncomparedStray {
    /// Its partition.
    pub id: TopicIdPartition,
    /// Its last records.
    pub records: LastRecords,
    /// Whether it was set aside because it is damaged.
    pub is_damaged: bool,
    /// Its former name, which may be shortened.
    pub name: TopicPartition,
    dir_name: String,
}

impl UncomparedStray {
    /// Returns the name of its directory.
    pub fn dir_name(&self) -> &str {
        &self.dir_name
    }

    fn parse(dir_name: &str) -> Option<Self> {
        let damaged = dir_name.strip_suffix(UNCOMPARED_DAMAGED_SUFFIX);
        let stem = damaged.or_else(|| dir_name.strip_suffix(UNCOMPARED_SUFFIX))?;
        let (name, fields) = stem.rsplit_once('.')?;
        let name = parse_partition_dir(name)?;
        let mut fields = fields.split('_');
        let topic_id = TopicId::from_uuid(fields.next()?.parse().ok()?);
        let mut next_record = || {
            let epoch = LeaderEpoch(fields.next_back()?.parse().ok()?);
            Some((Offset(fields.next_back()?.parse().ok()?), epoch))
        };
        let committed = Some(next_record()?).filter(|(offset, _)| *offset >= Offset::ZERO);
        let last = next_record();
        Some(Self {
            id: TopicIdPartition {
                topic_id,
                partition: name.partition,
            },
            records: LastRecords { last, committed },
            is_damaged: damaged.is_some(),
            name,
            dir_name: dir_name.to_owned(),
        })
    }
}

/// Parses a directory name such as `topic-3` into a partition.
pub fn parse_partition_dir(name: &str) -> Option<TopicPartition> {
    let (topic, number) = name.rsplit_once('-')?;
    let partition: u32 = number.parse().ok().filter(|&n| n < TOPIC_PARTITIONS_MAX)?;
    // Accept only the canonical form of the number.
    if partition.to_string() != number {
        return None;
    }
    let topic = TopicName::new(topic).ok()?;
    Some(TopicPartition {
        topic,
        partition: PartitionIndex(partition),
    })
}

/// Builds a name like `topic-3.<unique>-delete`. As in Kafka, a long topic name is shortened.
pub(super) fn retired_name(
    partition: &TopicPartition,
    unique: &str,
    reason: RetireReason,
) -> String {
    let last_record = match reason {
        RetireReason::UncomparedStray(LastRecords { last, committed })
        | RetireReason::UncomparedDamaged(LastRecords { last, committed }) => {
            let committed = committed.unwrap_or((Offset(-1), LeaderEpoch::FIRST));
            let records = last.into_iter().chain([committed]);
            records.fold(String::new(), |text, (offset, epoch)| {
                format!("{text}_{offset}_{epoch}")
            })
        }
        _ => String::new(),
    };
    set_aside_name(
        partition,
        &format!("{unique}{last_record}{}", reason.suffix()),
    )
}

/// Returns the name of a partition's directory followed by a dot and `extension`, shortened to fit.
pub(super) fn set_aside_name(partition: &TopicPartition, extension: &str) -> String {
    let end = format!("-{}.{extension}", partition.partition);
    let topic = partition.topic.as_str();
    let topic_bytes = topic
        .len()
        .min(FILE_NAME_BYTES_MAX.saturating_sub(end.len()));
    format!("{}{end}", topic.get(..topic_bytes).unwrap_or_default())
}

/// Returns an unused path for retiring a partition's log.
pub(super) fn retired_path(
    disk: &dyn Disk,
    logs_dir: &Path,
    partition: &TopicPartition,
    reason: RetireReason,
) -> io::Result<PathBuf> {
    let topic_id = partition_metadata::read(disk, &logs_dir.join(partition.to_string()));
    unused_path(disk, logs_dir, partition, topic_id, reason)
}

fn unused_path(
    disk: &dyn Disk,
    logs_dir: &Path,
    partition: &TopicPartition,
    topic_id: Option<TopicId>,
    reason: RetireReason,
) -> io::Result<PathBuf> {
    let id = topic_id.map_or_else(|| "0".repeat(32), |id| id.as_uuid().simple().to_string());
    let mut path = logs_dir.join(retired_name(partition, &id, reason));
    for number in 1_u64.. {
        match disk.list(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => break,
            Err(error) if error.kind() != io::ErrorKind::NotADirectory => return Err(error),
            _ => path = logs_dir.join(retired_name(partition, &format!("{id}_{number}"), reason)),
        }
    }
    Ok(path)
}

impl LogDir {
    /// Lists the logs in the directory, excluding retired ones.
    pub fn partitions(&self) -> Result<Vec<DiscoveredLog>, LogDirError> {
        let entries = self
            .context
            .disk
            .list(&self.logs_dir)
            .map_err(io_error_at(&self.logs_dir))?;
        let mut logs = Vec::new();
        for entry in entries.into_iter().filter(|entry| entry.is_dir) {
            let Some(partition) = parse_partition_dir(&entry.name) else {
                continue;
            };
            let dir = self.logs_dir.join(&entry.name);
            let topic_id = partition_metadata::read(self.context.disk.as_ref(), &dir);
            logs.push(DiscoveredLog {
                partition,
                topic_id,
                dir,
            });
        }
        logs.sort_by(|a, b| a.partition.cmp(&b.partition));
        Ok(logs)
    }

    /// Durably discards a corrupt or lost log: retires its directory, if any, and removes its
    /// checkpoint entries so that they do not apply to a new log.
    pub fn retire_damaged(
        &self,
        topic_id: TopicId,
        partition: &TopicPartition,
    ) -> Result<Option<PathBuf>, LogDirError> {
        self.retire_damaged_as(topic_id, partition, RetireReason::Damaged)
    }

    /// Works like [`Self::retire_damaged`], with the name for `reason`.
    pub fn retire_damaged_as(
        &self,
        topic_id: TopicId,
        partition: &TopicPartition,
        reason: RetireReason,
    ) -> Result<Option<PathBuf>, LogDirError> {
        let moved = self.retire_logs(std::slice::from_ref(partition), reason)?;
        // If the directory or its `partition.metadata` is missing, `retire_logs` had no topic id
        // with which to free the slot.
        self.context
            .recovery_points
            .remove_flushed_end(topic_id, partition)
            .map_err(|error| self.handle_write_error(&self.logs_dir, error))?;
        Ok(moved.into_iter().next())
    }

    /// Returns whether the log's directory has the file `accept-data-loss`.
    pub fn has_loss_marker(&self, partition: &TopicPartition) -> bool {
        // Opening the log reports a directory that cannot be read.
        let entries = self.context.disk.list(&self.partition_dir(partition));
        entries.is_ok_and(|entries| entries.iter().any(|entry| entry.name == ACCEPT_DATA_LOSS))
    }

    /// Durably removes the file `accept-data-loss`.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn remove_loss_marker(&self, partition: &TopicPartition) -> Result<(), LogDirError> {
        let marker = self.partition_dir(partition).join(ACCEPT_DATA_LOSS);
        let removed = self.context.disk.remove_file(&marker);
        removed.map_err(io_error_at(&marker))?;
        self.sync_log(partition)
    }

    /// Completes a salvage: forgets how far the log was synced, replaces an unreadable topic id, and
    /// removes the file `accept-data-loss`. A recovery from offset 0 then rebuilds the derived files.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn accept_loss(
        &self,
        topic_id: TopicId,
        partition: &TopicPartition,
    ) -> Result<(), LogDirError> {
        let disk = self.context.disk.as_ref();
        let path = self.partition_dir(partition).join(PARTITION_METADATA);
        let stored = atomic_file::read_text(disk, &path).map_err(io_error_at(&path))?;
        if stored
            .as_deref()
            .and_then(partition_metadata::parse)
            .is_none()
        {
            let content = partition_metadata::format(topic_id);
            atomic_file::replace(disk, &path, content.as_bytes())
                .map_err(|error| self.handle_write_error(&path, error))?;
        }
        let points = &self.context.recovery_points;
        points
            .remove(std::slice::from_ref(partition))
            .and_then(|()| points.remove_flushed_end(topic_id, partition))
            .map_err(|error| self.handle_write_error(&self.logs_dir, error))?;
        self.remove_loss_marker(partition)
    }

    /// Durably renames logs out of use and returns their new directories. None of them may be open.
    /// For a log that does not exist, only its checkpoint entries are removed. Retiring many logs
    /// at once costs little more than retiring one.
    ///
    /// # Errors
    /// Fails on an I/O error or if the directory has failed. Some logs may already have been
    /// renamed.
    pub fn retire_logs(
        &self,
        partitions: &[TopicPartition],
        reason: RetireReason,
    ) -> Result<Vec<PathBuf>, LogDirError> {
        self.context.health.check()?;
        let disk = self.context.disk.as_ref();
        // Open the directory before any rename, so that afterwards only the sync itself can fail.
        let dir_handle = self.context.open_dir(&self.logs_dir);
        let dir_handle = dir_handle.map_err(io_error_at(&self.logs_dir))?;
        self.purge_from_journal(partitions)?;
        // Remove the checkpoints first, so that they never apply to a new log of the same name.
        self.remove_checkpoints(partitions)?;
        let mut moved = Vec::new();
        for partition in partitions {
            let dir = self.partition_dir(partition);
            let target = retired_path(disk, &self.logs_dir, partition, reason);
            let target = target.map_err(io_error_at(&self.logs_dir))?;
            // A longer name may need a new directory block, and deleting a topic must work on a
            // full disk.
            let rename = || disk.rename(&dir, &target);
            let renamed = self.context.reserve.with_reserve(0, rename);
            let renamed = ignore_not_found(renamed).map_err(io_error_at(&dir))?;
            moved.extend(renamed.map(|()| target));
        }
        dir_handle
            .sync()
            .map_err(|error| self.context.health.fail("sync", &self.logs_dir, &error))?;
        Ok(moved)
    }

    /// Counts the logs that were retired as damaged and still exist.
    pub fn damaged_logs(&self) -> Result<usize, LogDirError> {
        self.count_retired(RetireReason::Damaged)
    }

    /// Counts the logs that were retired as stray and still exist.
    pub fn strays(&self) -> Result<usize, LogDirError> {
        self.count_retired(RetireReason::Stray)
    }

    /// Counts the stray logs that have committed records which their partitions lack.
    pub fn committed_strays(&self) -> Result<usize, LogDirError> {
        self.count_retired(RetireReason::CommittedStray)
    }

    /// Lists the stray logs that are still to be compared with their leaders.
    pub fn uncompared_strays(&self) -> Result<Vec<UncomparedStray>, LogDirError> {
        let entries = self.context.disk.list(&self.logs_dir);
        let entries = entries.map_err(io_error_at(&self.logs_dir))?;
        Ok(entries
            .iter()
            .filter_map(|entry| UncomparedStray::parse(&entry.name))
            .collect())
    }

    /// Renames a stray log for the result of its comparison. After a crash, it may be compared again.
    pub fn reclassify(
        &self,
        stray: &UncomparedStray,
        reason: RetireReason,
    ) -> Result<(), LogDirError> {
        let disk = self.context.disk.as_ref();
        let source = self.logs_dir.join(&stray.dir_name);
        unused_path(
            disk,
            &self.logs_dir,
            &stray.name,
            Some(stray.id.topic_id),
            reason,
        )
        .and_then(|target| disk.rename(&source, &target))
        .map_err(io_error_at(&source))
    }

    fn count_retired(&self, reason: RetireReason) -> Result<usize, LogDirError> {
        let entries = self.context.disk.list(&self.logs_dir);
        let entries = entries.map_err(io_error_at(&self.logs_dir))?;
        let has_suffix = |name: &str| name.ends_with(reason.suffix()) && name.contains('.');
        let retired = entries
            .iter()
            .filter(|entry| entry.is_dir && has_suffix(&entry.name));
        Ok(retired.count())
    }

    /// Removes the logs retired as deleted, truncating large files in steps, and returns their
    /// number. Stray logs are kept. Blocks.
    pub fn remove_deleted(&self) -> Result<usize, LogDirError> {
        self.context.health.check()?;
        let entries = self
            .context
            .disk
            .list(&self.logs_dir)
            .map_err(io_error_at(&self.logs_dir))?;
        let mut removed = 0;
        for entry in entries {
            if entry.is_dir
                && entry.name.ends_with(RetireReason::Delete.suffix())
                && entry.name.contains('.')
            {
                let dir = self.logs_dir.join(&entry.name);
                // Another thread may have removed it already.
                let outcome = ignore_not_found(self.context.remover.remove_dir(&dir))
                    .map_err(io_error_at(&dir))?;
                removed += usize::from(outcome.is_some());
            }
        }
        Ok(removed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_names() {
        let parse = |name: &str| parse_partition_dir(name).map(|p| p.to_string());
        for name in ["a-0", "a-b-17", "x.y_z-9999", "__consumer_offsets-49"] {
            assert_eq!(parse(name).as_deref(), Some(name));
        }
        for other in [
            "a",
            "a-",
            "-0",
            "a-00",
            "a-+1",
            "a--1x",
            "a-0.ff-delete",
            "a-0.ff-stray",
            "a-0.ff-damaged",
            "a-10000",
            "a/b-0",
        ] {
            assert_eq!(parse(other), None, "{other}");
        }
    }

    #[test]
    fn long_names_are_shortened_to_fit() {
        let partition = parse_partition_dir(&format!("{}-12", "t".repeat(249))).expect("legal");
        let name = retired_name(&partition, &"f".repeat(32), RetireReason::Stray);
        assert_eq!(name.len(), FILE_NAME_BYTES_MAX);
        assert!(name.ends_with("-12.ffffffffffffffffffffffffffffffff-stray"));
    }

    #[test]
    fn name_of_an_uncompared_stray_has_its_partition_and_last_records() {
        let id = "f".repeat(32);
        let (last, committed) = ((Offset(60), LeaderEpoch(4)), (Offset(49), LeaderEpoch(3)));
        for (last, committed) in [
            (Some(last), Some(committed)),
            (Some(last), None),
            (None, Some(committed)),
        ] {
            let records = LastRecords { last, committed };
            for (topic, unique) in [
                ("a.b_c".to_owned(), id.clone()),
                ("t".repeat(249), format!("{id}_2")),
            ] {
                let partition = parse_partition_dir(&format!("{topic}-12")).unwrap();
                let name =
                    retired_name(&partition, &unique, RetireReason::UncomparedStray(records));
                let stray = UncomparedStray::parse(&name).unwrap();
                assert_eq!(stray.id.topic_id.as_uuid().simple().to_string(), id);
                assert_eq!(stray.id.partition, PartitionIndex(12));
                assert_eq!(stray.records, records);
            }
        }
    }
}

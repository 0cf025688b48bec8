//! [`SetAsideDir`]: a retired log that is kept until an operator discards it.

use std::io;
use std::path::{Path, PathBuf};

use trimaran_types::{TopicId, TopicPartition};

use super::partitions::retired_name;
use super::saved_tails::{REPORT_SUFFIX, SavedTail};
use super::{LogDir, LogDirError, RetireReason, io_error_at, parse_partition_dir};
use crate::disk::{Disk, ignore_not_found};
use crate::segment::loss_report::LossReport;

const SUFFIXES: [&str; 5] = ["-stray", "-tail", REPORT_SUFFIX, "-damaged", "-distrusted"];

/// Precedes the suffix of the remains of a salvage whose lost offsets belong in the metadata.
const SHARED_INFIX: &str = "_shared";

/// A directory that a broker has set aside.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetAsideDir {
    /// The directory.
    pub path: PathBuf,
    /// The partition in its name. A very long topic name is shortened.
    pub partition: TopicPartition,
    /// The topic id in its name.
    pub topic_id: Option<TopicId>,
    /// What the partition has lost, if the directory holds the remains of a salvage.
    pub loss: Option<LossReport>,
    /// Whether the salvage has prepared its log for the metadata to record the lost offsets.
    pub is_loss_shared: bool,
}

impl SetAsideDir {
    /// Describes the directory at `path`. Returns `None` unless it is named like a log that was set aside.
    pub fn at(disk: &dyn Disk, path: &Path) -> Option<Self> {
        let (name, rest) = path.file_name()?.to_str()?.rsplit_once('.')?;
        SUFFIXES.iter().find(|suffix| rest.ends_with(*suffix))?;
        Some(Self {
            path: path.to_owned(),
            partition: parse_partition_dir(name)?,
            topic_id: (rest.split(['_', '-']).next()?.parse().ok()).map(TopicId::from_uuid),
            is_loss_shared: rest
                .ends_with(&format!("{SHARED_INFIX}{}", RetireReason::Damaged.suffix())),
            loss: LossReport::read(disk, path),
        })
    }

    /// Describes the directory as a saved tail, if it is one.
    pub fn saved_tail(&self) -> Option<SavedTail> {
        SavedTail::parse(self.path.file_name()?.to_str()?)
    }

    /// Deletes the directory, even while its broker runs. It is renamed first, so that an interruption
    /// leaves no partial log, and the broker removes the rest.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn discard(&self, disk: &dyn Disk) -> io::Result<()> {
        let unique = crc32c::crc32c(self.path.as_os_str().as_encoded_bytes());
        let name = retired_name(&self.partition, &unique.to_string(), RetireReason::Delete);
        let deleted = self.path.with_file_name(name);
        ignore_not_found(disk.remove_dir(&deleted))?;
        disk.rename(&self.path, &deleted)?;
        disk.sync_dir(deleted.parent().unwrap_or(Path::new(".")))?;
        ignore_not_found(disk.remove_dir(&deleted)).map(drop)
    }
}

impl LogDir {
    /// Lists the logs that were set aside, sorted by name. Blocks.
    ///
    /// # Errors
    /// Fails if the directory cannot be listed.
    pub fn set_aside_dirs(&self) -> Result<Vec<SetAsideDir>, LogDirError> {
        let disk = self.context.disk.as_ref();
        let entries = disk.list(&self.logs_dir);
        let mut entries = entries.map_err(io_error_at(&self.logs_dir))?;
        entries.retain(|entry| entry.is_dir);
        entries.sort_by(|left, right| left.name.cmp(&right.name));
        let paths = entries.iter().map(|entry| self.logs_dir.join(&entry.name));
        Ok(paths
            .filter_map(|path| SetAsideDir::at(disk, &path))
            .collect())
    }

    /// Returns the directory for the remains of a salvage. The name depends on the loss, so that a
    /// repeated attempt uses the same directory, and a later salvage uses another.
    pub(crate) fn remains_dir(
        &self,
        topic_id: TopicId,
        partition: &TopicPartition,
        loss: &LossReport,
        is_shared: bool,
    ) -> PathBuf {
        let digest = crc32c::crc32c(loss.format().as_bytes());
        let infix = if is_shared { SHARED_INFIX } else { "" };
        let unique = format!("{}_{digest}{infix}", topic_id.as_uuid().simple());
        let name = retired_name(partition, &unique, RetireReason::Damaged);
        self.logs_dir.join(name)
    }
}

//! [`SavedTail`]: a directory with the records that a replica has truncated after an election without an
//! ISR (ADR 0070). Its name has all that retention needs to know.

use std::ops::Range;

use trimaran_types::{Offset, Timestamp, TopicId, TopicIdPartition, TopicPartition};

use super::partitions::set_aside_name;
use super::{LogDir, LogDirError, RetireReason, io_error_at, parse_partition_dir};
use crate::disk::ignore_not_found;
use crate::segment::names::SegmentFile;

const SUFFIX: &str = "-tail";
/// The end of the name of a tail whose records were deleted.
pub(super) const REPORT_SUFFIX: &str = "-report";
const NEWER_INFIX: &str = "_newer";
const COMMITTED_INFIX: &str = "_committed";
/// The end of the name of a copy that is not complete yet.
pub(crate) const UNFINISHED_SUFFIX: &str = ".saving";

/// The records that a replica has saved before it truncated them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedTail {
    /// The partition.
    pub id: TopicIdPartition,
    /// The partition's name at that time, which may be shortened.
    pub name: TopicPartition,
    /// The offsets that the records had.
    pub offsets: Range<Offset>,
    /// The time from which retention counts the age of the records.
    pub newest: Timestamp,
    /// Whether some of the records are known to have been committed.
    pub is_committed: bool,
    /// Whether the records were written after those that the partition has at their offsets. A deletion of those
    /// offsets then says nothing about them.
    pub is_newer: bool,
    /// Whether the records were deleted, so that only the directory remains to report them.
    pub is_emptied: bool,
}

impl SavedTail {
    /// Returns the name of the directory.
    pub fn dir_name(&self) -> String {
        let infix = if self.is_committed {
            COMMITTED_INFIX
        } else {
            ""
        };
        let suffix = if self.is_emptied {
            REPORT_SUFFIX
        } else {
            SUFFIX
        };
        let newer = if self.is_newer { NEWER_INFIX } else { "" };
        self.name_with(&format!("{newer}{infix}{suffix}"))
    }

    fn name_with(&self, suffix: &str) -> String {
        let (id, Range { start, end }) = (self.id.topic_id.as_uuid().simple(), &self.offsets);
        set_aside_name(
            &self.name,
            &format!("{id}_{start}_{end}_{}{suffix}", self.newest.0),
        )
    }

    pub(super) fn parse(dir_name: &str) -> Option<Self> {
        let emptied = dir_name.strip_suffix(REPORT_SUFFIX);
        let stem = emptied.or_else(|| dir_name.strip_suffix(SUFFIX))?;
        let committed = stem.strip_suffix(COMMITTED_INFIX);
        let stem = committed.unwrap_or(stem);
        let newer = stem.strip_suffix(NEWER_INFIX);
        let (name, fields) = newer.unwrap_or(stem).rsplit_once('.')?;
        let name = parse_partition_dir(name)?;
        let mut fields = fields.split('_');
        let topic_id = TopicId::from_uuid(fields.next()?.parse().ok()?);
        let mut number = || fields.next()?.parse::<i64>().ok();
        Some(Self {
            id: TopicIdPartition {
                topic_id,
                partition: name.partition,
            },
            name,
            offsets: Offset(number()?)..Offset(number()?),
            newest: Timestamp(number()?),
            is_committed: committed.is_some(),
            is_newer: newer.is_some(),
            is_emptied: emptied.is_some(),
        })
    }
}

impl LogDir {
    /// Lists the saved tails.
    pub fn saved_tails(&self) -> Result<Vec<SavedTail>, LogDirError> {
        let entries = self.context.disk.list(&self.logs_dir);
        let entries = entries.map_err(io_error_at(&self.logs_dir))?;
        let dirs = entries.iter().filter(|entry| entry.is_dir);
        Ok(dirs
            .filter_map(|entry| SavedTail::parse(&entry.name))
            .collect())
    }

    /// Removes the copies that a crash has interrupted. Their logs still have the records. No log may be open.
    pub fn remove_unfinished_tails(&self) -> Result<(), LogDirError> {
        let entries = self.context.disk.list(&self.logs_dir);
        for entry in entries.map_err(io_error_at(&self.logs_dir))? {
            if entry.is_dir && entry.name.ends_with(UNFINISHED_SUFFIX) {
                let path = self.logs_dir.join(entry.name);
                self.context
                    .disk
                    .remove_dir(&path)
                    .map_err(io_error_at(&path))?;
            }
        }
        Ok(())
    }

    /// Durably deletes the records of a saved tail, and returns the empty tail that reports them. An interrupted call
    /// must be repeated.
    pub fn empty_saved_tail(&self, tail: &SavedTail) -> Result<SavedTail, LogDirError> {
        self.context.health.check()?;
        let emptied = SavedTail {
            is_emptied: true,
            ..tail.clone()
        };
        let (disk, source) = (
            self.context.disk.as_ref(),
            self.logs_dir.join(tail.dir_name()),
        );
        let target = self.logs_dir.join(emptied.dir_name());
        let empty = || {
            for entry in disk.list(&source)? {
                if SegmentFile::parse(&entry.name).is_some() {
                    disk.remove_file(&source.join(entry.name))?;
                }
            }
            disk.sync_dir(&source)?;
            // The same records may have been saved twice.
            ignore_not_found(disk.remove_dir(&target))?;
            disk.rename(&source, &target)?;
            disk.sync_dir(&self.logs_dir)
        };
        empty().map_err(io_error_at(&source))?;
        Ok(emptied)
    }

    /// Durably renames a saved tail, so that [`LogDir::remove_deleted`] removes it.
    pub fn delete_saved_tail(&self, tail: &SavedTail) -> Result<(), LogDirError> {
        self.context.health.check()?;
        let source = self.logs_dir.join(tail.dir_name());
        let target = self
            .logs_dir
            .join(tail.name_with(RetireReason::Delete.suffix()));
        let disk = self.context.disk.as_ref();
        let renamed = self
            .context
            .reserve
            .with_reserve(0, || disk.rename(&source, &target));
        renamed
            .and_then(|()| disk.sync_dir(&self.logs_dir))
            .map_err(io_error_at(&source))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_of_a_saved_tail_round_trips_and_is_no_partition() {
        let name = parse_partition_dir("a.b_c-tail-12").unwrap();
        for (is_committed, is_emptied) in
            [(false, false), (true, false), (false, true), (true, true)]
        {
            let tail = SavedTail {
                id: TopicIdPartition {
                    topic_id: TopicId::from_uuid("f".repeat(32).parse().unwrap()),
                    partition: name.partition,
                },
                name: name.clone(),
                offsets: Offset(10)..Offset(100),
                newest: Timestamp(1_234),
                is_committed,
                is_newer: is_committed != is_emptied,
                is_emptied,
            };
            assert_eq!(parse_partition_dir(&tail.dir_name()), None);
            assert_eq!(SavedTail::parse(&tail.dir_name()), Some(tail));
        }
        assert_eq!(SavedTail::parse("a.b_c-tail-12"), None);
    }
}

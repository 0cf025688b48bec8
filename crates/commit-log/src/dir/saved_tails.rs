//! [`SavedTail`]: a directory with the records that a replica has truncated after an election without an
//! ISR (ADR 0070). Its name has all that retention needs to know.

use std::ops::Range;

use trimaran_types::{Offset, Timestamp, TopicId, TopicIdPartition, TopicPartition};

use super::partitions::set_aside_name;
use super::{LogDir, LogDirError, RetireReason, io_error_at, parse_partition_dir};

const SUFFIX: &str = "-tail";
const COMMITTED_SUFFIX: &str = "_committed-tail";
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
}

impl SavedTail {
    /// Returns the name of the directory.
    pub fn dir_name(&self) -> String {
        self.name_with(if self.is_committed {
            COMMITTED_SUFFIX
        } else {
            SUFFIX
        })
    }

    fn name_with(&self, suffix: &str) -> String {
        let (id, Range { start, end }) = (self.id.topic_id.as_uuid().simple(), &self.offsets);
        set_aside_name(
            &self.name,
            &format!("{id}_{start}_{end}_{}{suffix}", self.newest.0),
        )
    }

    fn parse(dir_name: &str) -> Option<Self> {
        let committed = dir_name.strip_suffix(COMMITTED_SUFFIX);
        let stem = committed.or_else(|| dir_name.strip_suffix(SUFFIX))?;
        let (name, fields) = stem.rsplit_once('.')?;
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
        for is_committed in [false, true] {
            let tail = SavedTail {
                id: TopicIdPartition {
                    topic_id: TopicId::from_uuid("f".repeat(32).parse().unwrap()),
                    partition: name.partition,
                },
                name: name.clone(),
                offsets: Offset(10)..Offset(100),
                newest: Timestamp(1_234),
                is_committed,
            };
            assert_eq!(parse_partition_dir(&tail.dir_name()), None);
            assert_eq!(SavedTail::parse(&tail.dir_name()), Some(tail));
        }
        assert_eq!(SavedTail::parse("a.b_c-tail-12"), None);
    }
}

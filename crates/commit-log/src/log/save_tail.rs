//! [`Log::save_tail`] copies the end of a log beside it, before a truncation removes those records (ADR 0070).
//!
//! The copy is written under a temporary name, and gets its own name once it is durable. A crash
//! before that leaves the log unchanged, so the follower saves its tail again.

use std::path::Path;

use trimaran_records::BatchHeader;
use trimaran_types::{Offset, Timestamp, TopicIdPartition};

use crate::dir::saved_tails::{SavedTail, UNFINISHED_SUFFIX};
use crate::disk::change_error::{ChangeError, sync_data};
use crate::disk::{OpenMode, atomic_file, ignore_not_found};
use crate::log::open::sync_dir;
use crate::log::{Log, TruncateError};
use crate::segment::names::{GAPS_ALLOWED, PARTITION_METADATA, SegmentFile};
use crate::segment::partition_metadata;

/// The number of bytes that one read copies.
const CHUNK_BYTES: usize = 1024 * 1024;
/// The size at which the copy continues in another segment.
const SEGMENT_BYTES: u64 = 1024 * 1024 * 1024;

impl Log {
    /// Durably copies the batches from the one that contains `from` into a directory of their own. Returns `None`
    /// if there is no such batch. Their age counts from their largest timestamp, or from `now` if that is
    /// missing or later.
    ///
    /// # Errors
    /// Fails if the batches cannot be read or the copy cannot be written. The log is unchanged.
    pub fn save_tail(
        &self,
        id: TopicIdPartition,
        from: Offset,
        is_committed: bool,
        now: Timestamp,
    ) -> Result<Option<SavedTail>, TruncateError> {
        let context = self.context();
        context.health.check()?;
        let (Some(name), Some(logs_dir)) = (&self.topic_partition, self.dir().parent()) else {
            return Ok(None);
        };
        let copy = logs_dir.join(format!(
            "{}-{}{UNFINISHED_SUFFIX}",
            id.topic_id.as_uuid().simple(),
            id.partition
        ));
        let remove_copy = || ignore_not_found(context.remover.remove_dir(&copy));
        remove_copy().map_err(|error| self.saving_error(error))?;
        let saved = self.copy_tail(id, from, &copy).and_then(|copied| {
            let Some((first, largest)) = copied else {
                return Ok(None);
            };
            let tail = SavedTail {
                id,
                name: name.clone(),
                offsets: first..self.log_end,
                newest: if largest.0 < 0 { now } else { largest.min(now) },
                is_committed,
            };
            let published = self.publish_tail(&copy, &logs_dir.join(tail.dir_name()), logs_dir);
            published.map_err(|error| self.saving_error(error))?;
            Ok(Some(tail))
        });
        // The next attempt removes whatever this one leaves.
        drop(remove_copy());
        saved
    }

    /// Writes the batches into the new directory `copy`, and returns their first offset and largest timestamp.
    fn copy_tail(
        &self,
        id: TopicIdPartition,
        from: Offset,
        copy: &Path,
    ) -> Result<Option<(Offset, Timestamp)>, TruncateError> {
        self.create_tail_dir(id, copy)
            .map_err(|error| self.saving_error(error))?;
        let (reader, mut next) = (self.reader(), from);
        let mut copied: Option<(Offset, Timestamp)> = None;
        let mut batches = reader.read(next, self.log_end, CHUNK_BYTES)?;
        while let Ok(header) = BatchHeader::parse(&batches) {
            // Segments are contiguous, even if the log has gaps.
            let base = if copied.is_some() {
                next
            } else {
                header.base_offset
            };
            let (_, largest) = copied.get_or_insert((base, header.max_timestamp));
            let file = self
                .context()
                .open(&SegmentFile::Log.path(copy, base), OpenMode::Empty);
            let file = file.map_err(|error| self.saving_error(error))?;
            let mut position = 0;
            while !batches.is_empty() && position < SEGMENT_BYTES {
                file.write_all_at(position, &batches)
                    .map_err(|error| self.saving_error(error))?;
                position += batches.len() as u64;
                let mut rest = &batches[..];
                while let Ok(header) = BatchHeader::parse(rest) {
                    (next, *largest) = (header.next_offset(), header.max_timestamp.max(*largest));
                    rest = rest.get(header.total_bytes()..).unwrap_or_default();
                }
                batches = reader.read(next, self.log_end, CHUNK_BYTES)?;
            }
            sync_data(file.as_ref()).map_err(|error| self.saving_error(error))?;
        }
        Ok(copied)
    }

    fn create_tail_dir(&self, id: TopicIdPartition, copy: &Path) -> Result<(), ChangeError> {
        let disk = self.context().disk.as_ref();
        disk.create_dir(copy)?;
        if self.config.compacted {
            disk.open(&copy.join(GAPS_ALLOWED), OpenMode::Empty)?;
        }
        let metadata = partition_metadata::format(id.topic_id);
        atomic_file::replace(disk, &copy.join(PARTITION_METADATA), metadata.as_bytes())
    }

    /// Gives the complete `copy` the name `target`. If that exists, an interrupted truncation has saved the same tail.
    fn publish_tail(&self, copy: &Path, target: &Path, logs_dir: &Path) -> Result<(), ChangeError> {
        let context = self.context();
        sync_dir(context, copy)?;
        if ignore_not_found(context.disk.list(target))?.is_none() {
            context.disk.rename(copy, target)?;
        }
        sync_dir(context, logs_dir)
    }

    /// Converts a write error, and fails the log directory unless a resource is merely exhausted.
    fn saving_error(&self, error: impl Into<ChangeError>) -> TruncateError {
        let error = error.into();
        match self
            .context()
            .health
            .record_error("save the tail of", self.dir(), &error)
        {
            Ok(()) => TruncateError::Io {
                dir: self.dir().to_owned(),
                source: error.into_io(),
            },
            Err(failed) => failed.into(),
        }
    }
}

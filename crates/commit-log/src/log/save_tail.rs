//! [`TailWriter`] copies the end of a log beside it, before a truncation removes those records (ADR 0070).
//!
//! The copy is written under a temporary name, and gets its own name once it is durable. A crash before that
//! leaves the log unchanged, so its tail is saved again.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_records::BatchHeader;
use trimaran_types::{Offset, Timestamp, TopicId, TopicIdPartition};

use crate::dir::context::LogContext;
use crate::dir::saved_tails::{SavedTail, UNFINISHED_SUFFIX};
use crate::disk::change_error::{ChangeError, sync_data};
use crate::disk::{DiskFile, OpenMode, atomic_file, ignore_not_found};
use crate::log::open::{partition_of, sync_dir};
use crate::log::{Log, TruncateError};
use crate::segment::names::{GAPS_ALLOWED, PARTITION_METADATA, SegmentFile};
use crate::segment::partition_metadata;

/// The number of bytes that one read copies.
const CHUNK_BYTES: usize = 1024 * 1024;
/// The size at which the copy continues in another segment.
const SEGMENT_BYTES: u64 = 1024 * 1024 * 1024;

/// A tail that is being saved. Dropping it removes an unfinished copy.
pub(super) struct TailWriter<'a> {
    context: &'a LogContext,
    logs_dir: &'a Path,
    copy: PathBuf,
    tail: SavedTail,
    /// The last segment and its size, once there is one.
    segment: Option<(Arc<dyn DiskFile>, u64)>,
}

impl<'a> TailWriter<'a> {
    /// Starts an empty copy for the log in `dir`.
    pub(super) fn create(
        context: &'a LogContext,
        dir: &'a Path,
        topic_id: TopicId,
        has_gaps: bool,
    ) -> Result<Self, ChangeError> {
        let (Some(name), Some(logs_dir)) = (partition_of(dir), dir.parent()) else {
            return Err(io::Error::other("the directory is not named like a partition").into());
        };
        let (partition, disk) = (name.partition, context.disk.as_ref());
        let copy = format!(
            "{}-{partition}{UNFINISHED_SUFFIX}",
            topic_id.as_uuid().simple()
        );
        let writer = Self {
            context,
            logs_dir,
            copy: logs_dir.join(copy),
            tail: SavedTail {
                id: TopicIdPartition {
                    topic_id,
                    partition,
                },
                name,
                offsets: Offset(i64::MAX)..Offset(i64::MAX),
                newest: Timestamp(-1),
                is_committed: false,
                is_newer: false,
                is_emptied: false,
            },
            segment: None,
        };
        ignore_not_found(context.remover.remove_dir(&writer.copy))?;
        disk.create_dir(&writer.copy)?;
        if has_gaps {
            context.open(&writer.copy.join(GAPS_ALLOWED), OpenMode::Empty)?;
        }
        let metadata = partition_metadata::format(topic_id);
        atomic_file::replace(
            disk,
            &writer.copy.join(PARTITION_METADATA),
            metadata.as_bytes(),
        )?;
        Ok(writer)
    }

    /// Appends whole batches, and returns the offset after the last one.
    pub(super) fn append(&mut self, batches: &[u8]) -> Result<Offset, ChangeError> {
        let first = BatchHeader::parse(batches).map_err(io::Error::other)?;
        if self.segment.is_none() {
            let start = self.tail.offsets.start.min(first.base_offset);
            self.tail.offsets = start..start;
        }
        let (file, position) = match self.segment.take() {
            Some(segment) if segment.1 < SEGMENT_BYTES => segment,
            full => {
                full.map_or(Ok(()), |(file, _)| sync_data(file.as_ref()))?;
                // Segments are contiguous, even if the log has gaps.
                let path = SegmentFile::Log.path(&self.copy, self.tail.offsets.end);
                (self.context.open(&path, OpenMode::Empty)?, 0)
            }
        };
        file.write_all_at(position, batches)?;
        self.segment = Some((file, position + batches.len() as u64));
        let mut rest = batches;
        while let Ok(header) = BatchHeader::parse(rest) {
            self.tail.offsets.end = header.next_offset();
            self.tail.newest = self.tail.newest.max(header.max_timestamp);
            rest = rest.get(header.total_bytes()..).unwrap_or_default();
        }
        Ok(self.tail.offsets.end)
    }

    /// Makes the copy durable under its own name, unless it is empty. The age of its records counts from their
    /// largest timestamp, or from `now` if that is missing or later.
    pub(super) fn finish(
        self,
        is_committed: bool,
        now: Timestamp,
    ) -> Result<Option<SavedTail>, ChangeError> {
        let Some((file, _)) = &self.segment else {
            return Ok(None);
        };
        sync_data(file.as_ref())?;
        sync_dir(self.context, &self.copy)?;
        let largest = self.tail.newest;
        let tail = SavedTail {
            newest: if largest.0 < 0 { now } else { largest.min(now) },
            is_committed,
            ..self.tail.clone()
        };
        // If the name exists, an interrupted truncation has saved the same records.
        let (disk, target) = (&self.context.disk, self.logs_dir.join(tail.dir_name()));
        if ignore_not_found(disk.list(&target))?.is_none() {
            disk.rename(&self.copy, &target)?;
        }
        sync_dir(self.context, self.logs_dir)?;
        Ok(Some(tail))
    }
}

impl Drop for TailWriter<'_> {
    fn drop(&mut self) {
        // The next attempt or the next start removes whatever this leaves.
        drop(self.context.remover.remove_dir(&self.copy));
    }
}

impl Log {
    /// Durably copies the batches from the one that contains `from` into a directory of their own. Returns `None`
    /// if there is no such batch. The age of the copy never counts from a time after `now`. [`SavedTail`]
    /// describes the two flags.
    ///
    /// # Errors
    /// Fails if the batches cannot be read or the copy cannot be written. The log is unchanged.
    pub fn save_tail(
        &self,
        topic_id: TopicId,
        from: Offset,
        (is_committed, is_newer): (bool, bool),
        now: Timestamp,
    ) -> Result<Option<SavedTail>, TruncateError> {
        self.context().health.check()?;
        let failed = |error| TruncateError::from(self.close_error(error));
        let writer =
            TailWriter::create(self.context(), self.dir(), topic_id, self.config.compacted);
        let (mut writer, reader, mut next) = (writer.map_err(failed)?, self.reader(), from);
        writer.tail.is_newer = is_newer;
        // A comparison must know where the logs diverge, even if compaction has left no record there.
        writer.tail.offsets = from..from;
        loop {
            let batches = reader.read(next, self.log_end, CHUNK_BYTES)?;
            if batches.is_empty() {
                return writer.finish(is_committed, now).map_err(failed);
            }
            next = writer.append(&batches).map_err(failed)?;
        }
    }
}

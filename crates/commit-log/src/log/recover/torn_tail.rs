//! Distinguishes a torn tail from corruption and truncates it. The parent module states the rules.

use std::io;
use std::path::Path;

use trimaran_records::{BATCH_HEADER_BYTES, BatchHeader};
use trimaran_types::{Offset, Timestamp};

use super::{Recovery, TornTail, at_path};
use crate::disk::change_error::{ChangeError, sync_entries};
use crate::disk::{DiskFile, OpenMode, ignore_not_found};
use crate::log::OpenError;
use crate::log::open::{partition_of, write_error_at};
use crate::log::save_tail::TailWriter;
use crate::segment::damage::Damage;
use crate::segment::names::SegmentFile;
use crate::segment::resync::skip_damage;
use crate::segment::scan::{BatchSearch, ScanResult, find_valid_batch, has_valid_batch_after};

impl Recovery<'_> {
    /// Truncates a torn tail after the valid batches, or returns an error if the damage is
    /// corruption.
    pub(super) fn remove_if_torn(
        &mut self,
        at_segment: usize,
        file: &dyn DiskFile,
        path: &Path,
        scanned: &ScanResult,
    ) -> Result<(), OpenError> {
        let (_, bytes) = self.segments[at_segment];
        let next = self.segments.get(at_segment + 1).map(|(base, _)| *base);
        let expected = scanned.end;
        let position = scanned.position;
        if scanned.damage.is_some() && self.is_preallocated(at_segment, file, position, expected)? {
            return self.truncate_preallocated(at_segment, file, position);
        }
        if let Some((position, offset, cause)) = missing_offsets(scanned) {
            return Err(OpenError::Corrupt {
                file: path.to_owned(),
                position,
                offset,
                cause,
            });
        }
        let cause = match (&scanned.damage, next) {
            (Some(damage), _) => damage.clone(),
            // Compaction leaves no gap between segments, because it retains the last batch of each.
            (None, Some(found)) if found != expected => {
                Damage::SegmentNotContiguous { expected, found }
            }
            (None, _) => return Ok(()),
        };
        let corrupt = || OpenError::Corrupt {
            file: path.to_owned(),
            position,
            offset: expected,
            cause: cause.clone(),
        };
        if self.clean_shutdown || expected < self.synced.at_least {
            return Err(corrupt());
        }
        // A complete but out-of-order batch is not a partial write, unless its first bytes were in
        // a lost page and are now zeros.
        let misplaced = matches!(
            cause,
            Damage::OffsetOutOfOrder { .. } | Damage::EpochOutOfOrder { .. }
        );
        let good_batches_follow =
            misplaced || self.has_later_valid_batch(at_segment, file, scanned)?;
        if good_batches_follow && !self.synced.is_recent {
            return Err(corrupt());
        }
        if good_batches_follow {
            self.save_intact_batches(at_segment, position, expected)?;
        }
        let later = &self.segments[at_segment + 1..];
        let lost_bytes = bytes - position + later.iter().map(|(_, bytes)| bytes).sum::<u64>();
        self.truncate_at(at_segment, file, path, position)?;
        tracing::warn!(
            file = %path.display(),
            position,
            offset = expected.0,
            bytes = lost_bytes,
            good_batches_follow,
            %cause,
            "removed a torn tail: a crash left unflushed records partially written"
        );
        self.report.torn_tail = Some(TornTail {
            file: path.to_owned(),
            position,
            offset: expected,
            bytes: lost_bytes,
            cause,
            valid_batches_follow: good_batches_follow,
        });
        Ok(())
    }

    /// Returns whether a valid batch follows the damage, in this or a later segment.
    fn has_later_valid_batch(
        &self,
        at_segment: usize,
        file: &dyn DiskFile,
        scanned: &ScanResult,
    ) -> Result<bool, OpenError> {
        let (base, bytes) = self.segments[at_segment];
        let path = SegmentFile::Log.path(self.dir, base);
        let (position, end) = (scanned.position + 1, scanned.end);
        if has_valid_batch_after(file, position, bytes, end).map_err(at_path(&path))? {
            return Ok(true);
        }
        for &(base, bytes) in &self.segments[at_segment + 1..] {
            let path = SegmentFile::Log.path(self.dir, base);
            let later = self.open(&path)?;
            if has_valid_batch_after(later.as_ref(), 0, bytes, Offset::ZERO)
                .map_err(at_path(&path))?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Saves the intact batches after the damage at `position`. If the disk has lost synced writes, the stored
    /// flushed end may be among them, and these batches may have been acknowledged (P-KEEP).
    fn save_intact_batches(
        &self,
        at_segment: usize,
        position: u64,
        expected: Offset,
    ) -> Result<(), OpenError> {
        // A log that is not registered has never acknowledged a record.
        let name = partition_of(self.dir);
        let is_registered =
            name.is_some_and(|name| self.context.recovery_points.get(&name).is_some());
        if !is_registered || self.config.flush_messages > 1 {
            return Ok(());
        }
        match self.copy_intact_batches(at_segment, position, expected) {
            // Only the open log can free space on a full disk.
            Err(error) if error.is_exhausted() => {
                tracing::error!(dir = %self.dir.display(), %error, "cannot save the intact batches of a torn tail");
                Ok(())
            }
            copied => copied.map_err(write_error_at(self.context, self.dir)),
        }
    }

    fn copy_intact_batches(
        &self,
        at_segment: usize,
        mut position: u64,
        mut next: Offset,
    ) -> Result<(), ChangeError> {
        let mut writer = TailWriter::create(self.context, self.dir, self.topic_id, true)?;
        let (mut batch, mut written_at) = (Vec::new(), None);
        for &(base, bytes) in &self.segments[at_segment..] {
            let file = self
                .context
                .open(&SegmentFile::Log.path(self.dir, base), OpenMode::Existing)?;
            written_at = written_at.max(file.modified_at()?);
            if position > 0 {
                position = skip_damage(file.as_ref(), position, bytes)?;
            }
            while let BatchSearch::Found(start) =
                find_valid_batch(file.as_ref(), position, bytes, next)?
            {
                file.read_over(start, BATCH_HEADER_BYTES, &mut batch)?;
                let header = BatchHeader::parse(&batch).map_err(io::Error::other)?;
                let length = file.read_over(start, header.total_bytes(), &mut batch)?;
                next = writer.append(&batch[..length])?;
                position = start + length as u64;
            }
            position = 0;
        }
        writer
            .finish(false, written_at.unwrap_or(Timestamp(i64::MAX)))
            .map(drop)
    }

    fn truncate_at(
        &mut self,
        at_segment: usize,
        file: &dyn DiskFile,
        path: &Path,
        position: u64,
    ) -> Result<(), OpenError> {
        let dir_handle = self.context.open_dir(self.dir).map_err(at_path(self.dir))?;
        // Remove the newest first, so that a crash in between leaves no hole.
        for &(base, _) in self.segments[at_segment + 1..].iter().rev() {
            for kind in [
                SegmentFile::TimeIndex,
                SegmentFile::OffsetIndex,
                SegmentFile::Log,
            ] {
                let path = kind.path(self.dir, base);
                ignore_not_found(self.context.disk.remove_file(&path))
                    .map_err(write_error_at(self.context, &path))?;
            }
        }
        self.segments.truncate(at_segment + 1);
        self.segments[at_segment].1 = position;
        file.truncate(position)
            .map_err(write_error_at(self.context, path))?;
        sync_entries(dir_handle.as_ref()).map_err(write_error_at(self.context, self.dir))
    }
}

/// Returns the location and cause if offsets are missing within an uncompacted segment. That is
/// never a torn tail, because the zeros left by a power failure can only lower an offset. The
/// location is the preceding batch, which may hold a later batch's records.
fn missing_offsets(scanned: &ScanResult) -> Option<(u64, Offset, Damage)> {
    let Some(Damage::OffsetOutOfOrder { expected, found }) = scanned.damage else {
        return None;
    };
    let cause = Damage::NotContiguous {
        end: expected,
        found: Some(found),
    };
    let location = scanned.last.unwrap_or((scanned.position, scanned.end));
    (found > expected).then_some((location.0, location.1, cause))
}

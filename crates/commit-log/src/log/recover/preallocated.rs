//! Truncates the preallocated zeros that an unclean shutdown leaves after a segment's data.
//!
//! Zeros are preallocated space, rather than damage, if they extend to the end of the file and
//! replace no record. In the last segment they must start at or beyond the synced end offset. In an
//! earlier segment, the data before them must end at the next segment's base offset. That happens
//! on a power failure during a roll, when the new segment's directory entry is persisted but the
//! truncation is not. Anything synced in the new segment was synced after that truncation.

use std::io;

use trimaran_types::Offset;

use super::{Recovery, at_path};
use crate::disk::{DiskFile, OpenMode, zeros};
use crate::log::OpenError;
use crate::log::open::write_error_at;
use crate::segment::header_iter::{HeaderIter, HeaderIterError};
use crate::segment::index::{OffsetEntry, last_in_file};
use crate::segment::names::SegmentFile;

impl Recovery<'_> {
    /// Returns whether the bytes from `position`, where the valid batches end at offset `end`, are
    /// preallocated space.
    pub(super) fn is_preallocated(
        &self,
        at_segment: usize,
        file: &dyn DiskFile,
        position: u64,
        end: Offset,
    ) -> Result<bool, OpenError> {
        let (base, bytes) = self.segments[at_segment];
        let has_all_records = match self.segments.get(at_segment + 1) {
            None => end >= self.synced.at_least,
            Some((next, _)) => *next == end || *next <= self.log_start,
        };
        if self.clean_shutdown || !has_all_records {
            return Ok(false);
        }
        let path = SegmentFile::Log.path(self.dir, base);
        zeros::is_zeroed(file, position, bytes).map_err(at_path(&path))
    }

    pub(super) fn truncate_preallocated(
        &mut self,
        at_segment: usize,
        file: &dyn DiskFile,
        position: u64,
    ) -> Result<(), OpenError> {
        let (base, bytes) = self.segments[at_segment];
        let path = SegmentFile::Log.path(self.dir, base);
        file.truncate(position)
            .map_err(write_error_at(self.context, &path))?;
        self.segments[at_segment].1 = position;
        self.report.preallocated_bytes += bytes - position;
        tracing::debug!(file = %path.display(), position, bytes = bytes - position, "preallocated space removed");
        Ok(())
    }

    /// Truncates the preallocated space of the unscanned segment before `first`, if the scan starts
    /// exactly at `first`. Only that segment's truncation may be unsynced.
    pub(super) fn truncate_preallocated_before(&mut self, first: usize) -> Result<(), OpenError> {
        let scan_start = self.recovery_point.max(self.log_start);
        let Some(at) = first.checked_sub(1) else {
            return Ok(());
        };
        if self.clean_shutdown || self.segments[first].0 != scan_start {
            return Ok(());
        }
        let (base, bytes) = self.segments[at];
        let path = SegmentFile::Log.path(self.dir, base);
        let file = self.open(&path)?;
        let start = self.last_indexed(base).unwrap_or(0);
        let scanned = end_of_headers(file.as_ref(), start, base, bytes).map_err(at_path(&path))?;
        if let Some((position, end)) = scanned
            && self.is_preallocated(at, file.as_ref(), position, end)?
        {
            self.truncate_preallocated(at, file.as_ref(), position)?;
            file.sync_data()
                .map_err(|error| self.sync_error(&path, &error))?;
        }
        Ok(())
    }

    /// Returns the position of the last indexed batch, or `None` if there is none.
    pub(super) fn last_indexed(&self, base: Offset) -> Option<u64> {
        let path = SegmentFile::OffsetIndex.path(self.dir, base);
        let file = self.context.disk.open(&path, OpenMode::Existing).ok()?;
        let last = last_in_file::<OffsetEntry>(file.as_ref()).ok()??;
        Some(u64::from(last.position))
    }
}

/// Returns the position and offset at which the batches from `start` end, or `None` if they fill
/// the file or there is no batch at `start`.
fn end_of_headers(
    file: &dyn DiskFile,
    start: u64,
    base: Offset,
    bytes: u64,
) -> io::Result<Option<(u64, Offset)>> {
    let mut end = (start == 0).then_some(base);
    for positioned in HeaderIter::new(file, start, bytes) {
        match positioned {
            Ok(positioned) => end = Some(positioned.header.next_offset()),
            Err(HeaderIterError::Io(error)) => return Err(error),
            Err(HeaderIterError::Batch { position, .. }) => {
                return Ok(end.map(|end| (position, end)));
            }
        }
    }
    Ok(None)
}

//! [`FileRange`]: batches in a segment file that can be sent to a socket without being copied.
//!
//! The broker never sees the bytes that it sends this way. A range is therefore offered only if an
//! ordinary read has recently verified it and it is still in the page cache (ADR 0022).

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::Instant;

use rustix::io::Errno;
use trimaran_types::Offset;

use super::LogReader;
use super::find::{find_batch, indexed_offset_at};
use crate::disk::{DiskFile, OpenMode, without_blocking};
use crate::log::shared::Shared;
use crate::segment::names::SegmentFile;

/// Copying fewer bytes than this costs less than locating them and sending them from another thread.
const BYTES_MIN: u64 = 256 * 1024;

/// The distance between the bytes that are read to check that a range is cached.
const PROBE_STEP_BYTES: usize = 128 * 1024;

/// Whole, verified batches in one segment file.
#[derive(Debug)]
pub struct FileRange {
    shared: Arc<Shared>,
    /// The log's truncation count when the range was located.
    truncations: u64,
    file: Arc<dyn DiskFile>,
    /// The positions of the bytes that have not been sent yet.
    positions: Range<u64>,
    offsets: Range<Offset>,
}

impl FileRange {
    /// Returns the number of bytes that have not been sent yet.
    #[must_use]
    pub fn bytes(&self) -> usize {
        usize::try_from(self.positions.end - self.positions.start).unwrap_or(usize::MAX)
    }

    /// Returns the offsets of the batches. They have no gaps.
    #[must_use]
    pub fn offsets(&self) -> Range<Offset> {
        self.offsets.clone()
    }

    /// Sends the remaining bytes to `socket`. May block on the disk.
    ///
    /// # Errors
    /// Fails with `WouldBlock` if the socket is full, and may then be called again. Also fails if
    /// the log was truncated, or the bytes were evicted or deleted, since the range was located.
    pub fn send_to(&mut self, socket: BorrowedFd<'_>) -> io::Result<()> {
        let changed = || io::Error::other("the log changed while its records were being sent");
        let file = self.file.descriptor().ok_or(ErrorKind::Unsupported)?;
        while !self.positions.is_empty() {
            if self.shared.read().truncations != self.truncations || self.shared.is_retired() {
                return Err(changed());
            }
            without_blocking(|| self.probe()).ok_or_else(|| {
                io::Error::other("the records left the page cache while they were being sent")
            })??;
            let bytes = self.bytes();
            match trimaran_platform::send_file(socket, file, &mut self.positions.start, bytes) {
                Ok(0) => return Err(changed()),
                Ok(sent) if sent < bytes => return Err(ErrorKind::WouldBlock.into()),
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Reads single bytes across the range. Inside [`without_blocking`], this detects evicted pages.
    fn probe(&self) -> io::Result<()> {
        let mut byte = Vec::with_capacity(1);
        let positions = self.positions.clone().step_by(PROBE_STEP_BYTES);
        for position in positions.chain([self.positions.end - 1]) {
            byte.clear();
            self.file.read_at(position, 1, &mut byte)?;
        }
        Ok(())
    }
}

impl LogReader {
    /// Locates a prefix of what [`Self::read`] would return, without reading it or blocking. Returns
    /// `None` if the caller must use [`Self::read`], which also reports any error.
    #[must_use]
    pub fn locate_verified(
        &self,
        from: Offset,
        before: Offset,
        bytes_max: usize,
    ) -> Option<FileRange> {
        let located = without_blocking(|| locate(&self.shared, from, before, bytes_max as u64));
        if located.is_none() {
            self.shared.forget_verified();
        }
        located.flatten()
    }
}

fn locate(shared: &Arc<Shared>, from: Offset, before: Offset, bytes_max: u64) -> Option<FileRange> {
    // In a compacted log, offsets do not determine the number of records.
    if bytes_max < BYTES_MIN || shared.gaps_allowed() {
        return None;
    }
    let (generation, truncations) = {
        let state = shared.read();
        if from < state.log_start || state.tail.starts_at_or_before(from) {
            return None;
        }
        (state.generation, state.truncations)
    };
    let now = Instant::now();
    let verified_end = shared.verified.lock().end_from(from, generation, now)?;
    let first = find_batch(shared, from).ok()??;
    let (segment, start) = (first.segment, first.positioned.position);
    let limit = start.saturating_add(bytes_max);
    let fitting_end = match segment.bytes <= limit {
        true => first.segment_end,
        false => indexed_offset_at(shared, &segment, limit)?,
    };
    let (end_position, end) = match fitting_end.min(verified_end).min(before) {
        end if end >= first.segment_end => (segment.bytes, first.segment_end),
        end => {
            let next = find_batch(shared, end).ok()??.positioned;
            (next.position, next.header.base_offset)
        }
    };
    // The index is only a hint, so check the size too.
    let bytes = end_position.checked_sub(start)?;
    if !(BYTES_MIN..=bytes_max).contains(&bytes) || end > verified_end.min(before) {
        return None;
    }
    let file = shared.file(&segment, SegmentFile::Log, OpenMode::Existing);
    let range = FileRange {
        shared: Arc::clone(shared),
        truncations,
        file: file.ok().filter(|file| file.descriptor().is_some())?,
        positions: start..end_position,
        offsets: first.positioned.header.base_offset..end,
    };
    range.probe().ok()?;
    (shared.read().generation == generation && !shared.is_retired()).then_some(range)
}

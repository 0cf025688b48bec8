//! Reads and verifies batches from one segment file.
//!
//! Every returned batch is contiguous with its successor (see [`Successor`]), so the read includes
//! the first bytes of the next batch. A batch that is not contiguous is corrupt or precedes a
//! corrupt one. A batch whose leader epoch differs from the epoch cache is also rejected, because a
//! follower would trust that epoch and later truncate by it.
//!
//! A read ends at a batch boundary and records it, so that a sequential reader takes each byte from the file once.

use std::io;
use std::ops::Range;

use bytes::Bytes;
use trimaran_records::{BATCH_HEADER_BYTES, BatchHeader, RecordBatch};
use trimaran_types::Offset;

use super::ReadError;
use super::find::{LocatedBatch, find_next_batch};
use crate::disk::{DiskFile, OpenMode};
use crate::log::read_positions::ReadPoint;
use crate::log::shared::Shared;
use crate::segment::damage::Damage;
use crate::segment::header_iter::PositionedHeader;
use crate::segment::names::SegmentFile;
use crate::segment::scan::check_epoch;
use crate::segment::successor::Successor;

/// Batches of at least this size are read one by one. Smaller ones are read together, on the guess that the next
/// ones are as large as the last.
const SEPARATE_BATCH_BYTES_MIN: usize = 64 * 1024;

/// Reads the complete batches of `offsets`, from the one that contains its start. Also returns their offsets.
pub(super) fn read(
    shared: &Shared,
    generation: u64,
    offsets: Range<Offset>,
    bytes_max: usize,
) -> Result<(Bytes, Range<Offset>), ReadError> {
    let Some(located) = find_next_batch(shared, generation, offsets.start)? else {
        return Ok((Bytes::new(), offsets.start..offsets.start));
    };
    let (segment, first) = (located.segment, located.positioned);
    let remaining_bytes = usize::try_from(segment.bytes - first.position).unwrap_or(usize::MAX);
    let requested_bytes = bytes_max
        .min(remaining_bytes)
        .max(first.header.total_bytes());
    let with_next = (requested_bytes + BATCH_HEADER_BYTES).min(remaining_bytes);
    let mut buffer = shared.context.buffers.take(with_next);
    let into = buffer.initialised(with_next);
    let read_bytes = shared
        .file(&segment, SegmentFile::Log, OpenMode::Existing)
        .and_then(|file| read_batches(file.as_ref(), &first, offsets.end, requested_bytes, into))
        .map_err(|source| shared.io_error(segment.base, source))?;
    let bytes = &buffer.as_ref()[..read_bytes];

    let verifier = ReadVerifier {
        located: &located,
        bytes,
        requested_bytes,
        remaining_bytes,
        gaps_allowed: shared.gaps_allowed(),
    };
    let (valid_bytes, valid_end) = verifier.valid_prefix(offsets.end).map_err(|cause| {
        shared.corruption_error(
            segment.base,
            first.position,
            first.header.base_offset,
            cause,
        )
    })?;
    if let Ok(header) = BatchHeader::parse(&bytes[valid_bytes..])
        && valid_bytes > 0
        && valid_bytes + header.total_bytes() <= remaining_bytes
    {
        let point = ReadPoint {
            generation,
            segment: segment.id,
            offset: valid_end,
        };
        let position = first.position + valid_bytes as u64;
        let next = PositionedHeader { position, header };
        shared.read_positions.lock().insert(point, next);
    }
    let offsets = first.header.base_offset..valid_end;
    Ok((buffer.into_prefix(valid_bytes), offsets))
}

/// Reads `first`, the following batches that fit `bytes_max` and end by `end`, and the header after them. Returns
/// how many bytes it has read. It relies on the headers only to stop reading.
fn read_batches(
    file: &dyn DiskFile,
    first: &PositionedHeader,
    end: Offset,
    bytes_max: usize,
    into: &mut [u8],
) -> io::Result<usize> {
    let mut last_bytes = first.header.total_bytes();
    let (mut boundary, mut read_bytes) = (last_bytes, 0);
    loop {
        let guessed_bytes = match last_bytes {
            SEPARATE_BATCH_BYTES_MIN.. => 0,
            _ => (bytes_max - boundary) / last_bytes * last_bytes,
        };
        let target_bytes = (boundary + guessed_bytes + BATCH_HEADER_BYTES).min(into.len());
        read_bytes += file.read_into(
            first.position + read_bytes as u64,
            &mut into[read_bytes..target_bytes],
        )?;
        if read_bytes < target_bytes || read_bytes == into.len() {
            return Ok(read_bytes);
        }
        while boundary + BATCH_HEADER_BYTES <= read_bytes {
            match BatchHeader::parse(&into[boundary..]) {
                Ok(next)
                    if boundary + next.total_bytes() <= bytes_max && next.next_offset() <= end =>
                {
                    last_bytes = next.total_bytes();
                    boundary += last_bytes;
                }
                _ => return Ok(read_bytes),
            }
        }
    }
}

/// Verifies the bytes that one read returned.
struct ReadVerifier<'a> {
    located: &'a LocatedBatch,
    /// The requested bytes, followed by the first bytes of the next batch.
    bytes: &'a [u8],
    requested_bytes: usize,
    /// The number of bytes from the first batch to the end of the segment.
    remaining_bytes: usize,
    gaps_allowed: bool,
}

impl ReadVerifier<'_> {
    /// Returns the length and the end offset of the valid batches that end at or before `end`. The
    /// length is 0 if the first batch is valid but ends later.
    fn valid_prefix(&self, end: Offset) -> Result<(usize, Offset), Damage> {
        let requested = &self.bytes[..self.requested_bytes.min(self.bytes.len())];
        let mut expected = self.located.positioned.header.base_offset;
        let (mut valid_bytes, mut before_last) = (0, (0, expected));
        while valid_bytes < requested.len() {
            match self.verify(&requested[valid_bytes..], expected) {
                Ok(header) if header.next_offset() <= end => {
                    before_last = (valid_bytes, expected);
                    valid_bytes += header.total_bytes();
                    expected = header.next_offset();
                }
                // Check the first batch against its successor before reporting it as not yet visible,
                // because a corrupt offset can also place a batch beyond `end`.
                Ok(header) if valid_bytes == 0 => {
                    self.check_successor(header.total_bytes(), header.next_offset())?;
                    return Ok((0, expected));
                }
                Err(cause) if valid_bytes == 0 => return Err(cause),
                // The batch is not yet visible, cut off by the read, or corrupt. The next read
                // starts here and reports any error.
                Ok(_) | Err(_) => break,
            }
        }
        match self.check_successor(valid_bytes, expected) {
            Ok(()) => Ok((valid_bytes, expected)),
            Err(cause) if before_last.0 == 0 => Err(cause),
            // Return the batches before the last one. The next read starts with it and reports the
            // error.
            Err(_) => Ok(before_last),
        }
    }

    fn verify(&self, bytes: &[u8], expected: Offset) -> Result<BatchHeader, Damage> {
        let header = RecordBatch::verify_first(bytes)?;
        let found = header.base_offset;
        if found < expected || (found > expected && !self.gaps_allowed) {
            return Err(Damage::OffsetOutOfOrder { expected, found });
        }
        check_epoch(&header, &self.located.epochs)?;
        Ok(header)
    }

    /// Checks that the batches before position `at`, which end at offset `end`, are contiguous with
    /// their successor.
    fn check_successor(&self, at: usize, end: Offset) -> Result<(), Damage> {
        let successor = if at >= self.remaining_bytes {
            Successor::End(self.located.segment_end)
        } else {
            Successor::from_bytes(self.bytes.get(at..).unwrap_or_default())
        };
        successor.check_contiguous(end, self.gaps_allowed)
    }
}

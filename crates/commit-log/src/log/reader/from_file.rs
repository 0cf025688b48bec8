//! Reads and verifies batches from one segment file.
//!
//! Every returned batch is contiguous with its successor (see [`Successor`]), so the read includes
//! the first bytes of the next batch. A batch that is not contiguous is corrupt or precedes a
//! corrupt one. A batch whose leader epoch differs from the epoch cache is also rejected, because a
//! follower would trust that epoch and later truncate by it.

use std::ops::Range;

use bytes::Bytes;
use trimaran_records::{BASE_OFFSET_BYTES, BatchHeader, RecordBatch};
use trimaran_types::Offset;

use super::ReadError;
use super::find::{LocatedBatch, find_batch};
use crate::disk::OpenMode;
use crate::log::shared::Shared;
use crate::segment::damage::Damage;
use crate::segment::names::SegmentFile;
use crate::segment::scan::check_epoch;
use crate::segment::successor::Successor;

/// Reads complete batches from the one that contains `from` up to `end`, with a single read once
/// the first is located. Also returns their offsets.
pub(super) fn read(
    shared: &Shared,
    from: Offset,
    end: Offset,
    bytes_max: usize,
) -> Result<(Bytes, Range<Offset>), ReadError> {
    let Some(located) = find_batch(shared, from)? else {
        return Ok((Bytes::new(), from..from));
    };
    let (segment, first) = (located.segment, located.positioned);
    let remaining_bytes = usize::try_from(segment.bytes - first.position).unwrap_or(usize::MAX);
    let requested_bytes = bytes_max
        .min(remaining_bytes)
        .max(first.header.total_bytes());
    let with_next = requested_bytes
        .saturating_add(BASE_OFFSET_BYTES)
        .min(remaining_bytes);
    let mut buffer = shared.context.buffers.take(with_next);
    shared
        .file(&segment, SegmentFile::Log, OpenMode::Existing)
        .and_then(|file| file.read_over(first.position, with_next, buffer.bytes_mut()))
        .map_err(|source| shared.io_error(segment.base, source))?;

    let verifier = ReadVerifier {
        located: &located,
        bytes: buffer.as_ref(),
        requested_bytes,
        remaining_bytes,
        gaps_allowed: shared.gaps_allowed(),
    };
    let (valid_bytes, valid_end) = verifier.valid_prefix(end).map_err(|cause| {
        shared.corruption_error(
            segment.base,
            first.position,
            first.header.base_offset,
            cause,
        )
    })?;
    let offsets = first.header.base_offset..valid_end;
    Ok((buffer.into_prefix(valid_bytes), offsets))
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

//! Finds the next batch after a damaged one.
//!
//! A record's value may itself contain a valid batch, so searching byte by byte is the last resort.
//! The damaged batch's own end is preferred: its checksum reveals the end if only the length or the
//! magic byte is wrong, and its length does if anything else is.

use std::io;

use trimaran_records::{BATCH_HEADER_BYTES, BatchHeader, LOG_OVERHEAD};
use trimaran_types::Offset;
use trimaran_types::limits::BATCH_BYTES_MAX;

use crate::disk::{DiskFile, zeros};
use crate::segment::scan::{BatchSearch, find_valid_batch};

const WINDOW_BYTES: usize = 256 * 1024;
const MAGIC_POSITION: usize = 16;
const MAGIC: u8 = 2;
const CHECKSUMMED_FROM: u64 = 21;

/// A batch header that may be damaged. Unlike [`BatchHeader`], it has fields that contradict each other.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UncheckedHeader([u8; BATCH_HEADER_BYTES]);

impl UncheckedHeader {
    /// Reads the header at `position`. Returns `None` if it would extend beyond `end`.
    pub(crate) fn read(file: &dyn DiskFile, position: u64, end: u64) -> io::Result<Option<Self>> {
        let mut bytes = Vec::new();
        if position.saturating_add(BATCH_HEADER_BYTES as u64) <= end {
            file.read_at(position, BATCH_HEADER_BYTES, &mut bytes)?;
        }
        Ok(bytes.first_chunk().copied().map(Self))
    }

    fn field<const N: usize>(&self, position: usize) -> [u8; N] {
        let field = self.0[position..].first_chunk();
        *field.expect("every field lies within the header")
    }

    pub(crate) fn base_offset(&self) -> Offset {
        Offset(i64::from_be_bytes(self.field(0)))
    }

    /// Returns the size of the batch, or `None` if no batch can have that size.
    pub(crate) fn total_bytes(&self) -> Option<u64> {
        let total = u64::from(u32::from_be_bytes(self.field(8))) + LOG_OVERHEAD as u64;
        let sizes = BATCH_HEADER_BYTES as u64..=BATCH_BYTES_MAX as u64;
        sizes.contains(&total).then_some(total)
    }

    fn checksum(&self) -> u32 {
        u32::from_be_bytes(self.field(17))
    }

    pub(crate) fn is_control(&self) -> bool {
        self.0[22] & 0x20 != 0
    }

    /// Returns the number of offsets that the batch covers.
    pub(crate) fn offset_count(&self) -> i64 {
        i64::from(i32::from_be_bytes(self.field(23))) + 1
    }

    pub(crate) fn producer_id(&self) -> i64 {
        i64::from_be_bytes(self.field(43))
    }

    pub(crate) fn base_sequence(&self) -> i32 {
        i32::from_be_bytes(self.field(53))
    }

    pub(crate) fn record_count(&self) -> i64 {
        i64::from(i32::from_be_bytes(self.field(57)))
    }

    /// Returns whether the numbers of records and of offsets confirm each other.
    pub(crate) fn is_dense(&self) -> bool {
        self.record_count() > 0 && self.record_count() == self.offset_count()
    }
}

/// Overwrites the length and the magic byte of `batch`, which no checksum covers.
pub(crate) fn restore_framing(batch: &mut [u8]) {
    let length = u32::try_from(batch.len() - LOG_OVERHEAD).unwrap_or(u32::MAX);
    batch[8..LOG_OVERHEAD].copy_from_slice(&length.to_be_bytes());
    batch[MAGIC_POSITION] = MAGIC;
}

/// Returns the position at which reading continues after the invalid batch at `position`. That is
/// `end`, the length of the file, if no batch follows.
pub(crate) fn skip_damage(file: &dyn DiskFile, position: u64, end: u64) -> io::Result<u64> {
    let Some(header) = UncheckedHeader::read(file, position, end)? else {
        return Ok(end);
    };
    let declared_end = match header.total_bytes() {
        Some(bytes) if is_boundary(file, position + bytes, end)? => Some(position + bytes),
        _ => None,
    };
    if (1..=header.offset_count()).contains(&header.record_count()) {
        let limit = declared_end.unwrap_or(end.min(position + BATCH_BYTES_MAX as u64));
        if let Some(next) = end_by_checksum(file, position, limit, header.checksum())? {
            return Ok(next);
        }
    }
    if let Some(next) = declared_end {
        return Ok(next);
    }
    Ok(
        match find_valid_batch(file, position + 1, end, Offset::ZERO)? {
            BatchSearch::Found(next) => next,
            BatchSearch::NotFound | BatchSearch::Abandoned => end,
        },
    )
}

/// Returns whether a header starts at `position`, or the data ends there.
fn is_boundary(file: &dyn DiskFile, position: u64, end: u64) -> io::Result<bool> {
    let header = UncheckedHeader::read(file, position, end)?;
    let is_header = header.is_some_and(|header| BatchHeader::parse(&header.0).is_ok());
    Ok(is_header || (position <= end && zeros::is_zeroed(file, position, end)?))
}

/// Returns the position of a header, at most `limit`, at which the bytes of the batch at `position`
/// have the checksum `stored`. `limit` itself is tried even if no header starts there.
fn end_by_checksum(
    file: &dyn DiskFile,
    position: u64,
    limit: u64,
    stored: u32,
) -> io::Result<Option<u64>> {
    let (mut at, mut checksum) = (position + CHECKSUMMED_FROM, 0);
    let mut window = Vec::new();
    while at < limit {
        let length = (limit - at).min(WINDOW_BYTES as u64) as usize;
        if file.read_over(at, length + BATCH_HEADER_BYTES, &mut window)? < length {
            return Ok(None);
        }
        let mut summed = 0;
        let has_magic = |start: &usize| window.get(start + MAGIC_POSITION) == Some(&MAGIC);
        for start in (0..length).filter(has_magic) {
            checksum = crc32c::crc32c_append(checksum, &window[summed..start]);
            summed = start;
            if checksum == stored && BatchHeader::parse(&window[start..]).is_ok() {
                return Ok(Some(at + start as u64));
            }
        }
        checksum = crc32c::crc32c_append(checksum, &window[summed..length]);
        at += length as u64;
    }
    Ok((checksum == stored).then_some(limit))
}

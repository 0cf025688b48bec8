//! [`parse_short_record`]: the fast path of [`super::scan_records`].
//!
//! It parses a well-formed record whose varints have at most three bytes, which covers nearly all records below 1 MiB.
//! It never rejects a record: the general parser handles everything else and reports the errors.

use trimaran_types::Timestamp;
use trimaran_types::limits::STORED_HEADERS_MAX;

use super::RecordSummary;

/// The zig-zag encoding of -1, the length of a null field.
const NULL_LENGTH: u32 = 1;

/// Parses the record at `start` and returns it with the position of its end, or `None` if it needs the general parser.
#[inline(always)]
pub(super) fn parse_short_record(
    bytes: &[u8],
    start: usize,
    index: u32,
    base_timestamp: Timestamp,
) -> Option<(RecordSummary, usize)> {
    let mut cursor = Cursor {
        bytes,
        position: start,
    };
    let body_bytes = non_negative(cursor.zig_zag()?)?;
    let end = cursor.position + body_bytes;
    cursor.bytes = bytes.get(..end)?;
    // The attributes byte is unused.
    cursor.position += 1;
    let timestamp_delta = signed(cursor.zig_zag()?);
    let offset_delta = signed(cursor.zig_zag()?);
    let has_key = cursor.skip_nullable()?;
    cursor.skip_nullable()?;
    let headers = cursor.zig_zag()?;
    if headers != 0 {
        cursor.skip_headers(non_negative(headers)?)?;
    }
    let record = RecordSummary {
        index,
        offset_delta,
        timestamp: Timestamp(base_timestamp.0.wrapping_add(i64::from(timestamp_delta))),
        has_key,
        body_bytes,
    };
    (cursor.position == end).then_some((record, end))
}

/// A read position. A skip may move it beyond the end, which makes the next read or the final comparison fail.
struct Cursor<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl Cursor<'_> {
    #[inline(always)]
    fn byte(&mut self) -> Option<u32> {
        let byte = *self.bytes.get(self.position)?;
        self.position += 1;
        Some(u32::from(byte))
    }

    /// Reads a varint of at most three bytes, and leaves it in zig-zag encoding.
    #[inline(always)]
    fn zig_zag(&mut self) -> Option<u32> {
        let first = self.byte()?;
        if first < 0x80 {
            return Some(first);
        }
        let second = self.byte()?;
        if second < 0x80 {
            return Some(first & 0x7f | second << 7);
        }
        let third = self.byte()?;
        (third < 0x80).then_some(first & 0x7f | (second & 0x7f) << 7 | third << 14)
    }

    /// Skips a length-prefixed field and returns whether it was not null.
    #[inline(always)]
    fn skip_nullable(&mut self) -> Option<bool> {
        let length = self.zig_zag()?;
        let Some(bytes) = non_negative(length) else {
            return (length == NULL_LENGTH).then_some(false);
        };
        self.position += bytes;
        Some(true)
    }

    #[inline(always)]
    fn skip_headers(&mut self, count: usize) -> Option<()> {
        if count > STORED_HEADERS_MAX {
            return None;
        }
        for _ in 0..count {
            let has_key = self.skip_nullable()?;
            if !has_key {
                return None;
            }
            self.skip_nullable()?;
        }
        Some(())
    }
}

#[inline(always)]
const fn non_negative(zig_zag: u32) -> Option<usize> {
    match zig_zag & 1 {
        0 => Some((zig_zag >> 1) as usize),
        _ => None,
    }
}

#[inline(always)]
const fn signed(zig_zag: u32) -> i32 {
    (zig_zag >> 1).cast_signed() ^ -(zig_zag & 1).cast_signed()
}

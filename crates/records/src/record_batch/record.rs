//! [`Record`] and its borrowed form [`RecordView`]: one record of a batch.

use bytes::Bytes;

use super::varint::read_varint;
use trimaran_types::{Offset, Timestamp};

/// One record, sharing the bytes of its batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The record's offset in the log.
    pub offset: Offset,
    /// The create time or append time, depending on the batch's timestamp type.
    pub timestamp: Timestamp,
    /// The key, if there is one.
    pub key: Option<Bytes>,
    /// The value; `None` is a tombstone.
    pub value: Option<Bytes>,
    /// The headers, in order; keys may repeat.
    pub headers: Vec<RecordHeader>,
}

/// One header of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordHeader {
    /// The key. The protocol requires UTF-8, but this is not enforced.
    pub key: Bytes,
    /// The value, if there is one.
    pub value: Option<Bytes>,
}

/// One record, borrowed from its batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordView<'a> {
    /// The record's offset in the log.
    pub offset: Offset,
    /// The create time or append time, depending on the batch's timestamp type.
    pub timestamp: Timestamp,
    /// The key, if there is one.
    pub key: Option<&'a [u8]>,
    /// The value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// The headers, in order.
    pub headers: HeaderViews<'a>,
}

/// A record header, borrowed from its batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeaderView<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The value, if there is one.
    pub value: Option<&'a [u8]>,
}

/// An iterator over the borrowed headers of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeaderViews<'a> {
    raw: &'a [u8],
    remaining: u32,
}

impl<'a> HeaderViews<'a> {
    /// Validates that `raw` contains exactly `count` headers.
    pub(super) fn new(raw: &'a [u8], count: u32) -> Result<Self, &'static str> {
        let mut rest = raw;
        for _ in 0..count {
            read_header(&mut rest)?;
        }
        if rest.is_empty() {
            Ok(Self {
                raw,
                remaining: count,
            })
        } else {
            Err("bytes are left over after the headers")
        }
    }

    /// Returns the number of headers not yet iterated over.
    pub const fn remaining_count(&self) -> u32 {
        self.remaining
    }
}

impl<'a> Iterator for HeaderViews<'a> {
    type Item = HeaderView<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        self.remaining = self.remaining.checked_sub(1)?;
        read_header(&mut self.raw).ok()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.remaining as usize, Some(self.remaining as usize))
    }
}

fn read_header<'a>(rest: &mut &'a [u8]) -> Result<HeaderView<'a>, &'static str> {
    let key = read_nullable(rest)?.ok_or("a header has no key")?;
    Ok(HeaderView {
        key,
        value: read_nullable(rest)?,
    })
}

/// Reads a length-prefixed byte string. A length of -1 means null.
pub(super) fn read_nullable<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, &'static str> {
    let length = read_varint(rest).map_err(|_| "a length is not a varint")?;
    if length == -1 {
        return Ok(None);
    }
    let length = usize::try_from(length).map_err(|_| "a length is negative")?;
    let (field, remainder) = rest
        .split_at_checked(length)
        .ok_or("a length runs past the record")?;
    *rest = remainder;
    Ok(Some(field))
}

impl RecordView<'_> {
    /// Converts to an owned record that shares `batch`, the buffer that this view borrows from.
    pub(super) fn to_record(self, batch: &Bytes) -> Record {
        let share = |part: &[u8]| batch.slice_ref(part);
        Record {
            offset: self.offset,
            timestamp: self.timestamp,
            key: self.key.map(share),
            value: self.value.map(share),
            headers: self
                .headers
                .map(|header| RecordHeader {
                    key: share(header.key),
                    value: header.value.map(share),
                })
                .collect(),
        }
    }
}

//! [`scan_records`]: one streaming pass over the records of a batch, compressed or not.
//!
//! The scan checks the structure of every record and skips keys, values and headers. It allocates nothing per record.
//! A record that lies within one decompressed chunk is parsed from a slice; only a record that crosses a chunk
//! boundary is read through the stream. Most records take the fast path in [`super::scan_short`].
//!
//! Apart from offset deltas, which it leaves to its caller, it accepts exactly what [`super::RecordViews`] can read.

use trimaran_types::Timestamp;
use trimaran_types::limits::STORED_HEADERS_MAX;

use super::scan_short::parse_short_record;
use super::varint::{read_varint, read_varlong};
use super::{BATCH_HEADER_BYTES, BatchError, BatchHeader, RecordBatch};
use crate::compression::DecompressStream;
use crate::{Codec, DecompressError, DecompressLimits};

const TRUNCATED: &str = "its length runs past the batch";
const OVERRUN: &str = "a length runs past the record";
const INVALID_VARINT: &str = "a field is not a valid varint";

/// The fields of a record that do not require its payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordSummary {
    /// The record's position in the batch, from 0.
    pub index: u32,
    /// The offset delta as encoded, which may be wrong.
    pub offset_delta: i32,
    /// The producer's timestamp, even if the batch has the type `LogAppendTime`.
    pub timestamp: Timestamp,
    /// Whether the key is not null.
    pub has_key: bool,
    /// The record's size without its length prefix, in bytes.
    pub body_bytes: usize,
}

/// Why the records of a batch cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScanError {
    /// The compressed data is invalid or exceeds the limit.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
    /// A record is malformed, or the record count is wrong.
    #[error(transparent)]
    Malformed(#[from] BatchError),
}

/// Calls `visit` for each record in order, and returns the size of the uncompressed records.
///
/// # Errors
/// The first fault in the compressed data or in a record. `visit` has seen the records before it.
pub fn scan_records(
    batch: &RecordBatch,
    limits: &DecompressLimits,
    visit: impl FnMut(RecordSummary),
) -> Result<usize, ScanError> {
    let header = batch.header();
    let block = batch.bytes().get(BATCH_HEADER_BYTES..).unwrap_or_default();
    // A batch that compaction has emptied has no compressed block, whatever its codec.
    let is_emptied = block.is_empty() && header.record_count == 0;
    let codec = Codec::from_compression(header.attributes.compression()).filter(|_| !is_emptied);
    let mut input = Input {
        plain: block,
        stream: match codec {
            Some(codec) => Some(DecompressStream::new(codec, batch, limits)?),
            None => None,
        },
        position: 0,
        earlier_bytes: 0,
        failure: None,
    };
    let scanned = scan(&mut input, header, visit);
    match input.failure.take() {
        Some(failure) => Err(failure.into()),
        None => Ok(scanned.map(|()| input.earlier_bytes + input.position)?),
    }
}

fn scan(
    input: &mut Input<'_>,
    header: &BatchHeader,
    mut visit: impl FnMut(RecordSummary),
) -> Result<(), BatchError> {
    let malformed = |number, what| BatchError::MalformedRecord { number, what };
    let (base, mut index) = (header.base_timestamp, 0);
    while index < header.record_count {
        input.has_more();
        let (available, mut consumed) = (input.available(), 0);
        while index < header.record_count
            && let Some((record, end)) = parse_short_record(available, consumed, index, base)
        {
            visit(record);
            consumed = end;
            index += 1;
        }
        input.position += consumed;
        if index < header.record_count {
            let record = parse_next(input, index, base);
            visit(record.map_err(|what| malformed(index, what))?);
            index += 1;
        }
    }
    // This also makes the decoder verify its trailer.
    if input.has_more() {
        return Err(malformed(
            index,
            "bytes are left over after the last record",
        ));
    }
    Ok(())
}

/// The general parser: reads the next record, wherever it ends, or explains why it is malformed.
fn parse_next(
    input: &mut Input<'_>,
    index: u32,
    base_timestamp: Timestamp,
) -> Result<RecordSummary, &'static str> {
    let mut rest = input.available();
    let Some(mut body) = take_whole_record(&mut rest) else {
        return parse_across_chunks(input, index, base_timestamp);
    };
    let record = parse(&mut body, index, base_timestamp);
    input.position += input.available().len() - rest.len();
    record
}

/// Takes the body of the next record if all of it is in `rest`.
#[inline]
fn take_whole_record<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let mut tail = *rest;
    let length = usize::try_from(read_varint(&mut tail).ok()?).ok()?;
    let (body, tail) = tail.split_at_checked(length)?;
    *rest = tail;
    Some(body)
}

#[cold]
fn parse_across_chunks(
    input: &mut Input<'_>,
    index: u32,
    base_timestamp: Timestamp,
) -> Result<RecordSummary, &'static str> {
    if !input.has_more() {
        return Err("the batch length ends before it: the record count is too high");
    }
    let mut body = StreamedBody {
        input,
        remaining: usize::MAX,
    };
    body.remaining = usize::try_from(body.varint()?).map_err(|_| "its length is negative")?;
    parse(&mut body, index, base_timestamp)
}

#[inline]
fn parse(
    body: &mut impl RecordBody,
    index: u32,
    base_timestamp: Timestamp,
) -> Result<RecordSummary, &'static str> {
    let body_bytes = body.remaining();
    // The attributes byte is unused.
    body.skip(1)?;
    let timestamp_delta = body.varlong()?;
    let offset_delta = body.varint()?;
    let has_key = body.skip_nullable()?;
    body.skip_nullable()?;
    let headers = usize::try_from(body.varint()?).map_err(|_| "its header count is negative")?;
    if headers > STORED_HEADERS_MAX {
        return Err("it has too many headers");
    }
    for _ in 0..headers {
        if !body.skip_nullable()? {
            return Err("a header has no key");
        }
        body.skip_nullable()?;
    }
    if body.remaining() > 0 {
        return Err("bytes are left over after the headers");
    }
    Ok(RecordSummary {
        index,
        offset_delta,
        timestamp: Timestamp(base_timestamp.0.wrapping_add(timestamp_delta)),
        has_key,
        body_bytes,
    })
}

/// The unread part of one record.
trait RecordBody {
    fn remaining(&self) -> usize;
    fn varint(&mut self) -> Result<i32, &'static str>;
    fn varlong(&mut self) -> Result<i64, &'static str>;
    fn skip(&mut self, bytes: usize) -> Result<(), &'static str>;

    /// Skips a length-prefixed field and returns whether it was not null.
    #[inline]
    fn skip_nullable(&mut self) -> Result<bool, &'static str> {
        match self.varint()? {
            -1 => Ok(false),
            length => {
                self.skip(usize::try_from(length).map_err(|_| "a length is negative")?)?;
                Ok(true)
            }
        }
    }
}

impl RecordBody for &[u8] {
    #[inline]
    fn remaining(&self) -> usize {
        self.len()
    }

    #[inline]
    fn varint(&mut self) -> Result<i32, &'static str> {
        read_varint(self).map_err(|_| INVALID_VARINT)
    }

    #[inline]
    fn varlong(&mut self) -> Result<i64, &'static str> {
        read_varlong(self).map_err(|_| INVALID_VARINT)
    }

    #[inline]
    fn skip(&mut self, bytes: usize) -> Result<(), &'static str> {
        *self = self.get(bytes..).ok_or(OVERRUN)?;
        Ok(())
    }
}

/// The uncompressed bytes of a batch as a sequence of chunks. An uncompressed batch is a single chunk.
struct Input<'a> {
    plain: &'a [u8],
    stream: Option<DecompressStream<'a>>,
    /// The read position in the current chunk.
    position: usize,
    earlier_bytes: usize,
    /// A decompression error ends the input, and takes precedence over the parse error that follows from it.
    failure: Option<DecompressError>,
}

impl Input<'_> {
    #[inline]
    fn available(&self) -> &[u8] {
        let chunk = self.stream.as_ref().map_or(self.plain, |it| it.chunk());
        chunk.get(self.position..).unwrap_or_default()
    }

    /// Decompresses until at least one byte is available; returns `false` at the end.
    #[inline]
    fn has_more(&mut self) -> bool {
        !self.available().is_empty() || (self.stream.is_some() && self.refill())
    }

    fn refill(&mut self) -> bool {
        while self.failure.is_none() && self.available().is_empty() {
            let Some(stream) = &mut self.stream else {
                return false;
            };
            self.earlier_bytes += std::mem::take(&mut self.position);
            match stream.advance() {
                Ok(true) => {}
                Ok(false) => return false,
                Err(failure) => {
                    self.failure = Some(failure);
                    (self.stream, self.plain) = (None, &[]);
                }
            }
        }
        self.failure.is_none()
    }
}

/// A record that is read through the stream.
struct StreamedBody<'a, 'b> {
    input: &'a mut Input<'b>,
    remaining: usize,
}

impl StreamedBody<'_, '_> {
    /// Copies the bytes of the next varint, which has ten at most.
    fn varint_bytes(&mut self) -> Result<[u8; 10], &'static str> {
        let mut bytes = [0; 10];
        for byte in &mut bytes {
            self.input.has_more();
            *byte = *self.input.available().first().ok_or(TRUNCATED)?;
            self.skip(1)?;
            if *byte < 0x80 {
                break;
            }
        }
        Ok(bytes)
    }
}

impl RecordBody for StreamedBody<'_, '_> {
    fn remaining(&self) -> usize {
        self.remaining
    }

    fn varint(&mut self) -> Result<i32, &'static str> {
        self.varint_bytes()?.as_slice().varint()
    }

    fn varlong(&mut self) -> Result<i64, &'static str> {
        self.varint_bytes()?.as_slice().varlong()
    }

    fn skip(&mut self, mut bytes: usize) -> Result<(), &'static str> {
        self.remaining = self.remaining.checked_sub(bytes).ok_or(OVERRUN)?;
        while bytes > 0 {
            if !self.input.has_more() {
                return Err(TRUNCATED);
            }
            let step = bytes.min(self.input.available().len());
            self.input.position += step;
            bytes -= step;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{BatchBuilder, TimestampType};

    const BASE: Timestamp = Timestamp(5_000_000);

    type Parsed = Option<(RecordSummary, usize)>;

    fn parse_generally(bytes: &[u8], start: usize) -> Parsed {
        let mut rest = &bytes[start..];
        let record = parse(&mut take_whole_record(&mut rest)?, 1, BASE).ok()?;
        Some((record, bytes.len() - rest.len()))
    }

    /// Encodes three records, and returns their bytes and the start of the second one, which has the given fields.
    fn records(delta: i64, key: Option<&[u8]>, value_bytes: usize) -> (Vec<u8>, usize) {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        let headers = [("h", Some(&b"1"[..])), ("", None)];
        let (timestamp, value) = (Timestamp(BASE.0 + delta), vec![2; value_bytes]);
        builder.push(BASE, None, None, &[]).unwrap();
        builder
            .push(timestamp, key, Some(&value), &headers)
            .unwrap();
        builder.push(BASE, None, None, &[]).unwrap();
        (builder.build().unwrap().record_bytes().to_vec(), 7)
    }

    #[test]
    fn the_fast_path_accepts_a_damaged_record_exactly_if_the_general_parser_does() {
        let (valid, start) = records(-70, Some(b"k"), 2);
        for at in start..valid.len() {
            assert_eq!(
                parse_short_record(&valid[..at], start, 1, BASE),
                parse_generally(&valid[..at], start)
            );
            for byte in 0..=u8::MAX {
                let mut bytes = valid.clone();
                bytes[at] = byte;
                assert_eq!(
                    parse_short_record(&bytes, start, 1, BASE),
                    parse_generally(&bytes, start),
                    "{bytes:?}"
                );
            }
        }
    }

    #[test]
    fn a_varint_of_four_bytes_is_left_to_the_general_parser() {
        for (delta, is_short) in [((1 << 20) - 1, true), (1 << 20, false)] {
            let (bytes, start) = records(delta, None, 0);
            let parsed = parse_generally(&bytes, start);
            assert_eq!(parsed.unwrap().0.timestamp, Timestamp(BASE.0 + delta));
            let expected = parsed.filter(|_| is_short);
            assert_eq!(parse_short_record(&bytes, start, 1, BASE), expected);
        }
    }

    proptest! {
        #[test]
        fn the_fast_path_parses_valid_records_like_the_general_parser(
            delta in prop_oneof![-100..100_i64, -10_000..10_000_i64, -1_000_000..1_000_000_i64],
            key in prop::option::of(prop::collection::vec(any::<u8>(), 0..100)),
            value_bytes in prop_oneof![0..100_usize, 0..20_000_usize],
        ) {
            let (bytes, start) = records(delta, key.as_deref(), value_bytes);
            let expected = parse_generally(&bytes, start);
            prop_assert!(expected.is_some());
            prop_assert_eq!(parse_short_record(&bytes, start, 1, BASE), expected);
        }
    }
}

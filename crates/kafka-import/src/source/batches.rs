//! [`BatchReader`]: reads and verifies the batches of a log, and tells a torn tail from damage.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};

use bytes::Bytes;
use trimaran_records::{BatchHeader, LOG_OVERHEAD, RecordBatch};
use trimaran_types::Offset;

use super::Segment;
use crate::error::{ImportError, Result};

const BUFFER_BYTES: usize = 256 * 1024;
/// The position of the format version, which is the same in all formats.
const MAGIC_POSITION: usize = 16;
/// The position of the first byte that the checksum of format 2 covers.
const CHECKSUM_END: usize = 21;

/// Where invalid bytes count as the end of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TailRule {
    /// Nowhere, because Kafka has closed the log.
    Complete,
    /// From the recovery point on, where Kafka's recovery would truncate the log.
    UnsyncedFrom(Offset),
    /// Only if no valid batch follows. The metadata log has no recovery point, but Kafka syncs each append.
    LastBatch,
}

/// What lies at one position of a segment.
enum Entry {
    Batch(RecordBatch),
    /// An intact message of format 0 or 1, with its last offset.
    Legacy(Offset),
    /// An intact batch beyond Trimaran's limits.
    Unsupported(String),
    Invalid(String),
}

#[derive(Debug)]
pub(crate) struct BatchReader<'a> {
    /// The current segment and those after it.
    segments: &'a [Segment],
    file: Option<BufReader<File>>,
    position: u64,
    start: Offset,
    end: Offset,
    tail_rule: TailRule,
    torn_bytes: u64,
}

impl<'a> BatchReader<'a> {
    /// Creates a reader that skips the batches that lie entirely below `start`.
    pub(crate) const fn new(segments: &'a [Segment], start: Offset, tail_rule: TailRule) -> Self {
        Self {
            segments,
            file: None,
            position: 0,
            start,
            end: Offset::ZERO,
            tail_rule,
            torn_bytes: 0,
        }
    }

    /// Returns the offset after the last batch that was read, or the base offset of a later segment.
    pub(crate) const fn end(&self) -> Offset {
        self.end
    }

    /// Returns the size of the torn tail, once the last batch has been read. Preallocated space is not counted.
    pub(crate) const fn torn_bytes(&self) -> u64 {
        self.torn_bytes
    }

    /// Returns the next batch and the base offset of its segment.
    pub(crate) fn next_batch(&mut self) -> Result<Option<(RecordBatch, Offset)>> {
        while let Some((segment, later)) = self.segments.split_first() {
            self.end = self.end.max(segment.base);
            if self.position == segment.bytes {
                (self.segments, self.file, self.position) = (later, None, 0);
                continue;
            }
            let (position, end) = (self.position, self.end);
            let unsupported = |reason: String| ImportError::unsupported(&segment.path, reason);
            let cause = match self
                .read_entry(segment)
                .map_err(ImportError::read(&segment.path))?
            {
                Entry::Batch(batch) if batch.header().base_offset >= end => {
                    self.end = batch.header().next_offset();
                    if self.end > self.start {
                        return Ok(Some((batch, segment.base)));
                    }
                    continue;
                }
                Entry::Legacy(offset) if offset < self.start => continue,
                Entry::Legacy(offset) => {
                    return Err(unsupported(format!(
                        "offset {offset} has a message format from before Kafka 0.11; delete such \
                         records in Kafka, or copy the topic with MirrorMaker 2"
                    )));
                }
                Entry::Unsupported(cause) => {
                    return Err(unsupported(format!("at offset {end}, {cause}")));
                }
                Entry::Batch(batch) => {
                    format!("a batch starts at offset {}", batch.header().base_offset)
                }
                Entry::Invalid(cause) => cause,
            };
            if !self
                .is_torn(segment, position)
                .map_err(ImportError::read(&segment.path))?
            {
                let cause =
                    format!("at byte {position}, where offset {end} should follow, {cause}");
                return Err(ImportError::damaged(&segment.path, cause));
            }
            let is_blank =
                is_blank_from(segment, position).map_err(ImportError::read(&segment.path))?;
            let rest = if is_blank {
                0
            } else {
                segment.bytes - position
            };
            self.torn_bytes = rest + later.iter().map(|it| it.allocated_bytes).sum::<u64>();
            self.segments = &[];
        }
        Ok(None)
    }

    fn read_entry(&mut self, segment: &Segment) -> io::Result<Entry> {
        let file = match &mut self.file {
            Some(file) => file,
            empty => empty.insert(BufReader::with_capacity(
                BUFFER_BYTES,
                File::open(&segment.path)?,
            )),
        };
        let remaining = segment.bytes - self.position;
        let mut prefix = [0; LOG_OVERHEAD];
        if remaining < LOG_OVERHEAD as u64 {
            return Ok(Entry::Invalid("a batch is cut short".to_owned()));
        }
        file.read_exact(&mut prefix)?;
        let [.., a, b, c, d] = prefix;
        let length = u32::from_be_bytes([a, b, c, d]);
        let total = LOG_OVERHEAD + length as usize;
        if total <= CHECKSUM_END || total as u64 > remaining {
            return Ok(Entry::Invalid(format!(
                "a batch has the invalid length {length}"
            )));
        }
        let mut bytes = vec![0; total];
        bytes[..LOG_OVERHEAD].copy_from_slice(&prefix);
        file.read_exact(&mut bytes[LOG_OVERHEAD..])?;
        self.position += total as u64;
        Ok(classify(&bytes.into()))
    }

    fn is_torn(&self, segment: &Segment, position: u64) -> io::Result<bool> {
        match self.tail_rule {
            TailRule::Complete => Ok(false),
            TailRule::UnsyncedFrom(recovery_point) => Ok(self.end >= recovery_point),
            TailRule::LastBatch => {
                let mut rest = Vec::new();
                open_at(segment, position)?.read_to_end(&mut rest)?;
                let is_valid = |skip: usize| RecordBatch::verify_first(&rest[skip..]).is_ok();
                let has_later_segment = self.segments.iter().skip(1).any(|it| it.bytes > 0);
                Ok(!has_later_segment && !(0..rest.len()).any(is_valid))
            }
        }
    }
}

/// Parses `bytes`, which are longer than [`CHECKSUM_END`]. Kafka keeps whatever has a valid checksum, so
/// such an entry is never taken for a torn tail.
fn classify(bytes: &Bytes) -> Entry {
    let error = match RecordBatch::parse(bytes.clone()) {
        Ok(batch) => return Entry::Batch(batch),
        Err(error) => error.to_string(),
    };
    let magic = bytes[MAGIC_POSITION];
    if magic < 2 {
        let mut checksum = flate2::Crc::new();
        checksum.update(&bytes[MAGIC_POSITION..]);
        if bytes[LOG_OVERHEAD..MAGIC_POSITION] == checksum.sum().to_be_bytes() {
            return Entry::Legacy(BatchHeader::peek_base_offset(bytes).unwrap_or(Offset::ZERO));
        }
    }
    let checksum = crc32c::crc32c(&bytes[CHECKSUM_END..]).to_be_bytes();
    match bytes[MAGIC_POSITION + 1..CHECKSUM_END] == checksum {
        true => Entry::Unsupported(error),
        false => Entry::Invalid(error),
    }
}

fn open_at(segment: &Segment, position: u64) -> io::Result<BufReader<File>> {
    let mut file = File::open(&segment.path)?;
    file.seek(SeekFrom::Start(position))?;
    Ok(BufReader::with_capacity(BUFFER_BYTES, file))
}

fn is_blank_from(segment: &Segment, position: u64) -> io::Result<bool> {
    let (mut file, zeros) = (open_at(segment, position)?, vec![0; BUFFER_BYTES]);
    loop {
        let chunk = file.fill_buf()?;
        let length = chunk.len();
        if length == 0 || !zeros.starts_with(chunk) {
            return Ok(length == 0);
        }
        file.consume(length);
    }
}

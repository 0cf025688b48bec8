//! Marks in the write-ahead log that record how far it had been synced when each record was
//! written.
//!
//! Marks are log-only data, which RocksDB skips during replay. A mark after a corrupt record can
//! prove that the corrupt record had been synced. This module parses the log itself, because
//! RocksDB discards the rest of a block after the first corruption.
//!
//! ```text
//! block of 32 KiB: fragments, padding | fragment: masked CRC-32C u32, length u16, type u8, content
//! record: sequence number u64, count u32, changes | mark, the first change: 3, length, "synced", sequence u64
//! ```
//! All numbers are little-endian, except for the sequence in the mark.

use std::fs;
use std::io;
use std::path::Path;

use crate::open_error::OpenError;

pub(crate) const BLOCK_BYTES: usize = 32 * 1024;
pub(crate) const FRAGMENT_HEADER_BYTES: usize = 7;
const RECORD_HEADER_BYTES: usize = 12;
/// The fragment types that start a record: a full record and a first fragment.
const RECORD_START_TYPES: [u8; 2] = [1, 2];
const FRAGMENT_TYPES: std::ops::RangeInclusive<u8> = 1..=4;
const LOG_DATA: u8 = 3;
const MARK_PREFIX: &[u8] = b"synced";

/// Encodes a mark stating that everything up to `sequence` is synced.
pub(crate) fn encode(sequence: u64) -> Vec<u8> {
    [MARK_PREFIX, &sequence.to_be_bytes()].concat()
}

/// Returns the highest mark in the write-ahead logs of the database in `path`, or 0 if there is
/// none.
pub(crate) fn highest(path: &Path) -> Result<u64, OpenError> {
    let read_error = |cause: io::Error| OpenError::ReadLog {
        path: path.display().to_string(),
        cause,
    };
    let mut highest = 0;
    for file in fs::read_dir(path).map_err(read_error)? {
        let file = file.map_err(read_error)?.path();
        if file.extension().is_some_and(|extension| extension == "log") {
            let log = fs::read(&file).map_err(read_error)?;
            highest = log
                .chunks(BLOCK_BYTES)
                .map(highest_in_block)
                .fold(highest, u64::max);
        }
    }
    Ok(highest)
}

fn highest_in_block(mut block: &[u8]) -> u64 {
    let mut highest = 0;
    while !block.is_empty() {
        match parse_fragment(block) {
            Some((kind, content)) => {
                if RECORD_START_TYPES.contains(&kind) {
                    highest = highest.max(parse_mark(content).unwrap_or(0));
                }
                block = &block[FRAGMENT_HEADER_BYTES + content.len()..];
            }
            // After corruption, the next fragment may start at any byte.
            None => block = &block[1..],
        }
    }
    highest
}

/// Returns the type and content of the fragment at the start of `block`, if it is valid.
pub(crate) fn parse_fragment(block: &[u8]) -> Option<(u8, &[u8])> {
    let (masked_checksum, rest) = block.split_first_chunk::<4>()?;
    let (length, checksummed) = rest.split_first_chunk::<2>()?;
    let kind = *checksummed.first()?;
    let end = 1 + usize::from(u16::from_le_bytes(*length));
    let checksummed = checksummed.get(..end)?;
    let is_valid = FRAGMENT_TYPES.contains(&kind)
        && unmasked(u32::from_le_bytes(*masked_checksum)) == crc32c::crc32c(checksummed);
    is_valid.then(|| (kind, &checksummed[1..]))
}

/// Reverses RocksDB's checksum masking.
const fn unmasked(masked_checksum: u32) -> u32 {
    masked_checksum.wrapping_sub(0xa282_ead8).rotate_left(15)
}

fn parse_mark(record: &[u8]) -> Option<u64> {
    let data = record
        .get(RECORD_HEADER_BYTES..)?
        .strip_prefix(&[LOG_DATA])?;
    let (length, data) = data.split_first()?;
    if usize::from(*length) != MARK_PREFIX.len() + 8 {
        return None;
    }
    let sequence = data.strip_prefix(MARK_PREFIX)?.first_chunk::<8>()?;
    Some(u64::from_be_bytes(*sequence))
}

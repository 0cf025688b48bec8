//! The format of a group, the unit that one journal write stores atomically.
//!
//! A group consists of 4 KiB blocks. Each block starts with an 8-byte marker, which differs between
//! the first block of a group and its continuation blocks. Record data therefore never starts a
//! block, and a reader can check at any block whether a group starts there. The concatenated block
//! payloads form the group's stream:
//!
//! ```text
//! CRC-32C u32 of the rest of the stream, including the zero padding
//! blocks u32 | sequence u64 | low-water u64 | entries u32 | bytes of the entries u32
//! entries, then zeros
//! ```
//!
//! An entry starts with its kind (u8) and the log's directory name (u8 length, then the bytes).
//! Kind 1 holds segment data: base offset i64, position u64, length u32 and the bytes. All integers
//! are big-endian.
//!
//! Earlier releases also wrote a non-zero low-water mark, and entries of kind 2 (forget the log),
//! which have no further fields. [`super::scan`] explains their meaning.

use std::ops::Range;

use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest};
use trimaran_types::Offset;

use crate::dir::parse_partition_dir;

/// The block size. Groups are aligned to it.
pub(super) const BLOCK_BYTES: usize = 4096;
/// `BLOCK_BYTES` as a `u64`, for file positions.
pub(super) const BLOCK: u64 = BLOCK_BYTES as u64;
/// The maximum number of blocks in a group, which is more than a writer ever produces.
pub(super) const GROUP_BLOCKS_MAX: usize = 4096;

const MARKER_BYTES: usize = 8;
const FIRST_BLOCK_MARKER: [u8; MARKER_BYTES] = *b"TRIMJNL1";
const CONTINUATION_MARKER: [u8; MARKER_BYTES] = *b"trimjnl1";
/// The size of a block without its marker.
const PAYLOAD_BYTES: usize = BLOCK_BYTES - MARKER_BYTES;
const CRC_BYTES: usize = 4;
const HEADER_BYTES: usize = 32;

const KIND_BYTES: u8 = 1;
const KIND_FORGET: u8 = 2;

/// The maximum size of an entry's fields, excluding its data.
pub(super) const ENTRY_OVERHEAD_BYTES: usize = 2 + 255 + 8 + 8 + 4;

/// One decoded journal entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DecodedEntry<'a> {
    /// The bytes at `position` in the segment with base offset `base`.
    Bytes {
        base: Offset,
        position: u64,
        bytes: &'a [u8],
    },
    /// Invalidates all earlier entries of the log.
    Forget,
}

/// A decoded group whose checksum and entries have been verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) sequence: u64,
    pub(super) low_water: u64,
    stream: Vec<u8>,
    /// The range of the entries within `stream`.
    entries: Range<usize>,
}

impl Group {
    /// Iterates over the log directory names and entries in order, without copying.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&str, DecodedEntry<'_>)> {
        let mut body = self.stream.get(self.entries.clone()).unwrap_or_default();
        // The entries were validated when the group was decoded.
        std::iter::from_fn(move || decode_entry(&mut body))
    }
}

/// Encodes a group directly into its blocks.
#[derive(Debug)]
pub(super) struct GroupBuilder {
    blocks: Vec<u8>,
    entries: u32,
    /// The encoded size of the entries, without the markers between them.
    entry_bytes: usize,
}

impl GroupBuilder {
    #[cfg(test)]
    pub(super) fn new() -> Self {
        Self::with_buffer(Vec::new())
    }

    /// Creates a builder that reuses `blocks` as its buffer.
    pub(super) fn with_buffer(mut blocks: Vec<u8>) -> Self {
        blocks.clear();
        blocks.extend_from_slice(&FIRST_BLOCK_MARKER);
        blocks.resize(MARKER_BYTES + HEADER_BYTES, 0);
        Self {
            blocks,
            entries: 0,
            entry_bytes: 0,
        }
    }

    /// Adds a data entry whose bytes are the concatenation of `chunks`.
    pub(super) fn push_bytes(&mut self, name: &str, base: Offset, position: u64, chunks: &[Bytes]) {
        self.push_name(KIND_BYTES, name);
        self.push(&base.0.to_be_bytes());
        self.push(&position.to_be_bytes());
        let bytes: usize = chunks.iter().map(Bytes::len).sum();
        self.push(&to_u32(bytes).to_be_bytes());
        for chunk in chunks {
            self.push(chunk);
        }
    }

    /// Adds a forget entry, as earlier releases did.
    #[cfg(test)]
    pub(super) fn push_forget(&mut self, name: &str) {
        self.push_name(KIND_FORGET, name);
    }

    fn push_name(&mut self, kind: u8, name: &str) {
        let bytes = u8::try_from(name.len()).expect("a file name has at most 255 bytes");
        self.push(&[kind, bytes]);
        self.push(name.as_bytes());
        self.entries += 1;
    }

    /// Adds bytes to the stream, and a marker wherever a block begins.
    fn push(&mut self, mut bytes: &[u8]) {
        self.entry_bytes += bytes.len();
        while !bytes.is_empty() {
            if self.blocks.len().is_multiple_of(BLOCK_BYTES) {
                self.blocks.extend_from_slice(&CONTINUATION_MARKER);
            }
            let free_bytes = BLOCK_BYTES - self.blocks.len() % BLOCK_BYTES;
            let (fitting, rest) = bytes.split_at(free_bytes.min(bytes.len()));
            self.blocks.extend_from_slice(fitting);
            bytes = rest;
        }
    }

    /// Returns the size of the group in blocks.
    pub(super) const fn blocks(&self) -> usize {
        self.blocks.len().div_ceil(BLOCK_BYTES)
    }

    /// Returns the encoded group.
    pub(super) fn finish(mut self, sequence: u64, low_water: u64) -> Vec<u8> {
        let blocks = self.blocks();
        self.blocks.resize(blocks * BLOCK_BYTES, 0);
        let fields: [&[u8]; 5] = [
            &to_u32(blocks).to_be_bytes(),
            &sequence.to_be_bytes(),
            &low_water.to_be_bytes(),
            &self.entries.to_be_bytes(),
            &to_u32(self.entry_bytes).to_be_bytes(),
        ];
        let header = &mut self.blocks[MARKER_BYTES + CRC_BYTES..][..HEADER_BYTES - CRC_BYTES];
        for (byte, field_byte) in header.iter_mut().zip(fields.into_iter().flatten()) {
            *byte = *field_byte;
        }
        let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
        digest.update(&self.blocks[MARKER_BYTES + CRC_BYTES..BLOCK_BYTES]);
        for block in self.blocks.chunks(BLOCK_BYTES).skip(1) {
            digest.update(&block[MARKER_BYTES..]);
        }
        let crc = u32::try_from(digest.finalize()).expect("a CRC-32 has 32 bits");
        self.blocks[MARKER_BYTES..][..CRC_BYTES].copy_from_slice(&crc.to_be_bytes());
        self.blocks
    }
}

/// Converts a length within a group, which is always far below `u32::MAX`.
fn to_u32(length: usize) -> u32 {
    u32::try_from(length).expect("a group is at most a few MiB")
}

/// Returns the unverified block count of the group that starts at `block`, or `None` if no group
/// starts there.
pub(super) fn declared_blocks(block: &[u8]) -> Option<usize> {
    let stream = block.strip_prefix(&FIRST_BLOCK_MARKER)?;
    let blocks = u32::from_be_bytes(*stream.get(CRC_BYTES..)?.first_chunk()?);
    let blocks = usize::try_from(blocks).ok()?;
    (1..=GROUP_BLOCKS_MAX).contains(&blocks).then_some(blocks)
}

/// Decodes a group. Returns `None` if it is incomplete or corrupt.
pub(super) fn decode(group: &[u8]) -> Option<Group> {
    let blocks = declared_blocks(group)?;
    if group.len() != blocks * BLOCK_BYTES {
        return None;
    }
    let mut stream = Vec::with_capacity(blocks * PAYLOAD_BYTES);
    for (number, block) in group.chunks(BLOCK_BYTES).enumerate() {
        let marker = if number == 0 {
            &FIRST_BLOCK_MARKER
        } else {
            &CONTINUATION_MARKER
        };
        stream.extend_from_slice(block.strip_prefix(marker)?);
    }
    let (crc, mut rest) = stream.split_first_chunk::<CRC_BYTES>()?;
    if crc32c::crc32c(rest).to_be_bytes() != *crc {
        return None;
    }
    let _blocks = u32::from_be_bytes(read_array(&mut rest)?);
    let sequence = u64::from_be_bytes(read_array(&mut rest)?);
    let low_water = u64::from_be_bytes(read_array(&mut rest)?);
    let count = u32::from_be_bytes(read_array(&mut rest)?);
    let bytes = u32::from_be_bytes(read_array(&mut rest)?);
    let mut body = rest.get(..usize::try_from(bytes).ok()?)?;
    let entries = HEADER_BYTES..HEADER_BYTES + body.len();
    for _ in 0..count {
        decode_entry(&mut body)?;
    }
    (body.is_empty() && low_water <= sequence).then_some(Group {
        sequence,
        low_water,
        stream,
        entries,
    })
}

fn decode_entry<'a>(body: &mut &'a [u8]) -> Option<(&'a str, DecodedEntry<'a>)> {
    let [kind, name_bytes] = read_array(body)?;
    let name = read_slice(body, usize::from(name_bytes))?;
    let name = std::str::from_utf8(name).ok()?;
    // Accept only partition directory names, so that replay never writes anywhere else.
    parse_partition_dir(name)?;
    let entry = match kind {
        KIND_BYTES => {
            let base = Offset(i64::from_be_bytes(read_array(body)?));
            let position = u64::from_be_bytes(read_array(body)?);
            let length = u32::from_be_bytes(read_array(body)?);
            let bytes = read_slice(body, usize::try_from(length).ok()?)?;
            DecodedEntry::Bytes {
                base,
                position,
                bytes,
            }
        }
        KIND_FORGET => DecodedEntry::Forget,
        _ => return None,
    };
    Some((name, entry))
}

fn read_array<const N: usize>(from: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, rest) = from.split_first_chunk::<N>()?;
    *from = rest;
    Some(*taken)
}

fn read_slice<'a>(from: &mut &'a [u8], bytes: usize) -> Option<&'a [u8]> {
    let (taken, rest) = from.split_at_checked(bytes)?;
    *from = rest;
    Some(taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn small() -> Vec<u8> {
        let mut builder = GroupBuilder::new();
        let chunks = [Bytes::from_static(b"ab"), Bytes::from_static(b"c")];
        builder.push_bytes("t-7", Offset(0x0102), 0x0304, &chunks);
        builder.push_forget("u-0");
        builder.finish(9, 5)
    }

    #[test]
    fn golden() {
        let group = small();
        assert_eq!(group.len(), BLOCK_BYTES);
        assert_eq!(&group[..8], b"TRIMJNL1");
        let crc = crc32c::crc32c(&group[12..]);
        assert_eq!(group[8..12], crc.to_be_bytes());
        let header = [
            0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 2, 0, 0, 0, 33,
        ];
        assert_eq!(group[12..40], header);
        let mut entries = vec![1, 3];
        entries.extend_from_slice(b"t-7\0\0\0\0\0\0\x01\x02\0\0\0\0\0\0\x03\x04\0\0\0\x03abc");
        entries.extend_from_slice(b"\x02\x03u-0");
        assert_eq!(group[40..73], entries);
        assert!(group[73..].iter().all(|byte| *byte == 0));
    }

    #[test]
    fn group_round_trips() {
        let expected = DecodedEntry::Bytes {
            base: Offset(0x0102),
            position: 0x0304,
            bytes: b"abc",
        };
        let read = decode(&small()).unwrap();
        assert_eq!((read.sequence, read.low_water), (9, 5));
        let entries: Vec<_> = read.entries().collect();
        assert_eq!(entries, [("t-7", expected), ("u-0", DecodedEntry::Forget)]);
        let empty = decode(&GroupBuilder::new().finish(9, 9)).unwrap();
        assert_eq!(empty.entries().count(), 0);
        for bytes in [0, 4000, PAYLOAD_BYTES, 3 * PAYLOAD_BYTES - 60, 70_000] {
            let payload = Bytes::from(vec![7; bytes]);
            let mut builder = GroupBuilder::new();
            builder.push_bytes("a-b-3", Offset(1), 2, std::slice::from_ref(&payload));
            let blocks = builder.blocks();
            let group = builder.finish(1, 1);
            assert_eq!(group.len(), blocks * BLOCK_BYTES);
            let read = decode(&group).unwrap();
            assert!(
                matches!(read.entries().next(), Some((_, DecodedEntry::Bytes { bytes, .. })) if bytes == payload),
                "{bytes}"
            );
        }
    }

    #[test]
    fn bit_flips_and_truncation_are_detected() {
        let mut builder = GroupBuilder::new();
        builder.push_bytes("t-0", Offset(0), 0, &[Bytes::from(vec![1; 5000])]);
        let group = builder.finish(3, 2);
        for at in 0..group.len() {
            let mut bad = group.clone();
            bad[at] ^= 1 << (at % 8);
            assert_eq!(decode(&bad), None, "byte {at}");
        }
        assert_eq!(decode(&group[..BLOCK_BYTES]), None);
        assert_eq!(decode(&[]), None);
        assert_eq!(decode(&vec![0; BLOCK_BYTES]), None);
    }

    #[test]
    fn record_data_cannot_forge_a_group_start() {
        let forged = small();
        for shift in 0..BLOCK_BYTES {
            let mut payload = vec![0; shift];
            payload.extend_from_slice(&forged);
            let mut builder = GroupBuilder::new();
            builder.push_bytes("t-0", Offset(0), 0, &[payload.into()]);
            let group = builder.finish(1, 1);
            let group_starts = group
                .chunks(BLOCK_BYTES)
                .filter(|b| declared_blocks(b).is_some());
            assert_eq!(group_starts.count(), 1);
        }
    }

    #[test]
    fn entries_must_name_a_partition_directory() {
        for name in ["..", "t", "t-0/../../x-0", "t-00", ""] {
            let mut builder = GroupBuilder::new();
            builder.push_forget(name);
            assert_eq!(decode(&builder.finish(1, 1)), None, "{name}");
        }
    }
}

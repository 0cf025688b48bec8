//! The LZ4 codec: one frame of independent blocks (`Lz4BlockInputStream.java`,
//! `Lz4BlockOutputStream.java`).
//!
//! Like Kafka, the decoder rejects dependent blocks, dictionaries and the broken header checksum of
//! formats before v2. Unlike Kafka, it also rejects trailing bytes after the frame. It verifies any
//! checksums that the frame has.
//!
//! This module parses the frame itself, so that blocks are decoded directly into the output and a
//! declared block size causes no allocation: a frame of about 30 bytes can declare 4 MiB.

use std::hash::Hasher as _;
use std::io::Write as _;

use lz4_flex::block::decompress_into;
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
use twox_hash::XxHash32;

use super::error::CodecError;
use super::output::Output;

const MAGIC: [u8; 4] = 0x184D_2204_u32.to_le_bytes();
const FLAG_INDEPENDENT: u8 = 1 << 5;
const FLAG_BLOCK_CHECKSUMS: u8 = 1 << 4;
const FLAG_CONTENT_SIZE: u8 = 1 << 3;
const FLAG_CONTENT_CHECKSUM: u8 = 1 << 2;
const FLAG_RESERVED: u8 = 1 << 1;
const FLAG_DICTIONARY: u8 = 1;
/// The reserved bits of the block descriptor.
const DESCRIPTOR_RESERVED: u8 = 0x8f;
/// The bit in a block's length that marks the block as uncompressed.
const BLOCK_PLAIN: u32 = 1 << 31;

/// The maximum number of output bytes per input byte in an LZ4 block.
const RATIO_MAX: usize = 255;
/// The exact size of a block is computed first if its output could exceed both this size (the
/// largest block that Kafka clients write) and `UNCOUNTED_RATIO_MAX` times its input.
const UNCOUNTED_BYTES_MAX: usize = 64 * 1024;
const UNCOUNTED_RATIO_MAX: usize = 8;

pub(super) fn compress(plain: &[u8]) -> Result<Vec<u8>, String> {
    let info = FrameInfo::new()
        .block_size(BlockSize::Max64KB)
        .block_mode(BlockMode::Independent);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::with_capacity(plain.len() / 2));
    // Without the flush, a frame of one block would state its size, which Kafka's frames do not.
    encoder
        .write_all(plain)
        .and_then(|()| encoder.flush())
        .map_err(|error| error.to_string())?;
    encoder.finish().map_err(|error| error.to_string())
}

pub(super) fn decompress(frame: &[u8], bytes_max: usize) -> Result<Vec<u8>, CodecError> {
    let mut decoder = FrameDecoder::new(frame)?;
    let mut plain = Output::new(bytes_max);
    while decoder.decode_block(&mut plain)? {}
    Ok(plain.into_bytes())
}

/// Decodes a frame block by block.
pub(super) struct FrameDecoder<'a> {
    header: Header,
    rest: &'a [u8],
    content_hash: XxHash32,
    content_bytes: u64,
}

impl<'a> FrameDecoder<'a> {
    pub(super) fn new(frame: &'a [u8]) -> Result<Self, CodecError> {
        let mut rest = frame;
        Ok(Self {
            header: Header::parse(&mut rest).map_err(CodecError::malformed)?,
            rest,
            content_hash: XxHash32::with_seed(0),
            content_bytes: 0,
        })
    }

    /// Appends the next block to `plain`. At the end mark, checks the trailer and returns `false`.
    pub(super) fn decode_block(&mut self, plain: &mut Output) -> Result<bool, CodecError> {
        let start = plain.bytes().len();
        let block = self.header.read_block(&mut self.rest);
        match block.map_err(CodecError::malformed)? {
            Some(Block::Plain(bytes)) => plain.append(bytes.len(), |room| {
                room.copy_from_slice(bytes);
                Ok(bytes.len())
            })?,
            Some(Block::Compressed(bytes)) => {
                decompress_block(bytes, self.header.block_bytes_max, plain)?
            }
            None => {
                return self
                    .check_end()
                    .map(|()| false)
                    .map_err(CodecError::malformed);
            }
        }
        let decoded = plain.bytes().get(start..).unwrap_or_default();
        self.content_bytes += decoded.len() as u64;
        if self.header.flags & FLAG_CONTENT_CHECKSUM != 0 {
            self.content_hash.write(decoded);
        }
        Ok(true)
    }

    fn check_end(&mut self) -> Result<(), &'static str> {
        if self.header.flags & FLAG_CONTENT_CHECKSUM != 0
            && u32::from_le_bytes(read_array(&mut self.rest)?) != self.content_hash.finish_32()
        {
            return Err("content checksum mismatch");
        }
        if !self.rest.is_empty() {
            return Err("bytes are left over after the frame");
        }
        match self.header.content_bytes {
            Some(declared) if declared != self.content_bytes => {
                Err("its content size differs from the declared size")
            }
            _ => Ok(()),
        }
    }
}

/// A parsed LZ4 frame header.
struct Header {
    flags: u8,
    block_bytes_max: usize,
    content_bytes: Option<u64>,
}

enum Block<'a> {
    Plain(&'a [u8]),
    Compressed(&'a [u8]),
}

const TRUNCATED: &str = "the frame is truncated";

impl Header {
    fn parse(rest: &mut &[u8]) -> Result<Self, &'static str> {
        if read_array::<4>(rest)? != MAGIC {
            return Err("invalid frame magic");
        }
        let covered = *rest;
        let [flags, descriptor] = read_array(rest)?;
        if flags >> 6 != 1 {
            return Err("the frame version is not 1");
        }
        if flags & FLAG_INDEPENDENT == 0 {
            return Err("dependent blocks are not supported");
        }
        if flags & FLAG_DICTIONARY != 0 {
            return Err("frames with a dictionary are not supported");
        }
        if flags & FLAG_RESERVED != 0 || descriptor & DESCRIPTOR_RESERVED != 0 {
            return Err("reserved header bits are set");
        }
        let block_bytes_max = match descriptor >> 4 & 7 {
            4 => 64 * 1024,
            5 => 256 * 1024,
            6 => 1024 * 1024,
            7 => 4 * 1024 * 1024,
            _ => return Err("unknown block size"),
        };
        let content_bytes = match flags & FLAG_CONTENT_SIZE {
            0 => None,
            _ => Some(u64::from_le_bytes(read_array(rest)?)),
        };
        let covered = &covered[..covered.len() - rest.len()];
        let [checksum] = read_array(rest)?;
        if XxHash32::oneshot(0, covered).to_le_bytes()[1] != checksum {
            return Err("header checksum mismatch");
        }
        Ok(Self {
            flags,
            block_bytes_max,
            content_bytes,
        })
    }

    /// Reads the next block, or returns `None` at the end mark.
    fn read_block<'a>(&self, rest: &mut &'a [u8]) -> Result<Option<Block<'a>>, &'static str> {
        let length = u32::from_le_bytes(read_array(rest)?);
        if length == 0 {
            return Ok(None);
        }
        let bytes = (length & !BLOCK_PLAIN) as usize;
        if bytes > self.block_bytes_max {
            return Err("a block exceeds the frame's maximum block size");
        }
        let (block, remaining) = rest.split_at_checked(bytes).ok_or("a block is truncated")?;
        *rest = remaining;
        if self.flags & FLAG_BLOCK_CHECKSUMS != 0
            && u32::from_le_bytes(read_array(rest)?) != XxHash32::oneshot(0, block)
        {
            return Err("block checksum mismatch");
        }
        Ok(Some(if length & BLOCK_PLAIN == 0 {
            Block::Compressed(block)
        } else {
            Block::Plain(block)
        }))
    }
}

fn read_array<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], &'static str> {
    let (taken, remaining) = rest.split_first_chunk::<N>().ok_or(TRUNCATED)?;
    *rest = remaining;
    Ok(*taken)
}

/// Decompresses one block and appends it to the output.
fn decompress_block(
    block: &[u8],
    block_bytes_max: usize,
    plain: &mut Output,
) -> Result<(), CodecError> {
    let mut buffer_bytes = block.len().saturating_mul(RATIO_MAX).min(block_bytes_max);
    let uncounted_max = block.len().saturating_mul(UNCOUNTED_RATIO_MAX);
    if buffer_bytes > plain.remaining() || buffer_bytes > uncounted_max.max(UNCOUNTED_BYTES_MAX) {
        let counted = decompressed_size(block)
            .ok_or_else(|| CodecError::malformed("a block is truncated"))?;
        if counted > block_bytes_max {
            return Err(CodecError::malformed(
                "a decompressed block exceeds the frame's maximum block size",
            ));
        }
        buffer_bytes = counted;
    }
    plain.append(buffer_bytes, |buffer| {
        decompress_into(block, buffer).map_err(CodecError::malformed)
    })
}

/// Computes the decompressed size of a block from its tokens and lengths, without allocating.
fn decompressed_size(block: &[u8]) -> Option<usize> {
    let mut rest = block;
    let mut total = 0_usize;
    loop {
        let (&token, remaining) = rest.split_first()?;
        rest = remaining;
        let literals = read_length(usize::from(token >> 4), &mut rest)?;
        rest = rest.get(literals..)?;
        total = total.saturating_add(literals);
        // The last sequence contains only literals.
        if rest.is_empty() {
            return Some(total);
        }
        rest = rest.get(2..)?;
        let copied = read_length(usize::from(token & 15), &mut rest)?;
        total = total.saturating_add(copied).saturating_add(4);
    }
}

/// Reads a variable-length value that starts with the four `bits` of a token.
fn read_length(bits: usize, rest: &mut &[u8]) -> Option<usize> {
    let mut length = bits;
    if bits < 15 {
        return Some(length);
    }
    loop {
        let (&byte, remaining) = rest.split_first()?;
        *rest = remaining;
        length = length.saturating_add(usize::from(byte));
        if byte != u8::MAX {
            return Some(length);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a frame with one block and the largest maximum block size.
    fn framed(length: u32, block: &[u8]) -> Vec<u8> {
        let mut frame = MAGIC.to_vec();
        frame.extend_from_slice(&[0x60, 0x70]);
        frame.push(XxHash32::oneshot(0, &[0x60, 0x70]).to_le_bytes()[1]);
        frame.extend_from_slice(&length.to_le_bytes());
        frame.extend_from_slice(block);
        frame.extend_from_slice(&[0; 4]);
        frame
    }

    fn one_block(block: &[u8]) -> Vec<u8> {
        framed(u32::try_from(block.len()).unwrap(), block)
    }

    #[test]
    fn decompressed_size_is_computed_before_allocating() {
        for bytes in [0, 1, 14, 15, 300, 70_000, 1_000_000] {
            for value in [
                vec![7; bytes],
                (0..bytes).map(|n| (n * n % 251) as u8).collect(),
            ] {
                let block = lz4_flex::block::compress(&value);
                assert_eq!(decompressed_size(&block), Some(value.len()));
                let decompressed = decompress(&one_block(&block), usize::MAX).unwrap();
                assert_eq!(decompressed, value);
                assert!(decompressed.capacity() <= value.len().max(UNCOUNTED_BYTES_MAX));
            }
        }
    }

    #[test]
    fn oversized_or_truncated_blocks_are_malformed() {
        // The first block has a literal and a match of over 4 MiB; the others are truncated.
        let mut long = vec![0x1f, b'x', 1, 0];
        long.extend(std::iter::repeat_n(255, 20_000));
        long.extend_from_slice(&[0, 0x10, b'y']);
        assert!(decompressed_size(&long).unwrap() > 4 * 1024 * 1024);
        for block in [&long[..], &[0xf0, 255, 255], &[0x10], &[0x0f, 1, 0]] {
            let decompressed = decompress(&one_block(block), usize::MAX);
            assert!(
                matches!(decompressed, Err(CodecError::Malformed(_))),
                "{decompressed:?}"
            );
        }
    }

    #[test]
    fn uncompressed_blocks_are_read_and_checksums_are_verified() {
        let plain = b"as it is";
        let frame = framed(8 | BLOCK_PLAIN, plain);
        assert_eq!(decompress(&frame, 8).unwrap(), plain);
        assert_eq!(decompress(&frame, 7), Err(CodecError::TooLarge));
        let info = FrameInfo::new()
            .content_size(Some(300))
            .block_checksums(true)
            .content_checksum(true);
        let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
        encoder.write_all(&[5; 300]).unwrap();
        let frame = encoder.finish().unwrap();
        assert_eq!(decompress(&frame, 300).unwrap(), [5; 300]);
        // Corruption of any byte is detected.
        for at in 0..frame.len() {
            let mut bad = frame.clone();
            bad[at] ^= 1;
            assert!(decompress(&bad, 300).is_err(), "byte {at}");
        }
    }
}

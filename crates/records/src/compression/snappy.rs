//! The Snappy codec: xerial frames, which Java writes, and raw blocks, which librdkafka writes.
//!
//! A frame has 8 magic bytes, a version and an oldest compatible version (both i32), and then
//! chunks, each an i32 length followed by a Snappy block. Frames may be concatenated. Input without
//! the magic is one raw block (`SnappyInputStream.java` in snappy-java).

use snap::raw::{Decoder, Encoder, decompress_len, max_compress_len};

use super::error::CodecError;
use super::output::Output;

const MAGIC: [u8; 8] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0];
const HEADER_BYTES: usize = 16;
const VERSION: i32 = 1;
/// The chunk size of Java's Snappy stream.
const CHUNK_BYTES: usize = 32 * 1024;
/// If a block declares a higher compression ratio than this, its length is verified before
/// allocating.
const CLAIM_RATIO_MAX: usize = 8;

pub(super) fn compress(plain: &[u8]) -> Result<Vec<u8>, String> {
    let mut block = Vec::with_capacity(HEADER_BYTES + plain.len() / 2);
    block.extend_from_slice(&MAGIC);
    block.extend_from_slice(&VERSION.to_be_bytes());
    block.extend_from_slice(&VERSION.to_be_bytes());
    let mut encoder = Encoder::new();
    let mut buffer = vec![0; max_compress_len(CHUNK_BYTES.min(plain.len()))];
    for chunk in plain.chunks(CHUNK_BYTES) {
        let bytes = encoder
            .compress(chunk, &mut buffer)
            .map_err(|error| error.to_string())?;
        let length = i32::try_from(bytes).map_err(|error| error.to_string())?;
        block.extend_from_slice(&length.to_be_bytes());
        block.extend_from_slice(buffer.get(..bytes).unwrap_or_default());
    }
    Ok(block)
}

pub(super) fn decompress(block: &[u8], bytes_max: usize) -> Result<Vec<u8>, CodecError> {
    let mut decoder = BlockDecoder::new(block);
    let mut plain = Output::new(bytes_max);
    while decoder.decode_block(&mut plain)? {}
    Ok(plain.into_bytes())
}

/// Decodes either framing block by block. A bare block can only be decoded whole.
pub(super) enum BlockDecoder<'a> {
    Bare(Option<&'a [u8]>),
    Framed(&'a [u8]),
}

impl<'a> BlockDecoder<'a> {
    pub(super) fn new(input: &'a [u8]) -> Self {
        if input.starts_with(&MAGIC) {
            Self::Framed(input)
        } else {
            Self::Bare(Some(input))
        }
    }

    /// Appends the next block to `plain`; returns `false` at the end of the input.
    pub(super) fn decode_block(&mut self, plain: &mut Output) -> Result<bool, CodecError> {
        let block = match self {
            Self::Bare(block) => block.take(),
            Self::Framed(rest) => take_chunk(rest)?,
        };
        block.map_or(Ok(false), |block| append(block, plain).map(|()| true))
    }
}

fn take_chunk<'a>(rest: &mut &'a [u8]) -> Result<Option<&'a [u8]>, CodecError> {
    while rest.starts_with(&MAGIC) {
        *rest = skip_header(rest)?;
    }
    if rest.is_empty() {
        return Ok(None);
    }
    let length = read_i32(rest).ok_or_else(|| truncated("a chunk's length"))?;
    let length = usize::try_from(length)
        .map_err(|_| CodecError::malformed(format!("a chunk has length {length}")))?;
    let (chunk, remaining) = rest
        .split_at_checked(length)
        .ok_or_else(|| truncated("a chunk"))?;
    *rest = remaining;
    Ok(Some(chunk))
}

fn skip_header(frame: &[u8]) -> Result<&[u8], CodecError> {
    let (header, mut rest) = frame
        .split_at_checked(MAGIC.len())
        .ok_or_else(|| truncated("the frame header"))?;
    debug_assert_eq!(header, MAGIC);
    let _version = read_i32(&mut rest).ok_or_else(|| truncated("the frame header"))?;
    let compatible = read_i32(&mut rest).ok_or_else(|| truncated("the frame header"))?;
    if compatible > VERSION {
        let cause = format!("the frame requires reader version {compatible}");
        return Err(CodecError::malformed(cause));
    }
    Ok(rest)
}

fn read_i32(rest: &mut &[u8]) -> Option<i32> {
    let (bytes, remaining) = rest.split_first_chunk::<4>()?;
    *rest = remaining;
    Some(i32::from_be_bytes(*bytes))
}

fn truncated(what: &str) -> CodecError {
    CodecError::malformed(format!("{what} is truncated"))
}

/// Decompresses one raw block and appends it to the output.
fn append(block: &[u8], plain: &mut Output) -> Result<(), CodecError> {
    if block.is_empty() {
        return Err(CodecError::malformed("a block is empty"));
    }
    let claimed = decompress_len(block).map_err(CodecError::malformed)?;
    if claimed > plain.remaining() {
        return Err(if length_matches(block, claimed) {
            CodecError::TooLarge
        } else {
            length_mismatch(claimed)
        });
    }
    if claimed > block.len().saturating_mul(CLAIM_RATIO_MAX) && !length_matches(block, claimed) {
        return Err(length_mismatch(claimed));
    }
    plain.append(claimed, |buffer| {
        let decoded = Decoder::new().decompress(block, buffer);
        decoded.map_err(CodecError::malformed)
    })
}

fn length_mismatch(claimed: usize) -> CodecError {
    CodecError::malformed(format!("a block claims {claimed} bytes but contains fewer"))
}

/// Returns whether the elements of a block add up to its declared length. Reads only tags and does
/// not allocate.
fn length_matches(block: &[u8], claimed: usize) -> bool {
    let claim_bytes = block.iter().take_while(|byte| **byte >= 0x80).count() + 1;
    let mut rest = block.get(claim_bytes..).unwrap_or_default();
    let mut total = 0_usize;
    while let Some((&tag, remaining)) = rest.split_first() {
        let high = usize::from(tag >> 2);
        let (length, skipped) = match tag & 3 {
            // A literal length up to 60 is stored in the tag; a larger one is in the next 1 to 4
            // bytes.
            0 if high < 60 => (high + 1, high + 1),
            0 => {
                let width = high - 59;
                let Some(bytes) = remaining.get(..width) else {
                    return false;
                };
                let length = bytes
                    .iter()
                    .rev()
                    .fold(0_usize, |length, byte| length << 8 | usize::from(*byte))
                    + 1;
                (length, width + length)
            }
            1 => ((high & 7) + 4, 1),
            2 => (high + 1, 2),
            _ => (high + 1, 4),
        };
        total = total.saturating_add(length);
        let Some(remaining) = remaining.get(skipped..) else {
            return false;
        };
        rest = remaining;
    }
    total == claimed
}

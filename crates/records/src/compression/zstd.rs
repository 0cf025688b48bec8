//! The Zstandard codec, whose blocks contain one or more frames (RFC 8878).
//!
//! Frames are decompressed in one step directly into the output, so the window size declared in a
//! header causes no allocation. Only [`StreamDecoder`] needs a window, which the library limits to
//! 128 MiB, as in Kafka's clients.

use zstd::zstd_safe::zstd_sys::ZSTD_ErrorCode;
use zstd::zstd_safe::{
    self, CCtx, DCtx, ErrorCode, InBuffer, OutBuffer, ResetDirective, get_error_name,
};

use super::error::CodecError;

/// The initial estimate of the compression ratio.
const ESTIMATED_RATIO: usize = 8;
/// The minimum initial buffer size. A buffer that is too small is multiplied by `GROWTH_FACTOR`.
const INITIAL_CAPACITY_MIN: usize = 256;
const GROWTH_FACTOR: usize = 4;

const INVALID_FRAME: &str = "a frame is truncated or has an invalid header";

pub(super) fn compress(plain: &[u8], level: i32) -> Result<Vec<u8>, String> {
    let level = level.clamp(zstd_safe::min_c_level(), zstd_safe::max_c_level());
    let mut block = Vec::with_capacity(zstd_safe::compress_bound(plain.len()));
    let mut context = CCtx::try_create().ok_or("out of memory for the zstd context")?;
    context
        .compress(&mut block, plain, level)
        .map_err(|code| get_error_name(code).to_owned())?;
    block.shrink_to_fit();
    Ok(block)
}

pub(super) fn decompress(block: &[u8], bytes_max: usize) -> Result<Vec<u8>, CodecError> {
    let context = DCtx::try_create();
    let mut context =
        context.ok_or_else(|| CodecError::malformed("out of memory for the zstd context"))?;
    decompress_with_context(&mut context, block, bytes_max)
}

fn decompress_with_context(
    context: &mut DCtx<'_>,
    block: &[u8],
    bytes_max: usize,
) -> Result<Vec<u8>, CodecError> {
    if block.is_empty() {
        return Err(CodecError::malformed("missing zstd frame"));
    }
    // The block headers give an upper bound on the output size.
    let bound = zstd_safe::decompress_bound(block).map_err(malformed)?;
    let bound = usize::try_from(bound).unwrap_or(usize::MAX);
    let capacity_max = bound.min(bytes_max);
    let declared_bytes = declared_content_size(block).unwrap_or(capacity_max);
    let estimated_bytes = block.len().saturating_mul(ESTIMATED_RATIO);
    let mut capacity = estimated_bytes
        .max(INITIAL_CAPACITY_MIN)
        .min(declared_bytes)
        .min(capacity_max);
    loop {
        let mut plain = Vec::with_capacity(capacity);
        match context.decompress(&mut plain, block) {
            Ok(_) => return Ok(plain),
            Err(code) if !is_too_small(code) => return Err(malformed(code)),
            Err(_) if capacity < capacity_max => {
                capacity = capacity
                    .saturating_mul(GROWTH_FACTOR)
                    .clamp(1, capacity_max);
            }
            Err(code) if bound <= bytes_max => return Err(malformed(code)),
            Err(_) => return Err(CodecError::TooLarge),
        }
    }
}

/// Decodes frames chunk by chunk.
pub(super) struct StreamDecoder<'a> {
    context: DCtx<'static>,
    input: InBuffer<'a>,
    is_between_frames: bool,
}

impl<'a> StreamDecoder<'a> {
    /// Reuses `context` if there is one, which saves allocating its window.
    pub(super) fn new(input: &'a [u8], context: Option<DCtx<'static>>) -> Result<Self, CodecError> {
        if input.is_empty() {
            return Err(CodecError::malformed("missing zstd frame"));
        }
        // The streaming decoder is more lenient about block headers than `decompress`, which readers use.
        zstd_safe::decompress_bound(input).map_err(|_| CodecError::malformed(INVALID_FRAME))?;
        let context = context.or_else(DCtx::try_create);
        let mut context =
            context.ok_or_else(|| CodecError::malformed("out of memory for the zstd context"))?;
        context
            .reset(ResetDirective::SessionOnly)
            .map_err(malformed)?;
        Ok(Self {
            context,
            input: InBuffer::around(input),
            is_between_frames: true,
        })
    }

    /// Decodes into `buffer` and returns the number of bytes written, or `None` at the end of the input.
    pub(super) fn decode_chunk(&mut self, buffer: &mut [u8]) -> Result<Option<usize>, CodecError> {
        let is_exhausted = self.input.pos() == self.input.src.len();
        if is_exhausted && self.is_between_frames {
            return Ok(None);
        }
        let mut output = OutBuffer::around(buffer);
        let decoded = self.context.decompress_stream(&mut output, &mut self.input);
        self.is_between_frames = decoded.map_err(malformed)? == 0;
        if is_exhausted && output.pos() == 0 && !self.is_between_frames {
            return Err(CodecError::malformed(INVALID_FRAME));
        }
        Ok(Some(output.pos()))
    }

    pub(super) fn into_context(self) -> DCtx<'static> {
        self.context
    }
}

/// Returns an upper bound on the decompressed size, computed from the frame and block headers, or 0
/// if they are invalid.
pub(super) fn decompressed_bytes_bound(block: &[u8]) -> usize {
    let bound = zstd_safe::decompress_bound(block);
    bound.map_or(0, |bound| usize::try_from(bound).unwrap_or(usize::MAX))
}

/// Returns the content size declared by the first frame.
fn declared_content_size(block: &[u8]) -> Option<usize> {
    let declared_bytes = zstd_safe::get_frame_content_size(block).ok()??;
    usize::try_from(declared_bytes).ok()
}

fn is_too_small(code: ErrorCode) -> bool {
    code == (ZSTD_ErrorCode::ZSTD_error_dstSize_tooSmall as usize).wrapping_neg()
}

fn malformed(code: ErrorCode) -> CodecError {
    CodecError::malformed(get_error_name(code))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The zstd library allocates outside Rust's allocator, so a counting allocator cannot check
    /// this.
    #[test]
    fn context_size_does_not_depend_on_the_declared_window() {
        const CONTEXT_BYTES_MAX: usize = 192 * 1024;
        // This frame declares a 128 MiB window and no content size, and holds one raw five-byte
        // block.
        let large_window_frame = b"\x28\xb5\x2f\xfd\x00\x88\x29\x00\x00hello";
        let mut context = DCtx::create();
        let before = context.sizeof();
        assert!(before <= CONTEXT_BYTES_MAX, "{before}");
        let compressed = compress(&vec![3; 3_000_000], 19).unwrap();
        for (block, bytes) in [(&large_window_frame[..], 5), (&compressed, 3_000_000)] {
            let plain = decompress_with_context(&mut context, block, 3_000_000).unwrap();
            assert_eq!(plain.len(), bytes);
            assert_eq!(context.sizeof(), before);
        }
    }
}

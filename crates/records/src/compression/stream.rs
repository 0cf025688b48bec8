//! [`DecompressStream`]: decompresses the records of a batch chunk by chunk.
//!
//! The stream holds one chunk and the codec's state. A chunk is 64 KiB of gzip or zstd output, or one LZ4 or Snappy
//! block. Each thread reuses the chunk buffer and the zstd context, because allocating them costs more than decoding
//! a typical batch.

use std::cell::Cell;
use std::io::Read as _;

use ::zstd::zstd_safe::DCtx;
use flate2::bufread::MultiGzDecoder;

use super::error::{CodecError, DecompressError};
use super::limits::DecompressLimits;
use super::output::Output;
use super::{Codec, lz4, snappy, zstd};
use crate::Compression;

const CHUNK_BYTES: usize = 64 * 1024;

/// The maximum size of a buffer or zstd context that a thread keeps for reuse. This size covers the
/// 2 MiB window of zstd's default level.
const REUSED_BYTES_MAX: usize = 3 * 1024 * 1024;

thread_local! {
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    static ZSTD_CONTEXT: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

enum Decoder<'a> {
    Gzip(Box<MultiGzDecoder<&'a [u8]>>),
    Snappy(snappy::BlockDecoder<'a>),
    Lz4(lz4::FrameDecoder<'a>),
    Zstd(zstd::StreamDecoder<'a>),
}

/// The decompressed bytes of one batch, one chunk at a time.
pub(crate) struct DecompressStream<'a> {
    /// `None` after the end of the input.
    decoder: Option<Decoder<'a>>,
    chunk: Output,
    codec: Compression,
    compressed_bytes: usize,
    bytes_max: usize,
}

impl<'a> DecompressStream<'a> {
    /// A stream that is positioned before its first chunk.
    pub(crate) fn new(
        codec: Codec,
        block: &'a [u8],
        limits: &DecompressLimits,
    ) -> Result<Self, DecompressError> {
        let decoder = match codec {
            Codec::Gzip { .. } => Ok(Decoder::Gzip(Box::new(MultiGzDecoder::new(block)))),
            Codec::Snappy => Ok(Decoder::Snappy(snappy::BlockDecoder::new(block))),
            Codec::Lz4 | Codec::Lz4High { .. } => lz4::FrameDecoder::new(block).map(Decoder::Lz4),
            Codec::Zstd { .. } => {
                zstd::StreamDecoder::new(block, ZSTD_CONTEXT.take()).map(Decoder::Zstd)
            }
        };
        let (codec, bytes_max) = (codec.compression(), limits.bytes_max);
        let decoder = decoder.map_err(|fault| fault.into_error(codec, block.len(), bytes_max))?;
        Ok(Self {
            decoder: Some(decoder),
            chunk: Output::reusing(BUFFER.take(), bytes_max),
            codec,
            compressed_bytes: block.len(),
            bytes_max,
        })
    }

    /// The current chunk, which may be empty.
    #[inline]
    pub(crate) fn chunk(&self) -> &[u8] {
        self.chunk.bytes()
    }

    /// Replaces the current chunk with the next one. Returns `false` once the input and its trailer are verified.
    pub(crate) fn advance(&mut self) -> Result<bool, DecompressError> {
        let chunk = &mut self.chunk;
        chunk.discard();
        let decoded = match &mut self.decoder {
            None => Ok(false),
            Some(Decoder::Gzip(decoder)) => chunk.append_chunk(CHUNK_BYTES, |buffer| {
                buffer.resize(CHUNK_BYTES, 0);
                let bytes = decoder.read(buffer).map_err(CodecError::malformed)?;
                buffer.truncate(bytes);
                Ok(bytes > 0)
            }),
            Some(Decoder::Snappy(decoder)) => decoder.decode_block(chunk),
            Some(Decoder::Lz4(decoder)) => decoder.decode_block(chunk),
            Some(Decoder::Zstd(decoder)) => {
                chunk.append_chunk(CHUNK_BYTES, |buffer| decoder.decode_chunk(buffer))
            }
        };
        if decoded != Ok(true) {
            self.release_decoder();
        }
        decoded.map_err(|fault| fault.into_error(self.codec, self.compressed_bytes, self.bytes_max))
    }

    fn release_decoder(&mut self) {
        if let Some(Decoder::Zstd(decoder)) = self.decoder.take() {
            let context = Some(decoder.into_context());
            ZSTD_CONTEXT.set(context.filter(|context| context.sizeof() <= REUSED_BYTES_MAX));
        }
    }
}

impl Drop for DecompressStream<'_> {
    fn drop(&mut self) {
        self.release_decoder();
        let buffer = std::mem::replace(&mut self.chunk, Output::new(0)).into_bytes();
        if buffer.capacity() <= REUSED_BYTES_MAX {
            BUFFER.set(buffer);
        }
    }
}

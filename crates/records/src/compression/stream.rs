//! [`DecompressStream`]: decompresses the records of a batch chunk by chunk.
//!
//! The stream holds one chunk and the codec's state. A chunk is 64 KiB of gzip or zstd output, or one LZ4 or Snappy
//! block. Each thread reuses the chunk buffer and the gzip and zstd decoders, because allocating them costs more than
//! decoding a typical batch. A decoder is reused only if it reached the end of its input without an error.

use std::cell::Cell;

use ::zstd::zstd_safe::DCtx;

use super::error::DecompressError;
use super::limits::DecompressLimits;
use super::output::Output;
use super::{Codec, gzip, lz4, snappy, zstd};
use crate::{BATCH_HEADER_BYTES, Compression, RecordBatch};

const CHUNK_BYTES: usize = 64 * 1024;

/// The largest buffer that a thread keeps. It holds the single Snappy block of librdkafka's largest default batch.
const REUSED_BUFFER_BYTES_MAX: usize = 1024 * 1024;
/// The largest zstd context that a thread keeps. It holds the 2 MiB window of zstd's default level.
const REUSED_CONTEXT_BYTES_MAX: usize = 3 * 1024 * 1024;

thread_local! {
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    static GZIP_DECODER: Cell<Option<gzip::StreamDecoder>> = const { Cell::new(None) };
    static ZSTD_CONTEXT: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

enum Decoder<'a> {
    Gzip(gzip::StreamDecoder),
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
        batch: &'a RecordBatch,
        limits: &DecompressLimits,
    ) -> Result<Self, DecompressError> {
        let block = batch.bytes().get(BATCH_HEADER_BYTES..).unwrap_or_default();
        let decoder = match codec {
            Codec::Gzip { .. } => {
                let decoder = gzip::StreamDecoder::new(batch.record_bytes(), GZIP_DECODER.take());
                Ok(Decoder::Gzip(decoder))
            }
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
            Some(Decoder::Gzip(decoder)) => {
                chunk.append_chunk(CHUNK_BYTES, |buffer| decoder.decode_chunk(buffer))
            }
            Some(Decoder::Snappy(decoder)) => decoder.decode_block(chunk),
            Some(Decoder::Lz4(decoder)) => decoder.decode_block(chunk),
            Some(Decoder::Zstd(decoder)) => {
                chunk.append_chunk(CHUNK_BYTES, |buffer| decoder.decode_chunk(buffer))
            }
        };
        match decoded {
            Ok(true) => {}
            Ok(false) => self.recycle_decoder(),
            Err(_) => self.decoder = None,
        }
        decoded.map_err(|fault| fault.into_error(self.codec, self.compressed_bytes, self.bytes_max))
    }

    fn recycle_decoder(&mut self) {
        match self.decoder.take() {
            Some(Decoder::Gzip(decoder)) => GZIP_DECODER.set(Some(decoder)),
            Some(Decoder::Zstd(decoder)) => {
                let context = Some(decoder.into_context());
                ZSTD_CONTEXT.set(context.filter(|it| it.sizeof() <= REUSED_CONTEXT_BYTES_MAX));
            }
            Some(Decoder::Snappy(_) | Decoder::Lz4(_)) | None => {}
        }
    }
}

impl Drop for DecompressStream<'_> {
    fn drop(&mut self) {
        let buffer = self.chunk.take_buffer();
        if buffer.capacity() <= REUSED_BUFFER_BYTES_MAX {
            BUFFER.set(buffer);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};

    use flate2::bufread::MultiGzDecoder;
    use flate2::{Compression as Level, GzBuilder};
    use trimaran_types::Timestamp;

    use super::*;
    use crate::{BatchBuilder, TimestampType};

    const GZIP: Codec = Codec::Gzip { level: 1 };
    const ZSTD: Codec = Codec::Zstd { level: 3 };
    const CODECS: [Codec; 4] = [GZIP, Codec::Snappy, Codec::Lz4, ZSTD];
    const LIMITS: DecompressLimits = DecompressLimits { bytes_max: 4 << 20 };

    fn batch_of(codec: Codec, block: &[u8]) -> RecordBatch {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder.push(Timestamp(1), None, None, &[]).unwrap();
        let mut header = *builder.build().unwrap().header();
        header.attributes = header.attributes.with_compression(codec.compression());
        RecordBatch::assemble(&header, block).unwrap()
    }

    fn text(lines: u64) -> Vec<u8> {
        let line = |n: u64| format!("line {n} holds {}\n", n * n % 251).into_bytes();
        (0..lines).flat_map(line).collect()
    }

    fn decode(codec: Codec, block: &[u8], bytes_max: usize) -> Result<Vec<u8>, DecompressError> {
        let batch = batch_of(codec, block);
        let mut stream = DecompressStream::new(codec, &batch, &DecompressLimits { bytes_max })?;
        let mut plain = Vec::new();
        while stream.advance()? {
            plain.extend_from_slice(stream.chunk());
        }
        Ok(plain)
    }

    /// Removes this thread's state. Returns the capacity of the buffer, and whether there was a decoder.
    fn take_state() -> (usize, bool) {
        let has_decoder = GZIP_DECODER.take().is_some() | ZSTD_CONTEXT.take().is_some();
        (BUFFER.take().capacity(), has_decoder)
    }

    /// `block` itself, each of its prefixes, and a copy with a flipped bit for each byte.
    fn damaged_copies(block: &[u8]) -> impl Iterator<Item = Vec<u8>> {
        let truncated = (0..=block.len()).map(|length| block[..length].to_vec());
        truncated.chain((0..block.len()).map(|at| {
            let mut damaged = block.to_vec();
            damaged[at] ^= 1 << (at % 8);
            damaged
        }))
    }

    #[test]
    fn a_corrupt_batch_gives_the_same_result_with_reused_state_and_does_not_affect_the_next() {
        let plain = text(40);
        for codec in CODECS {
            let valid = codec.compress_bytes(&plain).unwrap();
            for damaged in damaged_copies(&codec.compress_bytes(&text(30)).unwrap()) {
                let with_reused_state = decode(codec, &damaged, LIMITS.bytes_max);
                assert_eq!(decode(codec, &valid, plain.len()).unwrap(), plain);
                take_state();
                let with_new_state = decode(codec, &damaged, LIMITS.bytes_max);
                assert_eq!(with_reused_state, with_new_state, "{codec:?} {damaged:?}");
                assert_eq!(decode(codec, &valid, plain.len()).unwrap(), plain);
            }
        }
    }

    #[test]
    fn an_oversized_or_abandoned_batch_does_not_affect_the_next() {
        let (small, large) = (text(3), text(10_000));
        for codec in CODECS {
            let small_block = codec.compress_bytes(&small).unwrap();
            let large_block = codec.compress_bytes(&large).unwrap();
            for (block, plain) in [(&small_block, &small), (&large_block, &large)] {
                for bytes_max in [0, plain.len() / 2, plain.len() - 1] {
                    let error = decode(codec, block, bytes_max).unwrap_err();
                    assert!(matches!(error, DecompressError::TooLarge { .. }), "{error}");
                    assert!(decode(codec, block, plain.len()).unwrap() == *plain);
                }
                let batch = batch_of(codec, &large_block);
                let mut abandoned = DecompressStream::new(codec, &batch, &LIMITS).unwrap();
                assert_eq!(abandoned.advance(), Ok(true));
                drop(abandoned);
                assert!(decode(codec, block, plain.len()).unwrap() == *plain);
            }
        }
    }

    #[test]
    fn a_thread_keeps_a_decoder_only_after_a_valid_batch() {
        for codec in [GZIP, ZSTD] {
            let block = codec.compress_bytes(&text(40)).unwrap();
            decode(codec, &block, LIMITS.bytes_max).unwrap();
            assert_eq!(take_state(), (CHUNK_BYTES, true));
            decode(codec, &block, 10).unwrap_err();
            assert_eq!(take_state(), (CHUNK_BYTES, false));
        }
    }

    #[test]
    fn a_thread_releases_an_unusually_large_buffer_or_zstd_window() {
        for (bytes, kept_bytes) in [(1 << 20, 1 << 20), ((1 << 20) + 1, 0)] {
            let block = snap::raw::Encoder::new().compress_vec(&vec![7; bytes]);
            decode(Codec::Snappy, &block.unwrap(), LIMITS.bytes_max).unwrap();
            assert_eq!(take_state(), (kept_bytes, false));
        }
        // The frames declare windows of 2 MiB and 4 MiB, and hold one raw block.
        for (window, is_kept) in [(0x58, true), (0x60, false)] {
            let frame = [b"\x28\xb5\x2f\xfd\x00", &[window][..], b"\x29\x00\x00hello"].concat();
            assert_eq!(decode(ZSTD, &frame, 5).unwrap(), b"hello");
            assert_eq!(take_state(), (CHUNK_BYTES, is_kept));
        }
    }

    #[test]
    fn an_idle_gzip_decoder_does_not_retain_the_batch() {
        let batch = batch_of(GZIP, &GZIP.compress_bytes(&text(3)).unwrap());
        let mut stream = DecompressStream::new(GZIP, &batch, &LIMITS).unwrap();
        assert!(!batch.bytes().is_unique());
        while stream.advance().unwrap() {}
        assert!(batch.bytes().is_unique());
    }

    #[test]
    fn gzip_members_give_the_same_bytes_and_errors_as_in_the_readers_decoder() {
        let member = |builder: GzBuilder, plain: &[u8]| {
            let mut encoder = builder.write(Vec::new(), Level::fast());
            encoder.write_all(plain).unwrap();
            encoder.finish().unwrap()
        };
        let described = GzBuilder::new().filename("name").extra(*b"extra");
        let members = [
            member(GzBuilder::new(), &text(5)),
            member(GzBuilder::new(), b""),
            member(described, &text(2)),
        ];
        for block in damaged_copies(&members.concat()) {
            let mut plain = Vec::new();
            let expected = match MultiGzDecoder::new(&block[..]).read_to_end(&mut plain) {
                Ok(_) => Ok(plain),
                Err(error) => Err(DecompressError::Malformed {
                    codec: Compression::Gzip,
                    cause: error.to_string(),
                }),
            };
            assert_eq!(decode(GZIP, &block, LIMITS.bytes_max), expected);
        }
    }
}

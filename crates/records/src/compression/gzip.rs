//! The gzip codec, compatible with `java.util.zip`: one or more concatenated members (RFC 1952).

use std::io::{BufRead as _, Cursor, Read as _, Write as _};

use bytes::Bytes;
use flate2::Compression;
use flate2::bufread::{GzDecoder, MultiGzDecoder};
use flate2::write::GzEncoder;

use super::error::CodecError;
use super::output::Output;

pub(super) fn compress(plain: &[u8], level: u32) -> Result<Vec<u8>, String> {
    let level = Compression::new(level.clamp(1, 9));
    let mut encoder = GzEncoder::new(Vec::with_capacity(plain.len() / 2), level);
    let written = encoder.write_all(plain).and_then(|()| encoder.finish());
    written.map_err(|error| error.to_string())
}

/// Decompresses a block. The output size is not known in advance, so the buffer grows with the
/// output.
pub(super) fn decompress(block: &[u8], bytes_max: usize) -> Result<Vec<u8>, CodecError> {
    let mut plain = Output::new(bytes_max);
    plain.append_all(MultiGzDecoder::new(block), block.len())?;
    Ok(plain.into_bytes())
}

/// Decodes members chunk by chunk. Unlike [`MultiGzDecoder`], it can be reused for another input.
pub(super) struct StreamDecoder(Box<GzDecoder<Cursor<Bytes>>>);

impl StreamDecoder {
    /// Reuses `idle` if there is one, which saves allocating the window and the Huffman tables.
    pub(super) fn new(input: Bytes, idle: Option<Self>) -> Self {
        let input = Cursor::new(input);
        let Some(mut decoder) = idle else {
            return Self(Box::new(GzDecoder::new(input)));
        };
        decoder.0.reset(input);
        decoder
    }

    /// Decodes into `buffer` and returns the number of bytes written, or `None` at the end of the input.
    pub(super) fn decode_chunk(&mut self, buffer: &mut [u8]) -> Result<Option<usize>, CodecError> {
        let written = self.0.read(buffer).map_err(CodecError::malformed)?;
        if written > 0 {
            return Ok(Some(written));
        }
        // The member and its trailer are verified. Taking the input also keeps an idle decoder from retaining the
        // memory of a request.
        let mut input = self.0.reset(Cursor::default());
        if input.fill_buf().map_err(CodecError::malformed)?.is_empty() {
            return Ok(None);
        }
        *self.0.get_mut() = input;
        Ok(Some(0))
    }
}

//! The gzip codec, compatible with `java.util.zip`: one or more concatenated members (RFC 1952).

use std::io::Write as _;

use flate2::Compression;
use flate2::bufread::MultiGzDecoder;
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

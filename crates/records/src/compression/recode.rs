//! [`compress`] re-encodes a batch with a given codec.

use crate::{BatchHeader, RecordBatch};

use super::codec::Codec;
use super::decompress::{PlainRecords, decompress};
use super::error::CompressError;
use super::limits::DecompressLimits;

/// Returns the batch compressed with `codec`, regardless of its current compression. Offsets,
/// timestamps, producer and epoch are preserved; length, codec and checksum change.
///
/// # Errors
/// Fails if the records cannot be decompressed within `limits`, or the result is not a valid batch.
pub fn compress(
    batch: &RecordBatch,
    codec: Codec,
    limits: &DecompressLimits,
) -> Result<RecordBatch, CompressError> {
    compress_plain(&decompress(batch, limits)?, codec)
}

/// Builds a compressed batch from already decompressed records.
pub(super) fn compress_plain(
    plain: &PlainRecords,
    codec: Codec,
) -> Result<RecordBatch, CompressError> {
    let block = codec.compress_bytes(plain.bytes())?;
    let attributes = plain.header().attributes;
    let header = BatchHeader {
        attributes: attributes.with_compression(codec.compression()),
        ..*plain.header()
    };
    Ok(RecordBatch::assemble(&header, &block)?)
}

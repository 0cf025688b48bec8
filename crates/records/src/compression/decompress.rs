//! [`decompress`] returns the uncompressed records of a batch.

use crate::{BatchError, BatchHeader, Compression, RecordBatch, RecordIter, RecordViews};
use bytes::Bytes;

use super::error::DecompressError;
use super::limits::DecompressLimits;
use super::{gzip, lz4, snappy, zstd};

/// The uncompressed records of one batch, with the batch's header. Records are validated during
/// iteration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlainRecords {
    header: BatchHeader,
    bytes: Bytes,
}

/// Returns the uncompressed records of a batch. An uncompressed batch is not copied.
///
/// # Errors
/// Fails if the output exceeds `limits` or the block is malformed.
pub fn decompress(
    batch: &RecordBatch,
    limits: &DecompressLimits,
) -> Result<PlainRecords, DecompressError> {
    let header = *batch.header();
    let block = batch.record_bytes();
    let codec = header.attributes.compression();
    if block.is_empty() && header.record_count == 0 {
        // A batch emptied by compaction has no block, regardless of its codec.
        let bytes = block;
        return Ok(PlainRecords { header, bytes });
    }
    let bytes = decompress_bytes(codec, &block, limits.bytes_max)?;
    Ok(PlainRecords { header, bytes })
}

/// Decompresses one block in Kafka's framing. An uncompressed block is neither copied nor limited.
///
/// # Errors
/// Fails if the output exceeds `bytes_max` or the block is malformed.
pub fn decompress_bytes(
    codec: Compression,
    block: &Bytes,
    bytes_max: usize,
) -> Result<Bytes, DecompressError> {
    let plain = match codec {
        Compression::None => return Ok(block.clone()),
        Compression::Gzip => gzip::decompress(block, bytes_max),
        Compression::Snappy => snappy::decompress(block, bytes_max),
        Compression::Lz4 => lz4::decompress(block, bytes_max),
        Compression::Zstd => zstd::decompress(block, bytes_max),
    };
    let plain = plain.map_err(|fault| fault.into_error(codec, block.len(), bytes_max))?;
    Ok(Bytes::from(plain))
}

impl PlainRecords {
    /// Returns the header of the original batch, including its original codec and length.
    pub const fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the concatenated encoded records.
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Iterates over borrowed records. This is the cheapest way to read them.
    pub fn views(&self) -> RecordViews<'_> {
        RecordViews::new(&self.bytes, &self.header)
    }

    /// Iterates over owned records that share this buffer.
    pub fn records(&self) -> RecordIter {
        RecordIter::new(self.bytes.clone(), &self.header)
    }

    /// Builds an uncompressed batch from these records.
    ///
    /// # Errors
    /// Fails if the result is too large for a batch, or has fewer records than its header declares.
    pub fn to_batch(&self) -> Result<RecordBatch, BatchError> {
        let attributes = self.header.attributes.with_compression(Compression::None);
        let header = BatchHeader {
            attributes,
            ..self.header
        };
        RecordBatch::assemble(&header, &self.bytes)
    }
}

//! The records of a batch without their compression, and back.

use trimaran_records::{BatchTooLarge, FilteredBatch, RecordBatch};
use trimaran_types::limits::{BATCH_BYTES_DEFAULT, DECOMPRESSED_BYTES_MAX};

use super::error::RecordsError;
use trimaran_records::{Codec, DecompressError, DecompressLimits, PlainRecords, decompress};

/// The records of a batch as they were before they were compressed.
pub(super) fn plain(batch: &RecordBatch) -> Result<PlainRecords, DecompressError> {
    decompress(batch, &DecompressLimits::default())
}

/// The batch of the records that remain, compressed with the source's codec.
///
/// # Errors
/// The batch would be too large, which can happen only if it gets a delete horizon.
pub(super) fn rebuild(
    source: &RecordBatch,
    kept: FilteredBatch,
) -> Result<RecordBatch, RecordsError> {
    let attributes = source.header().attributes;
    let codec = attributes.compression();
    let block = Codec::of(codec).map(|level| level.compress_bytes(kept.records()));
    // Compression can enlarge its input. Validation guarantees that the uncompressed records fit a batch.
    let block = block.transpose()?;
    let built = match block.filter(|block| block.len() <= DECOMPRESSED_BYTES_MAX) {
        Some(block) => kept.build_compressed(codec, &block)?,
        None => kept.build()?,
    };
    // A delete horizon lengthens every timestamp delta. It must not make a batch unreadable for a replica that
    // still runs a release with the lower size limit.
    let (bytes, bytes_max) = (built.bytes().len(), BATCH_BYTES_DEFAULT);
    let gained_horizon =
        built.header().attributes.has_delete_horizon() && !attributes.has_delete_horizon();
    if gained_horizon && bytes > bytes_max && source.bytes().len() <= bytes_max {
        return Err(BatchTooLarge { bytes, bytes_max }.into());
    }
    Ok(built)
}

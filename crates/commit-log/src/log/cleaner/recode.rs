//! Decompresses the records of a batch for filtering, and recompresses the retained ones.

use trimaran_records::{BatchTooLarge, FilteredBatch, RecordBatch};
use trimaran_types::limits::{BATCH_BYTES_DEFAULT, DECOMPRESSED_BYTES_MAX};

use super::error::RecordsError;
use trimaran_records::{Codec, DecompressError, DecompressLimits, PlainRecords, decompress};

/// Returns the uncompressed records of a batch.
pub(super) fn decompress_records(batch: &RecordBatch) -> Result<PlainRecords, DecompressError> {
    decompress(batch, &DecompressLimits::default())
}

/// Builds a batch from the retained records, compressed with the source's codec.
///
/// # Errors
/// Fails if compression fails or the batch would be too large. The batch can become too large only by
/// gaining a delete horizon.
pub(super) fn rebuild(
    source: &RecordBatch,
    filtered: FilteredBatch,
) -> Result<RecordBatch, RecordsError> {
    let attributes = source.header().attributes;
    let codec = attributes.compression();
    let block =
        Codec::from_compression(codec).map(|level| level.compress_bytes(filtered.records()));
    // Compression can enlarge its input. Validation guarantees that the uncompressed records fit a batch.
    let block = block.transpose()?;
    let built = match block.filter(|block| block.len() <= DECOMPRESSED_BYTES_MAX) {
        Some(block) => filtered.build_compressed(codec, &block)?,
        None => filtered.build()?,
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

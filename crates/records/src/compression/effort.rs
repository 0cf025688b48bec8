//! [`decompression_effort`]: an estimate of the CPU time that reading the records of a batch takes.

use super::zstd;
use crate::{BATCH_HEADER_BYTES, BatchHeader, Compression};

/// Estimates the cost of decompressing and scanning the batch at the start of `bytes`. The unit is
/// the time that one byte of gzip input takes. Callers use the estimate to decide whether the work
/// may run on a network thread.
pub fn decompression_effort(header: &BatchHeader, bytes: &[u8]) -> usize {
    let block = bytes.get(BATCH_HEADER_BYTES..header.total_bytes());
    let block = block.unwrap_or_default();
    match header.attributes.compression() {
        Compression::None => block.len() / 256,
        Compression::Snappy | Compression::Lz4 => block.len() / 8,
        Compression::Gzip => block.len(),
        // The other codecs expand their input a thousandfold at most; 4 KiB of zstd can become 128 MiB.
        Compression::Zstd => (block.len() / 4).max(zstd::decompressed_bytes_bound(block) / 256),
    }
}

//! [`DecompressLimits`] bounds the decompressed size of a batch.

use trimaran_types::limits::DECOMPRESSED_BYTES_MAX;

/// The limit of one decompression, enforced while it runs.
///
/// Validation and all readers use the default, so every accepted batch can be read (P-VALID). The compression ratio
/// has no limit of its own: repetitive data legitimately compresses by a factor of thousands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DecompressLimits {
    /// Largest size of the decompressed records, in bytes.
    pub bytes_max: usize,
}

impl Default for DecompressLimits {
    fn default() -> Self {
        Self {
            bytes_max: DECOMPRESSED_BYTES_MAX,
        }
    }
}

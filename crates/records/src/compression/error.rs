//! The errors of the compression module: [`DecompressError`] and [`CompressError`].

use crate::{BatchError, Compression};

/// Why the records of a compressed batch cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecompressError {
    /// The output would exceed the limit: the batch is a decompression bomb, or too large for this
    /// cluster.
    #[error(
        "{compressed_bytes} bytes of {} decompress to more than {bytes_max} bytes of records",
        codec.name()
    )]
    TooLarge {
        /// The batch's codec.
        codec: Compression,
        /// The size of the compressed block.
        compressed_bytes: usize,
        /// The maximum decompressed size ([`super::DecompressLimits`]).
        bytes_max: usize,
    },
    /// The block is not valid for its codec.
    #[error("records are not valid {}: {cause}", codec.name())]
    Malformed {
        /// The batch's codec.
        codec: Compression,
        /// The codec's error message.
        cause: String,
    },
}

/// Why records cannot be compressed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CompressError {
    /// The batch is already compressed and cannot be decompressed.
    #[error(transparent)]
    Unreadable(#[from] DecompressError),
    /// The result is not a valid batch because it exceeds the maximum batch size.
    #[error(transparent)]
    InvalidBatch(#[from] BatchError),
    /// The codec failed.
    #[error("cannot compress with {}: {cause}", codec.name())]
    Failed {
        /// The codec.
        codec: Compression,
        /// The codec's error message.
        cause: String,
    },
}

/// An error from a single codec's decoder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CodecError {
    /// The output would exceed the limit.
    TooLarge,
    /// The input is not valid for the codec.
    Malformed(String),
}

impl CodecError {
    pub(super) fn malformed(cause: impl ToString) -> Self {
        Self::Malformed(cause.to_string())
    }

    pub(super) fn into_error(
        self,
        codec: Compression,
        compressed_bytes: usize,
        bytes_max: usize,
    ) -> DecompressError {
        match self {
            Self::TooLarge => DecompressError::TooLarge {
                codec,
                compressed_bytes,
                bytes_max,
            },
            Self::Malformed(cause) => DecompressError::Malformed { codec, cause },
        }
    }
}

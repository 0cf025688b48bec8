//! [`TopicCompression`] represents a topic's `compression.type` and applies it to batches.

use crate::{BATCH_HEADER_BYTES, Compression, RecordBatch};

use super::codec::Codec;
use super::decompress::decompress;
use super::error::CompressError;
use super::limits::DecompressLimits;
use super::recode::compress_plain;

/// The compression that a topic uses for stored batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum TopicCompression {
    /// Keep the producer's compression.
    #[default]
    Producer,
    /// Store batches uncompressed.
    Uncompressed,
    /// Compress batches with this codec.
    Codec(Codec),
}

/// The value is not a valid Kafka `compression.type`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "compression.type is '{name}', expected 'producer', 'uncompressed', 'gzip', 'snappy', 'lz4' \
     or 'zstd'"
)]
pub struct UnknownCompressionType {
    /// The name.
    pub name: String,
}

impl std::str::FromStr for TopicCompression {
    type Err = UnknownCompressionType;

    fn from_str(name: &str) -> Result<Self, UnknownCompressionType> {
        let codec = |compression| Codec::from_compression(compression).map(Self::Codec);
        match name {
            "producer" => Some(Self::Producer),
            "uncompressed" => Some(Self::Uncompressed),
            "gzip" => codec(Compression::Gzip),
            "snappy" => codec(Compression::Snappy),
            "lz4" => codec(Compression::Lz4),
            "zstd" => codec(Compression::Zstd),
            _ => None,
        }
        .ok_or_else(|| UnknownCompressionType {
            name: name.to_owned(),
        })
    }
}

impl TopicCompression {
    /// Overrides the compression level if the codec is gzip or zstd.
    #[must_use]
    pub fn with_levels(self, gzip: Option<u32>, zstd: Option<i32>) -> Self {
        match self {
            Self::Codec(Codec::Gzip { level }) => Self::Codec(Codec::Gzip {
                level: gzip.unwrap_or(level),
            }),
            Self::Codec(Codec::Zstd { level }) => Self::Codec(Codec::Zstd {
                level: zstd.unwrap_or(level),
            }),
            other => other,
        }
    }

    /// Applies `compression.lz4.level`. As in Kafka, the default level 9 selects the fast compressor.
    #[must_use]
    pub const fn with_lz4_level(self, level: Option<u32>) -> Self {
        match (self, level) {
            (Self::Codec(Codec::Lz4), Some(level)) if level != 9 => {
                Self::Codec(Codec::Lz4High { level })
            }
            _ => self,
        }
    }

    /// Returns whether the batch already has the required compression.
    pub fn is_satisfied_by(self, batch: &RecordBatch) -> bool {
        let compression = batch.header().attributes.compression();
        match self {
            Self::Producer => true,
            Self::Uncompressed => compression == Compression::None,
            Self::Codec(codec) => compression == codec.compression(),
        }
    }

    /// Converts a batch to the topic's compression, or returns it unchanged if it already matches.
    /// If the codec does not make the batch smaller, it stays uncompressed, so that it cannot
    /// outgrow the size limits it was built under.
    ///
    /// # Errors
    /// Fails if the records cannot be decompressed within `limits`, or are too large for a batch.
    pub fn apply(
        self,
        batch: RecordBatch,
        limits: &DecompressLimits,
    ) -> Result<RecordBatch, CompressError> {
        if self.is_satisfied_by(&batch) {
            return Ok(batch);
        }
        let plain = decompress(&batch, limits)?;
        if let Self::Codec(codec) = self {
            let plain_bytes = BATCH_HEADER_BYTES + plain.bytes().len();
            match compress_plain(&plain, codec) {
                Ok(smaller) if smaller.bytes().len() < plain_bytes => return Ok(smaller),
                Ok(_) | Err(CompressError::InvalidBatch(_)) => {}
                Err(error) => return Err(error),
            }
        }
        match batch.header().attributes.compression() {
            Compression::None => Ok(batch),
            _ => Ok(plain.to_batch()?),
        }
    }
}

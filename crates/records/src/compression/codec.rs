//! [`Codec`]: a compression algorithm and its level.

use crate::Compression;

use super::error::CompressError;
use super::{gzip, lz4, lz4_high, snappy, zstd};

/// A compression algorithm, with its compression level where it has one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Codec {
    /// gzip. Level 1 is the fastest and level 9 compresses best.
    Gzip {
        /// `compression.gzip.level`, clamped to the valid range.
        level: u32,
    },
    /// Snappy in xerial frames, as Kafka's Java clients write it.
    Snappy,
    /// One LZ4 frame of independent blocks of 64 KiB.
    Lz4,
    /// The LZ4 frame format of `Lz4`, written with the slower high-compression mode.
    Lz4High {
        /// `compression.lz4.level`, from 1 to 17.
        level: u32,
    },
    /// Zstandard, as one frame that declares its content size.
    Zstd {
        /// `compression.zstd.level`, clamped to the valid range.
        level: i32,
    },
}

impl Codec {
    /// The default gzip level, which is also zlib's default.
    pub const GZIP_LEVEL_DEFAULT: u32 = 6;

    /// The default Zstandard level (KIP-390).
    pub const ZSTD_LEVEL_DEFAULT: i32 = 3;

    /// Returns the codec for `compression` at its default level, or `None` for no compression.
    pub const fn from_compression(compression: Compression) -> Option<Self> {
        match compression {
            Compression::None => None,
            Compression::Gzip => Some(Self::Gzip {
                level: Self::GZIP_LEVEL_DEFAULT,
            }),
            Compression::Snappy => Some(Self::Snappy),
            Compression::Lz4 => Some(Self::Lz4),
            Compression::Zstd => Some(Self::Zstd {
                level: Self::ZSTD_LEVEL_DEFAULT,
            }),
        }
    }

    /// Returns the compression type that identifies this codec in batch attributes.
    pub const fn compression(self) -> Compression {
        match self {
            Self::Gzip { .. } => Compression::Gzip,
            Self::Snappy => Compression::Snappy,
            Self::Lz4 | Self::Lz4High { .. } => Compression::Lz4,
            Self::Zstd { .. } => Compression::Zstd,
        }
    }

    /// Compresses bytes into one block in Kafka's framing.
    ///
    /// # Errors
    /// Returns [`CompressError::Failed`] if the codec runs out of memory.
    pub fn compress_bytes(self, plain: &[u8]) -> Result<Vec<u8>, CompressError> {
        let result = match self {
            Self::Gzip { level } => gzip::compress(plain, level),
            Self::Snappy => snappy::compress(plain),
            Self::Lz4 => lz4::compress(plain),
            Self::Lz4High { level } => {
                lz4_high::compress(plain, level).map_err(|error| error.to_string())
            }
            Self::Zstd { level } => zstd::compress(plain, level),
        };
        result.map_err(|cause| CompressError::Failed {
            codec: self.compression(),
            cause,
        })
    }
}

//! [`Attributes`]: the 16-bit flags field of a batch header.

use super::error::BatchError;

/// How the records of a batch are compressed, as one block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Compression {
    /// No compression.
    None,
    /// gzip, code 1.
    Gzip,
    /// Snappy in Kafka's xerial framing, code 2.
    Snappy,
    /// LZ4 frames, code 3.
    Lz4,
    /// Zstandard, code 4.
    Zstd,
}

impl Compression {
    /// Returns Kafka's name for the codec (`compression.type`).
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }

    /// Returns the codec's id in the attribute bits.
    const fn code(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Gzip => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }
}

/// The source of a batch's timestamps (`message.timestamp.type`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TimestampType {
    /// The producer sets a timestamp on each record.
    CreateTime,
    /// The leader sets the time of the append; every record uses the batch's max timestamp.
    LogAppendTime,
}

/// The attribute bits of a batch: 0-2 codec, 3 timestamp type, 4 transactional, 5 control, 6 delete
/// horizon. Other bits are preserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Attributes(i16);

impl Attributes {
    const CODEC: i16 = 0x07;
    const LOG_APPEND_TIME: i16 = 1 << 3;
    const TRANSACTIONAL: i16 = 1 << 4;
    const CONTROL: i16 = 1 << 5;
    const DELETE_HORIZON: i16 = 1 << 6;

    /// Creates the attributes of an uncompressed data batch with the given timestamp type.
    pub const fn plain(timestamp_type: TimestampType) -> Self {
        match timestamp_type {
            TimestampType::CreateTime => Self(0),
            TimestampType::LogAppendTime => Self(Self::LOG_APPEND_TIME),
        }
    }

    /// Sets the transactional flag.
    #[must_use]
    pub const fn transactional(self) -> Self {
        Self(self.0 | Self::TRANSACTIONAL)
    }

    /// Sets the control flag.
    #[must_use]
    pub const fn control(self) -> Self {
        Self(self.0 | Self::CONTROL)
    }

    /// Parses the attribute bits of a header.
    ///
    /// # Errors
    /// Fails if the compression type is unknown.
    pub const fn from_bits(bits: i16) -> Result<Self, BatchError> {
        match bits & Self::CODEC {
            0..=4 => Ok(Self(bits)),
            _ => Err(BatchError::UnknownCompression { attributes: bits }),
        }
    }

    /// Sets the compression type.
    #[must_use]
    pub const fn with_compression(self, compression: Compression) -> Self {
        Self((self.0 & !Self::CODEC) | compression.code())
    }

    /// Sets the timestamp type.
    #[must_use]
    pub const fn with_timestamp_type(self, timestamp_type: TimestampType) -> Self {
        match timestamp_type {
            TimestampType::CreateTime => Self(self.0 & !Self::LOG_APPEND_TIME),
            TimestampType::LogAppendTime => Self(self.0 | Self::LOG_APPEND_TIME),
        }
    }

    /// Returns the raw bits as stored in the header.
    pub const fn bits(self) -> i16 {
        self.0
    }

    /// Returns the compression type.
    pub const fn compression(self) -> Compression {
        match self.0 & Self::CODEC {
            1 => Compression::Gzip,
            2 => Compression::Snappy,
            3 => Compression::Lz4,
            4 => Compression::Zstd,
            _ => Compression::None,
        }
    }

    /// Returns the timestamp type.
    pub const fn timestamp_type(self) -> TimestampType {
        if self.0 & Self::LOG_APPEND_TIME == 0 {
            TimestampType::CreateTime
        } else {
            TimestampType::LogAppendTime
        }
    }

    /// Returns whether the batch belongs to a transaction.
    pub const fn is_transactional(self) -> bool {
        self.0 & Self::TRANSACTIONAL != 0
    }

    /// Returns whether this is a control batch, which the cluster writes and consumers skip.
    pub const fn is_control(self) -> bool {
        self.0 & Self::CONTROL != 0
    }

    /// Returns whether the base timestamp is the time after which tombstones may be removed
    /// (KIP-534).
    pub const fn has_delete_horizon(self) -> bool {
        self.0 & Self::DELETE_HORIZON != 0
    }

    /// Sets or clears the flag that marks the base timestamp as a delete horizon.
    #[must_use]
    pub const fn with_delete_horizon(self, has_horizon: bool) -> Self {
        let others = self.0 & !Self::DELETE_HORIZON;
        Self(if has_horizon {
            others | Self::DELETE_HORIZON
        } else {
            others
        })
    }
}

//! [`ValidationError`]: why a produced batch is rejected, and Kafka's error code for it.

use trimaran_types::{KafkaError, Offset, ProducerId};

use crate::{BatchError, DecompressError, ScanError, TimestampOutOfBounds};

/// The topic rule that one record violates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecordFault {
    /// The record has no key, so compaction could never replace it.
    #[error("a topic with cleanup.policy=compact cannot accept a record without a key")]
    MissingKey,
    /// The timestamp is too far from the broker's clock.
    #[error(transparent)]
    Timestamp(#[from] TimestampOutOfBounds),
    /// The producer set `LogAppendTime`, which only the leader may set.
    #[error("a producer must not set the timestamp type LogAppendTime")]
    AppendTime,
}

/// One entry of a Produce response's `record_errors` (KIP-467).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RejectedRecord {
    /// The record's position in the batch, from 0.
    pub index: u32,
    /// The rule that it violates.
    pub fault: RecordFault,
}

/// Why a produced batch is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ValidationError {
    /// The partition's data contains no complete batch, or several.
    #[error("a produce request must contain exactly one complete record batch for each partition")]
    NotOneBatch,
    /// The message formats before Kafka 0.11 are not supported.
    #[error("the batch has magic {0}; only message format 2 is supported")]
    OldFormat(i8),
    /// The length, magic or checksum shows that the bytes were damaged in transit.
    #[error("the batch is corrupt: {0}")]
    Corrupt(&'static str),
    /// The leader assigns offsets, so a producer counts from 0.
    #[error("the batch has base offset {0}, but a producer must send 0")]
    BaseOffset(Offset),
    /// The batch is empty, or its offset range does not match its record count.
    #[error("the batch counts {count} records but has last offset delta {last_offset_delta}")]
    RecordCount {
        /// The header's record count.
        count: u32,
        /// The header's last offset delta.
        last_offset_delta: u32,
    },
    /// Only coordinators write transaction markers.
    #[error("a producer must not write control records")]
    Control,
    /// A transactional batch has no producer id, so no marker could ever end its transaction.
    #[error("a transactional batch must have a producer id")]
    NoProducer,
    /// An idempotent producer must number its records (KIP-98).
    #[error("the batch of producer {producer_id} has invalid sequence number {base_sequence}")]
    NoSequence {
        /// The header's producer id.
        producer_id: ProducerId,
        /// The header's base sequence.
        base_sequence: i32,
    },
    /// A header field or a record is malformed.
    #[error(transparent)]
    Malformed(#[from] BatchError),
    /// The compressed data is invalid or exceeds the limit.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
    /// A record of a compressed batch exceeds the topic's limit.
    #[error("record {index} has {bytes} bytes, but max.decompressed.message.bytes is {bytes_max}")]
    RecordTooLarge {
        /// The record's position in the batch.
        index: u32,
        /// The record's decompressed size.
        bytes: usize,
        /// The topic's limit.
        bytes_max: usize,
    },
    /// Well-formed records violate the topic's rules.
    #[error("{count} of the batch's records are invalid; record {}: {}", first.index, first.fault)]
    Records {
        /// The first invalid record.
        first: RejectedRecord,
        /// The number of invalid records.
        count: usize,
        /// Whether any of them has an invalid timestamp, which determines the error code.
        has_invalid_timestamp: bool,
        /// The first 10,000 invalid records.
        rejected: Vec<RejectedRecord>,
    },
    /// The offset deltas of a compressed batch are not 0, 1, 2 and so on.
    #[error("the records of a compressed batch must have consecutive offset deltas from 0")]
    OffsetDeltas,
}

impl From<ScanError> for ValidationError {
    fn from(error: ScanError) -> Self {
        match error {
            ScanError::Decompress(error) => Self::Decompress(error),
            ScanError::Malformed(error) => Self::Malformed(error),
        }
    }
}

impl ValidationError {
    /// The error code that Kafka returns for this fault. Only `CORRUPT_MESSAGE` makes a producer retry.
    pub const fn kafka_error(&self) -> KafkaError {
        match self {
            Self::Corrupt(_) => KafkaError::CorruptMessage,
            Self::Records {
                has_invalid_timestamp: true,
                ..
            } => KafkaError::InvalidTimestamp,
            Self::Malformed(BatchError::LengthOutOfBounds { .. })
            | Self::Decompress(DecompressError::TooLarge { .. }) => KafkaError::MessageTooLarge,
            // Kafka has no specific code for these faults.
            Self::Malformed(BatchError::UnknownCompression { .. })
            | Self::Decompress(DecompressError::Malformed { .. })
            | Self::OffsetDeltas => KafkaError::UnknownServerError,
            Self::NotOneBatch
            | Self::OldFormat(_)
            | Self::BaseOffset(_)
            | Self::RecordCount { .. }
            | Self::Control
            | Self::NoProducer
            | Self::NoSequence { .. }
            | Self::Malformed(_)
            | Self::RecordTooLarge { .. }
            | Self::Records { .. } => KafkaError::InvalidRecord,
        }
    }
}

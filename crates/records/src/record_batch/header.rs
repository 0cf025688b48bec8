//! [`BatchHeader`]: the 61 bytes in front of the records.
//!
//! | at | bytes | field |            | at | bytes | field |
//! |---|---|---|---|---|---|---|
//! | 0 | 8 | base offset |            | 27 | 8 | base timestamp |
//! | 8 | 4 | length after this field | | 35 | 8 | largest timestamp |
//! | 12 | 4 | leader epoch |          | 43 | 8 | producer id |
//! | 16 | 1 | magic, 2 |              | 51 | 2 | producer epoch |
//! | 17 | 4 | CRC-32C of all from 21 | | 53 | 4 | base sequence |
//! | 21 | 2 | attributes |            | 57 | 4 | record count |
//! | 23 | 4 | last offset delta | | | | |

use super::attributes::Attributes;
use super::error::BatchError;
use trimaran_types::limits::BATCH_BYTES_MAX;
use trimaran_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

/// The size of the batch header.
pub const BATCH_HEADER_BYTES: usize = 61;

/// The size of the base offset, the first field of a batch.
pub const BASE_OFFSET_BYTES: usize = 8;

/// The size of the base offset and length fields, which the length does not include.
pub const LOG_OVERHEAD: usize = 12;

/// The magic byte of record batch format v2.
pub(super) const MAGIC: i8 = 2;

pub(super) const LEADER_EPOCH_POSITION: usize = 12;

/// The position of the checksum.
pub(super) const CRC_POSITION: usize = 17;

/// Where the checksummed region starts; it runs to the end of the batch.
pub(super) const CRC_REGION_START: usize = 21;

/// The position of the max timestamp.
pub(super) const MAX_TIMESTAMP_POSITION: usize = 35;

/// The minimum size of a record: one byte each for the length, attributes, timestamp delta, offset
/// delta, key length, value length and header count.
const RECORD_BYTES_MIN: usize = 7;

/// The idempotent producer that sent a batch (KIP-98).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct BatchProducer {
    /// The producer's id, never negative.
    pub id: ProducerId,
    /// The epoch that fences earlier holders of the id.
    pub epoch: ProducerEpoch,
    /// The sequence number of the first record; wraps from `i32::MAX` to 0.
    pub base_sequence: i32,
}

/// A decoded batch header. Its sizes, offsets and counts are consistent, but the checksum has not
/// been verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record. Producers send 0, and the leader assigns the real offset.
    pub base_offset: Offset,
    /// The size of the batch, excluding the first 12 bytes.
    pub batch_length: u32,
    /// Epoch of the leader that appended the batch, or `None` before it is appended.
    pub leader_epoch: Option<LeaderEpoch>,
    /// CRC-32C of everything from the attributes to the end.
    pub crc: u32,
    /// The compression type, timestamp type and flags.
    pub attributes: Attributes,
    /// The batch's last offset, relative to the base offset. Compaction preserves it.
    pub last_offset_delta: u32,
    /// The base for the records' timestamp deltas. Holds the delete horizon if the batch has one.
    pub base_timestamp: Timestamp,
    /// Largest timestamp of the records.
    pub max_timestamp: Timestamp,
    /// The idempotent producer that sent the batch, if any.
    pub producer: Option<BatchProducer>,
    /// The number of records. Only compaction makes it smaller than the offset range.
    pub record_count: u32,
}

#[inline]
fn read_field<const N: usize>(bytes: &[u8; BATCH_HEADER_BYTES], position: usize) -> [u8; N] {
    let field = bytes[position..].first_chunk();
    *field.expect("every field lies within the header")
}

impl BatchHeader {
    /// Reads only the base offset of the batch at the start of `bytes`. Returns `None` if there are
    /// fewer than [`BASE_OFFSET_BYTES`].
    pub fn peek_base_offset(bytes: &[u8]) -> Option<Offset> {
        let raw: &[u8; BASE_OFFSET_BYTES] = bytes.first_chunk()?;
        Some(Offset(i64::from_be_bytes(*raw)))
    }

    /// Decodes the header at the start of `bytes` and ignores the rest.
    ///
    /// # Errors
    /// Fails on fewer than 61 bytes, an unsupported magic, or fields that are inconsistent or out
    /// of bounds.
    pub fn parse(bytes: &[u8]) -> Result<Self, BatchError> {
        let raw: &[u8; BATCH_HEADER_BYTES] = bytes.first_chunk().ok_or(BatchError::Truncated {
            actual_bytes: bytes.len(),
            expected_bytes: BATCH_HEADER_BYTES,
        })?;
        let magic = i8::from_be_bytes(read_field(raw, 16));
        if magic != MAGIC {
            return Err(BatchError::UnsupportedMagic { magic });
        }
        let length = i32::from_be_bytes(read_field(raw, 8));
        let batch_length = u32::try_from(length)
            .ok()
            .filter(|&l| {
                (BATCH_HEADER_BYTES..=BATCH_BYTES_MAX).contains(&(l as usize + LOG_OVERHEAD))
            })
            .ok_or(BatchError::LengthOutOfBounds { length })?;
        let base_offset = i64::from_be_bytes(read_field(raw, 0));
        let delta = i32::from_be_bytes(read_field(raw, 23));
        let last_offset_delta = u32::try_from(delta)
            .ok()
            .filter(|&d| base_offset >= 0 && base_offset < i64::MAX - i64::from(d))
            .ok_or(BatchError::OffsetOutOfBounds {
                base_offset,
                last_offset_delta: delta,
            })?;
        let attributes = Attributes::from_bits(i16::from_be_bytes(read_field(raw, 21)))?;
        let records_bytes = batch_length as usize + LOG_OVERHEAD - BATCH_HEADER_BYTES;
        let count = i32::from_be_bytes(read_field(raw, 57));
        let record_count = u32::try_from(count)
            .ok()
            .filter(|&c| u64::from(c) <= u64::from(last_offset_delta) + 1)
            .filter(|&c| {
                attributes.compression() != super::Compression::None
                    || c as usize <= records_bytes / RECORD_BYTES_MIN
            })
            .ok_or(BatchError::RecordCount {
                count,
                last_offset_delta: delta,
                bytes: records_bytes,
            })?;
        let epoch = i32::from_be_bytes(read_field(raw, LEADER_EPOCH_POSITION));
        let producer_id = i64::from_be_bytes(read_field(raw, 43));
        Ok(Self {
            base_offset: Offset(base_offset),
            batch_length,
            leader_epoch: (epoch >= 0).then_some(LeaderEpoch(epoch)),
            crc: u32::from_be_bytes(read_field(raw, CRC_POSITION)),
            attributes,
            last_offset_delta,
            base_timestamp: Timestamp(i64::from_be_bytes(read_field(raw, 27))),
            max_timestamp: Timestamp(i64::from_be_bytes(read_field(raw, 35))),
            producer: (producer_id >= 0).then_some(BatchProducer {
                id: ProducerId(producer_id),
                epoch: ProducerEpoch(i16::from_be_bytes(read_field(raw, 51))),
                base_sequence: i32::from_be_bytes(read_field(raw, 53)),
            }),
            record_count,
        })
    }

    /// Writes the 61 header bytes to `into`, without recomputing the checksum.
    pub(super) fn write(&self, into: &mut [u8; BATCH_HEADER_BYTES]) {
        let mut put = |position: usize, bytes: &[u8]| {
            into[position..position + bytes.len()].copy_from_slice(bytes)
        };
        put(0, &self.base_offset.0.to_be_bytes());
        put(8, &self.batch_length.to_be_bytes());
        put(
            LEADER_EPOCH_POSITION,
            &self.leader_epoch.map_or(-1, |epoch| epoch.0).to_be_bytes(),
        );
        put(16, &MAGIC.to_be_bytes());
        put(CRC_POSITION, &self.crc.to_be_bytes());
        put(21, &self.attributes.bits().to_be_bytes());
        put(23, &self.last_offset_delta.to_be_bytes());
        put(27, &self.base_timestamp.0.to_be_bytes());
        put(MAX_TIMESTAMP_POSITION, &self.max_timestamp.0.to_be_bytes());
        let absent = BatchProducer {
            id: ProducerId(-1),
            epoch: ProducerEpoch(-1),
            base_sequence: -1,
        };
        let producer = self.producer.unwrap_or(absent);
        put(43, &producer.id.0.to_be_bytes());
        put(51, &producer.epoch.0.to_be_bytes());
        put(53, &producer.base_sequence.to_be_bytes());
        put(57, &self.record_count.to_be_bytes());
    }

    /// Returns the size of the batch including its header, at most [`BATCH_BYTES_MAX`].
    pub const fn total_bytes(&self) -> usize {
        self.batch_length as usize + LOG_OVERHEAD
    }

    /// Returns the last offset that the batch covers.
    pub const fn last_offset(&self) -> Offset {
        self.base_offset.plus(self.last_offset_delta as i64)
    }

    /// Returns the first offset after the batch.
    pub const fn next_offset(&self) -> Offset {
        self.last_offset().next()
    }

    /// Returns whether the max timestamp may be lower than a record's timestamp. Releases that did
    /// not validate records stored such headers, typically with -1. The base timestamp is normally
    /// that of the first record.
    pub fn may_understate_max_timestamp(&self) -> bool {
        self.max_timestamp < self.base_timestamp
            && self.attributes.timestamp_type() == super::TimestampType::CreateTime
            && !self.attributes.has_delete_horizon()
    }

    /// Returns whether the batch has one record for every offset. Producers must send such batches;
    /// only compaction creates gaps.
    pub const fn is_dense(&self) -> bool {
        self.record_count == self.last_offset_delta.saturating_add(1)
    }
}

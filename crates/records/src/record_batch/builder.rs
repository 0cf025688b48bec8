//! [`BatchBuilder`] encodes records into a batch, using a single buffer.

use bytes::Bytes;

use super::attributes::{Attributes, TimestampType};
use super::batch::{RecordBatch, write_checksum};
use super::header::{BATCH_HEADER_BYTES, BatchHeader, BatchProducer, LOG_OVERHEAD};
use super::varint::{put_varint, put_varlong, varint_bytes, varlong_bytes};
use trimaran_types::limits::{BATCH_BYTES_DEFAULT, BATCH_BYTES_MAX};
use trimaran_types::{Offset, Timestamp};

/// Adding the record would exceed the batch size limit. The batch is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("batch would have {bytes} bytes, the limit is {bytes_max}")]
pub struct BatchTooLarge {
    /// The size that the batch would have.
    pub bytes: usize,
    /// The size limit.
    pub bytes_max: usize,
}

/// Collects records into one uncompressed batch with base offset 0 and no leader epoch, as a
/// producer sends it.
#[derive(Debug, Clone)]
pub struct BatchBuilder {
    buffer: Vec<u8>,
    bytes_max: usize,
    attributes: Attributes,
    producer: Option<BatchProducer>,
    count: u32,
    base_timestamp: Timestamp,
    max_timestamp: Timestamp,
}

impl BatchBuilder {
    /// Creates an empty batch limited to [`BATCH_BYTES_DEFAULT`].
    pub fn new(timestamp_type: TimestampType) -> Self {
        Self::with_bytes_max(timestamp_type, BATCH_BYTES_DEFAULT)
    }

    /// Creates an empty batch limited to `bytes_max`, including the header. The limit is capped at
    /// [`BATCH_BYTES_MAX`].
    pub fn with_bytes_max(timestamp_type: TimestampType, bytes_max: usize) -> Self {
        Self {
            buffer: vec![0; BATCH_HEADER_BYTES],
            bytes_max: bytes_max.min(BATCH_BYTES_MAX),
            attributes: Attributes::plain(timestamp_type),
            producer: None,
            count: 0,
            base_timestamp: Timestamp(-1),
            max_timestamp: Timestamp(-1),
        }
    }

    /// Marks the batch as sent by an idempotent producer.
    #[must_use]
    pub const fn producer(mut self, producer: BatchProducer) -> Self {
        self.producer = Some(producer);
        self
    }

    /// Marks the batch as part of its producer's transaction.
    #[must_use]
    pub const fn transactional(mut self) -> Self {
        self.attributes = self.attributes.transactional();
        self
    }

    /// Marks the batch as a control batch.
    #[must_use]
    pub const fn control(mut self) -> Self {
        self.attributes = self.attributes.control();
        self
    }

    /// Reserves capacity for `bytes` of records, up to the size limit.
    pub fn reserve(&mut self, bytes: usize) {
        let available = self.bytes_max.saturating_sub(self.buffer.len());
        self.buffer.reserve(bytes.min(available));
    }

    /// Appends a record.
    ///
    /// # Errors
    /// Fails if the batch would exceed its size limit.
    pub fn push(
        &mut self,
        timestamp: Timestamp,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(&str, Option<&[u8]>)],
    ) -> Result<(), BatchTooLarge> {
        let base = if self.count == 0 {
            timestamp
        } else {
            self.base_timestamp
        };
        // Wraps like the reader's addition, so that any two timestamps can share a batch.
        let time_delta = timestamp.0.wrapping_sub(base.0);
        let payload = key.map_or(0, <[u8]>::len)
            + value.map_or(0, <[u8]>::len)
            + headers
                .iter()
                .map(|(k, v)| k.len() + v.map_or(0, <[u8]>::len))
                .sum::<usize>();
        // If the payload is within the size limit, every individual length fits in an `i32`.
        self.check_size(payload)?;
        let offset_delta = self.count.cast_signed();
        let body = 1
            + varlong_bytes(time_delta)
            + varint_bytes(offset_delta)
            + prefix_bytes(key)
            + prefix_bytes(value)
            + varint_bytes(length_as_i32(headers.len()))
            + headers
                .iter()
                .map(|(k, v)| prefix_bytes(Some(k.as_bytes())) + prefix_bytes(*v))
                .sum::<usize>()
            + payload;
        self.check_size(body + varint_bytes(length_as_i32(body)))?;

        let buffer = &mut self.buffer;
        put_varint(buffer, length_as_i32(body));
        buffer.push(0);
        put_varlong(buffer, time_delta);
        put_varint(buffer, offset_delta);
        put_nullable(buffer, key);
        put_nullable(buffer, value);
        put_varint(buffer, length_as_i32(headers.len()));
        for (key, value) in headers {
            put_nullable(buffer, Some(key.as_bytes()));
            put_nullable(buffer, *value);
        }
        self.max_timestamp = if self.count == 0 {
            timestamp
        } else {
            self.max_timestamp.max(timestamp)
        };
        self.base_timestamp = base;
        self.count += 1;
        Ok(())
    }

    fn check_size(&self, additional_bytes: usize) -> Result<(), BatchTooLarge> {
        let bytes = self.buffer.len().saturating_add(additional_bytes);
        if bytes <= self.bytes_max {
            Ok(())
        } else {
            Err(BatchTooLarge {
                bytes,
                bytes_max: self.bytes_max,
            })
        }
    }

    /// Returns the number of records.
    pub const fn len(&self) -> usize {
        self.count as usize
    }

    /// Returns whether the batch has no records.
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the current size of the batch, including the header.
    pub const fn bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Returns the finished batch, or `None` if it has no records.
    pub fn build(self) -> Option<RecordBatch> {
        let last_offset_delta = self.count.checked_sub(1)?;
        let mut buffer = self.buffer;
        let batch_length = u32::try_from(buffer.len() - LOG_OVERHEAD).ok()?;
        let mut header = BatchHeader {
            base_offset: Offset::ZERO,
            batch_length,
            leader_epoch: None,
            crc: 0,
            attributes: self.attributes,
            last_offset_delta,
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            producer: self.producer,
            record_count: self.count,
        };
        header.write(buffer.first_chunk_mut()?);
        header.crc = write_checksum(&mut buffer);
        Some(RecordBatch::from_parts(Bytes::from(buffer), header))
    }
}

/// Converts a length below the batch size limit to the `i32` that records store.
pub(super) fn length_as_i32(bytes: usize) -> i32 {
    i32::try_from(bytes).unwrap_or(i32::MAX)
}

pub(super) fn prefix_bytes(field: Option<&[u8]>) -> usize {
    field.map_or(1, |field| varint_bytes(length_as_i32(field.len())))
}

pub(super) fn put_nullable(buffer: &mut Vec<u8>, field: Option<&[u8]>) {
    match field {
        None => put_varint(buffer, -1),
        Some(field) => {
            put_varint(buffer, length_as_i32(field.len()));
            buffer.extend_from_slice(field);
        }
    }
}

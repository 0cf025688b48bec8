//! [`FilteredBatch`] builds a new batch from the records that compaction retains.
//!
//! The new batch keeps the source's base offset, last offset, leader epoch and producer. Records
//! keep their offsets, so gaps appear. Building fails only if the batch would be too large.

use bytes::Bytes;

use super::attributes::{Compression, TimestampType};
use super::batch::{RecordBatch, write_checksum};
use super::builder::{BatchTooLarge, length_as_i32, prefix_bytes, put_nullable};
use super::header::{BATCH_HEADER_BYTES, BatchHeader, LOG_OVERHEAD};
use super::record::RecordView;
use super::varint::{put_varint, put_varlong, varint_bytes, varlong_bytes};
use trimaran_types::Timestamp;
use trimaran_types::limits::BATCH_BYTES_MAX;

/// Collects the retained records of one batch.
#[derive(Debug)]
pub struct FilteredBatch {
    source: BatchHeader,
    base_timestamp: Timestamp,
    has_new_horizon: bool,
    /// Space for the header, followed by the records.
    buffer: Vec<u8>,
    count: u32,
    max_timestamp: Option<Timestamp>,
}

impl FilteredBatch {
    /// Creates an empty batch from the header of the source batch.
    pub fn new(source: &BatchHeader) -> Self {
        Self {
            source: *source,
            base_timestamp: source.base_timestamp,
            has_new_horizon: false,
            buffer: vec![0; BATCH_HEADER_BYTES],
            count: 0,
            max_timestamp: None,
        }
    }

    /// Sets the time from which the batch's tombstones and markers may be removed (KIP-534). The
    /// horizon replaces the base timestamp, so it must be set before the first record is pushed.
    #[must_use]
    pub const fn delete_horizon(mut self, horizon: Timestamp) -> Self {
        self.base_timestamp = horizon;
        self.has_new_horizon = true;
        self
    }

    /// Retains a record of the source batch. Records must be pushed in offset order.
    pub fn push(&mut self, record: &RecordView<'_>) {
        let time_delta = record.timestamp.0.wrapping_sub(self.base_timestamp.0);
        let delta = record.offset.distance_from(self.source.base_offset);
        // A record of the source lies within its last offset delta, which is an i32.
        let offset_delta = i32::try_from(delta).unwrap_or(i32::MAX);
        let headers = record.headers;
        let header_count = i32::try_from(headers.remaining_count()).unwrap_or(i32::MAX);
        let body = 1
            + varlong_bytes(time_delta)
            + varint_bytes(offset_delta)
            + part_bytes(record.key)
            + part_bytes(record.value)
            + varint_bytes(header_count)
            + headers
                .map(|header| part_bytes(Some(header.key)) + part_bytes(header.value))
                .sum::<usize>();
        let buffer = &mut self.buffer;
        put_varint(buffer, length_as_i32(body));
        buffer.push(0);
        put_varlong(buffer, time_delta);
        put_varint(buffer, offset_delta);
        put_nullable(buffer, record.key);
        put_nullable(buffer, record.value);
        put_varint(buffer, header_count);
        for header in headers {
            put_nullable(buffer, Some(header.key));
            put_nullable(buffer, header.value);
        }
        self.max_timestamp = self.max_timestamp.max(Some(record.timestamp));
        self.count += 1;
    }

    /// Returns the number of retained records.
    pub const fn len(&self) -> usize {
        self.count as usize
    }

    /// Returns whether no record is retained.
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the encoded records, as input for compression.
    pub fn records(&self) -> &[u8] {
        &self.buffer[BATCH_HEADER_BYTES..]
    }

    /// Builds the batch without compression.
    ///
    /// # Errors
    /// Fails if the batch would exceed the size limit.
    pub fn build(self) -> Result<RecordBatch, BatchTooLarge> {
        self.finish(Compression::None)
    }

    /// Builds the batch from `compressed`, which is [`Self::records`] compressed with `codec`.
    ///
    /// # Errors
    /// The batch would exceed the size limit, before or after decompression.
    pub fn build_compressed(
        mut self,
        codec: Compression,
        compressed: &[u8],
    ) -> Result<RecordBatch, BatchTooLarge> {
        // Readers reject records that decompress beyond the size limit, so let `build` fail on them.
        if self.buffer.len() > BATCH_BYTES_MAX {
            return self.build();
        }
        self.buffer.truncate(BATCH_HEADER_BYTES);
        self.buffer.extend_from_slice(compressed);
        self.finish(codec)
    }

    fn finish(self, codec: Compression) -> Result<RecordBatch, BatchTooLarge> {
        let mut buffer = self.buffer;
        let too_large = BatchTooLarge {
            bytes: buffer.len(),
            bytes_max: BATCH_BYTES_MAX,
        };
        let batch_length = buffer
            .len()
            .checked_sub(LOG_OVERHEAD)
            .filter(|_| buffer.len() <= BATCH_BYTES_MAX)
            .and_then(|length| u32::try_from(length).ok())
            .ok_or(too_large)?;
        let source = self.source;
        let is_append_time = source.attributes.timestamp_type() == TimestampType::LogAppendTime;
        // Without records there is nothing to delete and nothing to compress.
        let is_empty = self.count == 0;
        let has_horizon = source.attributes.has_delete_horizon() || self.has_new_horizon;
        let mut header = BatchHeader {
            batch_length,
            attributes: source
                .attributes
                .with_compression(if is_empty { Compression::None } else { codec })
                .with_delete_horizon(has_horizon && !is_empty),
            base_timestamp: if is_empty {
                source.max_timestamp
            } else {
                self.base_timestamp
            },
            max_timestamp: match self.max_timestamp {
                Some(largest) if !is_append_time => largest,
                _ => source.max_timestamp,
            },
            record_count: self.count,
            crc: 0,
            ..source
        };
        if let Some(front) = buffer.first_chunk_mut() {
            header.write(front);
        }
        header.crc = write_checksum(&mut buffer);
        Ok(RecordBatch::from_parts(Bytes::from(buffer), header))
    }
}

fn part_bytes(part: Option<&[u8]>) -> usize {
    prefix_bytes(part) + part.map_or(0, <[u8]>::len)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchBuilder, BatchProducer};
    use trimaran_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};

    fn source() -> RecordBatch {
        let producer = BatchProducer {
            id: ProducerId(7),
            epoch: ProducerEpoch(1),
            base_sequence: 3,
        };
        let mut builder = BatchBuilder::new(TimestampType::CreateTime).producer(producer);
        for (timestamp, key, value) in [(10, "a", Some("1")), (30, "b", None), (20, "c", Some(""))]
        {
            builder
                .push(
                    Timestamp(timestamp),
                    Some(key.as_bytes()),
                    value.map(str::as_bytes),
                    &[("h", Some(b"x")), ("i", None)],
                )
                .unwrap();
        }
        builder.build().unwrap().stamped(Offset(40), LeaderEpoch(2))
    }

    #[test]
    fn retained_records_keep_their_offsets() {
        let source = source();
        let horizon = Timestamp(5_000);
        let mut filtered = FilteredBatch::new(source.header()).delete_horizon(horizon);
        let views: Vec<_> = source.record_views().unwrap().map(Result::unwrap).collect();
        views[1..].iter().for_each(|record| filtered.push(record));
        let filtered = RecordBatch::parse(filtered.build().unwrap().into_bytes()).unwrap();
        let header = filtered.header();
        assert_eq!(
            (header.base_offset, header.last_offset()),
            (Offset(40), Offset(42))
        );
        assert_eq!(
            (header.leader_epoch, header.producer),
            (Some(LeaderEpoch(2)), source.header().producer)
        );
        assert_eq!((header.record_count, header.max_timestamp.0), (2, 30));
        assert!(header.attributes.has_delete_horizon());
        assert_eq!(header.base_timestamp, horizon);
        let filtered_views: Vec<_> = filtered
            .record_views()
            .unwrap()
            .map(Result::unwrap)
            .collect();
        assert_eq!(filtered_views.len(), 2);
        for (filtered, source) in filtered_views.iter().zip(&views[1..]) {
            assert_eq!(
                (filtered.offset, filtered.timestamp),
                (source.offset, source.timestamp)
            );
            assert_eq!((filtered.key, filtered.value), (source.key, source.value));
            assert!(filtered.headers.eq(source.headers));
        }
    }

    #[test]
    fn empty_batch_keeps_its_offset_range_and_producer() {
        let source = source();
        let empty = FilteredBatch::new(source.header())
            .delete_horizon(Timestamp(9))
            .build()
            .unwrap();
        let header = *RecordBatch::parse(empty.into_bytes()).unwrap().header();
        assert_eq!(header.total_bytes(), BATCH_HEADER_BYTES);
        assert_eq!((header.record_count, header.last_offset_delta), (0, 2));
        assert_eq!(header.producer, source.header().producer);
        assert_eq!((header.base_timestamp.0, header.max_timestamp.0), (30, 30));
        assert!(!header.attributes.has_delete_horizon());
    }

    #[test]
    fn retaining_every_record_reproduces_the_batch() {
        let source = source();
        let mut filtered = FilteredBatch::new(source.header());
        for record in source.record_views().unwrap() {
            filtered.push(&record.unwrap());
        }
        assert_eq!(filtered.build().unwrap(), source);
    }
}

//! [`RecordBatch`]: one whole batch whose checksum has been verified.

use bytes::{Bytes, BytesMut};

use super::attributes::{Attributes, TimestampType};
use super::checksum::checksum;
use super::error::BatchError;
use super::header::{
    BatchHeader, CRC_POSITION, CRC_REGION_START, LEADER_EPOCH_POSITION, MAX_TIMESTAMP_POSITION,
};
use super::record_iter::{RecordIter, RecordViews};
use super::{BATCH_HEADER_BYTES, Compression, LOG_OVERHEAD};
use trimaran_types::limits::BATCH_BYTES_MAX;
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

/// One complete batch: its bytes and its decoded header. Sizes, counts and the checksum have been
/// verified; records are validated during iteration.
#[derive(Clone)]
pub struct RecordBatch {
    bytes: Bytes,
    header: BatchHeader,
    has_verified_keys: bool,
}

impl PartialEq for RecordBatch {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for RecordBatch {}

/// Overwrites the base offset and leader epoch in the header of `batch`. The checksum covers
/// neither field.
///
/// # Panics
/// Panics if `batch` is shorter than a batch header.
pub fn stamp_in_place(batch: &mut [u8], base_offset: Offset, leader_epoch: LeaderEpoch) {
    assert!(
        batch.len() >= BATCH_HEADER_BYTES,
        "a batch must be at least as long as its header"
    );
    batch[..8].copy_from_slice(&base_offset.0.to_be_bytes());
    batch[LEADER_EPOCH_POSITION..LEADER_EPOCH_POSITION + 4]
        .copy_from_slice(&leader_epoch.0.to_be_bytes());
}

/// Verifies the checksum of the batch at the start of `bytes`, whose header is `header`.
///
/// # Errors
/// Fails if `bytes` is shorter than the header declares, or the checksum does not match.
fn verify_checksum(bytes: &[u8], header: &BatchHeader) -> Result<(), BatchError> {
    let batch_bytes = header.total_bytes();
    let region = bytes
        .get(CRC_REGION_START..batch_bytes)
        .ok_or(BatchError::Truncated {
            actual_bytes: bytes.len(),
            expected_bytes: batch_bytes,
        })?;
    let computed = checksum(region);
    if computed == header.crc {
        Ok(())
    } else {
        Err(BatchError::Checksum {
            stored: header.crc,
            computed,
        })
    }
}

/// Computes the checksum of `batch` and stores it in the header.
pub(super) fn write_checksum(batch: &mut [u8]) -> u32 {
    let crc = checksum(batch.get(CRC_REGION_START..).unwrap_or_default());
    write_field(batch, CRC_POSITION, &crc.to_be_bytes());
    crc
}

/// Writes a field of the header.
fn write_field(batch: &mut [u8], position: usize, bytes: &[u8]) {
    if let Some(field) = batch.get_mut(position..position + bytes.len()) {
        field.copy_from_slice(bytes);
    }
}

impl RecordBatch {
    /// Parses bytes that contain exactly one batch.
    ///
    /// # Errors
    /// Fails on a truncated batch, trailing bytes, invalid header fields or a checksum mismatch.
    pub fn parse(bytes: Bytes) -> Result<Self, BatchError> {
        let header = BatchHeader::parse(&bytes)?;
        Self::verify(bytes, header)
    }

    /// Completes [`Self::parse`] for a caller that has already parsed `header` from `bytes`.
    #[inline]
    pub(crate) fn verify(bytes: Bytes, header: BatchHeader) -> Result<Self, BatchError> {
        verify_checksum(&bytes, &header)?;
        let batch_bytes = header.total_bytes();
        if bytes.len() > batch_bytes {
            return Err(BatchError::TrailingBytes {
                actual_bytes: bytes.len(),
                expected_bytes: batch_bytes,
            });
        }
        Ok(Self::from_parts(bytes, header))
    }

    /// Verifies the batch at the start of `bytes`, including its checksum, and returns its header.
    /// More bytes may follow the batch.
    ///
    /// # Errors
    /// Fails if the batch is truncated or corrupt.
    pub fn verify_first(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        let header = BatchHeader::parse(bytes)?;
        verify_checksum(bytes, &header)?;
        Ok(header)
    }

    /// Wraps bytes that this crate has built or verified.
    pub(super) const fn from_parts(bytes: Bytes, header: BatchHeader) -> Self {
        Self {
            bytes,
            header,
            has_verified_keys: false,
        }
    }

    /// Returns whether validation found a key in every record, so that a compacted log need not
    /// check again.
    pub const fn has_verified_keys(&self) -> bool {
        self.has_verified_keys
    }

    pub(crate) const fn set_verified_keys(&mut self) {
        self.has_verified_keys = true;
    }

    /// Returns a copy that belongs to the transaction of `producer`.
    #[must_use]
    pub fn to_transactional(&self, producer: super::header::BatchProducer) -> Self {
        let mut header = BatchHeader {
            attributes: self.header.attributes.transactional(),
            producer: Some(producer),
            ..self.header
        };
        let mut bytes = self.bytes.to_vec();
        header.write(bytes.first_chunk_mut().expect("a batch has a header"));
        header.crc = write_checksum(&mut bytes);
        Self::from_parts(bytes.into(), header)
    }

    /// Returns the decoded header.
    pub const fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the encoded batch, including its header.
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Consumes the batch and returns its encoded bytes.
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    /// Sets the base offset and leader epoch. The bytes are copied only if they are shared.
    #[must_use]
    pub fn stamped(self, base_offset: Offset, leader_epoch: LeaderEpoch) -> Self {
        let mut bytes = self
            .bytes
            .try_into_mut()
            .unwrap_or_else(|shared| BytesMut::from(&shared[..]));
        stamp_in_place(&mut bytes, base_offset, leader_epoch);
        let header = BatchHeader {
            base_offset,
            leader_epoch: Some(leader_epoch),
            ..self.header
        };
        Self::from_parts(bytes.freeze(), header)
    }

    /// Returns the bytes in an allocation that nothing else refers to, for a caller that keeps them.
    ///
    /// The bytes are copied if they are shared, or if the space before or after them is as large as
    /// they are. Otherwise a batch could keep a much larger buffer allocated. The result's capacity
    /// includes the space after the batch, but not the space before it.
    #[must_use]
    pub fn into_exclusive_bytes(self) -> BytesMut {
        match self.bytes.try_into_mut() {
            // Only `try_reclaim` reveals the space before the bytes.
            Ok(mut bytes) => match bytes.try_reclaim(bytes.len()) {
                true => BytesMut::from(&bytes[..]),
                false => bytes,
            },
            Err(shared) => BytesMut::from(&shared[..]),
        }
    }

    /// Detaches the batch from the buffer that it was received in; see [`Self::into_exclusive_bytes`].
    #[must_use]
    pub fn detached(self) -> Self {
        Self {
            header: self.header,
            has_verified_keys: self.has_verified_keys,
            bytes: self.into_exclusive_bytes().freeze(),
        }
    }

    /// Returns the bytes after the header: the records, or their compressed block.
    pub fn record_bytes(&self) -> Bytes {
        self.bytes.slice(BATCH_HEADER_BYTES.min(self.bytes.len())..)
    }

    /// Builds a batch from `header` and `record_bytes`. The length and checksum are recomputed.
    ///
    /// # Errors
    /// Fails if the batch is too large, or the header is inconsistent with itself or with the
    /// records.
    pub fn assemble(header: &BatchHeader, record_bytes: &[u8]) -> Result<Self, BatchError> {
        let total = BATCH_HEADER_BYTES.saturating_add(record_bytes.len());
        let length = i32::try_from(total.saturating_sub(LOG_OVERHEAD)).unwrap_or(i32::MAX);
        if total > BATCH_BYTES_MAX {
            return Err(BatchError::LengthOutOfBounds { length });
        }
        let header = BatchHeader {
            batch_length: length.cast_unsigned(),
            ..*header
        };
        let mut header_bytes = [0; BATCH_HEADER_BYTES];
        header.write(&mut header_bytes);
        let mut bytes = BytesMut::with_capacity(total);
        bytes.extend_from_slice(&header_bytes);
        bytes.extend_from_slice(record_bytes);
        write_checksum(&mut bytes);
        let header = BatchHeader::parse(&bytes)?;
        Ok(Self::from_parts(bytes.freeze(), header))
    }

    /// Applies `message.timestamp.type=LogAppendTime`, so that every record has the timestamp
    /// `now`. Only the header changes, and the bytes are copied only if they are shared.
    #[must_use]
    pub fn with_append_time(self, now: Timestamp) -> Self {
        let attributes = self.header.attributes;
        self.with_header_fields(
            attributes.with_timestamp_type(TimestampType::LogAppendTime),
            now,
        )
    }

    /// Sets the max timestamp and keeps the timestamp type.
    #[must_use]
    pub fn with_max_timestamp(self, max_timestamp: Timestamp) -> Self {
        let attributes = self.header.attributes;
        self.with_header_fields(attributes, max_timestamp)
    }

    /// Rewrites two header fields and the checksum, unless the fields already have these values.
    pub(crate) fn with_header_fields(
        self,
        attributes: Attributes,
        max_timestamp: Timestamp,
    ) -> Self {
        let mut header = self.header;
        if (header.attributes, header.max_timestamp) == (attributes, max_timestamp) {
            return self;
        }
        header.attributes = attributes;
        header.max_timestamp = max_timestamp;
        let mut bytes = self
            .bytes
            .try_into_mut()
            .unwrap_or_else(|shared| BytesMut::from(&shared[..]));
        // Patch only these fields, to preserve any unusual values that the producer wrote elsewhere
        // in the header.
        let bits = header.attributes.bits().to_be_bytes();
        write_field(&mut bytes, CRC_REGION_START, &bits);
        write_field(
            &mut bytes,
            MAX_TIMESTAMP_POSITION,
            &max_timestamp.0.to_be_bytes(),
        );
        header.crc = write_checksum(&mut bytes);
        Self::from_parts(bytes.freeze(), header)
    }

    /// Iterates over owned records that share this batch's bytes.
    ///
    /// # Errors
    /// Fails if the records are compressed.
    pub fn records(&self) -> Result<RecordIter, BatchError> {
        self.ensure_uncompressed()?;
        Ok(RecordIter::new(self.record_bytes(), &self.header))
    }

    /// Iterates over borrowed records. This is the cheapest way to read them.
    ///
    /// # Errors
    /// Fails if the records are compressed.
    pub fn record_views(&self) -> Result<RecordViews<'_>, BatchError> {
        self.ensure_uncompressed()?;
        let records = self.bytes.get(BATCH_HEADER_BYTES..).unwrap_or_default();
        Ok(RecordViews::new(records, &self.header))
    }

    fn ensure_uncompressed(&self) -> Result<(), BatchError> {
        match self.header.attributes.compression() {
            Compression::None => Ok(()),
            codec => Err(BatchError::Compressed { codec }),
        }
    }
}

impl std::fmt::Debug for RecordBatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RecordBatch")
            .field("base_offset", &self.header.base_offset.0)
            .field("last_offset", &self.header.last_offset().0)
            .field(
                "leader_epoch",
                &self.header.leader_epoch.map(|epoch| epoch.0),
            )
            .field("records", &self.header.record_count)
            .field("bytes", &self.bytes.len())
            .finish()
    }
}

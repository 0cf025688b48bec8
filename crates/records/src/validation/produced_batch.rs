//! [`ProducedBatch`]: the bytes that a Produce request contains for one partition, before validation.

use bytes::Bytes;
use trimaran_types::Timestamp;

use super::{RecordRules, ValidationError, validate_batch};
use crate::record_batch::has_valid_checksum;
use crate::{
    Attributes, BATCH_HEADER_BYTES, BatchError, BatchHeader, BatchProducer, LOG_OVERHEAD,
    RecordBatch, decompression_effort,
};

const LENGTH_AT: usize = 8;
const MAGIC_AT: usize = 16;
const ATTRIBUTES_AT: usize = 21;
/// The smallest length field of any message format.
const LENGTH_MIN: usize = 14;

/// Exactly one batch of message format 2. Only its framing has been checked, which takes constant time.
#[derive(Debug)]
pub struct ProducedBatch(Bytes);

impl ProducedBatch {
    /// Takes a partition's data. Like Kafka, it ignores an incomplete second batch.
    ///
    /// # Errors
    /// The data does not contain exactly one complete batch of format 2.
    pub fn new(mut data: Bytes) -> Result<Self, ValidationError> {
        let (bytes, magic) = first_batch(&data)?.ok_or(ValidationError::NotOneBatch)?;
        if magic != 2 {
            return Err(ValidationError::OldFormat(magic));
        }
        if first_batch(data.get(bytes..).unwrap_or_default())?.is_some() {
            return Err(ValidationError::NotOneBatch);
        }
        data.truncate(bytes);
        Ok(Self(data))
    }

    /// The size of the batch, header included.
    pub fn total_bytes(&self) -> usize {
        self.0.len()
    }

    /// The header's attributes; `None` if they name an unknown codec.
    pub fn attributes(&self) -> Option<Attributes> {
        let bits = self.0.get(ATTRIBUTES_AT..)?.first_chunk()?;
        Attributes::from_bits(i16::from_be_bytes(*bits)).ok()
    }

    /// The header, if it is well-formed.
    pub fn header(&self) -> Option<BatchHeader> {
        BatchHeader::parse(&self.0).ok()
    }

    /// The producer of a transactional batch with a well-formed header.
    pub fn transactional_producer(&self) -> Option<BatchProducer> {
        self.attributes().filter(|it| it.is_transactional())?;
        self.header()?.producer
    }

    /// The cost of [`Self::validate`], in the unit of [`decompression_effort`].
    pub fn validation_effort(&self) -> usize {
        let header = BatchHeader::parse(&self.0);
        header.map_or(self.0.len(), |header| {
            decompression_effort(&header, &self.0)
        })
    }

    /// Verifies the checksum and then applies [`validate_batch`].
    ///
    /// # Errors
    /// The batch is corrupt or invalid.
    pub fn validate(
        self,
        rules: &RecordRules,
        now: Timestamp,
    ) -> Result<RecordBatch, ValidationError> {
        const WRONG_CHECKSUM: ValidationError =
            ValidationError::Corrupt("its checksum does not match its contents");
        if self.0.len() < BATCH_HEADER_BYTES {
            return Err(ValidationError::Corrupt("it is shorter than a header"));
        }
        // A field that was damaged in transit must be reported as corruption, which producers retry.
        let header = match BatchHeader::parse(&self.0) {
            Ok(header) => header,
            Err(error) if has_valid_checksum(&self.0) => return Err(error.into()),
            Err(_) => return Err(WRONG_CHECKSUM),
        };
        match RecordBatch::verify(self.0, header) {
            Ok(batch) => validate_batch(batch, rules, now),
            Err(BatchError::Checksum { .. }) => Err(WRONG_CHECKSUM),
            Err(error) => Err(error.into()),
        }
    }
}

/// The size and magic of the batch at the front of `data`; `None` if it is incomplete.
fn first_batch(data: &[u8]) -> Result<Option<(usize, i8)>, ValidationError> {
    let Some(length) = data.get(LENGTH_AT..).and_then(<[u8]>::first_chunk) else {
        return Ok(None);
    };
    let length = usize::try_from(i32::from_be_bytes(*length)).unwrap_or(0);
    if length < LENGTH_MIN {
        return Err(ValidationError::Corrupt("its length field is too small"));
    }
    let Some(magic) = data.get(MAGIC_AT).map(|magic| magic.cast_signed()) else {
        return Ok(None);
    };
    if !(0..=2).contains(&magic) {
        return Err(ValidationError::Corrupt("its magic byte is invalid"));
    }
    let bytes = LOG_OVERHEAD + length;
    Ok((bytes <= data.len()).then_some((bytes, magic)))
}

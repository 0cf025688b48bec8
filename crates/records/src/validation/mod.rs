//! Validation of produced batches (P-VALID).
//!
//! The rules and error codes are those of Kafka's `LogValidator`. One streaming pass checks every record. The header's
//! maximum timestamp is then corrected and the compressed bytes are stored as they arrived.
//!
//! The rules are stricter than Kafka's where Kafka stores a batch that its own consumers cannot read.

mod error;
mod produced_batch;
mod renumber;

use std::ops::Range;

use trimaran_types::{Offset, Timestamp};

pub use error::{RecordFault, RejectedRecord, ValidationError};
pub use produced_batch::ProducedBatch;

use crate::{
    BatchHeader, Compression, DecompressLimits, RecordBatch, RecordSummary, TimestampBounds,
    TimestampType, scan_records,
};

/// Most records that one [`ValidationError::Records`] lists.
const REJECTED_RECORDS_MAX: usize = 10_000;

const NO_TIMESTAMP: Timestamp = Timestamp(-1);

/// The topic settings that apply to individual records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordRules {
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// The accepted distance from the broker's clock.
    pub timestamp_bounds: TimestampBounds,
    /// Whether `cleanup.policy` includes `compact`.
    pub requires_keys: bool,
    /// `max.decompressed.message.bytes`: the largest record in a compressed batch.
    pub decompressed_record_bytes_max: usize,
}

impl RecordRules {
    /// Accepts every well-formed record.
    pub const PERMISSIVE: Self = Self {
        timestamp_type: TimestampType::CreateTime,
        timestamp_bounds: TimestampBounds::NONE,
        requires_keys: false,
        decompressed_record_bytes_max: usize::MAX,
    };
}

/// Validates a client's batch and returns it with a header that agrees with its records.
///
/// # Errors
/// The header or the structure of a record is invalid, or records violate `rules` at the wall-clock time `now`.
pub fn validate_batch(
    batch: RecordBatch,
    rules: &RecordRules,
    now: Timestamp,
) -> Result<RecordBatch, ValidationError> {
    let header = *batch.header();
    validate_header(&header)?;
    let mut findings = Findings::new(&header, rules, now);
    scan_records(&batch, &DecompressLimits::default(), |record| {
        findings.add(record);
    })?;
    findings.verdict()?;
    let batch = match (findings.has_wrong_offsets, header.attributes.compression()) {
        (false, _) => batch,
        (true, Compression::None) => renumber::renumber(&batch)?,
        (true, _) => return Err(ValidationError::OffsetDeltas),
    };
    // Only the leader sets the append time, and only the log cleaner sets a delete horizon.
    let attributes = header
        .attributes
        .with_timestamp_type(TimestampType::CreateTime)
        .with_delete_horizon(false);
    let mut batch = batch.with_header_fields(attributes, findings.max_timestamp);
    if rules.requires_keys {
        batch.set_verified_keys();
    }
    Ok(batch)
}

/// Validates a batch that another broker built from an HTTP request. That broker has applied the topic's rules and
/// compressed the records itself, so they are not decompressed again.
///
/// # Errors
/// The header or an uncompressed record is invalid.
pub fn validate_forwarded_batch(batch: RecordBatch) -> Result<RecordBatch, ValidationError> {
    if batch.header().attributes.compression() == Compression::None {
        return validate_batch(batch, &RecordRules::PERMISSIVE, NO_TIMESTAMP);
    }
    validate_header(batch.header())?;
    Ok(batch)
}

fn validate_header(header: &BatchHeader) -> Result<(), ValidationError> {
    if header.base_offset != Offset::ZERO {
        return Err(ValidationError::BaseOffset(header.base_offset));
    }
    if !header.is_dense() {
        return Err(ValidationError::RecordCount {
            count: header.record_count,
            last_offset_delta: header.last_offset_delta,
        });
    }
    if header.attributes.is_control() {
        return Err(ValidationError::Control);
    }
    match header.producer {
        None if header.attributes.is_transactional() => Err(ValidationError::NoProducer),
        Some(producer) if producer.base_sequence < 0 => Err(ValidationError::NoSequence {
            producer_id: producer.id,
            base_sequence: producer.base_sequence,
        }),
        _ => Ok(()),
    }
}

/// The state of the pass over one batch.
struct Findings<'a> {
    rules: &'a RecordRules,
    now: Timestamp,
    /// The header's timestamp, if the producer marked the batch as `LogAppendTime`.
    claimed_append_time: Option<Timestamp>,
    /// Record timestamps that need no further check. The range is empty if the batch claims an append time.
    accepted_timestamps: Range<i64>,
    record_bytes_max: usize,
    max_timestamp: Timestamp,
    has_wrong_offsets: bool,
    oversized: Option<RecordSummary>,
    rejected: Vec<RejectedRecord>,
    rejected_count: usize,
    has_invalid_timestamp: bool,
}

impl<'a> Findings<'a> {
    fn new(header: &BatchHeader, rules: &'a RecordRules, now: Timestamp) -> Self {
        let is_append_time = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
        Self {
            rules,
            now,
            claimed_append_time: is_append_time.then_some(header.max_timestamp),
            accepted_timestamps: if is_append_time {
                0..0
            } else {
                let (earliest, latest) = rules.timestamp_bounds.range(now).into_inner();
                earliest..latest.saturating_add(1)
            },
            record_bytes_max: match header.attributes.compression() {
                Compression::None => usize::MAX,
                _ => rules.decompressed_record_bytes_max,
            },
            max_timestamp: NO_TIMESTAMP,
            has_wrong_offsets: false,
            oversized: None,
            rejected: Vec::new(),
            rejected_count: 0,
            has_invalid_timestamp: false,
        }
    }

    #[inline(always)]
    fn add(&mut self, record: RecordSummary) {
        self.max_timestamp = self.max_timestamp.max(record.timestamp);
        let is_accepted = record.offset_delta.cast_unsigned() == record.index
            && record.body_bytes <= self.record_bytes_max
            && (record.has_key || !self.rules.requires_keys)
            && self.accepted_timestamps.contains(&record.timestamp.0);
        if !is_accepted {
            self.find_faults(record);
        }
    }

    /// Applies each rule to a record that may violate one.
    #[cold]
    fn find_faults(&mut self, record: RecordSummary) {
        self.has_wrong_offsets |= record.offset_delta.cast_unsigned() != record.index;
        if record.body_bytes > self.record_bytes_max {
            self.oversized.get_or_insert(record);
        }
        if let Err(fault) = self.check(&record) {
            self.reject(record.index, fault);
        }
    }

    fn check(&self, record: &RecordSummary) -> Result<(), RecordFault> {
        if self.rules.requires_keys && !record.has_key {
            return Err(RecordFault::MissingKey);
        }
        let bounds = &self.rules.timestamp_bounds;
        if let Some(claimed) = self.claimed_append_time {
            // Kafka tolerates the flag on a `CreateTime` topic if the batch has a timestamp.
            if self.rules.timestamp_type == TimestampType::LogAppendTime || claimed == NO_TIMESTAMP
            {
                return Err(RecordFault::AppendTime);
            }
            bounds.check(claimed, self.now)?;
        }
        Ok(bounds.check(record.timestamp, self.now)?)
    }

    fn reject(&mut self, index: u32, fault: RecordFault) {
        self.rejected_count += 1;
        self.has_invalid_timestamp |= fault != RecordFault::MissingKey;
        if self.rejected.len() < REJECTED_RECORDS_MAX {
            self.rejected.push(RejectedRecord { index, fault });
        }
    }

    fn verdict(&mut self) -> Result<(), ValidationError> {
        if let Some(record) = self.oversized {
            return Err(ValidationError::RecordTooLarge {
                index: record.index,
                bytes: record.body_bytes,
                bytes_max: self.record_bytes_max,
            });
        }
        match self.rejected.first() {
            None => Ok(()),
            Some(&first) => Err(ValidationError::Records {
                first,
                count: self.rejected_count,
                has_invalid_timestamp: self.has_invalid_timestamp,
                rejected: std::mem::take(&mut self.rejected),
            }),
        }
    }
}

//! [`fillers`]: batches that only occupy offsets.

use trimaran_types::{Offset, Timestamp};

use super::{Attributes, BatchHeader, RecordBatch, TimestampType};

/// The most offsets that one batch can cover, and that a segment's index can span.
pub const OFFSET_SPAN_MAX: i64 = i32::MAX as i64;

/// Returns batches without records that cover the offsets from `from` up to `to`, like those that
/// compaction leaves. They let a log begin or continue at any offset through ordinary replication.
pub fn fillers(from: Offset, to: Offset) -> impl Iterator<Item = RecordBatch> {
    (from.0..to.0)
        .step_by(OFFSET_SPAN_MAX as usize)
        .map(move |base| {
            let header = BatchHeader {
                base_offset: Offset(base),
                batch_length: 0,
                leader_epoch: None,
                crc: 0,
                attributes: Attributes::plain(TimestampType::CreateTime),
                last_offset_delta: ((to.0 - base).min(OFFSET_SPAN_MAX) - 1) as u32,
                base_timestamp: Timestamp(-1),
                max_timestamp: Timestamp(-1),
                producer: None,
                record_count: 0,
            };
            RecordBatch::assemble(&header, &[]).expect("the offsets lie below a valid one")
        })
}

//! Reads the batches of a source's response, and builds the few that a mirror writes itself.

use bytes::Bytes;
use trimaran_records::{
    BatchError, BatchHeader, EndMarker, LOG_OVERHEAD, RecordBatch, TransactionEnd, split,
};
use trimaran_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

/// The position of the format's number, which is the same in all formats.
const MAGIC_POSITION: usize = 16;
/// The content of a fetch response for one partition.
#[derive(Debug, Default)]
pub struct SourceBatches {
    /// The offset after the messages in formats 0 and 1 at the start, if there are any.
    pub old_format_end: Option<Offset>,
    /// The whole batches that follow, up to the next old or invalid one.
    pub batches: Vec<RecordBatch>,
    /// Why the first of them is invalid.
    pub damage: Option<BatchError>,
}

impl SourceBatches {
    /// Verifies the batches. Kafka may end a response within a batch, which is dropped.
    pub fn parse(mut bytes: Bytes) -> Self {
        let mut parsed = Self::default();
        while let Some((last_offset, size)) = old_message(&bytes) {
            parsed.old_format_end = Some(last_offset.next());
            bytes = bytes.slice(size.min(bytes.len())..);
        }
        for batch in split(bytes) {
            match batch {
                Ok(batch) => parsed.batches.push(batch),
                Err(BatchError::Truncated { .. }) => {}
                // The next response begins with it.
                Err(_) if !parsed.batches.is_empty() => {}
                Err(error) => parsed.damage = Some(error),
            }
        }
        parsed
    }
}

/// Returns the last offset and the size of the first message, if it has format 0 or 1.
fn old_message(bytes: &[u8]) -> Option<(Offset, usize)> {
    bytes.get(MAGIC_POSITION).filter(|magic| **magic < 2)?;
    let offset = BatchHeader::peek_base_offset(bytes).filter(|it| it.0 < i64::MAX)?;
    let length = u32::from_be_bytes(*bytes.get(8..)?.first_chunk()?);
    Some((offset, LOG_OVERHEAD + length as usize))
}

/// Returns an abort marker for each producer, at consecutive offsets.
pub(super) fn abort_markers(
    producers: impl Iterator<Item = (ProducerId, ProducerEpoch)>,
    from: Offset,
    now: Timestamp,
) -> impl Iterator<Item = RecordBatch> {
    let marker = EndMarker {
        end: TransactionEnd::Abort,
        coordinator_epoch: 0,
        timestamp: now,
    };
    (producers.zip(from.0..)).map(move |((id, epoch), at)| {
        marker
            .to_batch(id, epoch)
            .stamped(Offset(at), LeaderEpoch(0))
    })
}

//! [`ProducerBatch`]: the fields of a batch that affect producer state.

use trimaran_records::{BatchHeader, EndMarker};
use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::Sequence;

/// The metadata of a batch that has a producer id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ProducerBatch {
    pub producer: ProducerId,
    pub epoch: ProducerEpoch,
    pub first_offset: Offset,
    /// The last offset that the batch covers.
    pub last_offset: Offset,
    /// The batch's max timestamp.
    pub timestamp: Timestamp,
    pub kind: BatchKind,
}

/// The kind of a producer's batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BatchKind {
    /// Data records.
    Data {
        first: Sequence,
        transactional: bool,
    },
    /// A transaction marker.
    End(EndMarker),
    /// A control batch whose marker was removed by compaction.
    EmptyControl,
}

impl ProducerBatch {
    /// Extracts the producer metadata from a header, or returns `None` if the batch has no producer
    /// id. `marker` is called only for a control batch, to read its record.
    pub(crate) fn from_header(
        header: &BatchHeader,
        marker: impl FnOnce() -> Option<EndMarker>,
    ) -> Option<Self> {
        let producer = header.producer?;
        let kind = if header.attributes.is_control() {
            marker().map_or(BatchKind::EmptyControl, BatchKind::End)
        } else {
            BatchKind::Data {
                first: Sequence(producer.base_sequence),
                transactional: header.attributes.is_transactional(),
            }
        };
        Some(Self {
            producer: producer.id,
            epoch: producer.epoch,
            first_offset: header.base_offset,
            last_offset: header.last_offset(),
            timestamp: header.max_timestamp,
            kind,
        })
    }

    /// Returns the last offset relative to the first.
    pub(crate) fn offset_delta(&self) -> u32 {
        let delta = self.last_offset.distance_from(self.first_offset);
        u32::try_from(delta).unwrap_or(u32::MAX)
    }
}

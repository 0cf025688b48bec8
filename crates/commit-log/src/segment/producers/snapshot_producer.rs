//! [`SnapshotProducer`]: a read-only view of one producer, from a snapshot file or from the live state.

use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::Sequence;
use super::entry::ProducerEntry;

/// The state of one producer, with the fields that a `.snapshot` file stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotProducer {
    /// The producer.
    pub producer: ProducerId,
    /// Its latest epoch.
    pub epoch: ProducerEpoch,
    /// The last sequence number in that epoch, or [`Sequence::NONE`] if the epoch has no batch.
    pub last_sequence: Sequence,
    /// The first and last offset of its last data batch in that epoch, if any.
    pub last_batch: Option<(Offset, Offset)>,
    /// The largest timestamp of its last batch or marker.
    pub last_timestamp: Timestamp,
    /// The epoch of the coordinator that sent its last marker.
    pub coordinator_epoch: Option<i32>,
    /// The first offset of its open transaction, if any.
    pub transaction_start: Option<Offset>,
}

impl SnapshotProducer {
    pub(super) fn from_entry(producer: ProducerId, entry: &ProducerEntry) -> Self {
        let last = entry.batches.back();
        Self {
            producer,
            epoch: entry.epoch,
            last_sequence: last.map_or(Sequence::NONE, |batch| batch.last),
            last_batch: last.map(|batch| (batch.first_offset(), batch.last_offset)),
            last_timestamp: entry.last_timestamp,
            coordinator_epoch: entry.coordinator_epoch,
            transaction_start: entry.transaction_start,
        }
    }
}

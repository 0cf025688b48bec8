//! [`EndMarker`]: the control record that ends a producer's transaction in one partition.
//!
//! Kafka's format (KIP-98; `ControlRecordType.java`, `EndTxnMarker.json`): the key is
//! `version i16 | type i16`, type 0 abort and 1 commit; the value is
//! `version i16 | coordinator epoch i32`. Later versions may add fields at the end.

use super::attributes::TimestampType;
use super::batch::RecordBatch;
use super::builder::BatchBuilder;
use super::header::BatchProducer;
use trimaran_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};

const ABORT: i16 = 0;
const COMMIT: i16 = 1;

/// How a transaction ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TransactionEnd {
    /// The transaction was aborted.
    Abort,
    /// The transaction was committed.
    Commit,
}

/// A transaction marker, as stored in a partition's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EndMarker {
    /// Whether the transaction was committed or aborted.
    pub end: TransactionEnd,
    /// The epoch of the transaction coordinator that decided it.
    pub coordinator_epoch: i32,
    /// The time at which the marker was created.
    pub timestamp: Timestamp,
}

impl EndMarker {
    /// Reads the marker from a control batch. Returns `None` if the first record is not a marker,
    /// as in other kinds of control batch and in batches emptied by compaction.
    pub fn read(batch: &RecordBatch) -> Option<Self> {
        if !batch.header().attributes.is_control() {
            return None;
        }
        let record = batch.record_views().ok()?.next()?.ok()?;
        let (version, rest) = record.key?.split_first_chunk()?;
        let end = match i16::from_be_bytes(*rest.first_chunk()?) {
            ABORT => TransactionEnd::Abort,
            COMMIT => TransactionEnd::Commit,
            _ => return None,
        };
        let (value_version, rest) = record.value?.split_first_chunk()?;
        if i16::from_be_bytes(*version) < 0 || i16::from_be_bytes(*value_version) < 0 {
            return None;
        }
        Some(Self {
            end,
            coordinator_epoch: i32::from_be_bytes(*rest.first_chunk()?),
            timestamp: record.timestamp,
        })
    }

    /// Builds the control batch for this marker, in version 0.
    ///
    /// # Panics
    /// Never panics in practice, because a marker is far below the batch size limit.
    pub fn to_batch(self, producer: ProducerId, epoch: ProducerEpoch) -> RecordBatch {
        let kind = match self.end {
            TransactionEnd::Abort => ABORT,
            TransactionEnd::Commit => COMMIT,
        };
        let mut key = Vec::from(0_i16.to_be_bytes());
        key.extend_from_slice(&kind.to_be_bytes());
        let mut value = Vec::from(0_i16.to_be_bytes());
        value.extend_from_slice(&self.coordinator_epoch.to_be_bytes());
        let mut builder = BatchBuilder::new(TimestampType::CreateTime)
            .producer(BatchProducer {
                id: producer,
                epoch,
                base_sequence: -1,
            })
            .transactional()
            .control();
        builder
            .push(self.timestamp, Some(&key), Some(&value), &[])
            .expect("a marker is far below the batch size limit");
        builder.build().expect("one record was pushed")
    }

    /// Like [`Self::to_batch`], for an `epoch` that was bumped to end the transaction (KIP-890). An
    /// open transaction with that epoch is a later one, which this marker must not end (KIP-1228).
    ///
    /// The flag is the batch's leader epoch, which is otherwise unset. The leader overwrites it, so
    /// it is not stored, and earlier releases ignore it.
    pub fn to_bumped_batch(self, producer: ProducerId, epoch: ProducerEpoch) -> RecordBatch {
        let batch = self.to_batch(producer, epoch);
        // As in Kafka, the last epoch may end its own transaction, because it cannot be bumped.
        if epoch.0 == i16::MAX {
            return batch;
        }
        batch.stamped(Offset::ZERO, LeaderEpoch(0))
    }

    /// Returns whether a marker that is not yet appended comes from [`Self::to_bumped_batch`].
    pub fn is_bumped(batch: &RecordBatch) -> bool {
        let header = batch.header();
        header.attributes.is_control() && header.leader_epoch.is_some()
    }
}

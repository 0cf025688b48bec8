//! [`PartitionLog`]: a coordinator's access to its partition of an internal topic.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::replica::{Isolation, PartitionOffsets, ReadQuery, RequiredAcks};
use trimaran_clock::ClusterClock;
use trimaran_coordinator::{EncodedRecord, ProducerIdentity};
use trimaran_data_plane::partition::{AppendOrigin, PartitionError};
use trimaran_data_plane::replicas::Replicas;
use trimaran_records::{
    BATCH_HEADER_BYTES, BatchBuilder, BatchProducer, DecompressLimits, EndMarker, RecordBatch,
    TimestampType, decompress, split,
};
use trimaran_types::{Backoff, LeaderEpoch, Timestamp, TopicIdPartition};

use super::error::CoordinationError;
use super::state::CoordinatedState;

/// A load that keeps failing for longer than this logs one warning.
pub(super) const SLOW_LOAD_THRESHOLD: Duration = Duration::from_secs(10);
/// Maximum number of bytes per read.
const READ_BYTES: usize = 1024 * 1024;
/// How long a read waits for records that are not committed yet.
const READ_WAIT_MS: u64 = 500;
/// How long a write may take to be committed.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for the controllers to confirm the leadership before proving it with a write.
/// It exceeds the timeout of one request to them.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(400);
/// Delays between requests to the controllers to confirm the leadership.
const CONFIRM_BACKOFF: Backoff = Backoff::from_millis(50, 500);
/// The key of the no-op records that prove the leadership.
const NO_OP_KEY: &[u8] = b"TR";
/// The size at which a new batch is started.
const BATCH_BYTES: usize = 512 * 1024;
/// Upper bound of a record's encoded size, excluding its key and value.
const RECORD_OVERHEAD: usize = 32;

/// A record of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogRecord<'a> {
    /// The record's timestamp.
    pub timestamp: Timestamp,
    /// The epoch of the leader that wrote it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The record's key.
    pub key: &'a [u8],
    /// The record's value, or `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// The producer, if the record is part of a transaction.
    pub writer: Option<ProducerIdentity>,
}

/// Data that is waiting to be appended, in its own batch or together with adjacent writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PendingWrite {
    /// The records of one coordinator state change.
    Records(Vec<EncodedRecord>),
    /// The records of one state change that is part of a producer's transaction.
    InTransaction(ProducerIdentity, Vec<EncodedRecord>),
    /// The marker that ends a producer's transaction.
    Marker(ProducerIdentity, EndMarker),
}

impl PendingWrite {
    /// Returns the groups of records that must share a batch, so that a truncated log contains only
    /// complete state changes. A write that consists only of tombstones may be split anywhere.
    fn atomic_chunks(&self) -> std::slice::Chunks<'_, EncodedRecord> {
        let records: &[EncodedRecord] = match self {
            Self::Records(records) | Self::InTransaction(_, records) => records,
            Self::Marker(..) => &[],
        };
        let only_tombstones = records.iter().all(|record| record.value.is_none());
        records.chunks(if only_tombstones { 1 } else { records.len() })
    }

    /// Returns an upper bound of the largest batch that this write needs, in bytes.
    pub(super) fn batch_bytes(&self) -> usize {
        let largest = self.atomic_chunks().map(record_bytes).max();
        BATCH_HEADER_BYTES + largest.unwrap_or_default()
    }
}

fn record_bytes(records: &[EncodedRecord]) -> usize {
    let value = |record: &EncodedRecord| record.value.as_ref().map_or(0, Vec::len);
    let bytes = records
        .iter()
        .map(|record| record.key.len() + value(record) + RECORD_OVERHEAD);
    bytes.sum()
}

/// One partition, for a single leader epoch of this broker.
#[derive(Debug)]
pub(super) struct PartitionLog {
    pub(super) id: TopicIdPartition,
    pub(super) epoch: LeaderEpoch,
    local: Arc<Replicas>,
    /// Whether the last confirmation needed a write. The next one then does not wait for the
    /// controllers.
    controllers_unreachable: bool,
}

impl PartitionLog {
    pub(super) fn clock(&self) -> &ClusterClock {
        &self.local.context().clock
    }

    pub(super) fn new(id: TopicIdPartition, epoch: LeaderEpoch, local: Arc<Replicas>) -> Self {
        Self {
            id,
            epoch,
            local,
            controllers_unreachable: false,
        }
    }

    /// Replays into `state` every record that is in the log at the time of the call, waiting until
    /// each is committed. That includes an earlier coordinator's unacknowledged writes. Returns the
    /// number of records.
    ///
    /// # Errors
    /// Fails if the log cannot currently be read to its end.
    pub(super) async fn replay<S: CoordinatedState>(
        &mut self,
        state: &mut S,
    ) -> Result<usize, CoordinationError> {
        let bounds = self.bounds().await?;
        let (mut next, end) = (bounds.log_start, bounds.log_end);
        let mut count = 0;
        let (mut read_at, mut has_warned) = (Instant::now(), false);
        while next < end {
            let query = ReadQuery {
                offset: next,
                bytes_max: READ_BYTES,
                bytes_min: 1,
                wait_ms: READ_WAIT_MS,
                isolation: Isolation::ReadUncommitted,
            };
            let read = self.local.read(self.id, &query).await;
            let read = read.map_err(CoordinationError::Log)?;
            if read.bytes.is_empty() && read.high_watermark >= end {
                // Compaction has removed all remaining records.
                break;
            }
            if !read.bytes.is_empty() {
                read_at = Instant::now();
            } else if !has_warned && read_at.elapsed() >= SLOW_LOAD_THRESHOLD {
                has_warned = true;
                tracing::warn!(
                    partition = %self.id.partition,
                    committed = %read.high_watermark,
                    %end,
                    "cannot load {} until all in-sync replicas reach the log end offset",
                    S::STATE_NAME
                );
            }
            for batch in split(read.bytes) {
                let batch = batch.map_err(|error| CoordinationError::damaged(&error))?;
                next = batch.header().next_offset();
                count += replay_batch(&batch, state)?;
            }
        }
        Ok(count)
    }

    /// Appends `writes` in batches of at most `bytes_max` bytes, and returns once all in-sync
    /// replicas have them.
    ///
    /// # Errors
    /// After an error, the records may or may not have been written.
    pub(super) async fn append(
        &self,
        writes: &[PendingWrite],
        bytes_max: usize,
        now: Timestamp,
    ) -> Result<(), CoordinationError> {
        let batches = batches(writes, bytes_max, now)?;
        let (author, acks) = (
            AppendOrigin::Coordinator(Some(self.epoch)),
            RequiredAcks::All,
        );
        let appended = self
            .local
            .append_from(author, self.id, batches, acks, WRITE_TIMEOUT);
        appended.await.map(drop).map_err(CoordinationError::Log)
    }

    /// Confirms that the state is safe to serve, because no later coordinator had started at the
    /// time of the call.
    ///
    /// # Errors
    /// Fails if a later coordinator may have started, or if this broker is no longer the leader.
    pub(super) async fn confirm(&mut self) -> Result<(), CoordinationError> {
        self.bounds().await.map(drop)
    }

    /// Returns the log's offsets, with the same guarantee as `confirm`.
    ///
    /// Normally the lease or the controllers confirm the leadership. Without a controller majority,
    /// a write has to prove it, as in every round that appends records. A record that is
    /// acknowledged with `acks=all` is in the log of every later leader when that leader starts
    /// (P-ACKED). The record is written after this call began, so any later coordinator also
    /// starts, and accepts its first request, after that. On a deposed leader the write times out,
    /// because its followers fetch from the new leader.
    async fn bounds(&mut self) -> Result<PartitionOffsets, CoordinationError> {
        let delay = match self.controllers_unreachable {
            true => Duration::ZERO,
            false => CONFIRM_TIMEOUT,
        };
        let (unreachable, bounds) = tokio::select! {
            biased;
            result = self.confirmed_offsets() => (false, result),
            proven = self.prove_leadership_after(delay) => (proven.is_ok(), proven),
        };
        self.controllers_unreachable = unreachable;
        let bounds = bounds?;
        if bounds.leader_epoch != self.epoch {
            return Err(CoordinationError::NotCoordinator);
        }
        Ok(bounds)
    }

    /// Requests the log's offsets, and retries while the leadership is unconfirmed.
    async fn confirmed_offsets(&self) -> Result<PartitionOffsets, CoordinationError> {
        let mut backoff = CONFIRM_BACKOFF;
        loop {
            match self.local.offsets(self.id).await {
                Err(PartitionError::Unconfirmed) => tokio::time::sleep(backoff.next_delay()).await,
                result => return result.map_err(CoordinationError::Log),
            }
        }
    }

    async fn prove_leadership_after(
        &self,
        wait: Duration,
    ) -> Result<PartitionOffsets, CoordinationError> {
        tokio::time::sleep(wait).await;
        let no_op = EncodedRecord {
            key: NO_OP_KEY.to_vec(),
            value: None,
        };
        let writes = [PendingWrite::Records(vec![no_op])];
        self.append(&writes, BATCH_BYTES, self.clock().now())
            .await?;
        let offsets = self.local.unconfirmed_offsets(self.id);
        offsets.map_err(CoordinationError::Log)
    }
}

fn replay_batch(
    batch: &RecordBatch,
    state: &mut impl CoordinatedState,
) -> Result<usize, CoordinationError> {
    let header = batch.header();
    let writer = header.producer.map(|producer| ProducerIdentity {
        producer: producer.id,
        epoch: producer.epoch,
    });
    if header.attributes.is_control() {
        if let (Some(writer), Some(marker)) = (writer, EndMarker::read(batch)) {
            state.replay_marker(writer.producer, marker.end);
        }
        return Ok(0);
    }
    let writer = writer.filter(|_| header.attributes.is_transactional());
    let plain = decompress(batch, &DecompressLimits::default());
    let plain = plain.map_err(|error| CoordinationError::damaged(&error))?;
    let mut count = 0;
    for view in plain.views() {
        let view = view.map_err(|error| CoordinationError::damaged(&error))?;
        if let Some(key) = view.key.filter(|key| *key != NO_OP_KEY) {
            state.replay(&LogRecord {
                timestamp: view.timestamp,
                leader_epoch: header.leader_epoch,
                key,
                value: view.value,
                writer,
            });
            count += 1;
        }
    }
    Ok(count)
}

/// Packs the writes into as few batches as their order and the size limit allow.
fn batches(
    writes: &[PendingWrite],
    bytes_max: usize,
    now: Timestamp,
) -> Result<Vec<RecordBatch>, CoordinationError> {
    let new_batch = || BatchBuilder::with_bytes_max(TimestampType::CreateTime, bytes_max);
    let finish_batch = |open: &mut BatchBuilder| std::mem::replace(open, new_batch()).build();
    let (mut batches, mut open) = (Vec::new(), new_batch());
    for write in writes {
        match write {
            PendingWrite::Records(_) => {
                for part in write.atomic_chunks() {
                    if open.bytes() + record_bytes(part) > bytes_max.min(BATCH_BYTES) {
                        batches.extend(finish_batch(&mut open));
                    }
                    push(&mut open, part, now)?;
                }
            }
            PendingWrite::InTransaction(writer, records) => {
                let producer = BatchProducer {
                    id: writer.producer,
                    epoch: writer.epoch,
                    // These batches are never retried, so they need no sequence number.
                    base_sequence: -1,
                };
                let mut transactional_batch = new_batch().producer(producer).transactional();
                push(&mut transactional_batch, records, now)?;
                batches.extend(
                    finish_batch(&mut open)
                        .into_iter()
                        .chain(transactional_batch.build()),
                );
            }
            PendingWrite::Marker(writer, marker) => {
                let marker = marker.to_batch(writer.producer, writer.epoch);
                batches.extend(finish_batch(&mut open).into_iter().chain([marker]));
            }
        }
    }
    batches.extend(open.build());
    Ok(batches)
}

fn push(
    builder: &mut BatchBuilder,
    records: &[EncodedRecord],
    now: Timestamp,
) -> Result<(), CoordinationError> {
    for record in records {
        builder
            .push(now, Some(&record.key), record.value.as_deref(), &[])
            .map_err(|error| CoordinationError::TooLarge { bytes: error.bytes })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {

    use trimaran_test_replicas::{TestReplicas, partition};
    use trimaran_types::KafkaError;

    use super::*;

    fn record(bytes: usize, has_value: bool) -> EncodedRecord {
        EncodedRecord {
            key: vec![b'k'; bytes],
            value: has_value.then(Vec::new),
        }
    }

    #[test]
    fn decisions_are_not_split_and_batches_respect_the_size_limit() {
        let decision = |count| PendingWrite::Records(vec![record(1_000, true); count]);
        let tombstones = PendingWrite::Records(vec![record(1_000, false); 5]);
        for (writes, expected) in [
            (vec![decision(1), decision(1), decision(2)], vec![2, 2]),
            (vec![decision(2), decision(1), decision(1)], vec![3, 1]),
            (vec![decision(1), tombstones], vec![3, 3]),
        ] {
            let batches = batches(&writes, 3_500, Timestamp(1)).unwrap();
            let counts = batches.iter().map(|it| it.header().record_count);
            assert_eq!(counts.collect::<Vec<_>>(), expected);
            assert!(batches.iter().all(|batch| batch.bytes().len() <= 3_500));
        }
        let rejected = batches(&[decision(4)], 3_500, Timestamp(1));
        assert!(matches!(rejected, Err(CoordinationError::TooLarge { .. })));
    }

    #[tokio::test(start_paused = true)]
    async fn acknowledged_write_proves_leadership_without_controllers() {
        let (ok, other) = (Ok(()), Err(CoordinationError::NotCoordinator));
        let id = partition(1, 0);
        let append_error =
            trimaran_data_plane::partition::not_serving("t-0", KafkaError::NotEnoughReplicas);
        let rejected = Err(CoordinationError::Log(append_error));
        let stale_epoch =
            trimaran_data_plane::partition::not_serving("t-0", KafkaError::NotLeaderOrFollower);
        let deposed = Err(CoordinationError::Log(stale_epoch));
        // Columns: controllers unreachable, append fails, leader epoch, expected result, records
        // written.
        for (unreachable, fail_append, epoch, expected, records) in [
            (false, true, 0, &ok, 0),
            (false, false, 1, &other, 0),
            (true, false, 0, &ok, 1),
            (true, false, 1, &deposed, 0),
            (true, true, 0, &rejected, 0),
        ] {
            let partitions = TestReplicas::new().await;
            partitions.set_controllers_unreachable(unreachable);
            if fail_append {
                partitions.require_more_replicas(id).await;
            }
            let mut log = PartitionLog::new(id, LeaderEpoch(epoch), partitions.replicas());
            assert_eq!(log.confirm().await, *expected);
            assert_eq!(partitions.stored(id).len(), records);
            // After a proof by writing, the next confirmation does not wait for the controllers.
            let started_at = Instant::now();
            assert_eq!(log.confirm().await, *expected);
            assert_eq!(
                started_at.elapsed() >= CONFIRM_TIMEOUT,
                unreachable && records == 0
            );
        }
    }
}

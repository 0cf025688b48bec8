//! [`PartitionLog`]: one partition of an internal topic, as the coordinator that leads it reads and writes
//! it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_api::replica::{Isolation, PartitionOffsets, ReadQuery, RequiredAcks};
use trimaran_coordinator::{EncodedRecord, ProducerIdentity};
use trimaran_data_plane::partition::{Author, Clock, PartitionError};
use trimaran_records::{
    BATCH_HEADER_BYTES, BatchBuilder, BatchProducer, DecompressLimits, EndMarker, RecordBatch,
    TimestampType, decompress, split,
};
use trimaran_types::{Backoff, LeaderEpoch, Timestamp, TopicIdPartition};

use super::error::CoordinationError;
use super::loading::LOAD_PATIENCE;
use super::state::CoordinatedState;
use crate::routing::LocalPartitions;

/// What is read at once.
const READ_BYTES: usize = 1024 * 1024;
/// How long a read waits for records that are not committed yet.
const READ_WAIT_MS: u64 = 500;
/// How long a write may take to be committed.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the controllers may take to say who leads before a write is to prove it; more than they have for
/// one question.
const PATIENCE: Duration = Duration::from_millis(400);
/// Delays between requests to the controllers to confirm the leadership.
const CONFIRM_BACKOFF: Backoff = Backoff::from_millis(50, 500);
/// The key of records that say nothing.
const SAYS_NOTHING: &[u8] = b"TR";
/// Over it, the next batch begins.
const BATCH_BYTES: usize = 512 * 1024;
/// What a record takes beside its key and value, at most.
const RECORD_OVERHEAD: usize = 32;

/// A record of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogRecord<'a> {
    /// When it was written.
    pub timestamp: Timestamp,
    /// What it is about.
    pub key: &'a [u8],
    /// Absent: what the key names is gone.
    pub value: Option<&'a [u8]>,
    /// Whose transaction it is part of, if it is.
    pub writer: Option<ProducerIdentity>,
}

/// What goes into the log as one batch, or together with its neighbours.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Written {
    /// The records of one decision.
    Records(Vec<EncodedRecord>),
    /// The same, as part of a producer's transaction.
    InTransaction(ProducerIdentity, Vec<EncodedRecord>),
    /// The end of a producer's transaction.
    End(ProducerIdentity, EndMarker),
}

impl Written {
    /// What has to stand in one batch, so that a log which ends early holds whole decisions. Records that only
    /// forget something may come one by one.
    fn parts(&self) -> std::slice::Chunks<'_, EncodedRecord> {
        let records: &[EncodedRecord] = match self {
            Self::Records(records) | Self::InTransaction(_, records) => records,
            Self::End(..) => &[],
        };
        let only_forgets = records.iter().all(|record| record.value.is_none());
        records.chunks(if only_forgets { 1 } else { records.len() })
    }

    /// Bytes of the largest batch that it needs, at most.
    pub(super) fn batch_bytes(&self) -> usize {
        let largest = self.parts().map(record_bytes).max();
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

/// One partition, in the one epoch that this broker leads it in.
#[derive(Debug)]
pub(super) struct PartitionLog {
    pub(super) id: TopicIdPartition,
    pub(super) epoch: LeaderEpoch,
    local: Arc<dyn LocalPartitions>,
    /// The last proof was a write, so the next one need not wait for the controllers.
    are_controllers_silent: bool,
}

impl PartitionLog {
    pub(super) fn new(
        id: TopicIdPartition,
        epoch: LeaderEpoch,
        local: Arc<dyn LocalPartitions>,
    ) -> Self {
        Self {
            id,
            epoch,
            local,
            are_controllers_silent: false,
        }
    }

    /// Hands on every record that was in the log when this was called, once all of them are committed:
    /// also those that an earlier coordinator wrote and heard nothing of. Tells how many there were.
    ///
    /// # Errors
    /// The log cannot be read to that end now.
    pub(super) async fn replay<S: CoordinatedState>(
        &mut self,
        state: &mut S,
    ) -> Result<usize, CoordinationError> {
        let bounds = self.bounds().await?;
        let (mut next, end) = (bounds.log_start, bounds.log_end);
        let mut count = 0;
        let (mut read_at, mut is_told) = (Instant::now(), false);
        while next < end {
            let query = ReadQuery {
                offset: next,
                bytes_max: READ_BYTES,
                bytes_min: 1,
                wait_ms: READ_WAIT_MS,
                isolation: Isolation::ReadUncommitted,
            };
            let read = self.local.read(self.id, query).await;
            let read = read.map_err(CoordinationError::Log)?;
            if read.bytes.is_empty() && read.high_watermark >= end {
                // Compaction has left nothing up to the end.
                break;
            }
            if !read.bytes.is_empty() {
                read_at = Instant::now();
            } else if !is_told && read_at.elapsed() >= LOAD_PATIENCE {
                is_told = true;
                tracing::warn!(
                    partition = %self.id.partition,
                    committed = %read.high_watermark,
                    %end,
                    "cannot load {} before all in-sync replicas have the end of their log",
                    S::KEEPS
                );
            }
            for batch in split(read.bytes) {
                let batch = batch.map_err(|error| CoordinationError::damaged(&error))?;
                next = batch.header().next_offset();
                count += each_record(&batch, state)?;
            }
        }
        Ok(count)
    }

    /// Appends the records in batches of at most `bytes_max`, and answers when all in-sync replicas have them.
    ///
    /// # Errors
    /// They may have been written or not.
    pub(super) async fn append(
        &self,
        written: &[Written],
        bytes_max: usize,
        now: Timestamp,
    ) -> Result<(), CoordinationError> {
        let batches = batches(written, bytes_max, now)?;
        let (author, acks) = (Author::Coordinator(Some(self.epoch)), RequiredAcks::All);
        let appended = self
            .local
            .append_from(author, self.id, batches, acks, WRITE_TIMEOUT);
        appended.await.map(drop).map_err(CoordinationError::Log)
    }

    /// Makes sure that what is known here may be answered: no later coordinator had begun when this was called.
    ///
    /// # Errors
    /// One may have, or this broker does not lead any more.
    pub(super) async fn confirm(&mut self) -> Result<(), CoordinationError> {
        self.bounds().await.map(drop)
    }

    /// The log's bounds, with the same certainty.
    ///
    /// A lease gives it, or the controllers. Without a majority of them nobody knows who leads, and a write has to
    /// prove it, as it does in every round that writes anyway: a record that is acknowledged with `acks=all` stands
    /// in the log of every later leader when that one begins (P-ACKED). This one is written after the call, so a
    /// later coordinator begins after it, and accepts whatever it does later still. A deposed leader waits in vain:
    /// its followers fetch elsewhere.
    async fn bounds(&mut self) -> Result<PartitionOffsets, CoordinationError> {
        let patience = match self.are_controllers_silent {
            true => Duration::ZERO,
            false => PATIENCE,
        };
        let (are_silent, bounds) = tokio::select! {
            biased;
            told = self.ask() => (false, told),
            proven = self.prove_after(patience) => (proven.is_ok(), proven),
        };
        self.are_controllers_silent = are_silent;
        let bounds = bounds?;
        if bounds.leader_epoch != self.epoch {
            return Err(CoordinationError::NotCoordinator);
        }
        Ok(bounds)
    }

    /// Asks until somebody can say who leads.
    async fn ask(&self) -> Result<PartitionOffsets, CoordinationError> {
        let mut backoff = CONFIRM_BACKOFF;
        loop {
            match self.local.offsets(self.id, None).await {
                Err(PartitionError::Unconfirmed) => tokio::time::sleep(backoff.next_delay()).await,
                told => return told.map_err(CoordinationError::Log),
            }
        }
    }

    async fn prove_after(&self, wait: Duration) -> Result<PartitionOffsets, CoordinationError> {
        tokio::time::sleep(wait).await;
        let nothing = EncodedRecord {
            key: SAYS_NOTHING.to_vec(),
            value: None,
        };
        let written = [Written::Records(vec![nothing])];
        self.append(&written, BATCH_BYTES, Clock::wall()).await?;
        let known = self.local.own_offsets(self.id);
        known.map_err(CoordinationError::Log)
    }
}

fn each_record(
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
            state.replay_end(writer.producer, marker.end);
        }
        return Ok(0);
    }
    let writer = writer.filter(|_| header.attributes.is_transactional());
    let plain = decompress(batch, &DecompressLimits::default());
    let plain = plain.map_err(|error| CoordinationError::damaged(&error))?;
    let mut count = 0;
    for view in plain.views() {
        let view = view.map_err(|error| CoordinationError::damaged(&error))?;
        if let Some(key) = view.key.filter(|key| *key != SAYS_NOTHING) {
            state.replay(&LogRecord {
                timestamp: view.timestamp,
                key,
                value: view.value,
                writer,
            });
            count += 1;
        }
    }
    Ok(count)
}

/// The records in few batches.
fn batches(
    written: &[Written],
    bytes_max: usize,
    now: Timestamp,
) -> Result<Vec<RecordBatch>, CoordinationError> {
    let new_batch = || BatchBuilder::with_bytes_max(TimestampType::CreateTime, bytes_max);
    let end = |open: &mut BatchBuilder| std::mem::replace(open, new_batch()).build();
    let (mut batches, mut open) = (Vec::new(), new_batch());
    for each in written {
        match each {
            Written::Records(_) => {
                for part in each.parts() {
                    if open.bytes() + record_bytes(part) > bytes_max.min(BATCH_BYTES) {
                        batches.extend(end(&mut open));
                    }
                    push(&mut open, part, now)?;
                }
            }
            Written::InTransaction(writer, records) => {
                let producer = BatchProducer {
                    id: writer.producer,
                    epoch: writer.epoch,
                    // Nobody sends them twice.
                    base_sequence: -1,
                };
                let mut own = new_batch().producer(producer).transactional();
                push(&mut own, records, now)?;
                batches.extend(end(&mut open).into_iter().chain(own.build()));
            }
            Written::End(writer, marker) => {
                let marker = marker.to_batch(writer.producer, writer.epoch);
                batches.extend(end(&mut open).into_iter().chain([marker]));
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
    use std::sync::atomic::Ordering;

    use super::*;
    use crate::routing::fake::{FakePartitions, partition};

    fn record(bytes: usize, has_value: bool) -> EncodedRecord {
        EncodedRecord {
            key: vec![b'k'; bytes],
            value: has_value.then(Vec::new),
        }
    }

    #[test]
    fn decisions_stay_whole_in_batches_that_the_topic_takes() {
        let decision = |count| Written::Records(vec![record(1_000, true); count]);
        let forgotten = Written::Records(vec![record(1_000, false); 5]);
        for (written, expected) in [
            (vec![decision(1), decision(1), decision(2)], vec![2, 2]),
            (vec![decision(2), decision(1), decision(1)], vec![3, 1]),
            (vec![decision(1), forgotten], vec![3, 3]),
        ] {
            let batches = batches(&written, 3_500, Timestamp(1)).unwrap();
            let counts = batches.iter().map(|it| it.header().record_count);
            assert_eq!(counts.collect::<Vec<_>>(), expected);
            assert!(batches.iter().all(|batch| batch.bytes().len() <= 3_500));
        }
        let refused = batches(&[decision(4)], 3_500, Timestamp(1));
        assert!(matches!(refused, Err(CoordinationError::TooLarge { .. })));
    }

    #[tokio::test(start_paused = true)]
    async fn a_record_that_all_replicas_take_proves_the_leadership_where_nobody_can_tell() {
        let (ok, other) = (Ok(()), Err(CoordinationError::NotCoordinator));
        let id = partition(1, 0);
        let refusal = PartitionError::NoReplica { partition: id };
        let refused = Err(CoordinationError::Log(refusal.clone()));
        // Whether the controllers are silent, and the replicas refuse, and the epoch; the records that it took.
        for (are_silent, refuse, epoch, expected, records) in [
            (false, true, 0, &ok, 0),
            (false, false, 1, &other, 0),
            (true, false, 0, &ok, 1),
            (true, false, 1, &other, 1),
            (true, true, 0, &refused, 0),
        ] {
            let partitions = Arc::new(FakePartitions::default());
            let silent = &partitions.controllers_are_silent;
            silent.store(are_silent, Ordering::Relaxed);
            if refuse {
                partitions.refuse(id, refusal.clone());
            }
            let mut log = PartitionLog::new(id, LeaderEpoch(epoch), Arc::clone(&partitions) as _);
            assert_eq!(log.confirm().await, *expected);
            assert_eq!(partitions.stored(id).len(), records);
            // Who had to prove it does not wait for the controllers again.
            let began = Instant::now();
            assert_eq!(log.confirm().await, *expected);
            assert_eq!(began.elapsed() >= PATIENCE, are_silent && refuse);
        }
    }
}

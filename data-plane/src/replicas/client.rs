//! What clients ask of this broker's own replicas, by partition.

use std::sync::Arc;
use std::time::Duration;

use trimaran_commit_log::{ReadError, SnapshotProducer};
use trimaran_records::RecordBatch;
use trimaran_types::replica::{AppendResponse, PartitionOffsets, ReadQuery, RequiredAcks};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::Replicas;
use super::marker_keeper::marker_in;
use crate::partition::{Author, EpochEnd, PartitionError, PartitionHandle, Records, Turn};

impl Replicas {
    /// Appends to a partition that this broker leads; see [`PartitionHandle::append`]. The end of a
    /// transaction is written as its coordinator's.
    ///
    /// # Errors
    /// As there, and `NOT_LEADER_OR_FOLLOWER` when this broker has no replica, or resigns.
    pub async fn append(
        &self,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        match marker_in(&batches) {
            None => {
                self.append_from(Author::Client, partition, batches, acks, timeout)
                    .await
            }
            Some((writer, marker)) => {
                let keeper = self.marker_keeper.get();
                if let Some(keeper) = keeper.filter(|keeper| keeper.keeps(partition)) {
                    return keeper.write(partition, writer, marker).await;
                }
                let author = Author::Coordinator(None);
                self.append_from(author, partition, batches, acks, timeout)
                    .await
            }
        }
    }

    /// The same for anybody; see [`PartitionHandle::append_in_turn`].
    ///
    /// # Errors
    /// As there, and `NOT_LEADER_OR_FOLLOWER` when this broker has no replica, or resigns.
    pub async fn append_from(
        &self,
        author: Author,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        let handle = self.hosted(partition)?;
        let _counted = self.count_in(handle.topic())?;
        let turn = Turn::default();
        let appended = handle.append_in_turn(turn, author, batches, acks, timeout);
        let result = appended.await;
        self.observe_append(partition, acks, timeout, &result);
        result
    }

    /// Appends a client's batches, and ends the `turn` when nothing that comes later can overtake them.
    ///
    /// # Errors
    /// As there.
    pub async fn append_in_turn(
        &self,
        turn: Turn,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        let handle = self.hosted(partition)?;
        let _counted = self.count_in(handle.topic())?;
        let appended = handle.append_in_turn(turn, Author::Client, batches, acks, timeout);
        let result = appended.await;
        self.observe_append(partition, acks, timeout, &result);
        result
    }

    /// The producers in this broker's replica of a partition, whether it leads or follows.
    ///
    /// # Errors
    /// This broker has no replica of it, or the replica has failed.
    pub async fn producers(
        &self,
        partition: TopicIdPartition,
    ) -> Result<Vec<SnapshotProducer>, PartitionError> {
        self.hosted(partition)?.producers().await
    }

    /// Reads from a partition that this broker leads; see [`PartitionHandle::read`].
    ///
    /// # Errors
    /// As there, and `NOT_LEADER_OR_FOLLOWER` when this broker has no replica. That an offset lies
    /// beyond the log's end is reported only after the controllers or the followers confirm that this
    /// broker leads; `OFFSET_NOT_AVAILABLE` while neither can.
    pub async fn read(
        &self,
        partition: TopicIdPartition,
        query: &ReadQuery,
    ) -> Result<Records, PartitionError> {
        let handle = self.hosted(partition)?;
        let status = handle.status();
        match handle.read(query).await {
            Err(refusal @ PartitionError::OffsetOutOfRange { .. })
                if query.offset > status.log_start =>
            {
                let epoch = status.leader_epoch;
                self.leader_proof.confirm(&handle, epoch).await?;
                Err(refusal)
            }
            Err(refusal) if refusal.kafka_error() == KafkaError::KafkaStorageError => {
                let before = handle.status().high_watermark;
                self.check_again(&handle, query.offset, before).await;
                Err(refusal)
            }
            answer => answer,
        }
    }

    /// Takes the replica out of service if what could not be read is damaged.
    pub(super) async fn check_again(&self, handle: &PartitionHandle, from: Offset, before: Offset) {
        // After the read: see `Replicas::suspect`.
        if is_damaged(handle, from, before).await {
            self.suspect(handle);
        }
    }

    /// The bounds of a partition that this broker leads; see [`PartitionHandle::offsets`].
    ///
    /// The end never lies behind what another reader was shown before the question: without a lease
    /// the controllers or the followers must confirm that this broker still leads.
    ///
    /// # Errors
    /// As there, and `NOT_LEADER_OR_FOLLOWER` when this broker has no replica or does not lead any
    /// more; `OFFSET_NOT_AVAILABLE` while neither can confirm it.
    pub async fn offsets(
        &self,
        partition: TopicIdPartition,
    ) -> Result<PartitionOffsets, PartitionError> {
        self.offsets_of(&self.hosted(partition)?).await
    }

    /// The same of a replica that was found.
    pub(super) async fn offsets_of(
        &self,
        handle: &PartitionHandle,
    ) -> Result<PartitionOffsets, PartitionError> {
        let offsets = handle.offsets()?;
        if self
            .leader_proof
            .by_lease(handle.id(), offsets.leader_epoch)
        {
            return Ok(offsets);
        }
        let epoch = Some(offsets.leader_epoch);
        self.leader_proof.confirm(handle, epoch).await?;
        Ok(offsets)
    }

    /// Where a leader epoch ends in a partition that this broker leads; see
    /// [`PartitionHandle::end_of_epoch`].
    ///
    /// # Errors
    /// As there, and `NOT_LEADER_OR_FOLLOWER` when this broker has no replica.
    pub async fn end_of_epoch(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
    ) -> Result<EpochEnd, PartitionError> {
        self.hosted(partition)?.end_of_epoch(epoch).await
    }

    /// Deletes the oldest records of a partition that this broker leads; see
    /// [`PartitionHandle::delete_records`]. The new log start is on this broker's disk when it is answered.
    ///
    /// # Errors
    /// As there, and `KAFKA_STORAGE_ERROR` when the log start cannot be written.
    pub async fn delete_records(
        self: &Arc<Self>,
        partition: TopicIdPartition,
        before: Offset,
        timeout: Duration,
    ) -> Result<Offset, PartitionError> {
        let handle = self.hosted(partition)?;
        let log_start = handle.delete_records(before, timeout).await?;
        let replicas = Arc::clone(self);
        let id = handle.directory_id();
        let written = tokio::task::spawn_blocking(move || match replicas.dirs.get(id) {
            Some(dir) => dir.dir.write_log_starts(),
            None => Ok(()),
        });
        let cause = match written.await {
            Ok(Ok(())) => return Ok(log_start),
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        Err(PartitionError::LogStartNotWritten { cause })
    }

    /// The replica of a partition, if this broker has it.
    #[must_use]
    pub fn get(&self, partition: TopicIdPartition) -> Option<PartitionHandle> {
        self.table.get(partition)
    }

    pub(super) fn hosted(
        &self,
        partition: TopicIdPartition,
    ) -> Result<PartitionHandle, PartitionError> {
        self.table
            .get(partition)
            .ok_or(PartitionError::NoReplica { partition })
    }
}

/// A read that failed is tried once more: only bytes that are damaged twice are damaged.
pub(super) async fn is_damaged(handle: &PartitionHandle, from: Offset, before: Offset) -> bool {
    let again = handle.read_log(move |log| log.read(from, before, 1)).await;
    let error = again.ok().and_then(Result::err);
    let Some(error) = error.filter(ReadError::is_damage) else {
        return false;
    };
    tracing::error!(
        partition = %handle.topic(),
        %error,
        "a read has met damaged records: check the disk"
    );
    true
}

//! The client operations on this broker's replicas.

use std::sync::Arc;
use std::time::Duration;

use trimaran_commit_log::{ReadError, SnapshotProducer};
use trimaran_records::RecordBatch;
use trimaran_types::replica::{AppendResponse, PartitionOffsets, ReadQuery, RequiredAcks};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::Replicas;
use super::marker_writer::marker_in;
use crate::partition::{
    AppendOrder, AppendOrigin, EpochEnd, PartitionError, PartitionHandle, Records,
};

impl Replicas {
    /// Appends to a partition that this broker leads. A transaction marker is written as a
    /// coordinator append.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::append`], and with `NOT_LEADER_OR_FOLLOWER` if this broker has
    /// no replica or is resigning.
    pub async fn append(
        &self,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        match marker_in(&batches) {
            None => {
                self.append_from(AppendOrigin::Client, partition, batches, acks, timeout)
                    .await
            }
            Some((writer, marker)) => {
                let keeper = self.marker_writer.get();
                if let Some(keeper) = keeper.filter(|keeper| keeper.handles(partition)) {
                    return keeper.write(partition, writer, marker).await;
                }
                let origin = AppendOrigin::Coordinator(None);
                self.append_from(origin, partition, batches, acks, timeout)
                    .await
            }
        }
    }

    /// Appends batches from the given origin.
    ///
    /// # Errors
    /// Fails like [`Replicas::append`].
    pub async fn append_from(
        &self,
        origin: AppendOrigin,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        let handle = self.local_replica(partition)?;
        let _in_flight = self.track_append(handle.topic())?;
        let order = AppendOrder::default();
        let appended = handle.append_ordered(order, origin, batches, acks, timeout);
        let result = appended.await;
        self.observe_append(partition, acks, timeout, &result);
        result
    }

    /// Appends a client's batches, and releases `order` once no later append can overtake them.
    ///
    /// # Errors
    /// Fails like [`Replicas::append`].
    pub async fn append_ordered(
        &self,
        order: AppendOrder,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        let handle = self.local_replica(partition)?;
        let _in_flight = self.track_append(handle.topic())?;
        let appended = handle.append_ordered(order, AppendOrigin::Client, batches, acks, timeout);
        let result = appended.await;
        self.observe_append(partition, acks, timeout, &result);
        result
    }

    /// Returns the producer state of this broker's replica, whether it is the leader or a follower.
    ///
    /// # Errors
    /// Fails if this broker has no replica of the partition or the replica has failed.
    pub async fn producers(
        &self,
        partition: TopicIdPartition,
    ) -> Result<Vec<SnapshotProducer>, PartitionError> {
        self.local_replica(partition)?.producers().await
    }

    /// Reads from a partition that this broker leads.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::read`], and with `NOT_LEADER_OR_FOLLOWER` if this broker has
    /// no replica. An offset beyond the log end is reported as out of range only after the
    /// controllers or the followers confirm this broker's leadership. If neither can, the read
    /// fails with `OFFSET_NOT_AVAILABLE`.
    pub async fn read(
        &self,
        partition: TopicIdPartition,
        query: &ReadQuery,
    ) -> Result<Records, PartitionError> {
        let handle = self.local_replica(partition)?;
        let status = handle.status();
        match handle.read(query).await {
            Err(error @ PartitionError::OffsetOutOfRange { .. })
                if query.offset > status.log_start =>
            {
                let epoch = status.leader_epoch;
                self.leader_proof.confirm(&handle, epoch).await?;
                Err(error)
            }
            Err(error) if error.kafka_error() == KafkaError::KafkaStorageError => {
                let before = handle.status().high_watermark;
                self.verify_corruption(&handle, query.offset, before).await;
                Err(error)
            }
            result => result,
        }
    }

    /// Rereads a range after a failed read, and takes the replica out of service if it is corrupt.
    pub(super) async fn verify_corruption(
        &self,
        handle: &PartitionHandle,
        from: Offset,
        before: Offset,
    ) {
        // Report only after the read has completed; see `Replicas::report_suspect`.
        if is_damaged(handle, from, before).await {
            self.report_suspect(handle);
        }
    }

    /// Returns the offsets of a partition that this broker leads.
    ///
    /// The end offset is never lower than one that another reader saw before this call. To
    /// guarantee that without a lease, the controllers or the followers must confirm that this
    /// broker is still the leader.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::offsets`], with `NOT_LEADER_OR_FOLLOWER` if this broker has no
    /// replica or is no longer the leader, and with `OFFSET_NOT_AVAILABLE` if its leadership cannot
    /// be confirmed.
    pub async fn offsets(
        &self,
        partition: TopicIdPartition,
    ) -> Result<PartitionOffsets, PartitionError> {
        self.offsets_of(&self.local_replica(partition)?).await
    }

    /// Implements [`Replicas::offsets`] for a given replica.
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

    /// Returns the end offset of a leader epoch in a partition that this broker leads.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::end_of_epoch`], and with `NOT_LEADER_OR_FOLLOWER` if this
    /// broker has no replica.
    pub async fn end_of_epoch(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
    ) -> Result<EpochEnd, PartitionError> {
        self.local_replica(partition)?.end_of_epoch(epoch).await
    }

    /// Deletes the records below `before`, and returns the new log start offset once it is
    /// persisted.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::delete_records`], and with `KAFKA_STORAGE_ERROR` if the offset
    /// cannot be written.
    pub async fn delete_records(
        self: &Arc<Self>,
        partition: TopicIdPartition,
        before: Offset,
        timeout: Duration,
    ) -> Result<Offset, PartitionError> {
        let handle = self.local_replica(partition)?;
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

    /// Returns this broker's replica of a partition, if it has one.
    #[must_use]
    pub fn get(&self, partition: TopicIdPartition) -> Option<PartitionHandle> {
        self.table.get(partition)
    }

    pub(super) fn local_replica(
        &self,
        partition: TopicIdPartition,
    ) -> Result<PartitionHandle, PartitionError> {
        self.table
            .get(partition)
            .ok_or(PartitionError::NoReplica { partition })
    }
}

/// Retries a failed read, and returns whether it finds corruption again.
pub(super) async fn is_damaged(handle: &PartitionHandle, from: Offset, before: Offset) -> bool {
    let reread = handle.read_log(move |log| log.read(from, before, 1)).await;
    let error = reread.ok().and_then(Result::err);
    let Some(error) = error.filter(ReadError::is_damage) else {
        return false;
    };
    tracing::error!(
        partition = %handle.topic(),
        %error,
        "a read found damaged records: check the disk"
    );
    true
}

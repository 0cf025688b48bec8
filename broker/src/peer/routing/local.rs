//! [`LocalPartitions`]: the operations on this broker's replicas.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use trimaran_api::replica::{
    AppendResponse, IncrementalFetchRequest, OffsetAndTimestamp, PartitionOffsets, ReadQuery,
    ReplicaEnd, ReplicaFetchResponse, ReplicaSize, RequiredAcks, TimestampQuery,
};
use trimaran_commit_log::{EpochCache, FileRange, SnapshotProducer};
use trimaran_data_plane::partition::{
    AppendOrder, AppendOrigin, EpochEnd, PartitionError, PartitionHandle, PartitionRole, ReadBounds,
};
use trimaran_data_plane::replicas::{FollowerSession, LogDirContent, ReplicaState, Replicas};
use trimaran_records::RecordBatch;
use trimaran_types::{BrokerId, LeaderEpoch, Offset, TopicIdPartition};

use super::Records;

/// The partition replicas on this broker. Operations that require leadership fail if this broker is
/// not the leader. The trait exists so that tests can replace [`Replicas`], which documents the errors.
pub(crate) trait LocalPartitions: Send + Sync + std::fmt::Debug + 'static {
    /// Appends batches and waits, for at most `timeout`, until they are as durable as `acks`
    /// requires.
    ///
    /// On failure, the error's outcome indicates whether records may have been written.
    fn append(
        &self,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>>;

    /// Appends batches like `append`, but applies the validation rules for `author`.
    fn append_from(
        &self,
        author: AppendOrigin,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>>;

    /// Appends a client's batches, and releases `turn` once no later append can overtake them.
    fn append_in_order(
        &self,
        turn: AppendOrder,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>>;

    /// Returns the producer state of a partition's log.
    fn producers(
        &self,
        partition: TopicIdPartition,
    ) -> BoxFuture<'_, Result<Vec<SnapshotProducer>, PartitionError>>;

    /// Reads records below the high watermark, waiting for data for as long as the query allows.
    fn read(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> BoxFuture<'_, Result<Records, PartitionError>>;

    /// Returns the log's offsets and, if `timestamp_query` is set, the record that matches it.
    fn offsets(
        &self,
        partition: TopicIdPartition,
        timestamp_query: Option<TimestampQuery>,
    ) -> BoxFuture<'_, Result<PartitionOffsets, PartitionError>>;

    /// Returns the log's offsets without confirming leadership, so they may be stale if this broker
    /// has been deposed.
    fn unconfirmed_offsets(
        &self,
        partition: TopicIdPartition,
    ) -> Result<PartitionOffsets, PartitionError>;

    /// Deletes the records before an offset and returns the new log start offset. Waits, for at
    /// most `timeout`, until all in-sync replicas have deleted them.
    fn delete_records(
        self: Arc<Self>,
        partition: TopicIdPartition,
        before: Offset,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Offset, PartitionError>>;

    /// Returns the largest leader epoch that is at most `epoch` in the leader's history, and its
    /// end offset.
    fn end_of_epoch(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
    ) -> BoxFuture<'_, Result<EpochEnd, PartitionError>>;

    /// Returns the replica's role and its own offsets.
    fn replica_state(&self, partition: TopicIdPartition) -> Result<ReplicaState, PartitionError>;

    /// Returns the offset at which each leader epoch starts in the replica's log.
    fn leader_epochs(&self, partition: TopicIdPartition) -> Result<EpochCache, PartitionError>;

    /// Reads below the replica's high watermark in either role, and waits for records as the query specifies.
    fn read_replica(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> BoxFuture<'_, Result<Records, PartitionError>>;

    /// Locates records below the replica's high watermark that can be sent from their file. Returns
    /// `None` if they must be read instead.
    fn locate_verified(&self, _: TopicIdPartition, _: &ReadQuery) -> Option<(Records, FileRange)> {
        None
    }

    /// Completes when a read of the replica at `offset` would no longer report `seen`, or would fail.
    fn wait_for_change(
        &self,
        partition: TopicIdPartition,
        seen: ReadBounds,
        offset: Offset,
    ) -> BoxFuture<'static, ()>;

    /// Returns the leaders from which this broker's fetches began to fail less than `window` ago.
    fn leaders_lost_within(&self, window: Duration) -> Vec<BrokerId>;

    /// Returns whether the local leader may send a consumer at `offset` to the ISR member `follower`.
    fn delegate_read(
        &self,
        partition: TopicIdPartition,
        follower: BrokerId,
        offset: Offset,
    ) -> bool;

    /// Returns whether the local follower can expect new records from `leader`.
    fn is_replicating(&self, partition: TopicIdPartition, leader: BrokerId) -> bool;

    /// Records that a consumer waits up to `wait` on a local follower of `leader`, which then requests
    /// each new high watermark at once.
    fn record_follower_read(&self, leader: BrokerId, wait: Duration);

    /// Searches the replica's whole log by timestamp.
    fn search_replica(
        &self,
        partition: TopicIdPartition,
        query: TimestampQuery,
    ) -> BoxFuture<'_, Result<Option<OffsetAndTimestamp>, PartitionError>>;

    /// Returns whether the local replica is the leader, or has failed and stays offline until the
    /// next start.
    fn leads(&self, partition: TopicIdPartition) -> bool;

    /// Returns the log end offset of the local replica.
    fn log_end(&self, partition: TopicIdPartition) -> Option<Offset> {
        let _ = partition;
        None
    }

    /// Returns the size of the local replica's log.
    fn log_bytes(&self, partition: TopicIdPartition) -> Option<u64>;

    /// Completes when reads from the partition's log directory are stalled and the broker has other directories.
    fn directory_stalled(&self, _partition: TopicIdPartition) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    /// Returns the log directories and the replicas in each.
    fn log_dirs(&self) -> Vec<LogDirContent>;

    /// Returns the sizes of the local replicas of partitions that are being reassigned.
    fn reassigning_replicas(&self) -> Vec<ReplicaSize>;

    /// Returns the end positions of the local replicas of these partitions.
    fn replica_ends(&self, partitions: Vec<TopicIdPartition>) -> BoxFuture<'_, Vec<ReplicaEnd>>;

    /// Serves a follower fetch, responding when there is new data or the wait time expires.
    /// Cancelling the future ends the session.
    fn fetch<'a>(
        &'a self,
        follower: &'a mut FollowerSession,
        request: IncrementalFetchRequest,
    ) -> BoxFuture<'a, ReplicaFetchResponse>;
}

impl LocalPartitions for Replicas {
    fn append(
        &self,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        Self::append(self, partition, batches, acks, timeout).boxed()
    }

    fn append_from(
        &self,
        author: AppendOrigin,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        Self::append_from(self, author, partition, batches, acks, timeout).boxed()
    }

    fn append_in_order(
        &self,
        turn: AppendOrder,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        Self::append_ordered(self, turn, partition, batches, acks, timeout).boxed()
    }

    fn producers(
        &self,
        partition: TopicIdPartition,
    ) -> BoxFuture<'_, Result<Vec<SnapshotProducer>, PartitionError>> {
        Self::producers(self, partition).boxed()
    }

    fn read(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> BoxFuture<'_, Result<Records, PartitionError>> {
        async move { Self::read(self, partition, &query).await }.boxed()
    }

    fn offsets(
        &self,
        partition: TopicIdPartition,
        timestamp_query: Option<TimestampQuery>,
    ) -> BoxFuture<'_, Result<PartitionOffsets, PartitionError>> {
        async move {
            match timestamp_query {
                None => Self::offsets(self, partition).await,
                Some(timestamp_query) => self.offsets_by_time(partition, timestamp_query).await,
            }
        }
        .boxed()
    }

    fn unconfirmed_offsets(
        &self,
        partition: TopicIdPartition,
    ) -> Result<PartitionOffsets, PartitionError> {
        let replica = self.get(partition);
        replica
            .ok_or(PartitionError::NoReplica { partition })?
            .offsets()
    }

    fn delete_records(
        self: Arc<Self>,
        partition: TopicIdPartition,
        before: Offset,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Offset, PartitionError>> {
        async move { Self::delete_records(&self, partition, before, timeout).await }.boxed()
    }

    fn end_of_epoch(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
    ) -> BoxFuture<'_, Result<EpochEnd, PartitionError>> {
        Self::end_of_epoch(self, partition, epoch).boxed()
    }

    fn replica_state(&self, partition: TopicIdPartition) -> Result<ReplicaState, PartitionError> {
        Self::replica_state(self, partition)
    }

    fn leader_epochs(&self, partition: TopicIdPartition) -> Result<EpochCache, PartitionError> {
        Self::leader_epochs(self, partition)
    }

    fn read_replica(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> BoxFuture<'_, Result<Records, PartitionError>> {
        async move { Self::read_replica(self, partition, &query).await }.boxed()
    }

    fn locate_verified(
        &self,
        partition: TopicIdPartition,
        query: &ReadQuery,
    ) -> Option<(Records, FileRange)> {
        self.get(partition)?.locate_verified(query)
    }

    fn wait_for_change(
        &self,
        partition: TopicIdPartition,
        seen: ReadBounds,
        offset: Offset,
    ) -> BoxFuture<'static, ()> {
        match self.get(partition) {
            Some(handle) => handle.wait_for_change(seen, offset).boxed(),
            None => std::future::ready(()).boxed(),
        }
    }

    fn leaders_lost_within(&self, window: Duration) -> Vec<BrokerId> {
        self.context().failures.leaders_lost_within(window)
    }

    fn delegate_read(
        &self,
        partition: TopicIdPartition,
        follower: BrokerId,
        offset: Offset,
    ) -> bool {
        Self::delegate_read(self, partition, follower, offset)
    }

    fn is_replicating(&self, partition: TopicIdPartition, leader: BrokerId) -> bool {
        Self::is_replicating(self, partition, leader)
    }

    fn record_follower_read(&self, leader: BrokerId, wait: Duration) {
        self.context().follower_reads.record_consumer(leader, wait);
    }

    fn search_replica(
        &self,
        partition: TopicIdPartition,
        query: TimestampQuery,
    ) -> BoxFuture<'_, Result<Option<OffsetAndTimestamp>, PartitionError>> {
        Self::search_replica(self, partition, query).boxed()
    }

    fn leads(&self, partition: TopicIdPartition) -> bool {
        let role = self.table().get(partition).map(|it| it.status().role);
        matches!(role, Some(PartitionRole::Leader | PartitionRole::Failed))
    }

    fn log_end(&self, partition: TopicIdPartition) -> Option<Offset> {
        Some(self.get(partition)?.status().log_end)
    }

    fn log_bytes(&self, partition: TopicIdPartition) -> Option<u64> {
        Some(self.get(partition)?.size().bytes)
    }

    fn directory_stalled(&self, partition: TopicIdPartition) -> BoxFuture<'_, ()> {
        match self.get(partition) {
            Some(handle) => async move { handle.directory_stalled().await }.boxed(),
            None => std::future::pending().boxed(),
        }
    }

    fn log_dirs(&self) -> Vec<LogDirContent> {
        Self::log_dirs(self)
    }

    fn reassigning_replicas(&self) -> Vec<ReplicaSize> {
        let image = self.context().current_image();
        let reassigning = image.partitions().filter(|it| it.state.is_reassigning());
        let local = reassigning.filter_map(|it| self.table().get(it.id()));
        local.map(|replica| replica.size()).collect()
    }

    fn replica_ends(&self, partitions: Vec<TopicIdPartition>) -> BoxFuture<'_, Vec<ReplicaEnd>> {
        let replicas = partitions.into_iter().filter_map(|it| self.table().get(it));
        let replicas: Vec<PartitionHandle> = replicas.collect();
        async move {
            // Each replica's last batch may have to be read from disk.
            let reading = trimaran_runtime::spawn_blocking(move || {
                replicas.iter().map(PartitionHandle::end).collect()
            });
            reading.await.unwrap_or_default()
        }
        .boxed()
    }

    fn fetch<'a>(
        &'a self,
        follower: &'a mut FollowerSession,
        request: IncrementalFetchRequest,
    ) -> BoxFuture<'a, ReplicaFetchResponse> {
        self.follower_fetch(follower, request).boxed()
    }
}

//! [`LocalPartitions`]: the operations that a leader performs on this broker's replicas.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use trimaran_api::replica::{
    AppendResponse, IncrementalFetchRequest, PartitionOffsets, ReadQuery, ReplicaEnd,
    ReplicaFetchResponse, ReplicaSize, RequiredAcks, TimestampQuery,
};
use trimaran_commit_log::SnapshotProducer;
use trimaran_data_plane::partition::{AppendOrder, AppendOrigin, EpochEnd, PartitionError};
use trimaran_data_plane::replicas::{FollowerSession, LogDirContent};
use trimaran_records::RecordBatch;
use trimaran_types::{LeaderEpoch, Offset, TopicIdPartition};

use super::{Records, ReplicaReads};

/// The partition replicas on this broker. Operations that require leadership fail if this broker is
/// not the leader.
pub trait LocalPartitions: ReplicaReads + Send + Sync + std::fmt::Debug + 'static {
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

    /// Returns whether the local replica is the leader, or has failed and stays offline until the
    /// next start.
    fn leads(&self, partition: TopicIdPartition) -> bool;

    /// Returns the log end offset of the local replica.
    fn log_end(&self, partition: TopicIdPartition) -> Option<Offset> {
        let _ = partition;
        None
    }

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

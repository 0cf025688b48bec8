//! [`LocalPartitions`]: the work as the leader does it, on this broker.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use trimaran_api::replica::{
    AppendResponse, FetchQuestion, PartitionOffsets, ReadQuery, ReplicaEnd, ReplicaFetchResponse,
    ReplicaSize, RequiredAcks, TimestampQuery,
};
use trimaran_commit_log::SnapshotProducer;
use trimaran_data_plane::partition::{Author, EpochEnd, PartitionError, Turn};
use trimaran_data_plane::replicas::{FollowerSession, LogDirContent};
use trimaran_records::RecordBatch;
use trimaran_types::{LeaderEpoch, Offset, TopicIdPartition};

use super::{Records, ReplicaReads};

/// The partitions that this broker holds. Each call refuses what this broker does not lead.
pub trait LocalPartitions: ReplicaReads + Send + Sync + std::fmt::Debug + 'static {
    /// Appends batches; answers when they are as safe as `acks` asks, at most after `timeout`.
    ///
    /// A refusal tells by its outcome whether something may have been written.
    fn append(
        &self,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>>;

    /// The same for anybody, by the rules for this author.
    fn append_from(
        &self,
        author: Author,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>>;

    /// Appends a client's batches, and ends the `turn` when nothing that comes later can overtake them.
    fn append_in_turn(
        &self,
        turn: Turn,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>>;

    /// What the log of a partition knows of its producers.
    fn producers(
        &self,
        partition: TopicIdPartition,
    ) -> BoxFuture<'_, Result<Vec<SnapshotProducer>, PartitionError>>;

    /// Reads below the high watermark; waits for data as the query says.
    fn read(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> BoxFuture<'_, Result<Records, PartitionError>>;

    /// The bounds of the log, and the record that is `wanted` by its timestamp, if one is.
    fn offsets(
        &self,
        partition: TopicIdPartition,
        wanted: Option<TimestampQuery>,
    ) -> BoxFuture<'_, Result<PartitionOffsets, PartitionError>>;

    /// The bounds of the log as this broker has them. It may have been deposed without hearing of it.
    fn own_offsets(&self, partition: TopicIdPartition) -> Result<PartitionOffsets, PartitionError>;

    /// Deletes the records before an offset; answers when no in-sync replica keeps them, at most
    /// after `timeout`, with the first offset that is left.
    fn delete_records(
        self: Arc<Self>,
        partition: TopicIdPartition,
        before: Offset,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Offset, PartitionError>>;

    /// The largest leader epoch not above `epoch` in the leader's history, and where it ends.
    fn end_of_epoch(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
    ) -> BoxFuture<'_, Result<EpochEnd, PartitionError>>;

    /// Whether the partition takes appends here, or never will again until the next start.
    fn leads(&self, partition: TopicIdPartition) -> bool;

    /// The log end of the replica that this broker has of a partition.
    fn log_end(&self, partition: TopicIdPartition) -> Option<Offset> {
        let _ = partition;
        None
    }

    /// Completes when reads from the partition's log directory are stalled and the broker has other directories.
    fn directory_stalled(&self, _partition: TopicIdPartition) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    /// The log directories, with the replicas in each.
    fn log_dirs(&self) -> Vec<LogDirContent>;

    /// The replicas here of partitions that are being moved.
    fn moving(&self) -> Vec<ReplicaSize>;

    /// How far the replicas here of these partitions go.
    fn ends(&self, partitions: Vec<TopicIdPartition>) -> BoxFuture<'_, Vec<ReplicaEnd>>;

    /// Answers a follower when there is something to say, or its time is up. Given up midway, it ends the session.
    fn fetch<'a>(
        &'a self,
        follower: &'a mut FollowerSession,
        question: FetchQuestion,
    ) -> BoxFuture<'a, ReplicaFetchResponse>;
}

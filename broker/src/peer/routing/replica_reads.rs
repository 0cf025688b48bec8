//! [`ReplicaReads`]: the operations that a local replica serves whether it leads or follows.

use futures_util::future::{BoxFuture, FutureExt as _};
use trimaran_api::replica::{OffsetAndTimestamp, ReadQuery, TimestampQuery};
use trimaran_commit_log::EpochCache;
use trimaran_data_plane::partition::PartitionError;
use trimaran_data_plane::replicas::{ReplicaState, Replicas};
use trimaran_types::TopicIdPartition;

use super::Records;

/// Reads from this broker's replicas in either role. [`Replicas`] documents the errors.
pub trait ReplicaReads {
    /// Returns the replica's role and its own offsets.
    fn replica_state(&self, partition: TopicIdPartition) -> Result<ReplicaState, PartitionError>;

    /// Returns the offset at which each leader epoch starts in the replica's log.
    fn leader_epochs(&self, partition: TopicIdPartition) -> Result<EpochCache, PartitionError>;

    /// Reads below the replica's high watermark, and waits for records as the query specifies.
    fn read_replica(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> BoxFuture<'_, Result<Records, PartitionError>>;

    /// Searches the replica's whole log by timestamp.
    fn search_replica(
        &self,
        partition: TopicIdPartition,
        query: TimestampQuery,
    ) -> BoxFuture<'_, Result<Option<OffsetAndTimestamp>, PartitionError>>;
}

impl ReplicaReads for Replicas {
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

    fn search_replica(
        &self,
        partition: TopicIdPartition,
        query: TimestampQuery,
    ) -> BoxFuture<'_, Result<Option<OffsetAndTimestamp>, PartitionError>> {
        Self::search_replica(self, partition, query).boxed()
    }
}

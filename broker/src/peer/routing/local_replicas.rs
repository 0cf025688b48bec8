//! Implements [`LocalPartitions`] for this broker's replicas.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _};
use trimaran_api::replica::{
    AppendResponse, IncrementalFetchRequest, PartitionOffsets, ReadQuery, ReplicaEnd,
    ReplicaFetchResponse, ReplicaSize, RequiredAcks, TimestampQuery,
};
use trimaran_commit_log::SnapshotProducer;
use trimaran_data_plane::partition::{
    AppendOrder, AppendOrigin, EpochEnd, PartitionError, PartitionHandle, PartitionRole,
};
use trimaran_data_plane::replicas::{FollowerSession, LogDirContent, Replicas};
use trimaran_records::RecordBatch;
use trimaran_types::{LeaderEpoch, Offset, TopicIdPartition};

use super::{LocalPartitions, Records};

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

    fn leads(&self, partition: TopicIdPartition) -> bool {
        let role = self.table().get(partition).map(|it| it.status().role);
        matches!(role, Some(PartitionRole::Leader | PartitionRole::Failed))
    }

    fn log_end(&self, partition: TopicIdPartition) -> Option<Offset> {
        Some(self.get(partition)?.status().log_end)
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
            let reading = tokio::task::spawn_blocking(move || {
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

//! [`ReplicaReads`] for the in-memory partitions, which have one leader epoch and no followers.

use futures_util::future::{BoxFuture, FutureExt as _};
use trimaran_api::replica::{OffsetAndTimestamp, ReadQuery, TimestampQuery};
use trimaran_commit_log::EpochCache;
use trimaran_data_plane::partition::PartitionError;
use trimaran_data_plane::replicas::ReplicaState;
use trimaran_types::{LeaderEpoch, Offset, TopicIdPartition};

use super::FakePartitions;
use crate::peer::routing::{LocalPartitions as _, Records, ReplicaReads};

impl ReplicaReads for FakePartitions {
    fn replica_state(&self, partition: TopicIdPartition) -> Result<ReplicaState, PartitionError> {
        if !self.leads(partition) {
            return Err(PartitionError::NoReplica { partition });
        }
        Ok(ReplicaState {
            is_leader: true,
            offsets: self.offsets_now(partition, None),
        })
    }

    fn leader_epochs(&self, _: TopicIdPartition) -> Result<EpochCache, PartitionError> {
        let mut epochs = EpochCache::default();
        let assigned = epochs.assign(LeaderEpoch(0), Offset::ZERO);
        assigned.expect("an empty cache accepts any epoch");
        Ok(epochs)
    }

    fn read_replica(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> BoxFuture<'_, Result<Records, PartitionError>> {
        self.read(partition, query)
    }

    fn search_replica(
        &self,
        partition: TopicIdPartition,
        query: TimestampQuery,
    ) -> BoxFuture<'_, Result<Option<OffsetAndTimestamp>, PartitionError>> {
        std::future::ready(Ok(self.offsets_now(partition, Some(query)).found)).boxed()
    }
}

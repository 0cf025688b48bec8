//! Client reads that a follower serves as well as the leader (KIP-392).
//!
//! A follower returns only records below its own high watermark, so they are committed. Its offsets can lag behind
//! the leader's, which is why they need no proof of leadership.

use trimaran_commit_log::EpochCache;
use trimaran_types::replica::{
    Isolation, OffsetAndTimestamp, PartitionOffsets, ReadQuery, TimestampQuery,
};
use trimaran_types::{KafkaError, TopicIdPartition};

use super::Replicas;
use super::timestamp_search::search;
use crate::partition::{PartitionError, PartitionHandle, PartitionRole, Records, not_serving};

/// The role and offsets of a local replica that leads or follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaState {
    /// Whether the replica leads, according to this broker's metadata.
    pub is_leader: bool,
    /// The replica's own offsets and its current leader epoch.
    pub offsets: PartitionOffsets,
}

impl Replicas {
    /// Returns the role and offsets of the local replica, without contacting another node.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` if this broker has no replica or the partition has no leader, and
    /// `KAFKA_STORAGE_ERROR` if the replica has failed.
    pub fn replica_state(
        &self,
        partition: TopicIdPartition,
    ) -> Result<ReplicaState, PartitionError> {
        state_of(&self.local_replica(partition)?)
    }

    /// Returns the leader epochs of the local replica. A leader's own epoch is included before its first record.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` if this broker has no replica.
    pub fn leader_epochs(&self, partition: TopicIdPartition) -> Result<EpochCache, PartitionError> {
        let handle = self.local_replica(partition)?;
        let status = handle.status();
        let mut epochs = handle.reader().epochs();
        if let (Some(epoch), Some(start)) = (status.leader_epoch, status.epoch_start) {
            // `assign` fails only if the log already has a later epoch, whose start is the end of
            // this epoch.
            let _ = epochs.assign(epoch, start);
        }
        Ok(epochs)
    }

    /// Reads committed records from the local replica, whether it leads or follows.
    ///
    /// # Errors
    /// See [`Replicas::read`]. A follower's `OFFSET_OUT_OF_RANGE` describes only its own log.
    pub async fn read_replica(
        &self,
        partition: TopicIdPartition,
        query: &ReadQuery,
    ) -> Result<Records, PartitionError> {
        match self.read(partition, query).await {
            Err(error) if error.kafka_error() == KafkaError::NotLeaderOrFollower => {}
            result => return result,
        }
        let handle = self.local_replica(partition)?;
        let result = handle.read_as(PartitionRole::Follower, query).await;
        if result.as_ref().err().map(PartitionError::kafka_error)
            == Some(KafkaError::KafkaStorageError)
        {
            let high_watermark = handle.status().high_watermark;
            self.verify_corruption(&handle, query.offset, high_watermark)
                .await;
        }
        result
    }

    /// Searches the whole local log by timestamp, including records that are not committed yet.
    ///
    /// # Errors
    /// Those of [`Replicas::replica_state`], and those of the search in [`Replicas::offsets_by_time`].
    pub async fn search_replica(
        &self,
        partition: TopicIdPartition,
        query: TimestampQuery,
    ) -> Result<Option<OffsetAndTimestamp>, PartitionError> {
        let handle = self.local_replica(partition)?;
        let log_end = state_of(&handle)?.offsets.log_end;
        let reader = handle.reader().clone();
        let search = move || search(&reader, query, log_end);
        match self.searches.run(&handle, search).await? {
            Ok(found) => Ok(found),
            Err(error) => Err(self.search_failed(&handle, log_end, error).await),
        }
    }
}

fn state_of(handle: &PartitionHandle) -> Result<ReplicaState, PartitionError> {
    let status = handle.status();
    let error = match (status.role, status.leader_epoch) {
        (PartitionRole::Leader | PartitionRole::Follower, Some(leader_epoch)) => {
            return Ok(ReplicaState {
                is_leader: status.role == PartitionRole::Leader,
                offsets: PartitionOffsets {
                    log_start: status.log_start,
                    high_watermark: status.high_watermark,
                    last_stable: Some(status.end_for(Isolation::ReadCommitted)),
                    log_end: status.log_end,
                    leader_epoch,
                    found: None,
                },
            });
        }
        (PartitionRole::Failed, _) => KafkaError::KafkaStorageError,
        _ => KafkaError::NotLeaderOrFollower,
    };
    Err(not_serving(&handle.topic().to_string(), error))
}

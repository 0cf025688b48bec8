//! The records that delete a topic reversibly, and restore it (ADR 0051).

use serde::{Deserialize, Serialize};
use trimaran_types::{
    LeaderEpoch, MetadataOffset, ProducerEpoch, ProducerId, Timestamp, TopicId, TopicIdPartition,
};

/// A topic was deleted, but its brokers keep its logs until a `RemoveTopic` record follows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SoftDeleteTopic {
    /// The topic.
    pub topic_id: TopicId,
    /// The time of the deletion.
    pub deleted_at: Timestamp,
    /// The end of the metadata log at that time. A broker with a later epoch has restarted since.
    pub offset: MetadataOffset,
    /// When the active controller purges the topic.
    pub expires_at: Timestamp,
}

/// A deleted topic was restored with its partitions and settings. Their elections follow in the
/// same entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoreTopic {
    /// The topic.
    pub topic_id: TopicId,
}

/// A transaction ended while one of its topics was deleted. If the topic is restored, the leader
/// writes the marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeferredMarker {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The partition's leader epoch while it was deleted. The marker applies only to a transaction
    /// that began before.
    pub leader_epoch: LeaderEpoch,
    /// The transaction's producer.
    pub producer_id: ProducerId,
    /// The producer epoch that the marker carries.
    pub producer_epoch: ProducerEpoch,
    /// The epoch of the coordinator that decided the outcome.
    pub coordinator_epoch: i32,
    /// Whether the transaction was committed.
    pub is_commit: bool,
}

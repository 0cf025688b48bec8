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
    /// Whether a later topic of this name has been purged. Replay derives it from `metadata.version`
    /// 11, so it is set only in snapshots, in version 1.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_purged_namesake: bool,
    /// Whether the topic was a read-only copy, which may have open transactions of its source. It needs version 1.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_mirrored: bool,
}

/// A deleted topic was restored with its partitions and settings. Their elections follow in the
/// same entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoreTopic {
    /// The topic.
    pub topic_id: TopicId,
}

/// A marker that the partition's next leader writes before any other record. Its transaction ended
/// while the topic was deleted, or under a leader whose log a recovery has replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeferredMarker {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The partition's leader epoch when the marker was stored. The marker applies only to a
    /// transaction that began in that epoch or an earlier one.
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

/// A client has purged a topic, so the backup must not keep its records either.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PurgeBackup {
    /// The topic, which has left the metadata.
    pub topic_id: TopicId,
}

//! ISR changes, proposed by leaders (Kafka's AlterPartition, KIP-497).

use serde::{Deserialize, Serialize};
use trimaran_types::{
    BrokerEpoch, BrokerId, KafkaError, LeaderEpoch, PartitionEpoch, TopicIdPartition,
};

/// Body of `POST /v1/partitions/alter`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AlterPartitionsRequest {
    /// The leader that proposes the changes.
    pub broker_id: BrokerId,
    /// The epoch of the leader's registration.
    pub broker_epoch: BrokerEpoch,
    /// The changes, each of which is decided independently.
    pub partitions: Vec<PartitionAlteration>,
}

/// A proposed ISR member, with the broker epoch of its latest fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsrMember {
    /// The replica's broker.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration, or `None` if neither the leader nor its predecessors
    /// knew it.
    pub broker_epoch: Option<BrokerEpoch>,
}

/// One partition's new ISR.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PartitionAlteration {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch on which the change is based.
    pub partition_epoch: PartitionEpoch,
    /// The whole new ISR, the leader included.
    pub new_isr: Vec<IsrMember>,
}

/// The result of one change: the committed state, or an error.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PartitionAlterationResult {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The reason why the change was rejected, or `None` if it is committed.
    #[serde(default)]
    pub error: Option<KafkaError>,
    /// The committed leader.
    pub leader: Option<BrokerId>,
    /// The committed leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The committed ISR.
    pub isr: Vec<BrokerId>,
    /// The committed partition epoch.
    pub partition_epoch: PartitionEpoch,
}

/// The response to `POST /v1/partitions/alter`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AlterPartitionsResponse {
    /// One result for each change, in the order of the request.
    pub partitions: Vec<PartitionAlterationResult>,
}

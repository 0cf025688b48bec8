//! Reassignments, which move replicas to other brokers (Kafka's AlterPartitionReassignments,
//! KIP-455).

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, PartitionEpoch, PartitionIndex, TopicIdPartition, TopicName};

/// The body of `POST /v1/reassignments`. Either all reassignments start, or none does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReassignRequest {
    /// The reassignments, at most one for each partition.
    pub reassignments: Vec<Reassignment>,
    /// The brokers that were in service when the reassignments were planned. `None` skips this
    /// check.
    #[serde(default)]
    pub planned_for: Option<Vec<BrokerId>>,
    /// Whether to validate the request without applying it.
    #[serde(default)]
    pub validate_only: bool,
}

/// The target replicas of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reassignment {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The partition's replicas when the reassignment was planned. `None` skips this check.
    #[serde(default)]
    pub from: Option<Vec<BrokerId>>,
    /// The new replicas, with the preferred leader first. `None` cancels the reassignment in
    /// progress.
    pub to: Option<Vec<BrokerId>>,
}

/// The response to `POST /v1/reassignments`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReassignResponse {
    /// The partitions, in the order of the request.
    pub partitions: Vec<ReassignedPartition>,
}

/// A partition whose reassignment started, completed or was cancelled, or that already had the
/// target replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReassignedPartition {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The first partition epoch that reflects the result.
    pub partition_epoch: PartitionEpoch,
}

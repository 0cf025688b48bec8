//! The [`Partition`] record, which holds the complete state of a partition.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, DirectoryId, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId};

use super::{ChangeOrigin, ChangeReason, LeaderRecovery, ReplicaHistory};

/// The state of a new partition, or of an existing partition in a snapshot (Kafka's
/// `PartitionRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Partition {
    /// The id of the partition's topic.
    pub topic_id: TopicId,
    /// The partition index. A topic's partitions are created in order, without gaps.
    pub partition: PartitionIndex,
    /// The brokers that host the partition. The first is the preferred leader.
    pub replicas: Vec<BrokerId>,
    /// The directory of each replica, in the order of `replicas`.
    pub directories: Vec<DirectoryId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// The leader; null when there is none.
    pub leader: Option<BrokerId>,
    /// Incremented for each new leadership.
    pub leader_epoch: LeaderEpoch,
    /// Incremented on every change to the partition.
    pub partition_epoch: PartitionEpoch,
    /// Whether the leader may be missing acknowledged records.
    pub leader_recovery: LeaderRecovery,
    /// Replicas that a running reassignment adds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adding_replicas: Vec<BrokerId>,
    /// Replicas that a running reassignment removes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removing_replicas: Vec<BrokerId>,
    /// Replicas out of the ISR that hold every record below the high watermark (KIP-966).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub eligible_leader_replicas: Vec<BrokerId>,
    /// The last leader, if the partition is currently leaderless. Contains at most one broker.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_known_eligible: Vec<BrokerId>,
    /// The partition's past events. Only version 1 has any.
    #[serde(default, skip_serializing_if = "ReplicaHistory::is_empty")]
    pub history: ReplicaHistory,
    /// Why the partition is in this state.
    pub reason: ChangeReason,
    /// The broker that `reason` refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_broker: Option<BrokerId>,
    /// The origin of the last change. If absent, the origin is the entry that contains this record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<ChangeOrigin>,
}

impl Partition {
    /// Returns the record for a new partition, with all replicas in sync and the first replica as
    /// leader.
    pub fn created(
        topic_id: TopicId,
        partition: PartitionIndex,
        replicas: Vec<BrokerId>,
        directories: Vec<DirectoryId>,
    ) -> Self {
        Self {
            topic_id,
            partition,
            leader: replicas.first().copied(),
            isr: replicas.clone(),
            replicas,
            directories,
            leader_epoch: LeaderEpoch::FIRST,
            partition_epoch: PartitionEpoch::FIRST,
            leader_recovery: LeaderRecovery::Recovered,
            adding_replicas: Vec::new(),
            removing_replicas: Vec::new(),
            eligible_leader_replicas: Vec::new(),
            last_known_eligible: Vec::new(),
            history: ReplicaHistory::default(),
            reason: ChangeReason::Created,
            reason_broker: None,
            origin: None,
        }
    }
}

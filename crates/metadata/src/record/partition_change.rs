//! The [`PartitionChange`] record, which updates part of a partition's state.

use std::ops::Range;

use serde::{Deserialize, Deserializer, Serialize};
use trimaran_types::{BrokerId, DirectoryId, Offset, PartitionIndex, TopicId};

use super::{ChangeReason, LeaderRecovery};

/// A partition's state changed (Kafka's `PartitionChangeRecord`). Absent fields are unchanged.
///
/// The record contains no epochs, because replay derives them. Every change increments the
/// partition epoch. A change that sets `leader`, even to the current leader, also increments the
/// leader epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PartitionChange {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The new ISR.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isr: Option<Vec<BrokerId>>,
    /// The leader for a new leader epoch, or null for no leader. If absent, the leader and its
    /// epoch are unchanged.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "present"
    )]
    pub leader: Option<Option<BrokerId>>,
    /// The new replicas. If set, `directories` must also be set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<Vec<BrokerId>>,
    /// The directory of each replica, in the order of the (new) replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directories: Option<Vec<DirectoryId>>,
    /// Replicas that a running reassignment adds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adding_replicas: Option<Vec<BrokerId>>,
    /// Replicas that a running reassignment removes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removing_replicas: Option<Vec<BrokerId>>,
    /// Whether the leader may be missing acknowledged records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_recovery: Option<LeaderRecovery>,
    /// Replicas out of the ISR that hold every record below the high watermark (KIP-966).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub eligible_leader_replicas: Option<Vec<BrokerId>>,
    /// The last leader, if the partition is currently leaderless. Contains at most one broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_known_eligible: Option<Vec<BrokerId>>,
    /// The offsets that a salvage has lost, in addition to those in the partition's history. From
    /// `metadata.version` 12.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_offsets: Vec<Range<Offset>>,
    /// The reason for the change.
    pub reason: ChangeReason,
    /// The broker that `reason` refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_broker: Option<BrokerId>,
}

impl PartitionChange {
    /// Creates a change that sets only the reason. The caller fills in the changed fields.
    pub const fn new(topic_id: TopicId, partition: PartitionIndex, reason: ChangeReason) -> Self {
        Self {
            topic_id,
            partition,
            isr: None,
            leader: None,
            replicas: None,
            directories: None,
            adding_replicas: None,
            removing_replicas: None,
            leader_recovery: None,
            eligible_leader_replicas: None,
            last_known_eligible: None,
            lost_offsets: Vec::new(),
            reason,
            reason_broker: None,
        }
    }
}

/// Deserialises null as `Some(None)`, meaning "no leader". By default, serde treats null like an
/// absent field.
fn present<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Option<BrokerId>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

//! [`Assignment`]: the role and state that the metadata assigns to a replica.

use std::sync::Arc;

use trimaran_metadata::{ChangeReason, LeaderRecovery, MetadataImage, PartitionState};
use trimaran_replication::{CommittedState, Peer, Peers};
use trimaran_types::BrokerId;

use super::TopicSettings;

/// The role that the metadata assigns to a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AssignedRole {
    /// Lead the partition.
    Leader,
    /// Replicate from the leader.
    Follower {
        /// The leader.
        leader: BrokerId,
    },
    /// Wait, because the partition has no leader.
    Idle,
}

/// One committed state of a partition, as it applies to the local replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// The replica's role.
    pub role: AssignedRole,
    /// The committed partition state.
    pub state: CommittedState,
    /// The brokers that host the partition.
    pub peers: Peers,
    /// The topic's settings.
    pub settings: Arc<TopicSettings>,
    /// Whether the partition is unchanged since its creation, so its replicas may not exist yet.
    pub is_new: bool,
    /// Whether the leader was elected uncleanly and may be missing acknowledged records.
    pub may_lack_records: bool,
}

impl Assignment {
    /// Builds the assignment of the broker `local_id` from a partition's `state` in `image`.
    pub fn from_image(
        image: &MetadataImage,
        state: &PartitionState,
        local_id: BrokerId,
        settings: Arc<TopicSettings>,
    ) -> Self {
        let role = match state.leader {
            Some(leader) if leader == local_id => AssignedRole::Leader,
            Some(leader) => AssignedRole::Follower { leader },
            None => AssignedRole::Idle,
        };
        let peer = |id: &BrokerId| {
            let registration = image.brokers.get(*id)?;
            let (broker_epoch, active) = (registration.broker_epoch, registration.is_active());
            Some((
                *id,
                Peer {
                    broker_epoch,
                    active,
                },
            ))
        };
        Self {
            role,
            state: CommittedState {
                replicas: state.replicas.clone(),
                removing_replicas: state.removing_replicas.clone(),
                isr: state.isr.clone(),
                eligible: state.eligible_leader_replicas.clone(),
                leader_epoch: state.leader_epoch,
                partition_epoch: state.partition_epoch,
            },
            peers: state.replicas.iter().filter_map(peer).collect(),
            settings,
            is_new: state.last_change.reason == ChangeReason::Created,
            may_lack_records: state.leader_recovery == LeaderRecovery::Recovering,
        }
    }
}

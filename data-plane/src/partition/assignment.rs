//! [`Assignment`]: what the metadata wants of a replica.

use std::sync::Arc;

use trimaran_metadata::{ChangeReason, LeaderRecovery, MetadataImage, PartitionState};
use trimaran_replication::{CommittedState, Peer, Peers};
use trimaran_types::BrokerId;

use super::TopicSettings;

/// What a replica is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AssignedRole {
    /// Lead.
    Leader,
    /// Copy this broker.
    Follower {
        /// The leader.
        leader: BrokerId,
    },
    /// Wait: there is no leader.
    Idle,
}

/// A replica's part in one committed state of its partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// What it is to do.
    pub role: AssignedRole,
    /// The state.
    pub state: CommittedState,
    /// The brokers that host the partition.
    pub peers: Peers,
    /// The topic's settings.
    pub settings: Arc<TopicSettings>,
    /// The partition was created, and nothing has changed since: its replicas may still be in the making.
    pub is_new: bool,
    /// The leader was elected though it may lack acknowledged records.
    pub may_lack_records: bool,
}

impl Assignment {
    /// The part of broker `own` in the `state` that `image` shows, of a topic with these `settings`.
    pub fn of(
        image: &MetadataImage,
        state: &PartitionState,
        own: BrokerId,
        settings: Arc<TopicSettings>,
    ) -> Self {
        let role = match state.leader {
            Some(leader) if leader == own => AssignedRole::Leader,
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
                leaving: state.removing_replicas.clone(),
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

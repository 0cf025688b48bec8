//! [`Role`]: the replica's current role and its state machine.

use trimaran_replication::follower::Follower;
use trimaran_replication::leader::{Leader, Suspended};
use trimaran_types::LeaderEpoch;

use super::PartitionRole;

/// The replica's role.
#[derive(Debug)]
pub(super) enum Role {
    /// No leader is known. Pending appends from this replica's last leadership are suspended in
    /// case it is re-elected.
    Idle(Option<Suspended>),
    Leader(Box<Leader>),
    Follower(Box<Follower>),
    /// The replica is out of service until the broker restarts.
    Failed,
}

impl Role {
    pub(super) const IDLE: Self = Self::Idle(None);

    pub(super) const fn kind(&self) -> PartitionRole {
        match self {
            Self::Idle(_) => PartitionRole::Idle,
            Self::Leader(_) => PartitionRole::Leader,
            Self::Follower(_) => PartitionRole::Follower,
            Self::Failed => PartitionRole::Failed,
        }
    }

    /// Returns how far a follower is behind the leader's last reported high watermark.
    pub(super) fn lag(&self) -> u64 {
        let Self::Follower(follower) = self else {
            return 0;
        };
        let lag = follower
            .leader_high_watermark()
            .distance_from(follower.positions().log_end);
        u64::try_from(lag).unwrap_or(0)
    }

    /// Returns the leader epoch in which the replica leads or follows.
    pub(super) fn leader_epoch(&self) -> Option<LeaderEpoch> {
        match self {
            Self::Leader(leader) => Some(leader.leader_epoch()),
            Self::Follower(follower) => Some(follower.leader_epoch()),
            Self::Idle(_) | Self::Failed => None,
        }
    }
}

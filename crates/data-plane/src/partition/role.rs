//! A replica's role: the [`Assignment`] from the metadata, and the [`Replication`] state that results
//! from it.

use std::ops::Range;
use std::sync::Arc;

use trimaran_metadata::record::{DeferredMarker, MirrorCut, RemoteState};
use trimaran_metadata::{
    ChangeReason, LeaderRecovery, MetadataImage, MetadataVersion, PartitionState,
};
use trimaran_replication::follower::{Follower, TruncationEvidence};
use trimaran_replication::leader::{Action, Leader, Suspended};
use trimaran_replication::{CommittedState, ReplicaBroker, ReplicaBrokers};
use trimaran_types::{BrokerId, LeaderEpoch, MonotonicTime, Offset, PartitionEpoch};

use super::broker_shared::Clock;
use super::status::PartitionRole;
use super::topic_settings::TopicSettings;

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
    pub peers: ReplicaBrokers,
    /// The topic's settings.
    pub settings: Arc<TopicSettings>,
    /// Whether the partition is unchanged since its creation, so its replicas may not exist yet.
    pub is_new: bool,
    /// Whether the leader was elected uncleanly and may be missing acknowledged records.
    pub may_lack_records: bool,
    /// Whether another replica keeps committed records that the leader lacks, so that writes are rejected.
    pub lacks_committed_records: bool,
    /// The offsets that the salvage of a replica has lost.
    pub lost_offsets: Vec<Range<Offset>>,
    /// What justifies a follower's truncation of committed records.
    pub evidence: TruncationEvidence,
    /// The replicas that may have committed records which the leader lacks.
    pub uncompared: Vec<BrokerId>,
    /// The transaction markers that the partition missed while its topic was deleted.
    pub deferred_markers: Vec<DeferredMarker>,
    /// The truncation with which the partition became the mirror of another cluster.
    pub cut: Option<MirrorCut>,
    /// The origin of the partition's manifest in the bucket, if it has one.
    pub remote: Option<RemoteState>,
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
                ReplicaBroker {
                    bypass: None,
                    broker_epoch,
                    active,
                },
            ))
        };
        let unclean_epoch = if image.metadata_version() >= MetadataVersion::V11 {
            state.history.unclean_epoch
        } else {
            // Without a history, any election may have been unclean.
            Some(state.leader_epoch)
        };
        Self {
            role,
            evidence: TruncationEvidence {
                unclean_epoch: unclean_epoch.filter(|_| !state.history.exempt.contains(&local_id)),
                is_compacted: settings.log.compacted,
                is_recovering: state.history.is_recovering,
                empty_isr_epoch: state.history.empty_isr_epoch,
            },
            lacks_committed_records: !state.history.holders().is_empty(),
            lost_offsets: state.history.lost_offsets.to_vec(),
            uncompared: state.history.uncompared.clone(),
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
            deferred_markers: Vec::new(),
            cut: None,
            remote: None,
            is_new: state.last_change.reason == ChangeReason::Created,
            may_lack_records: state.leader_recovery == LeaderRecovery::Recovering,
        }
    }
}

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

/// The state machine of the current role, and the state that outlives a role.
#[derive(Debug)]
pub(super) struct Replication {
    role: Role,
    /// The epoch of the newest partition state that was applied.
    partition_epoch: Option<PartitionEpoch>,
    /// The last known high watermark, used while the replica is neither leader nor follower.
    last_high_watermark: Offset,
}

impl Replication {
    /// Creates the state of a replica that waits for its first assignment.
    pub(super) const fn new(high_watermark: Offset) -> Self {
        Self {
            role: Role::IDLE,
            partition_epoch: None,
            last_high_watermark: high_watermark,
        }
    }

    pub(super) const fn role(&self) -> &Role {
        &self.role
    }

    pub(super) const fn role_mut(&mut self) -> &mut Role {
        &mut self.role
    }

    /// Starts a role. The previous one must have been ended with [`Self::take_role`].
    pub(super) fn set_role(&mut self, role: Role) {
        self.role = role;
    }

    /// Makes the replica idle and returns its previous role, whose high watermark is preserved.
    pub(super) fn take_role(&mut self) -> Role {
        self.last_high_watermark = self.high_watermark();
        std::mem::replace(&mut self.role, Role::IDLE)
    }

    /// Returns the high watermark of the current role, or else of the last one.
    pub(super) fn high_watermark(&self) -> Offset {
        match &self.role {
            Role::Leader(leader) => leader.high_watermark(),
            Role::Follower(follower) => follower.high_watermark(),
            Role::Idle(_) | Role::Failed => self.last_high_watermark,
        }
    }

    /// Returns whether a newer partition state than that of `epoch` was already applied.
    pub(super) fn is_stale(&self, epoch: PartitionEpoch) -> bool {
        Some(epoch) < self.partition_epoch
    }

    pub(super) fn on_state_applied(&mut self, epoch: PartitionEpoch) {
        self.partition_epoch = self.partition_epoch.max(Some(epoch));
    }

    pub(super) fn on_log_start_raised(&mut self, log_start: Offset) {
        match &mut self.role {
            Role::Leader(leader) => leader.on_log_start_raised(log_start),
            Role::Follower(follower) => follower.on_log_start_raised(log_start),
            Role::Idle(_) | Role::Failed => {
                self.last_high_watermark = self.last_high_watermark.max(log_start);
            }
        }
    }

    pub(super) fn on_flush(&mut self, now: MonotonicTime, flushed_end: Offset) -> Vec<Action> {
        let mut actions = Vec::new();
        match &mut self.role {
            Role::Leader(leader) => leader.on_flush(now, flushed_end, &mut actions),
            Role::Follower(follower) => follower.on_flush(flushed_end),
            Role::Idle(_) | Role::Failed => {}
        }
        actions
    }

    /// Returns when [`Self::tick`] must next be called.
    pub(super) fn next_deadline(&self, clock: &Clock) -> Option<MonotonicTime> {
        match &self.role {
            Role::Leader(leader) => leader.next_deadline(clock.now()),
            Role::Idle(Some(suspended)) => suspended.next_deadline(),
            _ => None,
        }
    }

    pub(super) fn tick(&mut self, now: MonotonicTime) -> Vec<Action> {
        let mut actions = Vec::new();
        match &mut self.role {
            Role::Leader(leader) => leader.tick(now, &mut actions),
            Role::Idle(Some(suspended)) => suspended.tick(now, &mut actions),
            Role::Idle(None) | Role::Follower(_) | Role::Failed => {}
        }
        actions
    }
}

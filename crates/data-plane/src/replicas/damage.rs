//! [`Damage`]: the state of a corrupt replica, and the rules for reporting and recreating it.

use trimaran_metadata::PartitionState;
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::{BrokerId, DirectoryId, LeaderEpoch, TopicPartition};

use super::startup_scan::{is_relied_on, is_spare};

/// When the corruption was detected, and whether the replica has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DamageStage {
    /// The log could not be opened, so the replica has not served since start-up.
    AtOpening,
    /// The replica was in service, and its owner is stopping.
    Stopping,
    /// The owner has stopped after serving up to this leader epoch. The leader of that epoch may
    /// still rely on the position that the replica reported.
    Stopped(LeaderEpoch),
}

/// A damaged replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Damage {
    /// The topic name and partition index.
    pub(super) name: TopicPartition,
    pub(super) cause: DamageCause,
    pub(super) stage: DamageStage,
}

impl Damage {
    /// Creates the state for a log that could not be opened.
    pub(super) const fn at_opening(name: TopicPartition, cause: DamageCause) -> Self {
        let stage = DamageStage::AtOpening;
        Self { name, cause, stage }
    }

    /// Returns the last leader epoch in which the replica may have served since start-up.
    pub(super) const fn served_up_to(&self) -> Option<LeaderEpoch> {
        match self.stage {
            DamageStage::Stopped(epoch) => Some(epoch),
            DamageStage::AtOpening | DamageStage::Stopping => None,
        }
    }

    /// Returns whether an empty log may replace the replica. The partition must not depend on the
    /// replica, and no leader may attribute the replica's old position to the new log. A new leader
    /// epoch ensures the latter, as does a new broker epoch in which the replica has not fetched
    /// (KIP-903).
    pub(super) fn may_recreate(&self, state: &PartitionState, local_id: BrokerId) -> bool {
        self.is_position_fenced(state) && is_spare(state, local_id)
    }

    /// Returns whether the controllers must be notified, because they still rely on the replica or
    /// its leader must discard its position.
    pub(super) fn must_be_reported(&self, state: &PartitionState, local_id: BrokerId) -> bool {
        if !state.replicas.contains(&local_id) || self.stage == DamageStage::Stopping {
            return false;
        }
        let may_be_elected =
            state.isr.contains(&local_id) || state.eligible_leader_replicas.contains(&local_id);
        let is_recorded = is_marked_lost(state, local_id) && !may_be_elected;
        match self.stage {
            DamageStage::AtOpening => is_relied_on(state, local_id) && !is_recorded,
            // Without a leader no position needs discarding, because the next leader starts afresh.
            _ => !is_recorded || (!self.is_position_fenced(state) && state.leader.is_some()),
        }
    }

    /// Returns whether no leader relies on the replica's old position.
    fn is_position_fenced(&self, state: &PartitionState) -> bool {
        match self.stage {
            DamageStage::AtOpening => true,
            DamageStage::Stopping => false,
            DamageStage::Stopped(epoch) => state.leader_epoch > epoch,
        }
    }

    /// Describes the cause and the next step, for operators.
    pub(super) fn reason(&self, state: Option<&PartitionState>, local_id: BrokerId) -> String {
        let cause = self.cause.description();
        let remedy = match state {
            Some(state)
                if self.must_be_reported(state, local_id)
                    || self.stage == DamageStage::Stopping =>
            {
                "it is being reported to the controllers"
            }
            Some(state) if self.may_recreate(state, local_id) => {
                "it is waiting to be replicated again; if this persists, delete the directories \
                 ending in -damaged that you no longer need"
            }
            Some(_) => {
                "no other replica is known to have all of its records, so it is kept as it is; \
                 start the other brokers of this partition, or restore its directory from a \
                 backup and restart this broker"
            }
            None => "its partition is not in the metadata",
        };
        format!("{}: {cause}; {remedy}", self.name)
    }
}

/// Returns whether the metadata marks this broker's replica as lost.
pub(super) fn is_marked_lost(state: &PartitionState, local_id: BrokerId) -> bool {
    state.directory_of(local_id) == Some(DirectoryId::LOST)
}

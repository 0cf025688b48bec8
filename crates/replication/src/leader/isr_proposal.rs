//! Proposes changes to the ISR.

use trimaran_types::{BrokerEpoch, BrokerId, LeaderEpoch, MonotonicTime, PartitionEpoch};

use super::isr_state::IsrState;
use super::progress::FollowerProgress;
use super::{Action, Leader};

/// A member of a proposed ISR.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProposedMember {
    /// The replica's broker.
    pub broker: BrokerId,
    /// The broker epoch that the leader has seen, or `None` for a member of the committed ISR that
    /// has not fetched in this leader epoch.
    pub broker_epoch: Option<BrokerEpoch>,
}

/// What a proposal changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IsrChange {
    /// Adds a replica that has caught up.
    Expand(BrokerId),
    /// Removes replicas that have lagged for too long.
    Shrink(Vec<BrokerId>),
    /// Keeps the ISR but bumps the partition epoch, to fence an earlier expansion that got no
    /// response.
    BumpEpoch {
        /// The replica that the earlier expansion would have added.
        excluded: BrokerId,
    },
    /// Keeps the ISR and lets the controllers complete the reassignment.
    CompleteReassignment,
}

/// An ISR change that the leader requests (KIP-497).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IsrProposal {
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the change is based on. It also identifies the proposal.
    pub partition_epoch: PartitionEpoch,
    /// The whole new ISR, the leader included.
    pub members: Vec<ProposedMember>,
    /// How the proposal differs from the committed ISR.
    pub change: IsrChange,
}

impl Leader {
    /// Proposes to add `replica` if it has reached both the high watermark and the start of this
    /// epoch, and its broker is eligible (KIP-497).
    ///
    /// Its log start offset must also have reached the leader's. Otherwise it would undo an
    /// acknowledged deletion of records if it became the leader.
    pub(super) fn propose_expansion(
        &mut self,
        now: MonotonicTime,
        replica: BrokerId,
        actions: &mut Vec<Action>,
    ) {
        if !self.may_propose(now) || self.committed.isr.contains(&replica) {
            return;
        }
        let Some(follower) = self.followers.get(&replica) else {
            return;
        };
        let required_offset = self.high_watermark.max(self.epoch_start);
        let reached = follower.effective_end(self.settings.durability) >= Some(required_offset);
        let has_log_start = follower.log_start() >= Some(self.positions.log_start);
        let may_join =
            self.is_isr_eligible(replica, follower) && self.removing_replicas_have_fetched();
        if reached && has_log_start && may_join && !self.is_excluded(now, replica) {
            let mut members = self.committed.isr.clone();
            members.push(replica);
            self.propose(&members, IsrChange::Expand(replica), actions);
        }
    }

    /// Proposes to complete a reassignment once all target replicas are in sync. The controllers
    /// remove an in-sync replica only after a proposal from the leader.
    pub(super) fn propose_reassignment_completion(&mut self, actions: &mut Vec<Action>) {
        let state = &self.committed;
        let is_in_sync_or_removing =
            |id| state.isr.contains(id) || state.removing_replicas.contains(id);
        let is_complete = !state.removing_replicas.is_empty()
            && state.replicas.iter().all(is_in_sync_or_removing);
        if is_complete
            && self.isr_state == IsrState::Committed
            && self.removing_replicas_have_fetched()
        {
            let members = state.isr.clone();
            self.propose(&members, IsrChange::CompleteReassignment, actions);
        }
    }

    /// Returns whether all ISR members that a reassignment removes have fetched in this epoch, and
    /// so know the leader. This matters because any proposal may complete the reassignment.
    fn removing_replicas_have_fetched(&self) -> bool {
        let mut leaving = self.committed.removing_replicas.iter();
        leaving.all(|id| {
            let follower = self.followers.get(id);
            !self.committed.isr.contains(id) || follower.is_none_or(FollowerProgress::has_fetched)
        })
    }

    /// Proposes to remove the followers that are not caught up, or else the stragglers.
    pub(super) fn propose_shrink(&mut self, now: MonotonicTime, actions: &mut Vec<Action>) {
        if !self.may_propose(now) {
            return;
        }
        let lags = |id: &BrokerId| {
            self.followers.get(id).is_some_and(|follower| {
                !follower.is_caught_up(now, &self.settings, self.positions.log_end)
            })
        };
        // Stragglers leave separately, because they may be needed once the others have left.
        let has_lagging = self.committed.isr.iter().any(lags);
        let leaves = |id: &BrokerId| {
            if has_lagging {
                lags(id)
            } else {
                self.is_excluded(now, *id) && now >= self.earliest_removal()
            }
        };
        let (leaving, staying): (Vec<_>, Vec<_>) =
            self.committed.isr.iter().copied().partition(leaves);
        if !leaving.is_empty() {
            self.propose(&staying, IsrChange::Shrink(leaving), actions);
        }
    }

    fn may_propose(&self, now: MonotonicTime) -> bool {
        self.isr_state == IsrState::Committed && now >= self.proposals_resume_at
    }

    pub(super) fn propose(
        &mut self,
        members: &[BrokerId],
        change: IsrChange,
        actions: &mut Vec<Action>,
    ) {
        let epoch_of = |broker: BrokerId| {
            if broker == self.local_id {
                return self.peers.get(&broker).map(|peer| peer.broker_epoch);
            }
            self.followers
                .get(&broker)
                .and_then(|follower| follower.broker_epoch())
        };
        let members = members
            .iter()
            .map(|broker| ProposedMember {
                broker: *broker,
                broker_epoch: epoch_of(*broker),
            })
            .collect();
        let proposal = IsrProposal {
            leader_epoch: self.committed.leader_epoch,
            partition_epoch: self.committed.partition_epoch,
            members,
            change,
        };
        self.isr_state = IsrState::Pending {
            proposal: proposal.clone(),
            has_unresolved_attempt: false,
        };
        actions.push(Action::ProposeIsr(proposal));
    }
}

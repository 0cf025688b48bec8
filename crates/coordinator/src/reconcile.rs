//! [`CurrentAssignment`] and [`next_assignment`]: how a member converges on its target assignment.
//!
//! The unit of an assignment is a partition in a consumer group, and a task in a streams group. Moving
//! one takes two heartbeats: the old owner reports that it has released it, and then the new owner
//! receives it. A member only waits for members that hold its units.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::TopicIdPartition;

use crate::{GroupError, MemberEpoch, MemberId};

/// Maximum heartbeat interval of a member that is still reconciling. It is short because released
/// units stay idle until their new owner's next heartbeat.
pub(crate) const UNSETTLED_INTERVAL_MS: u32 = 500;

/// A member's progress towards its target assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberState {
    /// The member holds the full assignment of its epoch.
    Stable,
    /// The member must release units, and keeps its epoch until it has done so.
    Releasing,
    /// The member is at the target epoch, but other members still hold some of its units.
    Waiting,
}

/// For each unit of a member, the member epoch at which it was assigned.
pub(crate) type AssignmentEpochs<Unit = TopicIdPartition> = BTreeMap<Unit, MemberEpoch>;

/// The units that a member holds, and its epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CurrentAssignment<Unit = TopicIdPartition> {
    pub(crate) epoch: MemberEpoch,
    /// Also accepted in heartbeats, in case the member missed the reply with the newer epoch.
    pub(crate) previous_epoch: MemberEpoch,
    pub(crate) state: MemberState,
    /// The units that the member may process.
    pub(crate) assigned: BTreeSet<Unit>,
    /// The units that the member must release and may still be processing.
    pub(crate) releasing: BTreeSet<Unit>,
    /// The assignment epoch of each unit in `assigned` and `releasing`. Records from older
    /// releases leave it empty.
    pub(crate) assignment_epochs: AssignmentEpochs<Unit>,
}

impl<Unit: Ord> CurrentAssignment<Unit> {
    /// Returns the empty assignment of a joining member.
    pub(crate) const fn joining() -> Self {
        Self {
            epoch: MemberEpoch::JOIN,
            previous_epoch: MemberEpoch::JOIN,
            state: MemberState::Stable,
            assigned: BTreeSet::new(),
            releasing: BTreeSet::new(),
            assignment_epochs: BTreeMap::new(),
        }
    }

    /// Returns the assignment of a static member that has left temporarily. It holds no units, so a
    /// reassignment need not wait for it. Until then its units stay reserved in its target.
    pub(crate) fn left_temporarily(&self) -> Self {
        Self {
            epoch: MemberEpoch::LEFT_TEMPORARILY,
            previous_epoch: self.epoch,
            ..Self::joining()
        }
    }

    /// Returns whether the member may be processing the unit.
    pub(crate) fn holds(&self, unit: &Unit) -> bool {
        self.assigned.contains(unit) || self.releasing.contains(unit)
    }

    /// Returns the epoch since which the member has continuously held the unit (KIP-1251), or `None`
    /// if it does not hold it. Falls back to the current epoch, the safe choice, if no epoch was
    /// recorded.
    pub(crate) fn assignment_epoch(&self, unit: &Unit) -> Option<MemberEpoch> {
        let recorded = self.assignment_epochs.get(unit).copied();
        self.holds(unit).then(|| recorded.unwrap_or(self.epoch))
    }

    /// Returns whether the member has fully converged on the target of `target_epoch`.
    pub(crate) fn is_settled(&self, target_epoch: i32) -> bool {
        self.state == MemberState::Stable && self.epoch.0 == target_epoch
    }

    /// Returns the member's epoch if it has units to release.
    pub(crate) fn releasing_epoch(&self) -> Option<MemberEpoch> {
        (self.state == MemberState::Releasing).then_some(self.epoch)
    }

    /// Checks the epoch of a heartbeat. The previous epoch is accepted from a member that missed the
    /// last reply, provided that it owns only units assigned to it.
    pub(crate) fn check_heartbeat_epoch(
        &self,
        member: &MemberId,
        sent: MemberEpoch,
        owned: Option<&[Unit]>,
    ) -> Result<(), GroupError> {
        let is_assigned = |unit: &Unit| self.assigned.contains(unit);
        let missed_reply = || {
            sent == self.previous_epoch && owned.is_some_and(|owned| owned.iter().all(is_assigned))
        };
        if sent == self.epoch || missed_reply() {
            return Ok(());
        }
        Err(GroupError::FencedMemberEpoch {
            member: member.clone(),
            sent,
            current: self.epoch,
        })
    }
}

/// A member's target assignment, and the group epoch for which it was computed.
#[derive(Debug)]
pub(crate) struct Target<'a, Unit> {
    pub(crate) epoch: i32,
    pub(crate) units: &'a BTreeSet<Unit>,
}

/// Returns the member's assignment after a heartbeat that reports `owned`, where `None` means
/// unchanged.
///
/// `held_by_other` returns whether the member must wait for another one before it receives a unit.
pub(crate) fn next_assignment<Unit: Clone + Ord>(
    current: &CurrentAssignment<Unit>,
    target: &Target<'_, Unit>,
    owned: Option<&[Unit]>,
    held_by_other: impl Fn(&Unit) -> bool,
) -> CurrentAssignment<Unit> {
    match current.state {
        MemberState::Stable if current.epoch.0 == target.epoch => current.clone(),
        MemberState::Releasing if still_owns(&current.releasing, owned) => current.clone(),
        MemberState::Stable | MemberState::Releasing | MemberState::Waiting => {
            move_towards_target(current, target, owned, held_by_other)
        }
    }
}

/// Revokes the units that are not in the target. Once the member has released them, it moves to the
/// target's epoch and receives the new units that no other member holds.
fn move_towards_target<Unit: Clone + Ord>(
    current: &CurrentAssignment<Unit>,
    target: &Target<'_, Unit>,
    owned: Option<&[Unit]>,
    held_by_other: impl Fn(&Unit) -> bool,
) -> CurrentAssignment<Unit> {
    let assigned = current.assigned.iter().cloned();
    let (kept, revoked): (BTreeSet<Unit>, BTreeSet<Unit>) =
        assigned.partition(|unit| target.units.contains(unit));
    let mut next = CurrentAssignment {
        epoch: current.epoch,
        previous_epoch: current.epoch,
        assigned: kept,
        ..CurrentAssignment::joining()
    };
    if still_owns(&revoked, owned) {
        next.state = MemberState::Releasing;
        next.releasing = revoked;
    } else {
        next.epoch = MemberEpoch(target.epoch);
        for unit in target.units {
            if !next.assigned.contains(unit) && held_by_other(unit) {
                next.state = MemberState::Waiting;
            } else {
                next.assigned.insert(unit.clone());
            }
        }
    }
    for unit in next.assigned.iter().chain(&next.releasing) {
        // A unit that was released and is now assigned again counts as new.
        let is_kept = current.assigned.contains(unit);
        let since = current.assignment_epoch(unit).filter(|_| is_kept);
        next.assignment_epochs
            .insert(unit.clone(), since.unwrap_or(next.epoch));
    }
    next
}

/// Revokes the partitions of topics that the member has unsubscribed from. It applies to a member that is
/// still releasing other partitions, whose assignment [`next_assignment`] leaves unchanged.
pub(crate) fn revoke_unsubscribed(
    current: &mut CurrentAssignment,
    is_subscribed: impl Fn(&TopicIdPartition) -> bool,
) {
    if current.state == MemberState::Releasing {
        let assigned = current.assigned.iter().copied();
        let (kept, revoked): (BTreeSet<_>, BTreeSet<_>) = assigned.partition(is_subscribed);
        current.assigned = kept;
        current.releasing.extend(revoked);
    }
}

/// Returns whether a member that reports `owned` may still be processing one of `units`.
fn still_owns<Unit: Ord>(units: &BTreeSet<Unit>, owned: Option<&[Unit]>) -> bool {
    match owned {
        None => !units.is_empty(),
        Some(owned) => owned.iter().any(|unit| units.contains(unit)),
    }
}

//! [`next_assignment`]: one reconciliation step of a member towards its target assignment.
//!
//! Moving a partition takes two heartbeats: the old owner reports that it has released it, and then
//! the new owner receives it. A member only waits for members that hold its partitions.

use trimaran_types::TopicIdPartition;

use super::member::{CurrentAssignment, MemberState};
use crate::MemberEpoch;
use crate::records::Partitions;

/// A member's target assignment, and the group epoch for which it was computed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) epoch: i32,
    pub(super) partitions: &'a Partitions,
}

/// Returns the member's assignment after a heartbeat that reports `owned`, where `None` means
/// unchanged.
///
/// `held_by_other` returns whether another member may be consuming a partition.
pub(super) fn next_assignment(
    current: &CurrentAssignment,
    target: Target<'_>,
    owned: Option<&[TopicIdPartition]>,
    held_by_other: impl Fn(&TopicIdPartition) -> bool,
) -> CurrentAssignment {
    match current.state {
        MemberState::Stable if current.epoch.0 == target.epoch => current.clone(),
        MemberState::Releasing if still_owns(&current.releasing, owned) => current.clone(),
        MemberState::Stable | MemberState::Releasing | MemberState::Waiting => {
            move_towards_target(current, target, owned, held_by_other)
        }
    }
}

/// Revokes the partitions that are not in the target. Once the member has released them, it moves to the
/// target's epoch and receives the new partitions that no other member holds.
fn move_towards_target(
    current: &CurrentAssignment,
    target: Target<'_>,
    owned: Option<&[TopicIdPartition]>,
    held_by_other: impl Fn(&TopicIdPartition) -> bool,
) -> CurrentAssignment {
    let (kept, revoked): (Partitions, Partitions) = current
        .assigned
        .iter()
        .partition(|partition| target.partitions.contains(partition));
    let mut next_assignment = CurrentAssignment {
        epoch: current.epoch,
        previous_epoch: current.epoch,
        assigned: kept,
        ..CurrentAssignment::joining()
    };
    if still_owns(&revoked, owned) {
        next_assignment.state = MemberState::Releasing;
        next_assignment.releasing = revoked;
    } else {
        next_assignment.epoch = MemberEpoch(target.epoch);
        for partition in target.partitions {
            if !next_assignment.assigned.contains(partition) && held_by_other(partition) {
                next_assignment.state = MemberState::Waiting;
            } else {
                next_assignment.assigned.insert(*partition);
            }
        }
    }
    for partition in next_assignment
        .assigned
        .iter()
        .chain(&next_assignment.releasing)
    {
        // A partition that was released and is now assigned again counts as new.
        let is_kept = current.assigned.contains(partition);
        let since = current.assignment_epoch(partition).filter(|_| is_kept);
        next_assignment
            .assignment_epochs
            .insert(*partition, since.unwrap_or(next_assignment.epoch));
    }
    next_assignment
}

/// Revokes the partitions of topics that the member has unsubscribed from. It applies to a member that is
/// still releasing other partitions, whose assignment [`next_assignment`] leaves unchanged.
pub(super) fn revoke_unsubscribed(
    current: &mut CurrentAssignment,
    is_subscribed: impl Fn(&TopicIdPartition) -> bool,
) {
    if current.state == MemberState::Releasing {
        let (kept, revoked): (Partitions, Partitions) =
            current.assigned.iter().partition(|it| is_subscribed(it));
        current.assigned = kept;
        current.releasing.extend(revoked);
    }
}

/// Returns whether a member that reports `owned` may still be consuming one of `partitions`.
fn still_owns(partitions: &Partitions, owned: Option<&[TopicIdPartition]>) -> bool {
    match owned {
        None => !partitions.is_empty(),
        Some(owned) => owned.iter().any(|partition| partitions.contains(partition)),
    }
}

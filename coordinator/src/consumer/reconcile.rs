//! [`next`]: one step of a member towards what it is to read.
//!
//! A partition changes hands in two heartbeats: the one holder reports that it no longer has it, then
//! the other gets it. No member waits for those that have nothing to do with its partitions.

use trimaran_types::TopicIdPartition;

use super::member::{Current, MemberState};
use crate::MemberEpoch;
use crate::records::Partitions;

/// What a member is to read, and since which epoch of the group.
#[derive(Debug, Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) epoch: i32,
    pub(super) partitions: &'a Partitions,
}

/// Where the member stands after a heartbeat that reports `owned`; `None` is "as before".
///
/// `held` tells whether another member may be reading a partition.
pub(super) fn next(
    current: &Current,
    target: Target<'_>,
    owned: Option<&[TopicIdPartition]>,
    held: impl Fn(&TopicIdPartition) -> bool,
) -> Current {
    match current.state {
        MemberState::Stable if current.epoch.0 == target.epoch => current.clone(),
        MemberState::Releasing if still_owns(&current.releasing, owned) => current.clone(),
        MemberState::Stable | MemberState::Releasing | MemberState::Waiting => {
            step(current, target, owned, held)
        }
    }
}

/// Revokes what the target takes away. Only when that is released does the member move to the target's epoch
/// and receive those of its new partitions that are free.
fn step(
    current: &Current,
    target: Target<'_>,
    owned: Option<&[TopicIdPartition]>,
    held: impl Fn(&TopicIdPartition) -> bool,
) -> Current {
    let (kept, revoked): (Partitions, Partitions) = current
        .assigned
        .iter()
        .partition(|partition| target.partitions.contains(partition));
    let mut next = Current {
        epoch: current.epoch,
        previous_epoch: current.epoch,
        assigned: kept,
        ..Current::joining()
    };
    if still_owns(&revoked, owned) {
        next.state = MemberState::Releasing;
        next.releasing = revoked;
    } else {
        next.epoch = MemberEpoch(target.epoch);
        for partition in target.partitions {
            if !next.assigned.contains(partition) && held(partition) {
                next.state = MemberState::Waiting;
            } else {
                next.assigned.insert(*partition);
            }
        }
    }
    for partition in next.assigned.iter().chain(&next.releasing) {
        // A partition that was released and is now assigned again counts as new.
        let is_kept = current.assigned.contains(partition);
        let since = current.assignment_epoch(partition).filter(|_| is_kept);
        next.assignment_epochs
            .insert(*partition, since.unwrap_or(next.epoch));
    }
    next
}

/// Revokes the partitions of topics that the member has unsubscribed from. It applies to a member that is
/// still releasing other partitions, whose assignment [`next`] leaves unchanged.
pub(super) fn revoke_unsubscribed(
    current: &mut Current,
    is_subscribed: impl Fn(&TopicIdPartition) -> bool,
) {
    if current.state == MemberState::Releasing {
        let (kept, revoked): (Partitions, Partitions) =
            current.assigned.iter().partition(|it| is_subscribed(it));
        current.assigned = kept;
        current.releasing.extend(revoked);
    }
}

/// Whether a member that reports `owned` may still be reading one of `partitions`.
fn still_owns(partitions: &Partitions, owned: Option<&[TopicIdPartition]>) -> bool {
    match owned {
        None => !partitions.is_empty(),
        Some(owned) => owned.iter().any(|partition| partitions.contains(partition)),
    }
}

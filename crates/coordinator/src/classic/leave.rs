//! [`remove`]: members of a classic group leave or time out.

use super::group::Phase;
use super::operation::GroupOperation;
use super::rebalance::{complete_if_all_joined, rebalance};
use crate::MemberId;
use crate::timers::Timer;

/// Removes members, and ids that were issued but not used yet. The remaining members have to rejoin.
pub(crate) fn remove(step: &mut GroupOperation<'_, '_>, members: &[MemberId]) {
    let mut removed_any = false;
    for id in members {
        step.timers
            .clear(&Timer::Session(step.id.clone(), id.clone()));
        step.group.pending_members.remove(id);
        if let Some(mut member) = step.group.members.remove(id) {
            removed_any = true;
            let error = step.unknown_member(id);
            step.fail_pending_requests(&mut member, &error);
        }
    }
    match step.group.phase {
        Phase::Joining { .. } => complete_if_all_joined(step),
        Phase::Syncing | Phase::Stable if removed_any => rebalance(step),
        Phase::Empty | Phase::Syncing | Phase::Stable => {}
    }
}

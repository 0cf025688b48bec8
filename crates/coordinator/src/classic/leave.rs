//! [`remove`]: members of a classic group leave or time out.

use super::group::RebalancePhase;
use super::operation::ClassicOperation;
use super::rebalance::{complete_if_all_joined, rebalance};
use crate::MemberId;
use crate::timers::Timer;

/// Removes members, and ids that were issued but not used yet. The remaining members have to rejoin.
pub(crate) fn remove(step: &mut ClassicOperation<'_, '_>, members: &[MemberId]) {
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
        RebalancePhase::Joining { .. } => complete_if_all_joined(step),
        RebalancePhase::Syncing | RebalancePhase::Stable if removed_any => rebalance(step),
        RebalancePhase::Empty | RebalancePhase::Syncing | RebalancePhase::Stable => {}
    }
}

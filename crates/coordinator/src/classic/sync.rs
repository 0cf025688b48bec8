//! [`sync`]: SyncGroup handling for classic groups.

use super::group::RebalancePhase;
use super::messages::{ClassicResponse, ClassicSync};
use super::operation::ClassicOperation;
use crate::GroupError;
use crate::timers::Timer;

/// Handles a SyncGroup request. Unless it is rejected, the response is sent once the leader has
/// submitted the assignment.
pub(crate) fn sync(
    step: &mut ClassicOperation<'_, '_>,
    request: &ClassicSync,
) -> Result<(), GroupError> {
    let id = &request.sender.member;
    step.check_sender(&request.sender)?;
    let differs = |requested: &Option<String>, actual: Option<&String>| {
        requested
            .as_ref()
            .is_some_and(|requested| Some(requested) != actual)
    };
    if differs(&request.protocol_type, Some(&step.group.protocol_type))
        || differs(&request.protocol, step.group.protocol.as_ref())
    {
        return Err(GroupError::NoCommonProtocol {
            group: step.id.clone(),
        });
    }
    match step.group.phase {
        RebalancePhase::Empty => return Err(step.unknown_member(id)),
        RebalancePhase::Joining { .. } => return Err(step.rebalance_in_progress()),
        RebalancePhase::Syncing | RebalancePhase::Stable => {}
    }
    let error = step.rebalance_in_progress();
    let previous_waiter = step.group.members.get_mut(id).and_then(|member| {
        member.synced = true;
        member.pending_sync.replace(request.waiter)
    });
    if let Some(previous_waiter) = previous_waiter {
        step.respond(previous_waiter, Err(error));
    }
    if step.group.phase == RebalancePhase::Syncing && step.group.leader.as_ref() == Some(id) {
        // A member that the leader omits must not keep the assignment of an earlier generation.
        step.group.clear_assignments();
        for (member, assignment) in &request.assignments {
            if let Some(member) = step.group.members.get_mut(member) {
                member.assignment.clone_from(assignment);
            }
        }
        step.group.phase = RebalancePhase::Stable;
        step.persist();
    }
    if step.group.phase == RebalancePhase::Stable {
        complete_pending_syncs(step);
    } else {
        step.renew_session(id);
    }
    Ok(())
}

fn complete_pending_syncs(step: &mut ClassicOperation<'_, '_>) {
    for id in step.group.members.keys().cloned().collect::<Vec<_>>() {
        let waiter = step
            .group
            .members
            .get_mut(&id)
            .and_then(|member| member.pending_sync.take());
        if let Some((waiter, member)) = waiter.zip(step.group.members.get(&id)) {
            let synced = step.group.sync_response(member);
            step.respond(waiter, Ok(ClassicResponse::Sync(synced)));
            step.renew_session(&id);
        }
    }
    if step.group.members.values().all(|member| member.synced) {
        step.timers.clear(&Timer::SyncPhase(step.id.clone()));
    }
}

//! [`sync`]: a member asks what it is to read; the leader brings the answer for all.

use super::group::Phase;
use super::messages::{ClassicAnswer, ClassicSync};
use super::step::Step;
use crate::GroupError;
use crate::timers::Timer;

/// Takes a sync. When it is not refused, its answer comes once the leader has handed in its own.
pub(crate) fn sync(step: &mut Step<'_, '_>, request: &ClassicSync) -> Result<(), GroupError> {
    let id = &request.sender.member;
    step.check_sender(&request.sender)?;
    let differs = |told: &Option<String>, known: Option<&String>| {
        told.as_ref().is_some_and(|told| Some(told) != known)
    };
    if differs(&request.protocol_type, Some(&step.group.protocol_type))
        || differs(&request.protocol, step.group.protocol.as_ref())
    {
        return Err(GroupError::NoCommonProtocol {
            group: step.id.clone(),
        });
    }
    match step.group.phase {
        Phase::Empty => return Err(step.unknown_member(id)),
        Phase::Joining { .. } => return Err(step.rebalancing()),
        Phase::Syncing | Phase::Stable => {}
    }
    let error = step.rebalancing();
    let before = step.group.members.get_mut(id).and_then(|member| {
        member.synced = true;
        member.syncing.replace(request.waiter)
    });
    if let Some(before) = before {
        step.answer(before, Err(error));
    }
    if step.group.phase == Phase::Syncing && step.group.leader.as_ref() == Some(id) {
        // A member that the leader omits must not keep the assignment of an earlier generation.
        step.group.clear_assignments();
        for (member, assignment) in &request.assignments {
            if let Some(member) = step.group.members.get_mut(member) {
                member.assignment.clone_from(assignment);
            }
        }
        step.group.phase = Phase::Stable;
        step.remember();
    }
    if step.group.phase == Phase::Stable {
        answer_all(step);
    } else {
        step.begin_session(id);
    }
    Ok(())
}

fn answer_all(step: &mut Step<'_, '_>) {
    for id in step.group.members.keys().cloned().collect::<Vec<_>>() {
        let waiter = step
            .group
            .members
            .get_mut(&id)
            .and_then(|member| member.syncing.take());
        if let Some((waiter, member)) = waiter.zip(step.group.members.get(&id)) {
            let synced = step.group.synced(member);
            step.answer(waiter, Ok(ClassicAnswer::Synced(synced)));
            step.begin_session(&id);
        }
    }
    if step.group.members.values().all(|member| member.synced) {
        step.timers.clear(&Timer::Syncs(step.id.clone()));
    }
}

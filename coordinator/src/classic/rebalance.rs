//! From one generation to the next.

use super::group::Phase;
use super::leave::remove;
use super::messages::ClassicAnswer;
use super::step::Step;
use crate::MemberId;
use crate::timers::Timer;

/// Makes everybody join again. A group without a generation waits a little for more members.
pub(super) fn rebalance(step: &mut Step<'_, '_>) {
    let error = step.rebalancing();
    for id in step.group.members.keys().cloned().collect::<Vec<_>>() {
        let syncing = step
            .group
            .members
            .get_mut(&id)
            .and_then(|member| member.syncing.take());
        if let Some(waiter) = syncing {
            step.answer(waiter, Err(error.clone()));
            step.begin_session(&id);
        }
    }
    if step.group.phase == Phase::Syncing {
        // The assignments are two generations old by now.
        step.group.clear_assignments();
    }
    let is_new = step.group.phase == Phase::Empty;
    let delay = if is_new {
        step.settings.classic_join_delay_ms
    } else {
        0
    };
    let give_up_at = step.now.plus_ms(step.group.rebalance_timeout_ms());
    let open_until = step.now.plus_ms(delay).min(give_up_at);
    step.group.phase = Phase::Joining {
        open_until,
        give_up_at,
    };
    step.timers.clear(&Timer::Syncs(step.id.clone()));
    let next = if is_new { open_until } else { give_up_at };
    step.timers.set(Timer::Joins(step.id.clone()), next);
    complete_if_all_joined(step);
}

/// A group that takes over from the coordinator what it reads: everybody joins again. Until that is done
/// the log knows no members, so that after a crash nobody goes on with half of the partitions.
pub(crate) fn begin_anew(step: &mut Step<'_, '_>) {
    let members = std::mem::take(&mut step.group.members);
    step.remember();
    step.group.members = members;
    rebalance(step);
}

/// Begins the generation if nobody is missing.
pub(super) fn complete_if_all_joined(step: &mut Step<'_, '_>) {
    let Phase::Joining { open_until, .. } = step.group.phase else {
        return;
    };
    let all = step.group.expected.is_empty()
        && step
            .group
            .members
            .values()
            .all(|member| member.joining.is_some());
    if all && step.now >= open_until {
        begin_generation(step);
    }
}

/// The time for joining, or for more members of a new group, is up.
pub(crate) fn joins_are_due(step: &mut Step<'_, '_>) {
    let Phase::Joining { give_up_at, .. } = step.group.phase else {
        return;
    };
    if step.now >= give_up_at {
        begin_generation(step);
        return;
    }
    step.timers.set(Timer::Joins(step.id.clone()), give_up_at);
    complete_if_all_joined(step);
}

/// Whoever has joined is in. Static members are in as long as their sessions last.
fn begin_generation(step: &mut Step<'_, '_>) {
    let absent: Vec<MemberId> = step
        .group
        .members
        .iter()
        .filter(|(_, member)| member.joining.is_none() && member.instance.is_none())
        .map(|(id, _)| id.clone())
        .collect();
    for id in absent {
        step.timers
            .clear(&Timer::Session(step.id.clone(), id.clone()));
        step.group.members.remove(&id);
    }
    let joined: Vec<MemberId> = step
        .group
        .members
        .iter()
        .filter(|(_, member)| member.joining.is_some())
        .map(|(id, _)| id.clone())
        .collect();
    let timeout = step.now.plus_ms(step.group.rebalance_timeout_ms());
    let Some(first) = joined.first() else {
        if step.group.members.is_empty() {
            become_empty(step);
        } else {
            // Nobody is there to lead; the static members come back, or their sessions end.
            step.group.phase = Phase::Joining {
                open_until: step.now,
                give_up_at: timeout,
            };
            step.timers.set(Timer::Joins(step.id.clone()), timeout);
        }
        return;
    };
    if !step
        .group
        .leader
        .as_ref()
        .is_some_and(|leader| joined.contains(leader))
    {
        step.group.leader = Some(first.clone());
    }
    step.group.generation = step.group.generation.saturating_add(1);
    step.changes.rebalanced();
    step.group.protocol = step.group.elect_protocol();
    step.group.phase = Phase::Syncing;
    step.timers.clear(&Timer::Joins(step.id.clone()));
    step.timers.set(Timer::Syncs(step.id.clone()), timeout);
    for member in step.group.members.values_mut() {
        member.synced = member.joining.is_none();
    }
    for id in &joined {
        let answer = step.group.joined(id, true);
        let waiter = step
            .group
            .members
            .get_mut(id)
            .and_then(|member| member.joining.take());
        if let Some(waiter) = waiter {
            step.answer(waiter, Ok(ClassicAnswer::Joined(answer)));
        }
        step.begin_session(id);
    }
}

fn become_empty(step: &mut Step<'_, '_>) {
    step.group.generation = step.group.generation.saturating_add(1);
    step.changes.rebalanced();
    step.group.phase = Phase::Empty;
    step.group.protocol = None;
    step.group.leader = None;
    step.timers.clear(&Timer::Joins(step.id.clone()));
    step.remember();
}

/// The time for asking for an assignment is up: whoever has not is gone.
pub(crate) fn syncs_are_due(step: &mut Step<'_, '_>) {
    let silent: Vec<MemberId> = step
        .group
        .members
        .iter()
        .filter(|(_, member)| !member.synced)
        .map(|(id, _)| id.clone())
        .collect();
    if matches!(step.group.phase, Phase::Syncing | Phase::Stable) && !silent.is_empty() {
        remove(step, &silent);
    }
}

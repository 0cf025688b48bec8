//! The rebalance of a classic group, which leads from one generation to the next.

use super::group::RebalancePhase;
use super::leave::remove;
use super::messages::ClassicResponse;
use super::operation::ClassicOperation;
use crate::MemberId;
use crate::timers::Timer;

/// Starts a rebalance, which makes all members rejoin. An empty group first waits for the initial
/// rebalance delay.
pub(super) fn rebalance(step: &mut ClassicOperation<'_, '_>) {
    let error = step.rebalance_in_progress();
    for id in step.group.members.keys().cloned().collect::<Vec<_>>() {
        let syncing = step
            .group
            .members
            .get_mut(&id)
            .and_then(|member| member.pending_sync.take());
        if let Some(waiter) = syncing {
            step.respond(waiter, Err(error.clone()));
            step.renew_session(&id);
        }
    }
    if step.group.phase == RebalancePhase::Syncing {
        // The leader has sent no assignments for this generation, so the stored ones will be two
        // generations old when the next one starts.
        step.group.clear_assignments();
    }
    let is_new = step.group.phase == RebalancePhase::Empty;
    let delay = if is_new {
        step.settings.classic_join_delay_ms
    } else {
        0
    };
    let give_up_at = step.now.plus_ms(step.group.rebalance_timeout_ms());
    let open_until = step.now.plus_ms(delay).min(give_up_at);
    step.group.phase = RebalancePhase::Joining {
        open_until,
        deadline: give_up_at,
    };
    step.timers.clear(&Timer::SyncPhase(step.id.clone()));
    let first_deadline = if is_new { open_until } else { give_up_at };
    step.timers
        .set(Timer::JoinPhase(step.id.clone()), first_deadline);
    complete_if_all_joined(step);
}

/// Starts a rebalance of a group that was just converted from a consumer group. The group is
/// persisted without members until the rebalance completes, so that after a crash no member
/// continues with a partial assignment.
pub(crate) fn rebalance_after_downgrade(step: &mut ClassicOperation<'_, '_>) {
    let members = std::mem::take(&mut step.group.members);
    step.persist();
    step.group.members = members;
    rebalance(step);
}

/// Starts the next generation if all members have joined.
pub(super) fn complete_if_all_joined(step: &mut ClassicOperation<'_, '_>) {
    let RebalancePhase::Joining { open_until, .. } = step.group.phase else {
        return;
    };
    let all_joined = step.group.pending_members.is_empty()
        && step
            .group
            .members
            .values()
            .all(|member| member.pending_join.is_some());
    if all_joined && step.now >= open_until {
        begin_generation(step);
    }
}

/// Handles the expiry of the rebalance timeout or of the initial rebalance delay.
pub(crate) fn on_join_timeout(step: &mut ClassicOperation<'_, '_>) {
    let RebalancePhase::Joining {
        deadline: give_up_at,
        ..
    } = step.group.phase
    else {
        return;
    };
    if step.now >= give_up_at {
        begin_generation(step);
        return;
    }
    step.timers
        .set(Timer::JoinPhase(step.id.clone()), give_up_at);
    complete_if_all_joined(step);
}

/// Starts a generation with the members that have joined. Static members that have not joined
/// remain until their sessions expire.
fn begin_generation(step: &mut ClassicOperation<'_, '_>) {
    let absent: Vec<MemberId> = step
        .group
        .members
        .iter()
        .filter(|(_, member)| member.pending_join.is_none() && member.instance.is_none())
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
        .filter(|(_, member)| member.pending_join.is_some())
        .map(|(id, _)| id.clone())
        .collect();
    let timeout = step.now.plus_ms(step.group.rebalance_timeout_ms());
    let Some(first) = joined.first() else {
        if step.group.members.is_empty() {
            become_empty(step);
        } else {
            // No joined member can lead. Wait until the static members rejoin or their sessions
            // expire.
            step.group.phase = RebalancePhase::Joining {
                open_until: step.now,
                deadline: timeout,
            };
            step.timers.set(Timer::JoinPhase(step.id.clone()), timeout);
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
    step.changes.count_rebalance();
    step.group.protocol = step.group.elect_protocol();
    step.group.phase = RebalancePhase::Syncing;
    step.timers.clear(&Timer::JoinPhase(step.id.clone()));
    step.timers.set(Timer::SyncPhase(step.id.clone()), timeout);
    for member in step.group.members.values_mut() {
        member.synced = member.pending_join.is_none();
    }
    for id in &joined {
        let response = step.group.join_response(id, true);
        let waiter = step
            .group
            .members
            .get_mut(id)
            .and_then(|member| member.pending_join.take());
        if let Some(waiter) = waiter {
            step.respond(waiter, Ok(ClassicResponse::Join(response)));
        }
        step.renew_session(id);
    }
}

fn become_empty(step: &mut ClassicOperation<'_, '_>) {
    step.group.generation = step.group.generation.saturating_add(1);
    step.changes.count_rebalance();
    step.group.phase = RebalancePhase::Empty;
    step.group.protocol = None;
    step.group.leader = None;
    step.timers.clear(&Timer::JoinPhase(step.id.clone()));
    step.persist();
}

/// Removes the members that have not sent SyncGroup in time.
pub(crate) fn on_sync_timeout(step: &mut ClassicOperation<'_, '_>) {
    let unsynced: Vec<MemberId> = step
        .group
        .members
        .iter()
        .filter(|(_, member)| !member.synced)
        .map(|(id, _)| id.clone())
        .collect();
    if matches!(
        step.group.phase,
        RebalancePhase::Syncing | RebalancePhase::Stable
    ) && !unsynced.is_empty()
    {
        remove(step, &unsynced);
    }
}

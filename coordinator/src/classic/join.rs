//! [`join`]: a member joins, or joins again.

use super::group::{ClassicMember, Phase};
use super::messages::{ClassicAnswer, ClassicJoin};
use super::rebalance::{complete_if_all_joined, rebalance};
use super::step::Step;
use crate::records::MemberSubscription;
use crate::timers::Timer;
use crate::{CoordinatorSettings, GroupError, InstanceId, MemberId};

/// Takes a join. When it is not refused, its answer comes once a generation has begun.
pub(crate) fn join(step: &mut Step<'_, '_>, request: &ClassicJoin) -> Result<(), GroupError> {
    let holder = request
        .instance
        .as_ref()
        .and_then(|it| step.group.holder(it))
        .cloned();
    if !step
        .group
        .supports(&request.protocol_type, &request.protocols)
    {
        return Err(GroupError::NoCommonProtocol {
            group: step.id.clone(),
        });
    }
    match (&request.member, &request.instance) {
        (Some(member), instance) => join_as(step, request, member, instance.as_ref()),
        (None, Some(instance)) => match holder {
            Some(holder) => take_over(step, request, instance, &holder),
            None => admit(step, request, &request.fresh_member),
        },
        (None, None) if request.must_know_its_id => {
            check_room(step, &request.fresh_member)?;
            let member = request.fresh_member.clone();
            let timer = Timer::Session(step.id.clone(), member.clone());
            step.timers
                .set(timer, step.now.plus_ms(request.session_timeout_ms.into()));
            step.group.expected.insert(member.clone());
            Err(GroupError::MemberIdRequired { member })
        }
        (None, None) => admit(step, request, &request.fresh_member),
    }
}

/// Whether a member may ask for such a session.
pub(crate) fn check_timeout(
    settings: &CoordinatorSettings,
    request: &ClassicJoin,
) -> Result<(), GroupError> {
    let (min, max) = (
        settings.classic_session_timeout_min_ms,
        settings.classic_session_timeout_max_ms,
    );
    if (min..=max).contains(&request.session_timeout_ms) {
        return Ok(());
    }
    Err(GroupError::InvalidSessionTimeout {
        sent: request.session_timeout_ms,
        min,
        max,
    })
}

fn check_room(step: &Step<'_, '_>, member: &MemberId) -> Result<(), GroupError> {
    let limit = step.settings.group_size_max;
    let taken = step.group.members.len() + step.group.expected.len();
    if taken < limit || step.group.expected.contains(member) {
        return Ok(());
    }
    Err(GroupError::GroupFull {
        group: step.id.clone(),
        limit,
    })
}

/// A member that has an id.
fn join_as(
    step: &mut Step<'_, '_>,
    request: &ClassicJoin,
    member: &MemberId,
    instance: Option<&InstanceId>,
) -> Result<(), GroupError> {
    if instance.is_none() && step.group.expected.contains(member) {
        admit(step, request, member)?;
        return Ok(());
    }
    step.check_instance(member, instance)?;
    let Some(known) = step.group.members.get(member) else {
        return Err(step.unknown_member(member));
    };
    let wants_the_same = known.protocols == request.protocols;
    let is_leader = step.group.leader.as_ref() == Some(member);
    match step.group.phase {
        // It may have missed the answer to its last join.
        Phase::Syncing if wants_the_same => answer_now(step, request, member, true),
        Phase::Stable if wants_the_same && !is_leader => answer_now(step, request, member, false),
        _ => wait_for_the_others(step, request, member),
    }
    Ok(())
}

fn answer_now(
    step: &mut Step<'_, '_>,
    request: &ClassicJoin,
    member: &MemberId,
    with_members: bool,
) {
    let joined = step.group.joined(member, with_members);
    step.answer(request.waiter, Ok(ClassicAnswer::Joined(joined)));
    step.begin_session(member);
}

/// A new member.
fn admit(
    step: &mut Step<'_, '_>,
    request: &ClassicJoin,
    member: &MemberId,
) -> Result<(), GroupError> {
    check_room(step, member)?;
    step.group.expected.remove(member);
    if step.group.members.is_empty() {
        step.group.protocol_type.clone_from(&request.protocol_type);
        step.group.leader = Some(member.clone());
    }
    wait_for_the_others(step, request, member);
    Ok(())
}

/// The member waits for the next generation, which begins once all have joined.
fn wait_for_the_others(step: &mut Step<'_, '_>, request: &ClassicJoin, member: &MemberId) {
    let is_new = !step.group.members.contains_key(member);
    let error = step.rebalancing();
    let (mut instance, mut assignment) = (request.instance.clone(), Vec::new());
    if let Some(mut before) = step.group.members.remove(member) {
        step.refuse_waiting(&mut before, &error);
        (instance, assignment) = (before.instance, before.assignment);
    }
    let joining = ClassicMember {
        instance,
        client: request.client.clone(),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        protocols: request.protocols.clone(),
        assignment,
        joining: Some(request.waiter),
        syncing: None,
        synced: false,
    };
    step.group.members.insert(member.clone(), joining);
    step.begin_session(member);
    if let Phase::Joining {
        open_until,
        give_up_at,
    } = &mut step.group.phase
    {
        // While a new group is open, each new member keeps it open for a little longer.
        if is_new && *open_until > step.now {
            let later = step.now.plus_ms(step.settings.classic_join_delay_ms);
            *open_until = later.min(*give_up_at);
            step.timers.set(Timer::Joins(step.id.clone()), *open_until);
        }
        complete_if_all_joined(step);
    } else {
        rebalance(step);
    }
}

/// Whether a restarted member needs no new assignment. Only a consumer's topics count: the other fields of its
/// subscription change with every restart, and the metadata of other protocols is opaque.
fn want_the_same(before: &[u8], now: &[u8]) -> bool {
    let topics = |metadata: &[u8]| MemberSubscription::read(metadata).map(|it| it.topics);
    topics(before) == topics(now)
}

/// The next run of a static member takes the place of the last one. If it wants the same, nobody else
/// has to join again.
fn take_over(
    step: &mut Step<'_, '_>,
    request: &ClassicJoin,
    instance: &InstanceId,
    holder: &MemberId,
) -> Result<(), GroupError> {
    let member = &request.fresh_member;
    let Some(mut before) = step.group.members.remove(holder) else {
        return Err(step.unknown_member(holder));
    };
    let fenced = GroupError::FencedInstance {
        group: step.id.clone(),
        instance: instance.clone(),
        holder: member.clone(),
    };
    step.refuse_waiting(&mut before, &fenced);
    step.timers
        .clear(&Timer::Session(step.id.clone(), holder.clone()));
    let wish_before = step.group.wish(&before);
    before.protocols.clone_from(&request.protocols);
    let wants_the_same = want_the_same(&wish_before, &step.group.wish(&before));
    let was_leader = step.group.leader.as_ref() == Some(holder);
    step.group.members.insert(member.clone(), before);
    if was_leader {
        step.group.leader = Some(member.clone());
    }
    let keeps_protocol = step.group.elect_protocol() == step.group.protocol;
    if step.group.phase != Phase::Stable || !wants_the_same || !keeps_protocol {
        wait_for_the_others(step, request, member);
        return Ok(());
    }
    if let Some(known) = step.group.members.get_mut(member) {
        known.client = request.client.clone();
        known.session_timeout_ms = request.session_timeout_ms;
        known.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    step.remember();
    let mut joined = step.group.joined(member, request.may_skip_assignment);
    joined.skips_assignment = was_leader && request.may_skip_assignment;
    if was_leader && !request.may_skip_assignment {
        // Told that it leads, it would compute an assignment that nobody waits for.
        joined.leader = holder.clone();
    }
    step.answer(request.waiter, Ok(ClassicAnswer::Joined(joined)));
    step.begin_session(member);
    Ok(())
}

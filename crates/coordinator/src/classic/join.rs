//! [`join`]: JoinGroup handling for classic groups.

use super::group::{ClassicMember, RebalancePhase};
use super::messages::{ClassicJoin, ClassicResponse};
use super::operation::ClassicOperation;
use super::rebalance::{complete_if_all_joined, rebalance};
use crate::records::MemberSubscription;
use crate::timers::Timer;
use crate::{CoordinatorSettings, GroupError, InstanceId, MemberId};

/// Handles a JoinGroup request. Unless it is rejected, the response is sent once a generation has
/// started.
pub(crate) fn join(
    step: &mut ClassicOperation<'_, '_>,
    request: &ClassicJoin,
) -> Result<(), GroupError> {
    let holder = request
        .instance
        .as_ref()
        .and_then(|it| step.group.static_member(it))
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
        (Some(member), instance) => join_with_member_id(step, request, member, instance.as_ref()),
        (None, Some(instance)) => match holder {
            Some(holder) => replace_static_member(step, request, instance, &holder),
            None => add_member(step, request, &request.generated_member_id),
        },
        (None, None) if request.requires_member_id => {
            check_group_size(step, &request.generated_member_id)?;
            let member = request.generated_member_id.clone();
            let timer = Timer::Session(step.id.clone(), member.clone());
            step.timers
                .set(timer, step.now.plus_ms(request.session_timeout_ms.into()));
            step.group.pending_members.insert(member.clone());
            Err(GroupError::MemberIdRequired { member })
        }
        (None, None) => add_member(step, request, &request.generated_member_id),
    }
}

/// Checks that the requested session timeout is within the configured range.
pub(crate) fn check_session_timeout(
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

fn check_group_size(step: &ClassicOperation<'_, '_>, member: &MemberId) -> Result<(), GroupError> {
    let limit = step.settings.group_size_max;
    let size = step.group.members.len() + step.group.pending_members.len();
    if size < limit || step.group.pending_members.contains(member) {
        return Ok(());
    }
    Err(GroupError::GroupFull {
        group: step.id.clone(),
        limit,
    })
}

/// Handles a join that carries a member id.
fn join_with_member_id(
    step: &mut ClassicOperation<'_, '_>,
    request: &ClassicJoin,
    member: &MemberId,
    instance: Option<&InstanceId>,
) -> Result<(), GroupError> {
    if instance.is_none() && step.group.pending_members.contains(member) {
        add_member(step, request, member)?;
        return Ok(());
    }
    step.check_instance(member, instance)?;
    let Some(existing) = step.group.members.get(member) else {
        return Err(step.unknown_member(member));
    };
    let subscription_unchanged = existing.protocols == request.protocols;
    let is_leader = step.group.leader.as_ref() == Some(member);
    match step.group.phase {
        // The member may have missed the response to its previous join.
        RebalancePhase::Syncing if subscription_unchanged => {
            respond_immediately(step, request, member, true)
        }
        RebalancePhase::Stable if subscription_unchanged && !is_leader => {
            respond_immediately(step, request, member, false)
        }
        _ => await_next_generation(step, request, member),
    }
    Ok(())
}

fn respond_immediately(
    step: &mut ClassicOperation<'_, '_>,
    request: &ClassicJoin,
    member: &MemberId,
    with_members: bool,
) {
    let joined = step.group.join_response(member, with_members);
    step.respond(request.waiter, Ok(ClassicResponse::Join(joined)));
    step.renew_session(member);
}

/// Adds a new member, if the group is not full.
fn add_member(
    step: &mut ClassicOperation<'_, '_>,
    request: &ClassicJoin,
    member: &MemberId,
) -> Result<(), GroupError> {
    check_group_size(step, member)?;
    step.group.pending_members.remove(member);
    if step.group.members.is_empty() {
        step.group.protocol_type.clone_from(&request.protocol_type);
        step.group.leader = Some(member.clone());
    }
    await_next_generation(step, request, member);
    Ok(())
}

/// Holds the member's join until the next generation, which starts once all members have joined.
fn await_next_generation(
    step: &mut ClassicOperation<'_, '_>,
    request: &ClassicJoin,
    member: &MemberId,
) {
    let is_new = !step.group.members.contains_key(member);
    let error = step.rebalance_in_progress();
    let (mut instance, mut assignment) = (request.instance.clone(), Vec::new());
    if let Some(mut previous) = step.group.members.remove(member) {
        step.fail_pending_requests(&mut previous, &error);
        (instance, assignment) = (previous.instance, previous.assignment);
    }
    let joining = ClassicMember {
        instance,
        client: request.client.clone(),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        protocols: request.protocols.clone(),
        assignment,
        pending_join: Some(request.waiter),
        pending_sync: None,
        synced: false,
    };
    step.group.members.insert(member.clone(), joining);
    step.renew_session(member);
    if let RebalancePhase::Joining {
        open_until,
        deadline: give_up_at,
    } = &mut step.group.phase
    {
        // During the initial rebalance delay, each new member extends the delay.
        if is_new && *open_until > step.now {
            let extended = step.now.plus_ms(step.settings.classic_join_delay_ms);
            *open_until = extended.min(*give_up_at);
            step.timers
                .set(Timer::JoinPhase(step.id.clone()), *open_until);
        }
        complete_if_all_joined(step);
    } else {
        rebalance(step);
    }
}

/// Whether a restarted member needs no new assignment. Only a consumer's topics count: the other fields of its
/// subscription change with every restart, and the metadata of other protocols is opaque.
fn same_topics(previous: &[u8], current: &[u8]) -> bool {
    let topics = |metadata: &[u8]| MemberSubscription::parse(metadata).map(|it| it.topics);
    topics(previous) == topics(current)
}

/// Replaces a static member with its restarted instance. No rebalance is needed if its subscription
/// is unchanged.
fn replace_static_member(
    step: &mut ClassicOperation<'_, '_>,
    request: &ClassicJoin,
    instance: &InstanceId,
    holder: &MemberId,
) -> Result<(), GroupError> {
    let member = &request.generated_member_id;
    let Some(mut previous) = step.group.members.remove(holder) else {
        return Err(step.unknown_member(holder));
    };
    let fenced = GroupError::FencedInstance {
        group: step.id.clone(),
        instance: instance.clone(),
        holder: member.clone(),
    };
    step.fail_pending_requests(&mut previous, &fenced);
    step.timers
        .clear(&Timer::Session(step.id.clone(), holder.clone()));
    let previous_metadata = step.group.selected_metadata(&previous);
    previous.protocols.clone_from(&request.protocols);
    let subscription_unchanged =
        same_topics(&previous_metadata, &step.group.selected_metadata(&previous));
    let was_leader = step.group.leader.as_ref() == Some(holder);
    step.group.members.insert(member.clone(), previous);
    if was_leader {
        step.group.leader = Some(member.clone());
    }
    let keeps_protocol = step.group.elect_protocol() == step.group.protocol;
    if step.group.phase != RebalancePhase::Stable || !subscription_unchanged || !keeps_protocol {
        await_next_generation(step, request, member);
        return Ok(());
    }
    if let Some(existing) = step.group.members.get_mut(member) {
        existing.client = request.client.clone();
        existing.session_timeout_ms = request.session_timeout_ms;
        existing.rebalance_timeout_ms = request.rebalance_timeout_ms;
    }
    step.persist();
    let mut joined = step
        .group
        .join_response(member, request.may_skip_assignment);
    joined.skips_assignment = was_leader && request.may_skip_assignment;
    if was_leader && !request.may_skip_assignment {
        // If the member learnt that it is the leader, it would compute an assignment that the
        // stable group would ignore.
        joined.leader = holder.clone();
    }
    step.respond(request.waiter, Ok(ClassicResponse::Join(joined)));
    step.renew_session(member);
    Ok(())
}

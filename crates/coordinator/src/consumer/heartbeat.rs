//! [`heartbeat`]: ConsumerGroupHeartbeat handling, for joins, session renewal and reconciliation.

use trimaran_types::TopicIdPartition;

use super::messages::{Heartbeat, HeartbeatReply};
use super::target::{AssignmentTiming, assign_partitions, preferred_assignor, reassign};
use super::{ConsumerGroup, MemberMetadata};
use crate::groups::Changes;
use crate::reconcile::{self, CurrentAssignment, Target, UNSETTLED_INTERVAL_MS};
use crate::records::{Partitions, Payload};
use crate::{Context, CoordinatorSettings, GroupError, InstanceId, MemberEpoch, MemberId};

/// How the sender of a heartbeat is admitted to the group.
enum Admission {
    /// An existing member, which holds its persisted assignment.
    Existing,
    /// A member that joins or rejoins without partitions.
    Joining,
    /// A restarted static member, which replaces this temporarily departed member.
    Replacing(MemberId),
}

/// Handles a heartbeat. For a classic member, `classic` lists its supported protocols. A rejected
/// heartbeat leaves the state unchanged.
pub(crate) fn heartbeat(
    changes: &mut Changes<'_>,
    context: Context<'_>,
    settings: &CoordinatorSettings,
    request: &Heartbeat,
    classic: Option<&[(String, Vec<u8>)]>,
    timing: AssignmentTiming,
) -> Result<HeartbeatReply, GroupError> {
    let admission = admit(changes, settings, request)?;
    let group = changes.consumer(&request.group);
    let update = MemberUpdate::from_heartbeat(group, request, &admission, classic)?;
    let id = &request.group;
    let is_new_member = matches!(admission, Admission::Joining)
        && group.is_none_or(|group| !group.members.contains_key(&request.member));
    if changes
        .group(id)
        .is_some_and(|group| group.classic.is_some())
    {
        changes.write(id, Payload::Classic(None));
    }
    let subscription_changed = update.subscription_changed;
    let assignor = |changes: &Changes<'_>| changes.consumer(id).map(preferred_assignor);
    // Finding the preferred assignor visits every member, so do it only if this member's metadata changes.
    let assignor_before = update.metadata.as_ref().map(|_| assignor(changes));
    update.write(changes, request);
    let has_new_assignor = assignor_before.is_some_and(|previous| previous != assignor(changes));
    let group = changes.consumer(id);
    let target_is_stale = group.is_some_and(ConsumerGroup::has_stale_target);
    // The target of an existing member may hold partitions of a topic that it has just unsubscribed from.
    if has_new_assignor || (subscription_changed && !is_new_member) {
        assign_partitions(changes, context, id);
    } else if is_new_member || target_is_stale {
        reassign(changes, context, id, timing);
    }
    let reply = reconcile_member(
        changes,
        context,
        settings,
        request,
        &admission,
        subscription_changed,
    );
    Ok(reply)
}

/// Moves the member one step towards its target assignment.
fn reconcile_member(
    changes: &mut Changes<'_>,
    context: Context<'_>,
    settings: &CoordinatorSettings,
    request: &Heartbeat,
    admission: &Admission,
    has_new_subscription: bool,
) -> HeartbeatReply {
    let Heartbeat {
        group: id, member, ..
    } = request;
    let empty_group = ConsumerGroup::default();
    let group = changes.consumer(id).unwrap_or(&empty_group);
    let previous = group.current.get(member).cloned();
    let start = match (admission, &previous) {
        (Admission::Existing | Admission::Joining, Some(current)) => current.clone(),
        _ => CurrentAssignment::joining(),
    };
    let target = Target {
        epoch: group.target_epoch(),
        units: group.target(member),
    };
    // A joining member implicitly owns no partitions.
    let owned = match admission {
        Admission::Existing => request.owned.as_deref(),
        Admission::Joining | Admission::Replacing(_) => Some(&[][..]),
    };
    let held_by_other = |partition: &TopicIdPartition| group.is_held_by_another(partition, member);
    let mut current = reconcile::next_assignment(&start, &target, owned, held_by_other);
    if has_new_subscription && let Some(metadata) = group.members.get(member) {
        reconcile::revoke_unsubscribed(&mut current, |partition| {
            let topic = context.image.topics.get(partition.topic_id);
            topic.is_some_and(|topic| metadata.subscription.includes(&topic.name))
        });
    }
    let settled = current.is_settled(target.epoch) && !group.has_stale_target();
    let interval_ms = settings
        .consumer_timing(context.image, id.as_str())
        .heartbeat_interval_ms;
    let reply = HeartbeatReply {
        epoch: current.epoch,
        heartbeat_interval_ms: if settled {
            interval_ms
        } else {
            interval_ms.min(UNSETTLED_INTERVAL_MS)
        },
        assignment: current.assigned.iter().copied().collect(),
        assignment_changed: !matches!(admission, Admission::Existing)
            || start.assigned != current.assigned,
        settled,
    };
    if previous.as_ref() != Some(&current) {
        changes.write(id, Payload::Current(member.clone(), Some(current)));
    }
    reply
}

fn admit(
    changes: &Changes<'_>,
    settings: &CoordinatorSettings,
    request: &Heartbeat,
) -> Result<Admission, GroupError> {
    let Heartbeat {
        group: id,
        member,
        epoch,
        ..
    } = request;
    if *epoch < MemberEpoch::JOIN {
        return Err(GroupError::InvalidMemberEpoch { sent: *epoch });
    }
    let has_classic_members = changes
        .group(id)
        .and_then(|group| group.classic.as_ref())
        .is_some_and(|classic| !classic.members.is_empty());
    if has_classic_members {
        return Err(GroupError::ProtocolMismatch {
            group: id.clone(),
            existing: "classic",
        });
    }
    if *epoch != MemberEpoch::JOIN {
        let unknown = || GroupError::UnknownGroup { group: id.clone() };
        let group = changes.consumer(id).ok_or_else(unknown)?;
        let current = existing_assignment(group, request, request.instance.as_ref())?;
        current.check_heartbeat_epoch(member, *epoch, request.owned.as_deref())?;
        return Ok(Admission::Existing);
    }
    let owned = request.owned.as_ref().map_or(0, Vec::len);
    if owned > 0 {
        return Err(GroupError::JoinWithPartitions { owned });
    }
    let empty_group = ConsumerGroup::default();
    let group = changes.consumer(id).unwrap_or(&empty_group);
    if let Some(instance) = &request.instance {
        match group.static_member(instance) {
            Some(holder) if holder != member => {
                return replace_static_member(group, request, instance, holder);
            }
            _ => {}
        }
    }
    let limit = settings.group_size_max;
    if !group.members.contains_key(member) && group.members.len() >= limit {
        return Err(GroupError::GroupFull {
            group: id.clone(),
            limit,
        });
    }
    Ok(Admission::Joining)
}

fn replace_static_member(
    group: &ConsumerGroup,
    request: &Heartbeat,
    instance: &InstanceId,
    holder: &MemberId,
) -> Result<Admission, GroupError> {
    let current = group.current.get(holder);
    let has_left = current.is_some_and(|current| current.epoch == MemberEpoch::LEFT_TEMPORARILY);
    // A static member of the classic protocol does not announce that it shuts down.
    if has_left || group.is_classic(holder) {
        return Ok(Admission::Replacing(holder.clone()));
    }
    Err(GroupError::UnreleasedInstance {
        group: request.group.clone(),
        instance: instance.clone(),
        holder: holder.clone(),
    })
}

/// Returns the current assignment of the sender, or an error if it is not a member.
fn existing_assignment<'a>(
    group: &'a ConsumerGroup,
    request: &Heartbeat,
    instance: Option<&InstanceId>,
) -> Result<&'a CurrentAssignment, GroupError> {
    group.check_instance(&request.group, &request.member, instance)?;
    group
        .current
        .get(&request.member)
        .ok_or_else(|| GroupError::UnknownMember {
            group: request.group.clone(),
            member: request.member.clone(),
        })
}

/// The changes to a member's metadata that a heartbeat causes.
struct MemberUpdate {
    /// The static member that the sender replaces, and its target assignment.
    predecessor: Option<(MemberId, Partitions)>,
    /// The member's metadata, if it has to be written.
    metadata: Option<MemberMetadata>,
    subscription_changed: bool,
}

impl MemberUpdate {
    fn from_heartbeat(
        group: Option<&ConsumerGroup>,
        request: &Heartbeat,
        admission: &Admission,
        classic: Option<&[(String, Vec<u8>)]>,
    ) -> Result<Self, GroupError> {
        let predecessor = match admission {
            Admission::Replacing(predecessor) => Some(predecessor),
            Admission::Existing | Admission::Joining => None,
        };
        let stored_id = predecessor.unwrap_or(&request.member);
        let previous = group.and_then(|group| group.members.get(stored_id));
        let updated = MemberMetadata {
            classic_protocols: classic.map(<[_]>::to_vec),
            ..merge_metadata(previous, request)?
        };
        let target = |group: &ConsumerGroup, id| group.target(id).clone();
        Ok(Self {
            predecessor: predecessor
                .zip(group)
                .map(|(predecessor, group)| (predecessor.clone(), target(group, predecessor))),
            subscription_changed: previous
                .is_none_or(|previous| previous.subscription != updated.subscription),
            metadata: (predecessor.is_some() || previous != Some(&updated)).then_some(updated),
        })
    }

    fn write(self, changes: &mut Changes<'_>, request: &Heartbeat) {
        let Heartbeat {
            group: id, member, ..
        } = request;
        if let Some((predecessor, target)) = self.predecessor {
            changes.remove_member(id, &predecessor);
            changes.write(id, Payload::Target(member.clone(), Some(target)));
        }
        if let Some(metadata) = self.metadata {
            changes.write(id, Payload::Member(member.clone(), Some(metadata)));
        }
    }
}

/// Merges a heartbeat into the member's previous metadata. A new member must send its subscription
/// and rebalance timeout.
fn merge_metadata(
    previous: Option<&MemberMetadata>,
    request: &Heartbeat,
) -> Result<MemberMetadata, GroupError> {
    let missing = |missing| GroupError::IncompleteJoin { missing };
    let subscription = request
        .subscription
        .as_ref()
        .or(previous.map(|previous| &previous.subscription));
    let rebalance_timeout_ms = request
        .rebalance_timeout_ms
        .or(previous.map(|previous| previous.rebalance_timeout_ms));
    Ok(MemberMetadata {
        instance: request
            .instance
            .clone()
            .or_else(|| previous?.instance.clone()),
        rack: request.rack.clone().or_else(|| previous?.rack.clone()),
        client: request.client.clone(),
        subscription: subscription
            .ok_or_else(|| missing("its subscription"))?
            .clone(),
        rebalance_timeout_ms: rebalance_timeout_ms
            .ok_or_else(|| missing("its rebalance timeout"))?,
        session_timeout_ms: request.session_timeout_ms.or_else(|| {
            previous
                .filter(|it| it.classic_protocols.is_none())?
                .session_timeout_ms
        }),
        assignor: request.assignor.or_else(|| previous?.assignor),
        classic_protocols: None,
    })
}

//! [`heartbeat`]: a member joins, is alive, or reports what it holds.

use trimaran_types::TopicIdPartition;

use super::messages::{Heartbeat, HeartbeatReply};
use super::reconcile::{self, Target};
use super::target::{assign_partitions, preferred_assignor};
use super::{ConsumerGroup, Current, MemberMetadata};
use crate::groups::Changes;
use crate::records::{Fact, Partitions};
use crate::{Context, CoordinatorSettings, GroupError, InstanceId, MemberEpoch, MemberId};

/// Who waits for partitions of others asks for them so often: they lie idle until then.
const UNSETTLED_INTERVAL_MS: u32 = 500;

/// As what the sender of a heartbeat is taken.
enum Entry {
    /// A member, who holds what the log says.
    Known,
    /// A member that begins again with nothing.
    Joins,
    /// The new run of a static member that was away: it takes over from this one.
    TakesOver(MemberId),
}

/// Takes a heartbeat, of a member that speaks the classic protocol with the protocols that it knows.
/// When it is refused, nothing has changed.
pub(crate) fn heartbeat(
    changes: &mut Changes<'_>,
    context: Context<'_>,
    settings: &CoordinatorSettings,
    request: &Heartbeat,
    classic: Option<&[(String, Vec<u8>)]>,
) -> Result<HeartbeatReply, GroupError> {
    let entry = admit(changes, settings, request)?;
    let group = changes.consumer(&request.group);
    let introduction = Introduction::of(group, request, &entry, classic)?;
    let id = &request.group;
    if changes
        .group(id)
        .is_some_and(|group| group.classic.is_some())
    {
        changes.write(id, Fact::Classic(None));
    }
    let wants_other_topics = introduction.wants_other_topics;
    let assignor = |changes: &Changes<'_>| changes.consumer(id).map(preferred_assignor);
    // Counting the members' preferences takes time, so it is done only if this member's can have changed.
    let assignor_before = introduction.metadata.as_ref().map(|_| assignor(changes));
    introduction.write(changes, request);
    let has_new_assignor = assignor_before.is_some_and(|before| before != assignor(changes));
    let group = changes.consumer(id);
    let is_behind = group.is_some_and(|group| group.epoch() > group.target_epoch());
    if wants_other_topics || has_new_assignor || is_behind {
        assign_partitions(changes, context, id);
    }
    let reply = reconcile_member(
        changes,
        context,
        settings,
        request,
        &entry,
        wants_other_topics,
    );
    Ok(reply)
}

/// Moves the member one step towards its target assignment.
fn reconcile_member(
    changes: &mut Changes<'_>,
    context: Context<'_>,
    settings: &CoordinatorSettings,
    request: &Heartbeat,
    entry: &Entry,
    has_new_subscription: bool,
) -> HeartbeatReply {
    let Heartbeat {
        group: id, member, ..
    } = request;
    let nobody = ConsumerGroup::default();
    let group = changes.consumer(id).unwrap_or(&nobody);
    let before = group.current.get(member).cloned();
    let start = match (entry, &before) {
        (Entry::Known | Entry::Joins, Some(current)) => current.clone(),
        _ => Current::joining(),
    };
    let target = Target {
        epoch: group.target_epoch(),
        partitions: group.target(member),
    };
    // Who joins says by joining that it holds nothing.
    let owned = match entry {
        Entry::Known => request.owned.as_deref(),
        Entry::Joins | Entry::TakesOver(_) => Some(&[][..]),
    };
    let held = |partition: &TopicIdPartition| group.is_held_by_another(partition, member);
    let mut current = reconcile::next(&start, target, owned, held);
    if has_new_subscription && let Some(metadata) = group.members.get(member) {
        reconcile::revoke_unsubscribed(&mut current, |partition| {
            let topic = context.image.topics.get(partition.topic_id);
            topic.is_some_and(|topic| metadata.subscription.includes(&topic.name))
        });
    }
    let settled = current.is_settled(target.epoch);
    let interval_ms = settings.heartbeat_interval_ms;
    let reply = HeartbeatReply {
        epoch: current.epoch,
        heartbeat_interval_ms: if settled {
            interval_ms
        } else {
            interval_ms.min(UNSETTLED_INTERVAL_MS)
        },
        assignment: current.assigned.iter().copied().collect(),
        assignment_changed: !matches!(entry, Entry::Known) || start.assigned != current.assigned,
        settled,
    };
    if before.as_ref() != Some(&current) {
        changes.write(id, Fact::Current(member.clone(), Some(current)));
    }
    reply
}

fn admit(
    changes: &Changes<'_>,
    settings: &CoordinatorSettings,
    request: &Heartbeat,
) -> Result<Entry, GroupError> {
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
        return Err(GroupError::OtherProtocol {
            group: id.clone(),
            existing: "classic",
        });
    }
    if *epoch != MemberEpoch::JOIN {
        let unknown = || GroupError::UnknownGroup { group: id.clone() };
        let group = changes.consumer(id).ok_or_else(unknown)?;
        let current = known_member(group, request, request.instance.as_ref())?;
        check_epoch(current, request)?;
        return Ok(Entry::Known);
    }
    let owned = request.owned.as_ref().map_or(0, Vec::len);
    if owned > 0 {
        return Err(GroupError::JoinWithPartitions { owned });
    }
    let nobody = ConsumerGroup::default();
    let group = changes.consumer(id).unwrap_or(&nobody);
    if let Some(instance) = &request.instance {
        match group.holder(instance) {
            Some(holder) if holder != member => return take_over(group, request, instance, holder),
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
    Ok(Entry::Joins)
}

fn take_over(
    group: &ConsumerGroup,
    request: &Heartbeat,
    instance: &InstanceId,
    holder: &MemberId,
) -> Result<Entry, GroupError> {
    let current = group.current.get(holder);
    let has_left = current.is_some_and(|current| current.epoch == MemberEpoch::AWAY);
    // A static member of the classic protocol does not announce that it shuts down.
    if has_left || group.is_classic(holder) {
        return Ok(Entry::TakesOver(holder.clone()));
    }
    Err(GroupError::UnreleasedInstance {
        group: request.group.clone(),
        instance: instance.clone(),
        holder: holder.clone(),
    })
}

/// What a member holds that says it is one.
fn known_member<'a>(
    group: &'a ConsumerGroup,
    request: &Heartbeat,
    instance: Option<&InstanceId>,
) -> Result<&'a Current, GroupError> {
    group.check_instance(&request.group, &request.member, instance)?;
    group
        .current
        .get(&request.member)
        .ok_or_else(|| GroupError::UnknownMember {
            group: request.group.clone(),
            member: request.member.clone(),
        })
}

/// The epoch before the current one will do for a member that missed the last reply: it then holds
/// nothing that it was not given.
fn check_epoch(current: &Current, request: &Heartbeat) -> Result<(), GroupError> {
    let missed_reply = || {
        let owned = request.owned.as_ref();
        request.epoch == current.previous_epoch
            && owned.is_some_and(|owned| owned.iter().all(|it| current.assigned.contains(it)))
    };
    if request.epoch == current.epoch || missed_reply() {
        return Ok(());
    }
    Err(GroupError::FencedMemberEpoch {
        member: request.member.clone(),
        sent: request.epoch,
        current: current.epoch,
    })
}

/// What a heartbeat says of its sender that was not known.
struct Introduction {
    /// The run that it takes over from, and what that was to read.
    predecessor: Option<(MemberId, Partitions)>,
    /// Who it is, where that is new.
    metadata: Option<MemberMetadata>,
    wants_other_topics: bool,
}

impl Introduction {
    fn of(
        group: Option<&ConsumerGroup>,
        request: &Heartbeat,
        entry: &Entry,
        classic: Option<&[(String, Vec<u8>)]>,
    ) -> Result<Self, GroupError> {
        let predecessor = match entry {
            Entry::TakesOver(predecessor) => Some(predecessor),
            Entry::Known | Entry::Joins => None,
        };
        let known_as = predecessor.unwrap_or(&request.member);
        let before = group.and_then(|group| group.members.get(known_as));
        let now = MemberMetadata {
            classic: classic.map(<[_]>::to_vec),
            ..introduced(before, request)?
        };
        let target = |group: &ConsumerGroup, id| group.target(id).clone();
        Ok(Self {
            predecessor: predecessor
                .zip(group)
                .map(|(predecessor, group)| (predecessor.clone(), target(group, predecessor))),
            wants_other_topics: before.is_none_or(|before| before.subscription != now.subscription),
            metadata: (predecessor.is_some() || before != Some(&now)).then_some(now),
        })
    }

    fn write(self, changes: &mut Changes<'_>, request: &Heartbeat) {
        let Heartbeat {
            group: id, member, ..
        } = request;
        if let Some((predecessor, target)) = self.predecessor {
            changes.remove_member(id, &predecessor);
            changes.write(id, Fact::Target(member.clone(), Some(target)));
        }
        if let Some(metadata) = self.metadata {
            changes.write(id, Fact::Member(member.clone(), Some(metadata)));
        }
    }
}

/// What is known of the member now. One that is new has to say what it wants.
fn introduced(
    before: Option<&MemberMetadata>,
    request: &Heartbeat,
) -> Result<MemberMetadata, GroupError> {
    let missing = |missing| GroupError::IncompleteJoin { missing };
    let subscription = request
        .subscription
        .as_ref()
        .or(before.map(|before| &before.subscription));
    let rebalance_timeout_ms = request
        .rebalance_timeout_ms
        .or(before.map(|before| before.rebalance_timeout_ms));
    Ok(MemberMetadata {
        instance: request
            .instance
            .clone()
            .or_else(|| before?.instance.clone()),
        rack: request.rack.clone().or_else(|| before?.rack.clone()),
        client: request.client.clone(),
        subscription: subscription
            .ok_or_else(|| missing("what it subscribes to"))?
            .clone(),
        rebalance_timeout_ms: rebalance_timeout_ms
            .ok_or_else(|| missing("its rebalance timeout"))?,
        session_timeout_ms: request
            .session_timeout_ms
            .or_else(|| before.filter(|it| it.classic.is_none())?.session_timeout_ms),
        assignor: request.assignor.or_else(|| before?.assignor),
        classic: None,
    })
}

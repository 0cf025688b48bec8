//! A group changes its protocol while its members go on: from one whose leader assigns to one whose
//! assignment is computed here, and back (KIP-848's migration).

use trimaran_metadata::MetadataImage;
use trimaran_types::TopicPartition;

use super::group::{ClassicGroup, ClassicMember, Phase};
use crate::consumer::{ConsumerGroup, Current, MemberMetadata};
use crate::records::{
    Fact, GroupEpoch, MemberSubscription, Partitions, assigned, assignment_bytes, has_user_data,
};
use crate::{MemberEpoch, Subscription};

/// What the log has to say of a classic group's members, for the group to go on with an assignment that is
/// computed here. `None` if they are not consumers, or if their assignor adds data that would be lost.
pub(crate) fn to_computed(group: &ClassicGroup, image: &MetadataImage) -> Option<Vec<Fact>> {
    if group.protocol_type != "consumer" {
        return None;
    }
    // The first generation may not have begun yet, and no member has epoch 0.
    let epoch = group.generation.max(1);
    let mut facts = vec![Fact::Classic(None)];
    let mut taken = Partitions::new();
    for (id, member) in &group.members {
        let (_, said) = member.protocols.first()?;
        let wish = MemberSubscription::read(said)?;
        if has_user_data(&member.assignment) {
            return None;
        }
        // Who has joined and not been given anything yet says itself what it holds.
        let held = if member.assignment.is_empty() {
            wish.held.clone()
        } else {
            assigned(&member.assignment)?
        };
        let held: Partitions = held
            .iter()
            .filter_map(|partition| image.id_of(partition))
            .filter(|partition| taken.insert(*partition))
            .collect();
        facts.extend([
            Fact::Member(id.clone(), Some(metadata(member, wish))),
            Fact::Target(id.clone(), Some(held.clone())),
            Fact::Current(id.clone(), Some(holding(held, epoch))),
        ]);
    }
    facts.push(Fact::Epoch(Some(GroupEpoch {
        epoch,
        empty_since: None,
    })));
    facts.push(Fact::TargetEpoch(Some(epoch)));
    Some(facts)
}

fn metadata(member: &ClassicMember, wish: MemberSubscription) -> MemberMetadata {
    MemberMetadata {
        instance: member.instance.clone(),
        rack: wish.rack,
        client: member.client.clone(),
        subscription: Subscription {
            names: wish.topics,
            pattern: None,
        },
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        session_timeout_ms: Some(member.session_timeout_ms),
        assignor: None,
        classic: Some(member.protocols.clone()),
    }
}

fn holding(assigned: Partitions, epoch: i32) -> Current {
    Current {
        epoch: MemberEpoch(epoch),
        previous_epoch: MemberEpoch(epoch),
        assigned,
        ..Current::joining()
    }
}

/// The classic group that a group becomes again when all of its members speak the classic protocol; `None`
/// while one does not, or there are none.
pub(crate) fn from_computed(group: &ConsumerGroup, image: &MetadataImage) -> Option<ClassicGroup> {
    let mut classic = ClassicGroup::new("consumer");
    for (id, member) in &group.members {
        let current = group.current.get(id);
        let held = current.map(|current| names(image, &current.assigned));
        let known = ClassicMember {
            instance: member.instance.clone(),
            client: member.client.clone(),
            session_timeout_ms: member.session_timeout_ms.unwrap_or_default(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            protocols: member.classic.clone()?,
            assignment: assignment_bytes(&held.unwrap_or_default()),
            joining: None,
            syncing: None,
            synced: true,
        };
        classic.members.insert(id.clone(), known);
        // Whoever is at the last epoch may commit until the next generation begins.
        let epoch = current.map_or(0, |current| current.epoch.0);
        classic.generation = classic.generation.max(epoch);
    }
    classic.phase = Phase::Stable;
    classic.protocol = classic.elect_protocol();
    (!classic.members.is_empty()).then_some(classic)
}

/// Partitions by name, as members of classic groups call them. Those of topics that are gone have none.
pub(crate) fn names(image: &MetadataImage, partitions: &Partitions) -> Vec<TopicPartition> {
    let named = partitions.iter().filter_map(|id| {
        Some(TopicPartition {
            topic: image.topics.get(id.topic_id)?.name.clone(),
            partition: id.partition,
        })
    });
    named.collect()
}

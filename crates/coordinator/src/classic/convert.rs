//! Online conversion between a classic group and a consumer group (the migration of KIP-848).

use trimaran_metadata::MetadataImage;
use trimaran_types::TopicPartition;

use super::group::{ClassicGroup, ClassicMember, RebalancePhase};
use crate::consumer::{ConsumerGroup, MemberMetadata};
use crate::reconcile::CurrentAssignment;
use crate::records::{
    GroupEpoch, MemberSubscription, Partitions, Payload, decode_assignment, encode_assignment,
    has_user_data,
};
use crate::{MemberEpoch, Subscription};

/// Builds the records that convert a classic group into a consumer group with server-side
/// assignment. Fails with Kafka's reason if the members are not consumers, or if their assignments
/// carry user data that would be lost.
pub(crate) fn upgrade_to_consumer(
    group: &ClassicGroup,
    image: &MetadataImage,
) -> Result<Vec<Payload>, &'static str> {
    const MALFORMED: &str = "the embedded consumer protocol is malformed";
    if group.protocol_type != "consumer" {
        return Err("the group does not use the consumer embedded protocol");
    }
    // The first generation may not have started yet, and 0 is not a valid member epoch.
    let epoch = group.generation.max(1);
    let mut payloads = vec![Payload::Classic(None)];
    let mut claimed = Partitions::new();
    for (id, member) in &group.members {
        let (_, encoded) = member.protocols.first().ok_or(MALFORMED)?;
        let subscription = MemberSubscription::parse(encoded).ok_or(MALFORMED)?;
        if has_user_data(&member.assignment) {
            return Err(
                "an unsupported custom assignor is in use. Please refer to the documentation or switch \
                 to a default assignor before re-attempting the upgrade",
            );
        }
        // A member that has rejoined and has no assignment yet reports its owned partitions in its
        // subscription.
        let owned = if member.assignment.is_empty() {
            subscription.owned.clone()
        } else {
            decode_assignment(&member.assignment).ok_or(MALFORMED)?
        };
        let owned: Partitions = owned
            .iter()
            .filter_map(|partition| image.resolve_partition_id(partition))
            .filter(|partition| claimed.insert(*partition))
            .collect();
        payloads.extend([
            Payload::Member(id.clone(), Some(member_metadata(member, subscription))),
            Payload::Target(id.clone(), Some(owned.clone())),
            Payload::Current(id.clone(), Some(stable_assignment(owned, epoch))),
        ]);
    }
    payloads.push(Payload::Epoch(Some(GroupEpoch {
        epoch,
        empty_since: None,
    })));
    payloads.push(Payload::TargetEpoch(Some(epoch)));
    Ok(payloads)
}

fn member_metadata(member: &ClassicMember, subscription: MemberSubscription) -> MemberMetadata {
    MemberMetadata {
        instance: member.instance.clone(),
        rack: subscription.rack,
        client: member.client.clone(),
        subscription: Subscription {
            names: subscription.topics,
            pattern: None,
        },
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        session_timeout_ms: Some(member.session_timeout_ms),
        assignor: None,
        classic_protocols: Some(member.protocols.clone()),
    }
}

fn stable_assignment(assigned: Partitions, epoch: i32) -> CurrentAssignment {
    CurrentAssignment {
        epoch: MemberEpoch(epoch),
        previous_epoch: MemberEpoch(epoch),
        assigned,
        ..CurrentAssignment::joining()
    }
}

/// Converts a consumer group back into a classic group. Returns `None` if the group is empty or has
/// a member that does not use the classic protocol.
pub(crate) fn downgrade_to_classic(
    group: &ConsumerGroup,
    image: &MetadataImage,
) -> Option<ClassicGroup> {
    let mut classic = ClassicGroup::new("consumer");
    for (id, member) in &group.members {
        let current = group.current.get(id);
        let owned = current.map(|current| to_topic_partitions(image, &current.assigned));
        let classic_member = ClassicMember {
            instance: member.instance.clone(),
            client: member.client.clone(),
            session_timeout_ms: member.session_timeout_ms.unwrap_or_default(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            protocols: member.classic_protocols.clone()?,
            assignment: encode_assignment(&owned.unwrap_or_default()),
            pending_join: None,
            pending_sync: None,
            synced: true,
        };
        classic.members.insert(id.clone(), classic_member);
        // Members at the latest epoch may commit until the next generation starts.
        let epoch = current.map_or(0, |current| current.epoch.0);
        classic.generation = classic.generation.max(epoch);
    }
    classic.phase = RebalancePhase::Stable;
    classic.protocol = classic.elect_protocol();
    (!classic.members.is_empty()).then_some(classic)
}

/// Resolves topic ids to the names that classic members use. Partitions of deleted topics are
/// omitted.
pub(crate) fn to_topic_partitions(
    image: &MetadataImage,
    partitions: &Partitions,
) -> Vec<TopicPartition> {
    let resolved = partitions.iter().filter_map(|id| {
        Some(TopicPartition {
            topic: image.topics.get(id.topic_id)?.name.clone(),
            partition: id.partition,
        })
    });
    resolved.collect()
}

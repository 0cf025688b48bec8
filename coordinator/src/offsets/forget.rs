//! Offsets and groups that somebody wants gone.

use std::collections::BTreeSet;

use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicName, TopicPartition};

use crate::groups::Changes;
use crate::pending_offsets::Place;
use crate::records::Fact;
use crate::{CommittedOffset, GroupError, GroupId, RefusedOffset};

/// Deletes committed and pending offsets, and returns those that stay because `is_subscribed` to their topic.
pub(crate) fn delete_offsets(
    changes: &mut Changes<'_>,
    id: &GroupId,
    partitions: &[TopicPartition],
    is_subscribed: impl Fn(&TopicName) -> bool,
) -> Vec<RefusedOffset> {
    let mut rejected = Vec::new();
    for partition in partitions {
        let (group, topic) = (changes.group(id), &partition.topic);
        if is_subscribed(topic) || group.is_some_and(|group| group.reads(topic)) {
            rejected.push(RefusedOffset {
                partition: partition.clone(),
                error: KafkaError::GroupSubscribedToTopic,
                message: format!("group '{id}' is subscribed to {topic}; stop its members first"),
            });
        } else if group.is_some_and(|group| group.offsets.contains_key(partition))
            || changes
                .pending_offsets()
                .has(&(id.clone(), partition.clone()))
        {
            changes.write(id, Fact::Offset(partition.clone(), None));
        }
    }
    rejected
}

/// Forgets a group without members.
pub(crate) fn delete_group(changes: &mut Changes<'_>, id: &GroupId) -> Result<(), GroupError> {
    let unknown = || GroupError::UnknownGroup { group: id.clone() };
    let group = changes.group(id).ok_or_else(unknown)?;
    let members = group.member_count();
    if members > 0 {
        return Err(GroupError::NonEmptyGroup {
            group: id.clone(),
            members,
        });
    }
    let pending_offsets = changes.pending_offsets().iter();
    let pending_offsets =
        pending_offsets.filter_map(|((of, partition), _)| (of == id).then_some(partition));
    let partitions: BTreeSet<_> = group
        .offsets
        .keys()
        .chain(pending_offsets)
        .cloned()
        .collect();
    for partition in partitions {
        changes.write(id, Fact::Offset(partition, None));
    }
    forget_membership(changes, id);
    Ok(())
}

/// Forgets all but the offsets of a group without members.
pub(crate) fn forget_membership(changes: &mut Changes<'_>, id: &GroupId) {
    let Some(group) = changes.group(id) else {
        return;
    };
    let consumer = &group.consumer;
    let facts = [
        group.classic.as_ref().map(|_| Fact::Classic(None)),
        consumer.topics.as_ref().map(|_| Fact::Topics(None)),
        consumer.target_epoch.map(|_| Fact::TargetEpoch(None)),
        consumer.epoch.map(|_| Fact::Epoch(None)),
    ];
    for fact in facts.into_iter().flatten() {
        changes.write(id, fact);
    }
}

/// Forgets what was committed for a topic that is gone. What was committed for a later topic of the
/// same name stays.
pub(crate) fn topic_removed(changes: &mut Changes<'_>, topic_id: TopicId, topic: &TopicName) {
    let at = |number| TopicPartition {
        topic: topic.clone(),
        partition: PartitionIndex(number),
    };
    let is_gone = |offset: &CommittedOffset| offset.topic_id.is_none_or(|id| id == topic_id);
    let mut gone: BTreeSet<Place> = BTreeSet::new();
    for (id, group) in changes.groups() {
        let of_topic = group.offsets.range(at(0)..=at(u32::MAX));
        let of_topic = of_topic.filter(|(_, offset)| is_gone(offset));
        gone.extend(of_topic.map(|(partition, _)| (id.clone(), partition.clone())));
    }
    let pending_offsets = changes.pending_offsets().iter();
    let pending_offsets =
        pending_offsets.filter(|((_, at), offset)| at.topic == *topic && is_gone(offset));
    gone.extend(pending_offsets.map(|(place, _)| place.clone()));
    for (id, partition) in gone {
        changes.write(&id, Fact::Offset(partition, None));
    }
}

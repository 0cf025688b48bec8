//! Deletion of offsets and groups, on request or when a topic is deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use trimaran_metadata::MetadataImage;
use trimaran_types::{KafkaError, PartitionIndex, TopicId, TopicName, TopicPartition};

use crate::groups::Changes;
use crate::pending_offsets::OffsetKey;
use crate::records::Payload;
use crate::{CommittedOffset, GroupError, GroupId, RejectedOffset};

/// Deletes committed and pending offsets. Partitions of topics for which `is_subscribed` returns true keep
/// their offsets and are returned as rejected.
pub(crate) fn delete_offsets(
    changes: &mut Changes<'_>,
    id: &GroupId,
    partitions: &[TopicPartition],
    is_subscribed: impl Fn(&TopicName) -> bool,
) -> Vec<RejectedOffset> {
    let mut rejected = Vec::new();
    for partition in partitions {
        let (group, topic) = (changes.group(id), &partition.topic);
        if is_subscribed(topic) || group.is_some_and(|group| group.is_subscribed_to(topic)) {
            rejected.push(RejectedOffset {
                partition: partition.clone(),
                error: KafkaError::GroupSubscribedToTopic,
                message: format!("group '{id}' is subscribed to {topic}; stop its members first"),
            });
        } else if group.is_some_and(|group| group.offsets.contains_key(partition))
            || changes
                .pending_offsets()
                .contains(&(id.clone(), partition.clone()))
        {
            changes.write(id, Payload::Offset(partition.clone(), None));
        }
    }
    rejected
}

/// Deletes an empty group and its offsets, including pending ones.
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
        pending_offsets.filter_map(|((owner, partition), _)| (owner == id).then_some(partition));
    let partitions: BTreeSet<_> = group
        .offsets
        .keys()
        .chain(pending_offsets)
        .cloned()
        .collect();
    for partition in partitions {
        changes.write(id, Payload::Offset(partition, None));
    }
    delete_group_metadata(changes, id);
    Ok(())
}

/// Writes tombstones for the group-level records of an empty group. Its offsets are retained.
pub(crate) fn delete_group_metadata(changes: &mut Changes<'_>, id: &GroupId) {
    let Some(group) = changes.group(id) else {
        return;
    };
    let consumer = &group.consumer;
    let tombstones = [
        group.classic.as_ref().map(|_| Payload::Classic(None)),
        consumer.topics.as_ref().map(|_| Payload::Topics(None)),
        consumer.target_epoch.map(|_| Payload::TargetEpoch(None)),
        consumer.epoch.map(|_| Payload::Epoch(None)),
    ];
    for tombstone in tombstones.into_iter().flatten() {
        changes.write(id, tombstone);
    }
    changes.delete_streams_metadata(id);
}

/// Deletes the offsets of a deleted topic. Offsets of a newer topic with the same name are
/// retained. If the topic can be restored, so are those that an open transaction may still commit.
pub(crate) fn delete_topic_offsets(
    changes: &mut Changes<'_>,
    image: &MetadataImage,
    topic_id: TopicId,
    topic: &TopicName,
) {
    let partition_at = |number| TopicPartition {
        topic: topic.clone(),
        partition: PartitionIndex(number),
    };
    let is_for_deleted_topic =
        |offset: &CommittedOffset| offset.topic_id.is_none_or(|id| id == topic_id);
    let mut to_delete: BTreeSet<OffsetKey> = BTreeSet::new();
    for (id, group) in changes.groups() {
        let of_topic = group
            .offsets
            .range(partition_at(0)..=partition_at(u32::MAX));
        let of_topic = of_topic.filter(|(_, offset)| is_for_deleted_topic(offset));
        to_delete.extend(of_topic.map(|(partition, _)| (id.clone(), partition.clone())));
    }
    let pending_offsets = changes.pending_offsets().iter();
    let pending_offsets = pending_offsets.filter(|((_, pending_partition), offset)| {
        pending_partition.topic == *topic && is_for_deleted_topic(offset)
    });
    for (key, _) in pending_offsets {
        if image.deleted_topics.get(topic_id).is_some() {
            to_delete.remove(key);
        } else {
            to_delete.insert(key.clone());
        }
    }
    for (id, partition) in to_delete {
        changes.write(&id, Payload::Offset(partition, None));
    }
}

/// Returns the offsets under a parked name or the name of a deleted topic, and skips each other topic in one step.
fn offsets_of_deleted_topics<'a>(
    offsets: &'a BTreeMap<TopicPartition, CommittedOffset>,
    image: &'a MetadataImage,
) -> impl Iterator<Item = (&'a TopicPartition, &'a CommittedOffset)> {
    let last_of = |partition: &TopicPartition| TopicPartition {
        topic: partition.topic.clone(),
        partition: PartitionIndex(u32::MAX),
    };
    let next_topic = move |previous: &&TopicPartition| {
        let mut later = offsets.range((Excluded(last_of(previous)), Unbounded));
        later.next().map(|(partition, _)| partition)
    };
    std::iter::successors(offsets.keys().next(), next_topic)
        .filter(|first| {
            first.topic.parked_id().is_some()
                || image.deleted_topics.named(&first.topic).next().is_some()
        })
        .flat_map(move |first| offsets.range(first.clone()..=last_of(first)))
}

/// Keeps the offsets of a deleted topic under its parked name, where a new topic's commits cannot
/// overwrite them. Returns them when the topic is restored, and deletes them when it is purged.
/// `removed` identifies the offsets without a topic id.
pub(crate) fn park_or_restore_offsets(
    changes: &mut Changes<'_>,
    image: &MetadataImage,
    removed: &[(TopicId, TopicName)],
) {
    let (mut old_keys, mut moved) = (Vec::new(), BTreeMap::new());
    for (id, group) in changes.groups() {
        for (partition, offset) in offsets_of_deleted_topics(&group.offsets, image) {
            let by_name = || Some(removed.iter().find(|(_, name)| *name == partition.topic)?.0);
            let parked = partition
                .topic
                .parked_id()
                .filter(|_| image.topics.by_name(&partition.topic).is_none());
            let Some(topic_id) = offset.topic_id.or(parked).or_else(by_name) else {
                continue;
            };
            let name = match (
                parked.is_some(),
                image.deleted_topics.get(topic_id).is_some(),
            ) {
                (false, true) => Some(TopicName::parked(topic_id)),
                (true, false) => image.topics.get(topic_id).map(|it| it.name.clone()),
                _ => continue,
            };
            // Any record under the topic's own name would discard the offset of an open transaction.
            // Such a key therefore keeps its value, and is not written again by the restoration.
            let key = (id.clone(), partition.clone());
            old_keys.extend((!changes.pending_offsets().contains(&key)).then_some(key));
            let name = name.filter(|name| {
                let target = TopicPartition {
                    topic: name.clone(),
                    partition: partition.partition,
                };
                let kept_id = group.offsets.get(&target).and_then(|kept| kept.topic_id);
                parked.is_none() || kept_id != Some(topic_id)
            });
            moved.extend(name.map(|topic| {
                (
                    (
                        id.clone(),
                        TopicPartition {
                            topic,
                            partition: partition.partition,
                        },
                    ),
                    offset.clone(),
                )
            }));
        }
    }
    // The copies precede the tombstones, so that a crash in between loses nothing.
    old_keys.retain(|key| !moved.contains_key(key));
    let (parked, restored): (Vec<_>, Vec<_>) = moved
        .into_iter()
        .partition(|((_, it), _)| it.topic.parked_id().is_some());
    for ((id, partition), offset) in parked.into_iter().chain(restored) {
        changes.write(&id, Payload::Offset(partition, Some(offset)));
    }
    for (id, partition) in old_keys {
        changes.write(&id, Payload::Offset(partition, None));
    }
}

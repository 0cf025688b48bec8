//! Computation of a group's target assignment.

use std::collections::BTreeMap;

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{BrokerId, TopicId};

use super::ConsumerGroup;
use crate::assignor::{MemberSpec, TopicToAssign, assign};
use crate::groups::Changes;
use crate::records::{GroupEpoch, Partitions, Payload, SubscribedTopic, SubscribedTopics};
use crate::{AssignorName, Context, GroupId, MemberId, Subscription};

/// The epoch of a group before its first member joins, as in Kafka.
const INITIAL_EPOCH: i32 = 1;

/// The product of members and subscribed topics above which a group is large. Computing an assignment then
/// costs more than the rest of a join.
const LARGE_GROUP_SUBSCRIPTIONS: usize = 2_000;

/// When a join or a leave changes the target assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AssignmentTiming {
    Immediate,
    /// If the group is large, the caller calls [`refresh_target`] later.
    Deferrable,
}

/// Returns whether the group's assignment is worth deferring. A classic member could not wait for it, because
/// it receives its assignment only in a rebalance.
pub(crate) fn is_large(group: &ConsumerGroup) -> bool {
    let topics = group.topics.as_ref().map_or(0, SubscribedTopics::len);
    let mut members = group.members.values();
    members.len() * topics > LARGE_GROUP_SUBSCRIPTIONS
        && members.all(|member| member.classic_protocols.is_none())
}

/// Computes the target assignment after members have joined or left, or only marks it as stale.
pub(super) fn reassign(
    changes: &mut Changes<'_>,
    context: Context<'_>,
    id: &GroupId,
    timing: AssignmentTiming,
) {
    let may_defer =
        |group: &&ConsumerGroup| timing == AssignmentTiming::Deferrable && is_large(group);
    match changes.consumer(id).filter(may_defer) {
        None => assign_partitions(changes, context, id),
        Some(group) if group.has_stale_target() => {}
        Some(group) => {
            let epoch = GroupEpoch {
                epoch: group.epoch().saturating_add(1),
                empty_since: None,
            };
            changes.write(id, Payload::Epoch(Some(epoch)));
        }
    }
}

/// Recomputes the target assignment if the subscribed topics have changed, or if the target is
/// older than the group epoch.
pub(crate) fn refresh_target(changes: &mut Changes<'_>, context: Context<'_>, id: &GroupId) {
    let Some(group) = changes
        .consumer(id)
        .filter(|group| !group.members.is_empty())
    else {
        return;
    };
    let topics = subscribed_topics(group, context.image);
    if group.has_stale_target() || group.topics.as_ref() != Some(&topics) {
        assign_partitions(changes, context, id);
    }
}

/// Bumps the group epoch and computes its target assignment.
pub(super) fn assign_partitions(changes: &mut Changes<'_>, context: Context<'_>, id: &GroupId) {
    let empty_group = ConsumerGroup::default();
    let group = changes.consumer(id).unwrap_or(&empty_group);
    let topics = subscribed_topics(group, context.image);
    let topics = (group.topics.as_ref() != Some(&topics)).then_some(topics);
    let epoch = group.epoch().max(INITIAL_EPOCH).saturating_add(1);
    let empty_since = group.members.is_empty().then_some(context.wall_time);
    let targets = new_targets(group, context.image);
    if let Some(topics) = topics {
        changes.write(id, Payload::Topics(Some(topics)));
    }
    changes.count_rebalance();
    changes.write(id, Payload::Epoch(Some(GroupEpoch { epoch, empty_since })));
    for (member, target) in targets {
        changes.write(id, Payload::Target(member, Some(target)));
    }
    changes.write(id, Payload::TargetEpoch(Some(epoch)));
}

/// Returns the existing topics that members subscribe to.
fn subscribed_topics(group: &ConsumerGroup, image: &MetadataImage) -> SubscribedTopics {
    let mut topics = SubscribedTopics::new();
    for subscription in distinct_subscriptions(group) {
        for topic in subscription.existing_topics(image) {
            topics.insert(
                topic.name.clone(),
                SubscribedTopic {
                    topic_id: topic.topic_id,
                    partitions: partition_count(topic),
                },
            );
        }
    }
    topics
}

/// Returns the distinct subscriptions. Members of one application usually share one, which then has
/// to be resolved only once.
fn distinct_subscriptions(group: &ConsumerGroup) -> Vec<&Subscription> {
    let mut distinct: Vec<&Subscription> = Vec::new();
    for member in group.members.values() {
        if !distinct.contains(&&member.subscription) {
            distinct.push(&member.subscription);
        }
    }
    distinct
}

fn partition_count(topic: &TopicImage) -> u32 {
    u32::try_from(topic.partition_count()).unwrap_or(u32::MAX)
}

/// Returns the members whose target changes, each with its new target.
fn new_targets(group: &ConsumerGroup, image: &MetadataImage) -> Vec<(MemberId, Partitions)> {
    let index = SubscriptionIndex::new(group, image);
    let candidates: Vec<MemberSpec<'_>> = group
        .members
        .iter()
        .map(|(id, member)| MemberSpec {
            member: id,
            instance: member.instance.as_ref(),
            rack: member.rack.as_deref(),
            topics: index.topics_of(&member.subscription),
            target: group.target(id),
        })
        .collect();
    group
        .members
        .keys()
        .zip(assign(
            preferred_assignor(group),
            &index.topics,
            &candidates,
        ))
        .filter(|(id, target)| group.target(id) != target)
        .map(|(id, target)| (id.clone(), target))
        .collect()
}

/// The topics to assign, and for each subscription the indexes of its topics.
struct SubscriptionIndex<'a> {
    topics: Vec<TopicToAssign<'a>>,
    subscriptions: Vec<(&'a Subscription, Vec<usize>)>,
}

impl<'a> SubscriptionIndex<'a> {
    fn new(group: &'a ConsumerGroup, image: &'a MetadataImage) -> Self {
        let with_racks = group.members.values().any(|member| member.rack.is_some());
        let mut topic_positions: BTreeMap<TopicId, usize> = BTreeMap::new();
        let mut index = Self {
            topics: Vec::new(),
            subscriptions: Vec::new(),
        };
        for subscription in distinct_subscriptions(group) {
            let mut positions = Vec::new();
            for topic in subscription.existing_topics(image) {
                positions.push(*topic_positions.entry(topic.topic_id).or_insert_with(|| {
                    index.topics.push(assigned_topic(topic, image, with_racks));
                    index.topics.len() - 1
                }));
            }
            index.subscriptions.push((subscription, positions));
        }
        index
    }

    fn topics_of(&self, subscription: &Subscription) -> &[usize] {
        self.subscriptions
            .iter()
            .find(|(indexed, _)| *indexed == subscription)
            .map_or(&[], |(_, topics)| topics)
    }
}

fn assigned_topic<'a>(
    topic: &TopicImage,
    image: &'a MetadataImage,
    with_racks: bool,
) -> TopicToAssign<'a> {
    let racks = |replicas: &[BrokerId]| {
        let rack = |broker| image.brokers.get(broker)?.rack.as_deref();
        replicas.iter().copied().filter_map(rack).collect()
    };
    let partitions = topic
        .partitions()
        .map(|(_, state)| {
            if with_racks {
                racks(&state.replicas)
            } else {
                Vec::new()
            }
        })
        .collect();
    TopicToAssign {
        topic_id: topic.topic_id,
        partitions,
    }
}

/// Returns the assignor that most members prefer. Ties go to the first in [`AssignorName::ALL`].
pub(crate) fn preferred_assignor(group: &ConsumerGroup) -> AssignorName {
    let votes = |assignor: &AssignorName| {
        group
            .members
            .values()
            .filter(|member| member.assignor == Some(*assignor))
            .count()
    };
    AssignorName::ALL
        .into_iter()
        .rev()
        .max_by_key(votes)
        .unwrap_or_default()
}

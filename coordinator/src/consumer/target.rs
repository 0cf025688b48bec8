//! The target assignment: what each member of a group is to read.

use std::collections::BTreeMap;

use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{BrokerId, TopicId};

use super::ConsumerGroup;
use crate::assignor::{AssignedTopic, Candidate, assign};
use crate::groups::Changes;
use crate::records::{Fact, GroupEpoch, Partitions, SubscribedTopic, SubscribedTopics};
use crate::{AssignorName, Context, GroupId, MemberId, Subscription};

/// The epoch of a group before its first member joins, as in Kafka.
const INITIAL_EPOCH: i32 = 1;

/// Shares out anew if the topics that the group reads are not those of the last time, or if that was
/// never finished.
pub(crate) fn refresh(changes: &mut Changes<'_>, context: Context<'_>, id: &GroupId) {
    let Some(group) = changes
        .consumer(id)
        .filter(|group| !group.members.is_empty())
    else {
        return;
    };
    let topics = subscribed_topics(group, context.image);
    if group.epoch() > group.target_epoch() || group.topics.as_ref() != Some(&topics) {
        assign_partitions(changes, context, id);
    }
}

/// Begins a new group epoch and computes its target assignment.
pub(super) fn assign_partitions(changes: &mut Changes<'_>, context: Context<'_>, id: &GroupId) {
    let nobody = ConsumerGroup::default();
    let group = changes.consumer(id).unwrap_or(&nobody);
    let topics = subscribed_topics(group, context.image);
    let topics = (group.topics.as_ref() != Some(&topics)).then_some(topics);
    let epoch = group.epoch().max(INITIAL_EPOCH).saturating_add(1);
    let empty_since = group.members.is_empty().then_some(context.wall);
    let targets = new_targets(group, context.image);
    if let Some(topics) = topics {
        changes.write(id, Fact::Topics(Some(topics)));
    }
    changes.rebalanced();
    changes.write(id, Fact::Epoch(Some(GroupEpoch { epoch, empty_since })));
    for (member, target) in targets {
        changes.write(id, Fact::Target(member, Some(target)));
    }
    changes.write(id, Fact::TargetEpoch(Some(epoch)));
}

/// The existing topics that members want.
fn subscribed_topics(group: &ConsumerGroup, image: &MetadataImage) -> SubscribedTopics {
    let mut topics = SubscribedTopics::new();
    for subscription in distinct_subscriptions(group) {
        for topic in subscription.existing(image) {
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

/// Members of one program mostly want the same, which is then looked up once.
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

/// The members whose target changes, with the new one.
fn new_targets(group: &ConsumerGroup, image: &MetadataImage) -> Vec<(MemberId, Partitions)> {
    let wanted = Wanted::of(group, image);
    let candidates: Vec<Candidate<'_>> = group
        .members
        .iter()
        .map(|(id, member)| Candidate {
            member: id,
            instance: member.instance.as_ref(),
            rack: member.rack.as_deref(),
            topics: wanted.by(&member.subscription),
            target: group.target(id),
        })
        .collect();
    group
        .members
        .keys()
        .zip(assign(
            preferred_assignor(group),
            &wanted.topics,
            &candidates,
        ))
        .filter(|(id, target)| group.target(id) != target)
        .map(|(id, target)| (id.clone(), target))
        .collect()
}

/// The topics that are shared out, and which of them each subscription means, by their places.
struct Wanted<'a> {
    topics: Vec<AssignedTopic<'a>>,
    subscriptions: Vec<(&'a Subscription, Vec<usize>)>,
}

impl<'a> Wanted<'a> {
    fn of(group: &'a ConsumerGroup, image: &'a MetadataImage) -> Self {
        let with_racks = group.members.values().any(|member| member.rack.is_some());
        let mut places: BTreeMap<TopicId, usize> = BTreeMap::new();
        let mut wanted = Self {
            topics: Vec::new(),
            subscriptions: Vec::new(),
        };
        for subscription in distinct_subscriptions(group) {
            let mut own = Vec::new();
            for topic in subscription.existing(image) {
                own.push(*places.entry(topic.topic_id).or_insert_with(|| {
                    wanted.topics.push(assigned_topic(topic, image, with_racks));
                    wanted.topics.len() - 1
                }));
            }
            wanted.subscriptions.push((subscription, own));
        }
        wanted
    }

    fn by(&self, subscription: &Subscription) -> &[usize] {
        self.subscriptions
            .iter()
            .find(|(known, _)| *known == subscription)
            .map_or(&[], |(_, topics)| topics)
    }
}

fn assigned_topic<'a>(
    topic: &TopicImage,
    image: &'a MetadataImage,
    with_racks: bool,
) -> AssignedTopic<'a> {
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
    AssignedTopic {
        topic_id: topic.topic_id,
        partitions,
    }
}

/// The assignor that most members want; of equally wanted ones, the first of [`AssignorName::ALL`].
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

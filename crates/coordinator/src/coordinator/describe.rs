//! Listing and describing groups.

use std::collections::BTreeSet;

use trimaran_metadata::MetadataImage;
use trimaran_types::{TopicIdPartition, TopicName};

use super::Coordinator;
use crate::classic::ClassicGroup;
use crate::consumer::{ConsumerGroup, preferred_assignor};
use crate::records::{MemberSubscription, Partitions, decode_assignment};

use crate::streams::describe_as_group;
use crate::{
    GroupDescription, GroupId, GroupKind, GroupState, MemberDescription, MemberEpoch, Subscription,
};

impl Coordinator {
    /// Iterates over the ids of all groups.
    pub fn groups(&self) -> impl Iterator<Item = &GroupId> {
        let is_new = |id: &&GroupId| self.groups.get(id).is_none();
        self.groups
            .iter()
            .map(|(id, _)| id)
            .chain(self.classic.keys().filter(is_new))
    }

    /// Returns whether a group with this id exists.
    pub fn contains(&self, id: &GroupId) -> bool {
        self.classic.contains_key(id) || self.groups.get(id).is_some()
    }

    /// Returns the groups whose members subscribe to `topic`, or that have an offset of it in an
    /// open transaction.
    pub fn readers_of(&self, topic: &TopicName) -> BTreeSet<GroupId> {
        let consumer = self.groups.iter().filter(|(_, group)| {
            group.consumer.is_subscribed_to(topic) || group.streams.is_subscribed_to(topic)
        });
        let classic = self
            .classic
            .iter()
            .filter(|(_, group)| group.subscribed_topics().contains(topic));
        let pending = self
            .groups
            .pending_offsets
            .unstable()
            .filter(|(_, partition)| partition.topic == *topic);
        consumer
            .map(|(id, _)| id)
            .chain(classic.map(|(id, _)| id))
            .chain(pending.map(|(id, _)| id))
            .cloned()
            .collect()
    }

    /// Returns the members that may still own a partition of a deleted topic with one of these `names`. Clients keep
    /// their positions by name, so such a member would continue at its old offset in the next topic of that name.
    pub fn owners_of_deleted(
        &self,
        image: &MetadataImage,
        names: &BTreeSet<TopicName>,
    ) -> Vec<(GroupId, Vec<MemberDescription>)> {
        // The name of a purged topic is no longer known.
        let is_deleted = |id: &TopicIdPartition| {
            let topic = image.live_or_deleted_topic(id.topic_id);
            image.topics.get(id.topic_id).is_none()
                && topic.is_none_or(|it| names.contains(&it.name))
        };
        let is_owner = |member: &MemberDescription| {
            let assigned = member
                .classic_assignment
                .as_deref()
                .and_then(decode_assignment);
            let subscription = member
                .classic_subscription
                .as_deref()
                .and_then(MemberSubscription::parse);
            let mut partitions = assigned
                .into_iter()
                .chain(subscription.map(|it| it.owned))
                .flatten();
            member.assignment.iter().any(is_deleted)
                || partitions.any(|it| names.contains(&it.topic))
        };
        let owners = self.groups().filter_map(|id| {
            let (mut members, streams) = (self.describe(id)?.members, self.groups.streams(id));
            if !names.iter().any(|name| streams.is_subscribed_to(name)) {
                members.retain(is_owner);
            }
            (!members.is_empty()).then(|| (id.clone(), members))
        });
        owners.collect()
    }

    /// Describes a group, or returns `None` if it does not exist.
    pub fn describe(&self, id: &GroupId) -> Option<GroupDescription> {
        if let Some(classic) = self.classic.get(id) {
            return Some(describe_classic(id, classic));
        }
        let group = self.groups.get(id)?;
        if group.consumer.exists() {
            return Some(describe_consumer(id, &group.consumer));
        }
        if group.streams.exists() {
            return Some(describe_as_group(id, &group.streams, self.streams.get(id)));
        }
        Some(GroupDescription {
            group_id: id.clone(),
            state: GroupState::Empty,
            kind: GroupKind::Simple,
            epoch: 0,
            target_epoch: 0,
            protocol_type: String::new(),
            assignor: String::new(),
            members: Vec::new(),
        })
    }
}

fn describe_consumer(id: &GroupId, group: &ConsumerGroup) -> GroupDescription {
    let vector = |partitions: &Partitions| partitions.iter().copied().collect();
    let members = group.members.iter().map(|(member, metadata)| {
        let current = group.current.get(member);
        MemberDescription {
            member: member.clone(),
            instance: metadata.instance.clone(),
            rack: metadata.rack.clone(),
            client: metadata.client.clone(),
            epoch: current.map_or(MemberEpoch::JOIN, |current| current.epoch),
            subscription: metadata.subscription.clone(),
            assignment: current
                .map(|current| vector(&(&current.assigned | &current.releasing)))
                .unwrap_or_default(),
            target: vector(group.target(member)),
            is_classic: metadata.classic_protocols.is_some(),
            classic_subscription: None,
            classic_assignment: None,
        }
    });
    GroupDescription {
        group_id: id.clone(),
        state: group.state(),
        kind: GroupKind::Consumer,
        epoch: group.epoch(),
        target_epoch: group.target_epoch(),
        protocol_type: "consumer".to_owned(),
        assignor: preferred_assignor(group).as_str().to_owned(),
        members: members.collect(),
    }
}

fn describe_classic(id: &GroupId, group: &ClassicGroup) -> GroupDescription {
    let members = group.members.iter().map(|(id, member)| MemberDescription {
        member: id.clone(),
        instance: member.instance.clone(),
        rack: None,
        client: member.client.clone(),
        epoch: MemberEpoch(group.generation),
        subscription: Subscription::default(),
        assignment: Vec::new(),
        target: Vec::new(),
        is_classic: true,
        classic_subscription: Some(group.selected_metadata(member)),
        classic_assignment: Some(member.assignment.clone()),
    });
    GroupDescription {
        group_id: id.clone(),
        state: group.state(),
        kind: if group.protocol_type.is_empty() {
            GroupKind::Simple
        } else {
            GroupKind::Classic
        },
        epoch: group.generation,
        target_epoch: group.generation,
        protocol_type: group.protocol_type.clone(),
        assignor: group.protocol.clone().unwrap_or_default(),
        members: members.collect(),
    }
}

//! [`ConsumerGroup`]: what the log says of a group whose assignment is computed here.
//!
//! Each field is what the latest record of its key says, so the order of records of different keys
//! does not matter, and a compacted log leads to the same state as a whole one.
//!
//! Invariant: no partition is held by two members.

use std::collections::BTreeMap;

use trimaran_types::{TopicIdPartition, TopicName};

use super::member::{Current, MemberMetadata, MemberState};
use crate::records::{GroupEpoch, Partitions, SubscribedTopics};
use crate::{GroupError, GroupId, GroupState, InstanceId, MemberEpoch, MemberId, instance};

static NOTHING: Partitions = Partitions::new();

/// A group whose assignment is computed here.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ConsumerGroup {
    pub(crate) epoch: Option<GroupEpoch>,
    pub(crate) topics: Option<SubscribedTopics>,
    pub(crate) target_epoch: Option<i32>,
    pub(crate) members: BTreeMap<MemberId, MemberMetadata>,
    pub(crate) targets: BTreeMap<MemberId, Partitions>,
    pub(crate) current: BTreeMap<MemberId, Current>,
}

impl ConsumerGroup {
    /// Whether the log says anything of it.
    pub(crate) fn exists(&self) -> bool {
        *self != Self::default()
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.epoch.map_or(0, |epoch| epoch.epoch)
    }

    pub(crate) fn target_epoch(&self) -> i32 {
        self.target_epoch.unwrap_or_default()
    }

    pub(crate) fn target(&self, member: &MemberId) -> &Partitions {
        self.targets.get(member).unwrap_or(&NOTHING)
    }

    /// A compiled pattern takes far more memory than its text, and members of one program have the same.
    pub(crate) fn with_known_pattern(&self, mut member: MemberMetadata) -> MemberMetadata {
        let first = self.members.values().next();
        let known = first.and_then(|first| first.subscription.pattern.as_ref());
        if known.is_some() && member.subscription.pattern.as_ref() == known {
            member.subscription.pattern = known.cloned();
        }
        member
    }

    /// Whether the member speaks the classic protocol.
    pub(crate) fn is_classic(&self, member: &MemberId) -> bool {
        let known = self.members.get(member);
        known.is_some_and(|member| member.classic.is_some())
    }

    /// The member that has a lasting name.
    pub(crate) fn holder(&self, instance: &InstanceId) -> Option<&MemberId> {
        self.members
            .iter()
            .find(|(_, member)| member.instance.as_ref() == Some(instance))
            .map(|(id, _)| id)
    }

    /// Whether the member may act under a lasting name.
    pub(crate) fn check_instance(
        &self,
        group: &GroupId,
        member: &MemberId,
        instance: Option<&InstanceId>,
    ) -> Result<(), GroupError> {
        instance::check_instance(group, member, instance, |it| self.holder(it))
    }

    /// Whether a member other than `than` may be reading the partition.
    pub(crate) fn is_held_by_another(&self, partition: &TopicIdPartition, than: &MemberId) -> bool {
        let mut members = self.current.iter();
        members.any(|(id, current)| id != than && current.holds(partition))
    }

    /// Whether a member wants the topic.
    pub(crate) fn reads(&self, topic: &TopicName) -> bool {
        self.members
            .values()
            .any(|member| member.subscription.includes(topic))
    }

    /// Whether a heartbeat of the member would change something.
    pub(crate) fn can_move(&self, member: &MemberId) -> bool {
        let Some(current) = self.current.get(member) else {
            return true;
        };
        match current.state {
            _ if current.epoch == MemberEpoch::AWAY => false,
            MemberState::Releasing => true,
            _ if current.epoch.0 != self.target_epoch() => true,
            MemberState::Stable => false,
            MemberState::Waiting => self.target(member).iter().any(|partition| {
                !current.assigned.contains(partition) && !self.is_held_by_another(partition, member)
            }),
        }
    }

    pub(crate) fn state(&self) -> GroupState {
        let target_epoch = self.target_epoch();
        let is_settled = |member| {
            self.current
                .get(member)
                .is_some_and(|current| current.is_settled(target_epoch))
        };
        if self.members.is_empty() {
            GroupState::Empty
        } else if self.epoch() > target_epoch {
            GroupState::Assigning
        } else if self.members.keys().all(is_settled) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }
}

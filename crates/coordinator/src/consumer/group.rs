//! [`ConsumerGroup`]: the persistent state of a KIP-848 group.
//!
//! Each field holds the latest record of its key. The order of records with different keys
//! therefore does not matter, and a compacted log yields the same state as the full log.
//!
//! Invariant: no partition is held by two members.

use std::collections::BTreeMap;

use trimaran_types::{TopicIdPartition, TopicName};

use super::MemberMetadata;
use crate::reconcile::{CurrentAssignment, MemberState};
use crate::records::{GroupEpoch, Partitions, SubscribedTopics};
use crate::{GroupError, GroupId, GroupState, InstanceId, MemberEpoch, MemberId, instance};

static NO_PARTITIONS: Partitions = Partitions::new();

/// A group whose assignment the coordinator computes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ConsumerGroup {
    pub(crate) epoch: Option<GroupEpoch>,
    pub(crate) topics: Option<SubscribedTopics>,
    pub(crate) target_epoch: Option<i32>,
    pub(crate) members: BTreeMap<MemberId, MemberMetadata>,
    pub(crate) targets: BTreeMap<MemberId, Partitions>,
    pub(crate) current: BTreeMap<MemberId, CurrentAssignment>,
}

impl ConsumerGroup {
    /// Returns whether the log has any record of the group.
    pub(crate) fn exists(&self) -> bool {
        *self != Self::default()
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.epoch.map_or(0, |epoch| epoch.epoch)
    }

    pub(crate) fn target_epoch(&self) -> i32 {
        self.target_epoch.unwrap_or_default()
    }

    /// Returns whether the target assignment was computed for an earlier group epoch.
    pub(crate) fn has_stale_target(&self) -> bool {
        self.epoch() > self.target_epoch()
    }

    pub(crate) fn target(&self, member: &MemberId) -> &Partitions {
        self.targets.get(member).unwrap_or(&NO_PARTITIONS)
    }

    /// Makes `member` share the first member's compiled pattern if the two are equal. A compiled
    /// pattern is far larger than its text, and the members of one application use the same
    /// pattern.
    pub(crate) fn share_compiled_pattern(&self, mut member: MemberMetadata) -> MemberMetadata {
        let first = self.members.values().next();
        let existing = first.and_then(|first| first.subscription.pattern.as_ref());
        if existing.is_some() && member.subscription.pattern.as_ref() == existing {
            member.subscription.pattern = existing.cloned();
        }
        member
    }

    /// Returns whether the member uses the classic protocol.
    pub(crate) fn is_classic(&self, member: &MemberId) -> bool {
        let existing = self.members.get(member);
        existing.is_some_and(|member| member.classic_protocols.is_some())
    }

    /// Returns the member that holds `instance`.
    pub(crate) fn static_member(&self, instance: &InstanceId) -> Option<&MemberId> {
        self.members
            .iter()
            .find(|(_, member)| member.instance.as_ref() == Some(instance))
            .map(|(id, _)| id)
    }

    /// Checks that `member` holds `instance`, if the request has one.
    pub(crate) fn check_instance(
        &self,
        group: &GroupId,
        member: &MemberId,
        instance: Option<&InstanceId>,
    ) -> Result<(), GroupError> {
        instance::check_instance(group, member, instance, |it| self.static_member(it))
    }

    /// Returns whether a member other than `excluded` may still be consuming the partition.
    pub(crate) fn is_held_by_another(
        &self,
        partition: &TopicIdPartition,
        excluded: &MemberId,
    ) -> bool {
        let mut members = self.current.iter();
        members.any(|(id, current)| id != excluded && current.holds(partition))
    }

    /// Returns whether any member subscribes to `topic`.
    pub(crate) fn is_subscribed_to(&self, topic: &TopicName) -> bool {
        self.members
            .values()
            .any(|member| member.subscription.includes(topic))
    }

    /// Returns whether the member's next heartbeat would change its assignment or epoch.
    pub(crate) fn can_reconcile(&self, member: &MemberId) -> bool {
        let Some(current) = self.current.get(member) else {
            return true;
        };
        match current.state {
            _ if current.epoch == MemberEpoch::LEFT_TEMPORARILY => false,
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
        } else if self.has_stale_target() {
            GroupState::Assigning
        } else if self.members.keys().all(is_settled) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }
}

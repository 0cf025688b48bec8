//! What operators ask of groups, and do to them.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_coordinator::{
    CommittedOffset, Committer, GroupDescription, GroupError, GroupId, MemberEpoch, MemberId,
    OffsetCommit, OffsetToCommit, RefusedOffset,
};
use trimaran_types::TopicPartition;

use super::shard::Shard;
use crate::coordination::CoordinationError;

/// A group, and how far it has come.
#[derive(Debug, Clone)]
pub struct GroupFacts {
    /// Its members and its state.
    pub description: GroupDescription,
    /// Its committed positions; negative offsets are left out.
    pub offsets: BTreeMap<TopicPartition, CommittedOffset>,
}

impl Shard {
    /// Every group, for lists.
    pub fn all_groups(&self) -> Vec<GroupDescription> {
        let groups = self.groups.groups();
        groups
            .filter_map(|group| self.groups.describe(group))
            .collect()
    }

    /// Every group, and how far each has come.
    pub fn all_facts(&self) -> Vec<GroupFacts> {
        let facts = |description: GroupDescription| GroupFacts {
            offsets: self.offsets_of(&description.group),
            description,
        };
        self.all_groups().into_iter().map(facts).collect()
    }

    /// A group.
    pub fn group(&self, group: &GroupId) -> Result<GroupFacts, CoordinationError> {
        let description = self.groups.describe(group);
        let description = description.ok_or_else(|| GroupError::UnknownGroup {
            group: group.clone(),
        })?;
        Ok(GroupFacts {
            description,
            offsets: self.offsets_of(group),
        })
    }

    /// The committed positions of a group. A partition with a negative offset has none.
    pub(super) fn offsets_of(&self, group: &GroupId) -> BTreeMap<TopicPartition, CommittedOffset> {
        let offsets = self.groups.offsets(&self.image, group);
        offsets
            .map(|(partition, offset)| (partition.clone(), offset.clone()))
            .collect()
    }

    /// The offsets of these partitions, or of all, exactly as they were committed: negative ones included.
    pub fn committed(
        &self,
        group: &GroupId,
        wanted: Option<&BTreeSet<TopicPartition>>,
    ) -> BTreeMap<TopicPartition, CommittedOffset> {
        let offsets = self.groups.stored_offsets(&self.image, group);
        offsets
            .filter(|(partition, _)| wanted.is_none_or(|wanted| wanted.contains(partition)))
            .map(|(partition, offset)| (partition.clone(), offset.clone()))
            .collect()
    }

    /// Whether a member may read offsets under its epoch.
    ///
    /// # Errors
    /// It is no member, or at another epoch.
    pub fn check_member(
        &self,
        group: &GroupId,
        member: &MemberId,
        epoch: MemberEpoch,
    ) -> Result<(), CoordinationError> {
        Ok(self.groups.check_member(group, member, epoch)?)
    }

    /// Sets offsets of a group without members, which need not exist yet. All of them, or none.
    ///
    /// # Errors
    /// The group has members, or an offset cannot be.
    pub fn set_offsets(
        &mut self,
        group: &GroupId,
        offsets: Vec<(TopicPartition, OffsetToCommit)>,
    ) -> Result<(), CoordinationError> {
        let request = OffsetCommit {
            group: group.clone(),
            committer: Committer::Standalone,
            offsets,
        };
        let refused = self.try_decide(|groups, context| groups.commit(context, &request))?;
        none_refused(refused)
    }

    /// Forgets offsets of a group.
    ///
    /// # Errors
    /// There is no such group, or it reads one of the topics.
    pub fn delete_offsets(
        &mut self,
        group: &GroupId,
        partitions: Option<Vec<TopicPartition>>,
    ) -> Result<(), CoordinationError> {
        let all = || self.committed(group, None).into_keys().collect();
        let partitions = partitions.unwrap_or_else(all);
        none_refused(self.delete_some_offsets(group, &partitions)?)
    }

    /// The same; tells those that stay because the group reads their topics.
    ///
    /// # Errors
    /// There is no such group.
    pub fn delete_some_offsets(
        &mut self,
        group: &GroupId,
        partitions: &[TopicPartition],
    ) -> Result<Vec<RefusedOffset>, CoordinationError> {
        Ok(self.try_decide(|groups, _| groups.delete_offsets(group, partitions))?)
    }

    /// Forgets a group without members, and its offsets.
    ///
    /// # Errors
    /// There is no such group, or it has members.
    pub fn delete_group(&mut self, group: &GroupId) -> Result<(), CoordinationError> {
        Ok(self.try_decide(|groups, _| groups.delete_group(group))?)
    }
}

/// That every offset was taken, or the first one that was not.
pub(super) fn none_refused(refused: Vec<RefusedOffset>) -> Result<(), CoordinationError> {
    match refused.into_iter().next() {
        None => Ok(()),
        Some(refused) => Err(CoordinationError::OffsetRefused {
            partition: refused.partition,
            error: refused.error,
            message: refused.message,
        }),
    }
}

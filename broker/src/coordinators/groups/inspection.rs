//! Administrative operations: listing, describing and deleting groups, and managing their offsets.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_coordinator::{
    CommittedOffset, Committer, GroupDescription, GroupError, GroupId, MemberEpoch, MemberId,
    OffsetCommit, OffsetToCommit, RejectedOffset,
};
use trimaran_types::TopicPartition;

use super::shard::Shard;
use crate::coordinators::runtime::CoordinationError;

/// A group's description and committed offsets.
#[derive(Debug, Clone)]
pub struct GroupSnapshot {
    /// The group's state and members.
    pub description: GroupDescription,
    /// Its committed positions; negative offsets are left out.
    pub offsets: BTreeMap<TopicPartition, CommittedOffset>,
}

impl Shard {
    /// Describes every group of this partition.
    pub fn all_groups(&self) -> Vec<GroupDescription> {
        let groups = self.groups.groups();
        groups
            .filter_map(|group| self.groups.describe(group))
            .collect()
    }

    /// Returns every group of this partition with its committed offsets.
    pub fn all_snapshots(&self) -> Vec<GroupSnapshot> {
        let snapshot = |description: GroupDescription| GroupSnapshot {
            offsets: self.offsets_of(&description.group_id),
            description,
        };
        self.all_groups().into_iter().map(snapshot).collect()
    }

    /// Returns a group with its committed offsets.
    pub fn group(&self, group: &GroupId) -> Result<GroupSnapshot, CoordinationError> {
        let description = self.groups.describe(group);
        let description = description.ok_or_else(|| GroupError::UnknownGroup {
            group: group.clone(),
        })?;
        Ok(GroupSnapshot {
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

    /// Returns the offsets of the `requested` partitions, or of all if that is `None`, exactly as they were
    /// committed. Negative offsets are included.
    pub fn committed(
        &self,
        group: &GroupId,
        requested: Option<&BTreeSet<TopicPartition>>,
    ) -> BTreeMap<TopicPartition, CommittedOffset> {
        let offsets = self.groups.stored_offsets(&self.image, group);
        offsets
            .filter(|(partition, _)| {
                requested.is_none_or(|requested| requested.contains(partition))
            })
            .map(|(partition, offset)| (partition.clone(), offset.clone()))
            .collect()
    }

    /// Checks that a member may fetch offsets at `epoch`.
    ///
    /// # Errors
    /// Fails if the member is unknown or has a different epoch.
    pub fn check_member(
        &self,
        group: &GroupId,
        member: &MemberId,
        epoch: MemberEpoch,
    ) -> Result<(), CoordinationError> {
        Ok(self.groups.check_member(group, member, epoch)?)
    }

    /// Sets the offsets of a group without members, and creates the group if necessary.
    ///
    /// # Errors
    /// Fails if the group has members or an offset is invalid. Valid offsets in the same request
    /// are still committed.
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
        let rejected = self.try_decide(|groups, context| groups.commit(context, &request))?;
        ensure_none_rejected(rejected)
    }

    /// Deletes the group's offsets for `partitions`, or all its offsets if that is `None`.
    ///
    /// # Errors
    /// Fails if the group does not exist or subscribes to one of the topics.
    pub fn delete_offsets(
        &mut self,
        group: &GroupId,
        partitions: Option<Vec<TopicPartition>>,
    ) -> Result<(), CoordinationError> {
        let all = || self.committed(group, None).into_keys().collect();
        let partitions = partitions.unwrap_or_else(all);
        ensure_none_rejected(self.delete_partition_offsets(group, &partitions)?)
    }

    /// Deletes the group's offsets for `partitions`. Returns those that are retained because the
    /// group subscribes to their topics.
    ///
    /// # Errors
    /// Fails if the group does not exist.
    pub fn delete_partition_offsets(
        &mut self,
        group: &GroupId,
        partitions: &[TopicPartition],
    ) -> Result<Vec<RejectedOffset>, CoordinationError> {
        Ok(self.try_decide(|groups, _| groups.delete_offsets(group, partitions))?)
    }

    /// Deletes an empty group and its offsets.
    ///
    /// # Errors
    /// Fails if the group does not exist or has members.
    pub fn delete_group(&mut self, group: &GroupId) -> Result<(), CoordinationError> {
        Ok(self.try_decide(|groups, _| groups.delete_group(group))?)
    }
}

/// Returns the first rejected offset as an error, if there is one.
pub(super) fn ensure_none_rejected(rejected: Vec<RejectedOffset>) -> Result<(), CoordinationError> {
    match rejected.into_iter().next() {
        None => Ok(()),
        Some(rejected) => Err(CoordinationError::OffsetRejected {
            partition: rejected.partition,
            error: rejected.error,
            message: rejected.message,
        }),
    }
}

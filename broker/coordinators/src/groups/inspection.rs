//! Administrative requests: listing, describing and deleting groups.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use trimaran_coordinator::{
    CommittedOffset, GroupDescription, GroupError, GroupId, RejectedOffset,
};
use trimaran_types::{TopicId, TopicName, TopicPartition};

use super::shard::Shard;
use crate::runtime::{CoordinationError, Request};

/// A group's description and committed offsets.
#[derive(Debug, Clone)]
pub struct GroupSnapshot {
    /// The group's state and members.
    pub description: GroupDescription,
    /// Its committed positions; negative offsets are left out.
    pub offsets: BTreeMap<TopicPartition, CommittedOffset>,
}

/// Describes every group of the partition.
#[derive(Debug, Clone, Copy)]
pub struct ListGroups;

impl Request<Shard> for ListGroups {
    type Response = Vec<GroupDescription>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        Ok(shard.all_groups())
    }
}

/// Lists the groups whose running consumers may hold positions in a topic of this name.
#[derive(Debug)]
pub struct ListTopicReaders {
    /// The name.
    pub topic: TopicName,
    /// The topic that is about to get the name. A manual assignment of this one does not count.
    pub restored: TopicId,
}

impl Request<Shard> for ListTopicReaders {
    type Response = BTreeSet<GroupId>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let mut groups = shard.groups.readers_of(&self.topic);
        for (group, id) in shard.consumers.manually_assigned_topics() {
            let topic = shard.image.live_or_deleted_topic(id);
            if id != self.restored && topic.is_some_and(|topic| topic.name == self.topic) {
                groups.insert(group.clone());
            }
        }
        Ok(groups)
    }
}

/// Returns every group of the partition with its committed offsets.
#[derive(Debug, Clone, Copy)]
pub struct SnapshotGroups;

impl Request<Shard> for SnapshotGroups {
    type Response = Vec<GroupSnapshot>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let groups = shard.all_groups().into_iter();
        Ok(groups.map(|group| shard.snapshot(group)).collect())
    }
}

/// Describes a group. It fails if the group does not exist.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DescribeGroup {
    /// The group.
    pub group: GroupId,
}

impl Request<Shard> for DescribeGroup {
    type Response = GroupDescription;

    fn apply(self, shard: &mut Shard) -> Result<GroupDescription, CoordinationError> {
        shard.describe(self.group)
    }
}

/// Returns a group with its committed offsets. It fails if the group does not exist.
#[derive(Debug)]
pub struct SnapshotGroup {
    /// The group.
    pub group: GroupId,
}

impl Request<Shard> for SnapshotGroup {
    type Response = GroupSnapshot;

    fn apply(self, shard: &mut Shard) -> Result<GroupSnapshot, CoordinationError> {
        Ok(shard.snapshot(shard.describe(self.group)?))
    }
}

/// Deletes a group and its offsets. It fails if the group does not exist or has members.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeleteGroup {
    /// The group.
    pub group: GroupId,
}

impl Request<Shard> for DeleteGroup {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        if shard.queues.groups.contains(&self.group) {
            return Ok(shard.queues.delete(&self.group)?);
        }
        shard.remove_vacant_members(&self.group);
        shard.try_decide(|groups, _| groups.delete_group(&self.group))?;
        shard.incidents.forget(&self.group);
        Ok(())
    }
}

impl Shard {
    /// Describes every group of this partition.
    fn all_groups(&self) -> Vec<GroupDescription> {
        let groups = self.groups.groups();
        groups
            .filter_map(|group| self.groups.describe(group))
            .collect()
    }

    fn describe(&self, group: GroupId) -> Result<GroupDescription, CoordinationError> {
        self.reject_share_group(&group)?;
        let description = self.groups.describe(&group);
        Ok(description.ok_or(GroupError::UnknownGroup { group })?)
    }

    fn snapshot(&self, description: GroupDescription) -> GroupSnapshot {
        GroupSnapshot {
            offsets: self.offsets_of(&description.group_id),
            description,
        }
    }

    /// The committed positions of a group. A partition with a negative offset has none.
    pub(super) fn offsets_of(&self, group: &GroupId) -> BTreeMap<TopicPartition, CommittedOffset> {
        let offsets = self.groups.offsets(&self.image, group);
        offsets
            .map(|(partition, offset)| (partition.clone(), offset.clone()))
            .collect()
    }
}

/// Converts the first rejected offset, if there is one, into an error.
///
/// # Errors
/// Fails if `rejected` is not empty.
pub fn ensure_none_rejected(rejected: Vec<RejectedOffset>) -> Result<(), CoordinationError> {
    match rejected.into_iter().next() {
        None => Ok(()),
        Some(rejected) => Err(CoordinationError::OffsetRejected {
            partition: rejected.partition,
            error: rejected.error,
            message: rejected.message,
        }),
    }
}

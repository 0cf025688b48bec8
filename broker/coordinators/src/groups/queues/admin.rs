//! Requests for the members of share groups, and for describing, resetting and deleting the groups.

use std::collections::BTreeSet;

use trimaran_coordinator::{
    GroupError, GroupId, LogBounds, ShareGroupDescription, ShareHeartbeat, ShareHeartbeatReply,
};
use trimaran_metadata::record::GroupPosition;
use trimaran_types::{Offset, TopicId, TopicIdPartition};

use super::Queues;
use crate::groups::shard::Shard;
use crate::runtime::{CoordinationError, Request};

impl Request<Shard> for ShareHeartbeat {
    type Response = ShareHeartbeatReply;

    fn apply(self, shard: &mut Shard) -> Result<ShareHeartbeatReply, CoordinationError> {
        shard.admit_share_group(&self.group)?;
        Ok(shard.with_queues(|queues, context| queues.groups.heartbeat(context, &self))?)
    }
}

/// A share group, as its coordinator knows it.
#[derive(Debug, Clone)]
pub struct QueueSnapshot {
    /// The group's members and progress.
    pub description: ShareGroupDescription,
    /// Why its dead letters cannot be stored at the moment.
    pub dead_letter_error: Option<String>,
}

/// Describes a share group. It fails if there is none with this id.
#[derive(Debug)]
pub struct SnapshotQueue {
    /// The group.
    pub group: GroupId,
}

impl Request<Shard> for SnapshotQueue {
    type Response = QueueSnapshot;

    fn apply(self, shard: &mut Shard) -> Result<QueueSnapshot, CoordinationError> {
        shard.reject_consumer_group(&self.group)?;
        let snapshot = shard.queues.snapshot(&self.group);
        Ok(snapshot.ok_or(GroupError::UnknownGroup { group: self.group })?)
    }
}

/// Describes every share group of the partition.
#[derive(Debug, Clone, Copy)]
pub struct SnapshotQueues;

impl Request<Shard> for SnapshotQueues {
    type Response = Vec<QueueSnapshot>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let groups = shard.queues.groups.ids();
        Ok(groups.filter_map(|it| shard.queues.snapshot(it)).collect())
    }
}

/// Sets start offsets, and creates the group if necessary. It fails if the group has workers.
#[derive(Debug)]
pub struct ResetShareOffsets {
    /// The group.
    pub group: GroupId,
    /// The new start offsets, in partitions that exist.
    pub offsets: Vec<(TopicIdPartition, Offset)>,
}

impl Request<Shard> for ResetShareOffsets {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        shard.admit_share_group(&self.group)?;
        shard.queues.ensure_no_waiters(&self.group)?;
        shard.with_queues(|queues, context| {
            queues
                .groups
                .reset_offsets(context, &self.group, &self.offsets)
        })?;
        shard.queues.tasks.stop(|group, partition| {
            *group == self.group && self.offsets.iter().any(|(id, _)| *id == partition)
        });
        Ok(())
    }
}

/// Gives a group its start offsets in topics that a restore has closed, even while it has workers.
#[derive(Debug)]
pub struct RestoreShareOffsets {
    /// The group.
    pub group: GroupId,
    /// The start offsets, in partitions that exist.
    pub offsets: Vec<(TopicIdPartition, Offset)>,
}

impl Request<Shard> for RestoreShareOffsets {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        shard.admit_share_group(&self.group)?;
        if (self.offsets.iter()).any(|(id, _)| shard.image.partition(*id).is_none()) {
            // This broker's metadata is behind the restore's, which then tries again.
            return Err(CoordinationError::NotCoordinator);
        }
        shard.with_queues(|queues, context| {
            queues.groups.create(&self.group);
            for (partition, offset) in self.offsets {
                queues.groups.seek(context, &self.group, partition, offset);
                queues.request_report_if_low(&self.group, partition);
            }
        });
        Ok(())
    }
}

/// Returns the progress of every share group of the partition, for a standby.
#[derive(Debug, Clone, Copy)]
pub struct ExportQueues;

impl Request<Shard> for ExportQueues {
    type Response = Vec<(GroupId, Vec<(TopicIdPartition, GroupPosition)>)>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let groups = &shard.queues.groups;
        Ok(groups
            .ids()
            .map(|id| (id.clone(), groups.positions(id)))
            .collect())
    }
}

/// Gives a group the progress that it has in a mirror's source. It fails if the group keeps members.
#[derive(Debug)]
pub struct ImportQueue {
    /// The group.
    pub group: GroupId,
    /// The new positions. `None` removes one.
    pub positions: Vec<(TopicIdPartition, Option<GroupPosition>)>,
    /// Whether to remove the members. They and the waiting HTTP workers then continue at the new positions.
    pub removes_members: bool,
}

impl Request<Shard> for ImportQueue {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        shard.admit_share_group(&self.group)?;
        if !self.removes_members {
            shard.queues.ensure_no_waiters(&self.group)?;
        }
        shard.with_queues(|queues, context| {
            if self.removes_members {
                queues.groups.remove_members(&self.group);
            }
            queues
                .groups
                .set_positions(context, &self.group, &self.positions)
        })?;
        shard.queues.tasks.stop(|group, partition| {
            *group == self.group && self.positions.iter().any(|(id, _)| *id == partition)
        });
        Ok(())
    }
}

/// Moves a group, which may have workers, to other offsets.
#[derive(Debug)]
pub struct SeekPartitions {
    /// The group.
    pub group: GroupId,
    /// Each partition with its leader's offsets and the new start offset.
    pub offsets: Vec<(TopicIdPartition, LogBounds, Offset)>,
}

impl Request<Shard> for SeekPartitions {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        shard.with_queues(|queues, context| {
            for (partition, bounds, offset) in self.offsets {
                queues
                    .groups
                    .observe(context, &self.group, partition, bounds, None);
                queues.groups.seek(context, &self.group, partition, offset);
                queues.tasks.restart_writer(&self.group, partition);
                queues.request_report_if_low(&self.group, partition);
            }
        });
        Ok(())
    }
}

/// Forgets a group's progress in topics, and returns those in which it had any. It fails if the group
/// does not exist or has workers.
#[derive(Debug)]
pub struct DeleteShareOffsets {
    /// The group.
    pub group: GroupId,
    /// The topics.
    pub topics: BTreeSet<TopicId>,
}

impl Request<Shard> for DeleteShareOffsets {
    type Response = BTreeSet<TopicId>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        shard.reject_consumer_group(&self.group)?;
        let queues = &mut shard.queues;
        queues.ensure_no_waiters(&self.group)?;
        let deleted = queues.groups.delete_offsets(&self.group, &self.topics)?;
        queues
            .tasks
            .stop(|group, id| *group == self.group && self.topics.contains(&id.topic_id));
        Ok(deleted)
    }
}

impl Queues {
    /// Deletes a share group. It fails if the group does not exist or has workers.
    pub(in crate::groups) fn delete(&mut self, id: &GroupId) -> Result<(), GroupError> {
        self.ensure_no_waiters(id)?;
        self.groups.delete(id)?;
        self.tasks.stop(|group, _| group == id);
        Ok(())
    }

    fn snapshot(&self, group: &GroupId) -> Option<QueueSnapshot> {
        Some(QueueSnapshot {
            description: self.groups.describe(group)?,
            dead_letter_error: self.tasks.dead_letter_error(group),
        })
    }

    /// HTTP workers are not members, but one that waits for records would undo the change at once.
    fn ensure_no_waiters(&self, group: &GroupId) -> Result<(), GroupError> {
        match self.waiters.count(group) {
            0 => Ok(()),
            members => Err(GroupError::NonEmptyGroup {
                group: group.clone(),
                members,
            }),
        }
    }
}

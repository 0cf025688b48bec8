//! Requests that commit, fetch and delete a group's offsets.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_coordinator::{
    CommitOptions, CommittedOffset, GroupId, MemberEpoch, MemberId, OffsetCommit, OffsetToCommit,
    RejectedOffset,
};
use trimaran_types::{Offset, TopicIdPartition, TopicPartition};

use super::shard::Shard;
use crate::runtime::{CoordinationError, Request};

/// Commits offsets, and returns those that were rejected individually. It fails as a whole if the
/// sender is not allowed to commit for the group.
#[derive(Debug)]
pub struct CommitOffsets {
    /// The group, the sender and the offsets.
    pub commit: OffsetCommit,
    /// The options of old request versions.
    pub options: CommitOptions,
    /// Whether the group is created even if no offset is stored.
    pub always_creates_group: bool,
}

impl Request<Shard> for CommitOffsets {
    type Response = Vec<RejectedOffset>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let (commit, options) = (&self.commit, self.options);
        shard.reject_share_group(&commit.group)?;
        if matches!(
            commit.committer,
            trimaran_coordinator::Committer::Standalone
        ) {
            shard.remove_vacant_members(&commit.group);
        }
        let rejected =
            shard.try_decide(|groups, context| groups.commit_with(context, commit, options))?;
        if self.always_creates_group {
            shard.create_group(&commit.group);
        }
        Ok(rejected)
    }
}

/// Removes all members of a group, and changes its offsets before any of them can join again.
#[derive(Debug)]
pub struct WithoutMembers {
    /// The offsets to commit.
    pub commit: CommitOffsets,
    /// The partitions whose offsets are deleted.
    pub deleted: Vec<TopicPartition>,
}

impl Request<Shard> for WithoutMembers {
    type Response = Vec<RejectedOffset>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let group = self.commit.commit.group.clone();
        shard.remove_all_members(&group)?;
        let mut rejected = self.commit.apply(shard)?;
        if !self.deleted.is_empty() {
            let partitions = Some(self.deleted);
            rejected.extend(DeleteOffsets { group, partitions }.apply(shard)?);
        }
        Ok(rejected)
    }
}

/// Gives a group its offsets in topics that a restore has closed, even while it has members.
#[derive(Debug)]
pub struct RestoreOffsets {
    /// The group.
    pub group: GroupId,
    /// The offsets.
    pub offsets: Vec<(TopicPartition, OffsetToCommit)>,
}

impl Request<Shard> for RestoreOffsets {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        shard.reject_share_group(&self.group)?;
        let mut starts = Vec::new();
        for (partition, offset) in &self.offsets {
            let id = shard.image.resolve_partition_id(partition);
            let id = id.filter(|_| shard.image.topics.is_closed(&partition.topic));
            // This broker's metadata is behind the restore's, which then tries again.
            starts.push((
                id.ok_or(CoordinationError::NotCoordinator)?,
                offset.next_offset,
            ));
        }
        shard.decide(|groups, context| groups.restore_offsets(context, &self.group, &self.offsets));
        shard.start_waiting_consumers(&self.group, &starts);
        Ok(())
    }
}

/// Moves a group's offsets and HTTP consumers back to the ends of logs that a failover has truncated. They would
/// otherwise skip the new records that get the same offsets.
#[derive(Debug)]
pub struct RewindGroup {
    /// The group, which may have members.
    pub group: GroupId,
    /// The new ends.
    pub ends: BTreeMap<TopicIdPartition, Offset>,
}

impl Request<Shard> for RewindGroup {
    type Response = ();

    fn apply(self, shard: &mut Shard) -> Result<(), CoordinationError> {
        let offsets = shard.groups.offsets(&shard.image, &self.group);
        let rewound = offsets.filter_map(|(partition, offset)| {
            let end = *self
                .ends
                .get(&shard.image.resolve_partition_id(partition)?)?;
            let rewound = CommittedOffset {
                next_offset: end,
                leader_epoch: None,
                ..offset.clone()
            };
            (offset.next_offset > end).then(|| (partition.clone(), rewound))
        });
        let rewound = rewound.collect();
        shard.decide(|groups, _| groups.rewind_offsets(&self.group, rewound));
        shard.rewind_consumers(&self.group, &self.ends);
        Ok(())
    }
}

/// Returns a group's offsets. An unknown group has none.
#[derive(Debug)]
pub struct FetchOffsets {
    /// The group.
    pub group: GroupId,
    /// The member that sent the request, which must be at this epoch.
    pub member: Option<(MemberId, MemberEpoch)>,
    /// The partitions, or `None` for all.
    pub partitions: Option<BTreeSet<TopicPartition>>,
    /// Whether to report the partitions whose offset an open transaction may change.
    pub reports_pending: bool,
}

/// The response to [`FetchOffsets`].
#[derive(Debug)]
pub struct StoredOffsets {
    /// The offsets exactly as they were committed, including negative ones.
    pub committed: BTreeMap<TopicPartition, CommittedOffset>,
    /// The partitions whose offset an open transaction or an unfinished restore may change.
    pub pending: BTreeSet<TopicPartition>,
}

impl Request<Shard> for FetchOffsets {
    type Response = StoredOffsets;

    fn apply(self, shard: &mut Shard) -> Result<StoredOffsets, CoordinationError> {
        if let Some((member, epoch)) = &self.member {
            shard.groups.check_member(&self.group, member, *epoch)?;
        }
        let requested = self.partitions.as_ref();
        let stored = shard.groups.stored_offsets(&shard.image, &self.group);
        let committed = stored
            .filter(|(partition, _)| requested.is_none_or(|set| set.contains(partition)))
            .map(|(partition, offset)| (partition.clone(), offset.clone()))
            .collect();
        let mut pending = if self.reports_pending {
            shard.groups.pending_offsets_of(&self.group)
        } else {
            BTreeSet::new()
        };
        let is_closed =
            |partition: &&TopicPartition| shard.image.topics.is_closed(&partition.topic);
        pending.extend(requested.into_iter().flatten().filter(is_closed).cloned());
        Ok(StoredOffsets { committed, pending })
    }
}

/// Deletes offsets, and returns those that are retained because the group subscribes to their
/// topics. It fails if the group does not exist.
#[derive(Debug)]
pub struct DeleteOffsets {
    /// The group.
    pub group: GroupId,
    /// The partitions, or `None` for all that have an offset.
    pub partitions: Option<Vec<TopicPartition>>,
}

impl Request<Shard> for DeleteOffsets {
    type Response = Vec<RejectedOffset>;

    fn apply(self, shard: &mut Shard) -> Result<Self::Response, CoordinationError> {
        let Self { group, partitions } = self;
        let partitions = partitions.unwrap_or_else(|| {
            let stored = shard.groups.stored_offsets(&shard.image, &group);
            stored.map(|(partition, _)| partition.clone()).collect()
        });
        Ok(shard.try_decide(|groups, _| groups.delete_offsets(&group, &partitions))?)
    }
}

//! [`OffsetCommit`]: a request to remember how far a group has come.

use trimaran_types::{KafkaError, Offset, TopicPartition};

use crate::{GroupId, InstanceId, MemberEpoch, MemberId};

/// A request to remember how far a group has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetCommit {
    /// The group. One that commits without members need not exist yet.
    pub group: GroupId,
    /// Who asks.
    pub committer: Committer,
    /// The offsets.
    pub offsets: Vec<(TopicPartition, OffsetToCommit)>,
}

/// Who commits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Committer {
    /// A client that identifies itself as a member. With a negative epoch it may commit to a group without
    /// members, whatever its id.
    Member {
        /// The member.
        member: MemberId,
        /// Its epoch.
        epoch: MemberEpoch,
        /// Its lasting name, if it has one.
        instance: Option<InstanceId>,
    },
    /// Somebody who assigns partitions without the group, or an operator. Refused while the group has
    /// members.
    Standalone,
}

impl Committer {
    /// Whether the client claims no epoch or generation.
    pub(crate) fn is_outside_epochs(&self) -> bool {
        match self {
            Self::Member { epoch, .. } => *epoch < MemberEpoch::JOIN,
            Self::Standalone => true,
        }
    }
}

/// What distinguishes commits that use an old version of the `OffsetCommit` request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CommitOptions {
    /// Replaces `offsets.retention.minutes` for these offsets, counted from the commit (versions 2 to 4).
    pub retention_ms: Option<i64>,
    /// Whether the version cannot report a stale member epoch (before version 9).
    pub predates_member_epochs: bool,
}

/// One partition's offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetToCommit {
    /// The next record to read. A negative offset is stored, and means that the group has no position.
    pub next: Offset,
    /// The leader epoch of the last record that was read, if known.
    pub leader_epoch: Option<i32>,
    /// A note to keep with it.
    pub metadata: String,
}

/// A partition whose offset was not taken or not deleted; the others were.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedOffset {
    /// The partition.
    pub partition: TopicPartition,
    /// Why.
    pub error: KafkaError,
    /// Why, for people.
    pub message: String,
}

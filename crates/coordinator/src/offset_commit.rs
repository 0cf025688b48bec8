//! [`OffsetCommit`]: a request to commit a group's offsets.

use serde::{Deserialize, Serialize};
use trimaran_types::{KafkaError, Offset, TopicPartition};

use crate::{GroupId, InstanceId, MemberEpoch, MemberId};

/// A request to commit a group's offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetCommit {
    /// The group. A standalone commit creates it if it does not exist.
    pub group: GroupId,
    /// The sender of the request.
    pub committer: Committer,
    /// The offsets.
    pub offsets: Vec<(TopicPartition, OffsetToCommit)>,
}

/// The sender of an offset commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Committer {
    /// A client that identifies itself as a member. With a negative epoch it may commit to a group without
    /// members, whatever its id.
    Member {
        /// The member.
        member: MemberId,
        /// The member epoch or generation.
        epoch: MemberEpoch,
        /// The group instance id of a static member.
        instance: Option<InstanceId>,
    },
    /// A consumer that assigns its partitions manually, or an operator. The commit is rejected
    /// while the group has members.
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

/// Options that apply only to old versions of the `OffsetCommit` request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CommitOptions {
    /// Replaces `offsets.retention.minutes` for these offsets, counted from the commit (versions 2 to 4).
    pub retention_ms: Option<i64>,
    /// Whether the version cannot report a stale member epoch (before version 9).
    pub predates_member_epochs: bool,
}

/// One partition's offset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetToCommit {
    /// The next record to read. A negative offset is stored, and means that the group has no position.
    pub next_offset: Offset,
    /// The leader epoch of the last consumed record, if known.
    pub leader_epoch: Option<i32>,
    /// Client-defined metadata to store with the offset.
    pub metadata: String,
}

/// A partition whose offset could not be committed or deleted. Other partitions of the request are
/// unaffected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RejectedOffset {
    /// The partition.
    pub partition: TopicPartition,
    /// The Kafka error.
    pub error: KafkaError,
    /// A human-readable explanation.
    pub message: String,
}

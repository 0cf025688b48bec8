//! The changes to mirrors that brokers request from the controllers.

use serde::{Deserialize, Serialize};
use trimaran_metadata::record::{
    CopyEnd, Mirror, MirrorPhase, MirrorScope, MirrorStop, SourceCredentials,
};
use trimaran_security::acl::Acl;
use trimaran_types::{LeaderEpoch, Offset, TopicId, TopicIdPartition};

use super::CreateTopicRequest;

/// Body of `POST /v1/mirror-changes`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MirrorChangeRequest {
    /// The mirror's name.
    pub mirror: String,
    /// The change, which is committed in one entry.
    pub change: MirrorChange,
}

/// A change to a mirror.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MirrorChange {
    /// Creates the mirror.
    Create(Box<Mirror>),
    /// Replaces what is given.
    Update {
        /// The bootstrap servers.
        source: String,
        /// The settings for the connection.
        credentials: SourceCredentials,
        /// What the mirror copies.
        scope: MirrorScope,
    },
    /// Pauses the mirror.
    Pause,
    /// Resumes the mirror, and the stopped partitions of some topics.
    Resume {
        /// The topics.
        topics: Vec<TopicId>,
        /// Whether the partitions skip the records that cannot be copied.
        accept_loss: bool,
    },
    /// Deletes the mirror.
    Remove,
    /// Creates a read-only topic.
    AddTopic {
        /// The topic.
        topic: CreateTopicRequest,
        /// Its id in the source.
        source_topic_id: Option<TopicId>,
    },
    /// Raises the partition count of a read-only topic.
    AddPartitions(TopicId, u32),
    /// Makes the ACLs that the mirror has copied equal to these.
    FollowAcls(Vec<Acl>),
    /// Makes a writable topic follow the cluster that has replaced this one.
    Reverse {
        /// The topic.
        topic_id: TopicId,
        /// Its id in the other cluster.
        source_topic_id: TopicId,
        /// Where the other cluster's copy of each partition ended.
        ends: Vec<CopyEnd>,
    },
    /// Ends the copying of topics, which become writable once their leaders have sealed them.
    End {
        /// The topics.
        topics: Vec<TopicId>,
        /// `Promoting` or `FailingOver`.
        phase: MirrorPhase,
        /// Whether the mirror stops adding topics.
        is_final: bool,
    },
    /// Records what leaders have found or done. A report of a deposed leader has no effect.
    Report(Vec<MirrorLeaderReport>),
}

/// A report of a mirrored partition's leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorLeaderReport {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The epoch in which the sender leads it.
    pub leader_epoch: LeaderEpoch,
    /// The event.
    pub event: MirrorEvent,
}

/// What the leader of a mirrored partition has found or done.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MirrorEvent {
    /// The copy cannot continue.
    Stopped(MirrorStop),
    /// The copy has ended here. The leader writes its markers only after this is committed.
    Ended(CopyEnd),
    /// The copy has ended here, and all markers are committed.
    Sealed(CopyEnd),
    /// The records that the new source lacks are committed in another topic.
    Saved {
        /// The offset to which the replicas must truncate.
        cut_at: Offset,
        /// The number of those records.
        records: u64,
    },
}

/// The response to a committed [`MirrorChange`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorChanged {
    /// An image includes the change once its position has reached this index.
    pub index: u64,
}

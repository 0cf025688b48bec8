//! The changes to mirrors that brokers request from the controllers.

use serde::{Deserialize, Serialize};
use trimaran_metadata::MetadataRecord;
use trimaran_metadata::record::{
    CopyEnd, FailoverPoint, Mirror, MirrorPhase, MirrorScope, MirrorStop, SavedTail,
    SourceCredentials, SourceHistory,
};
use trimaran_security::acl::{Acl, Operation};
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicIdPartition};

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
        /// The partitions whose logs in the source may begin above offset 0.
        #[serde(default)]
        trimmed_partitions: Option<Vec<PartitionIndex>>,
    },
    /// Creates a side topic of a mirrored topic, unless it has one. The number at the end of its name is raised until
    /// the name is free. It needs `metadata.version` 12.
    AddSideTopic(TopicId, SideTopic, CreateTopicRequest),
    /// Raises the partition count of a read-only topic.
    AddPartitions(TopicId, u32),
    /// Makes the ACLs that the mirror has copied equal to these.
    FollowAcls(Vec<Acl>),
    /// Lets the mirror delete these existing ACLs when the source lacks them.
    AdoptAcls(Vec<Acl>),
    /// Changes the catalog of a standby.
    FollowCatalog(Vec<MetadataRecord>),
    /// Records the selected topics that cannot be copied.
    SetSkippedTopics(Vec<String>),
    /// Records how far a standby has followed its source's metadata log. `None` lets it follow any log.
    SetSourceHistory(Option<SourceHistory>),
    /// Records the operations for which each topic has the ACLs of a fence in the source.
    SetFences(Vec<(TopicId, Vec<Operation>)>),
    /// Moves the failover points of all topics to one cut. Each comes with the leader epochs in which the copies
    /// were inspected, because a log may be truncated in a later one.
    SetFailoverPoints(Vec<(FailoverPoint, Vec<LeaderEpoch>)>),
    /// Fails topics over at their failover points.
    Rewind {
        /// The topics.
        topics: Vec<TopicId>,
        /// Whether the mirror stops adding topics.
        is_final: bool,
    },
    /// Records that the groups are at the failover points of these topics.
    GroupsRewound(Vec<TopicId>),
    /// Makes a writable topic follow the cluster that has replaced this one.
    Reverse {
        /// The topic.
        topic_id: TopicId,
        /// Its id in the other cluster.
        source_topic_id: TopicId,
        /// Where the other cluster's copy of each partition ended.
        ends: Vec<CopyEnd>,
        /// Whether the whole logs are discarded and copied again.
        #[serde(default)]
        needs_new_copy: bool,
        /// What the other cluster has already saved of each partition.
        #[serde(default)]
        saved_tails: Vec<Option<SavedTail>>,
        /// The leader epoch of each partition there, unless that cluster has never followed this one's topic.
        #[serde(default)]
        source_epochs: Option<Vec<LeaderEpoch>>,
        /// The epoch and the offset at which each partition there has rejoined after a drill.
        #[serde(default)]
        source_rejoins: Vec<Option<(LeaderEpoch, Offset)>>,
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

/// The purpose of a topic that a mirror keeps beside one of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SideTopic {
    /// It keeps the records that a truncation removes.
    Diverged,
    /// It receives a second copy, until that replaces the first.
    Replacement,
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
    /// The copy lacks records or deletions of the source, and must begin again.
    CopyAgain,
    /// A side topic has everything that the source had at some moment.
    CaughtUp(Offset),
    /// The side topic has committed a second copy up to this offset, so the old log can be discarded.
    Replaceable(Offset),
    /// The partition has committed its second copy.
    Replaced,
    /// The source has purged records that all its groups had read, so the copy continues after them.
    Purged {
        /// The end of the copy.
        from: Offset,
        /// The source's log start offset.
        until: Offset,
    },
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
        /// The log before that, in a consistent failover.
        #[serde(default)]
        tail: Option<SavedTail>,
        /// Whether the rest of the log must be replaced with a second copy. It needs `metadata.version` 12.
        #[serde(default)]
        copies_again: bool,
    },
}

/// The response to a committed [`MirrorChange`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorChanged {
    /// An image includes the change once its position has reached this index.
    pub index: u64,
}

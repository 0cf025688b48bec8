//! The requests with which brokers record tiered partitions, and restore a backup.

use serde::{Deserialize, Serialize};
use trimaran_metadata::MetadataRecord;
use trimaran_metadata::record::RemoteState;
use trimaran_types::{LeaderEpoch, TopicId, TopicIdPartition};

use super::CreateTopicRequest;

/// Body of `POST /v1/remote-changes`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RemoteChange {
    /// A leader has created a partition's manifest, or has emptied it.
    Register {
        /// The partition.
        partition: TopicIdPartition,
        /// The leader's epoch, which must be current.
        leader_epoch: LeaderEpoch,
        /// The new state. One that continues the log from the bucket also begins a leader epoch.
        state: Option<RemoteState>,
    },
    /// Creates a topic of a backup, unless it exists with that id.
    RestoreTopic {
        /// Its name, size and settings.
        topic: CreateTopicRequest,
        /// The id that it had.
        topic_id: TopicId,
        /// The first leader epoch of each partition, and where its records are.
        partitions: Vec<(LeaderEpoch, Option<RemoteState>)>,
        /// Whether it stays closed until [`Self::OpenTopics`], if the cluster has `metadata.version` 12.
        #[serde(default)]
        is_closed: bool,
    },
    /// Lets clients use those of these topics that are closed.
    OpenTopics(Vec<TopicId>),
    /// Adds the settings, users, ACLs, quotas and schemas of a backup. What the cluster has is kept.
    RestoreRecords(Vec<MetadataRecord>),
}

/// Response of `POST /v1/remote-changes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteChanged {
    /// An index of the metadata log at which the change is visible.
    pub index: u64,
}

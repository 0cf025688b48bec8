//! The messages that create, list, describe and change topics.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use trimaran_metadata::DeletedTopic;
use trimaran_types::{
    BrokerId, DirectoryId, LeaderEpoch, PartitionEpoch, PartitionIndex, Timestamp, TopicId,
    TopicName,
};

use crate::rest::lenient;

/// A setting and its value. A missing value selects the default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConfigEntry {
    /// Kafka's name of the setting.
    pub name: String,
    /// The value. Numbers and booleans are converted to strings.
    #[serde(default, deserialize_with = "lenient::setting_value")]
    pub value: Option<String>,
}

/// Body of `POST /v1/topics`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CreateTopicRequest {
    /// The topic name, which the controller validates.
    pub name: String,
    /// The number of partitions, 1 by default. It cannot be combined with `assignments`.
    #[serde(default)]
    pub partitions: Option<i64>,
    /// The number of replicas of each partition: 3 by default, and at most the number of usable
    /// brokers. It cannot be combined with `assignments`.
    #[serde(default)]
    pub replication_factor: Option<i64>,
    /// The replicas of each partition, with the preferred leader first. The partition indexes must
    /// be consecutive from 0.
    #[serde(default)]
    pub assignments: Option<BTreeMap<PartitionIndex, Vec<BrokerId>>>,
    /// Settings that differ from the defaults.
    #[serde(default)]
    pub configs: Vec<ConfigEntry>,
    /// Whether to validate the request without applying it.
    #[serde(default)]
    pub validate_only: bool,
}

/// The response to a topic creation that was committed, or only validated.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CreateTopicResponse {
    /// The created topic. With `validate_only`, its id is the one that it would have had.
    #[serde(flatten)]
    pub topic: TopicStatus,
    /// Whether the topic has Kafka's default of `min.insync.replicas` (ADR 0076).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_kafka_min_isr: bool,
}

/// A partition's state, with the reason for its last change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionStatus {
    /// The partition's index.
    pub partition: PartitionIndex,
    /// The partition's leader.
    pub leader: Option<BrokerId>,
    /// The leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch.
    pub partition_epoch: PartitionEpoch,
    /// The replicas, with the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The replicas that a reassignment in progress is adding.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adding_replicas: Vec<BrokerId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Replicas that may lead though they left the ISR (KIP-966).
    pub eligible_leader_replicas: Vec<BrokerId>,
    /// The last leader, while the partition has none. The list has at most one element.
    #[serde(default)]
    pub last_known_eligible: Vec<BrokerId>,
    /// A human-readable description of the last change and its reason.
    pub last_change: Option<String>,
}

/// A topic with its settings and partitions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicStatus {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id.
    pub topic_id: TopicId,
    /// Settings that differ from the defaults.
    pub configs: BTreeMap<String, String>,
    /// The partitions, ordered by index.
    pub partitions: Vec<PartitionStatus>,
    /// Replaces the partitions in the response to `GET /v1/topics?partitions=false`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counts: Option<PartitionCounts>,
}

/// The numbers of a topic's partitions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionCounts {
    /// All partitions.
    pub partitions: usize,
    /// The largest number of replicas of a partition.
    pub replicas: usize,
    /// The partitions without a leader.
    pub leaderless: usize,
    /// The partitions with a replica outside the ISR, other than one that is being added.
    pub under_replicated: usize,
}

/// The response to `GET /v1/topics`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicsResponse {
    /// All topics, ordered by name.
    pub topics: Vec<TopicStatus>,
}

/// The body of `POST /v1/topics/{topic}/configs`. The changes apply atomically (KIP-339).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterTopicConfigsRequest {
    /// The new values. A null value restores the default, and settings that are not listed stay
    /// unchanged.
    pub configs: Vec<ConfigEntry>,
    /// Whether to validate the request without applying it.
    #[serde(default)]
    pub validate_only: bool,
}

/// Body of `POST /v1/topics/{topic}/partitions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddPartitionsRequest {
    /// The new total number of partitions, which must exceed the current one.
    pub partitions: i64,
    /// The replicas of each new partition, with the preferred leader first. By default the
    /// controllers choose them.
    #[serde(default)]
    pub assignments: Option<Vec<Vec<BrokerId>>>,
    /// Whether to validate the request without applying it.
    #[serde(default)]
    pub validate_only: bool,
}

/// A request to restore a deleted topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct UndeleteTopicRequest {
    /// Selects one of several deleted topics with the same name. It is required if there are several.
    pub topic_id: Option<TopicId>,
    /// Whether to delete a topic that has taken the name. That topic can then be restored in turn.
    pub replace: bool,
    /// Whether to restore the topic although clients of another topic of this name are running, or
    /// cannot be checked. Such clients can skip or lose records.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// The result of a restoration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RestoredTopic {
    /// The topic, as it was listed while it was deleted.
    #[serde(flatten)]
    pub topic: DeletedTopicStatus,
    /// The topic that had taken the name, and can now be restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced: Option<DeletedTopicStatus>,
    /// The clients that need a restart, and what could not be checked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// What deleted topics occupy in a nearly full log directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedLogs {
    /// The directory.
    pub directory: DirectoryId,
    /// The free space, including that of the logs whose files are being removed.
    pub free_bytes: u64,
    /// The free space at which the directory is no longer nearly full.
    pub required_bytes: u64,
    /// The size of each deleted topic's logs.
    pub topic_bytes: BTreeMap<TopicId, u64>,
    /// The deleted topics that have a log which the broker has not parked yet.
    pub unparked: BTreeSet<TopicId>,
}

/// A deleted topic that can be restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeletedTopicStatus {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id, which it keeps when it is restored.
    pub topic_id: TopicId,
    /// The number of partitions.
    pub partitions: usize,
    /// When it was deleted.
    pub deleted_at: Timestamp,
    /// When it is purged, unless a disk runs short earlier. Downtime of the controllers postpones it.
    pub expires_at: Timestamp,
}

impl From<&DeletedTopic> for DeletedTopicStatus {
    fn from(deleted: &DeletedTopic) -> Self {
        Self {
            name: deleted.topic.name.clone(),
            topic_id: deleted.topic.topic_id,
            partitions: deleted.topic.partition_count(),
            deleted_at: deleted.deletion.deleted_at,
            expires_at: deleted.deletion.expires_at,
        }
    }
}

/// A list of deleted topics.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeletedTopics {
    /// The topics.
    pub topics: Vec<DeletedTopicStatus>,
}

//! v3 messages for partition reassignments.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, ClusterId, PartitionIndex, TopicName};

use super::{Link, Metadata};
use crate::rest::lenient;

/// Body of `POST …/partitions/{partition}/reassignment`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReassignBody {
    /// The target replicas, with the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// Validates the request without applying it.
    #[serde(default, deserialize_with = "lenient::flag")]
    pub validate_only: bool,
}

/// Body of `POST …/topics/-/partitions/-/reassignment`. Either all reassignments start or none
/// does.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReassignmentPlan {
    /// The live brokers when the plan was made. If set, the plan is rejected if they have changed
    /// since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned_for: Option<Vec<BrokerId>>,
    /// The partitions that move.
    pub data: Vec<PlannedReassignment>,
    /// Validates the request without applying it.
    #[serde(default, deserialize_with = "lenient::flag")]
    pub validate_only: bool,
}

/// The planned reassignment of one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PlannedReassignment {
    /// The topic.
    pub topic_name: TopicName,
    /// The partition.
    #[serde(deserialize_with = "lenient::partition")]
    pub partition_id: PartitionIndex,
    /// The replicas when the plan was made. If set, the plan is rejected if they have changed
    /// since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Vec<BrokerId>>,
    /// The target replicas, with the preferred leader first. Null cancels a reassignment.
    pub replicas: Option<Vec<BrokerId>>,
}

/// A partition reassignment in progress.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReassignmentData {
    /// `KafkaReassignment`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The topic name.
    pub topic_name: TopicName,
    /// The partition index.
    pub partition_id: PartitionIndex,
    /// The replicas being added.
    pub adding_replicas: Vec<BrokerId>,
    /// The replicas being removed.
    pub removing_replicas: Vec<BrokerId>,
    /// The total bytes that the new replicas will hold; absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_total: Option<u64>,
    /// The bytes that remain to be replicated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_left: Option<u64>,
    /// The estimated time to completion at the average rate so far; absent until some data has been
    /// replicated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds_left: Option<u64>,
    /// Link to the partition's replicas.
    pub replicas: Link,
}

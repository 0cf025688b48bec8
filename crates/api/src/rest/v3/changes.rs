//! v3 messages for adding partitions, altering the settings of several topics, and reading
//! partition offsets.

use serde::{Deserialize, Serialize};
use trimaran_types::{ClusterId, Offset, PartitionIndex, TopicName};

use super::{AlterConfigEntry, Metadata};
use crate::rest::lenient;

/// Body of `PATCH /v3/clusters/{cluster}/topics/{topic}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PartitionsCountBody {
    /// The new partition count, which must exceed the current count.
    #[serde(deserialize_with = "lenient::integer")]
    pub partitions_count: i64,
    /// Validates the request without applying it. An extension to Confluent's API.
    #[serde(default, deserialize_with = "lenient::flag")]
    pub validate_only: bool,
}

/// Body of `POST /v3/clusters/{cluster}/topics/-/configs:alter`. The changes to each topic are
/// applied atomically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AlterTopicsConfigsBody {
    /// The changes, by topic.
    pub data: Vec<TopicConfigChanges>,
    /// Validates the request without applying it.
    #[serde(default, deserialize_with = "lenient::flag")]
    pub validate_only: bool,
}

/// The changes of one topic's settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TopicConfigChanges {
    /// The topic.
    pub topic_name: String,
    /// The setting changes.
    pub configs: Vec<AlterConfigEntry>,
}

/// The 207 response returned if the settings of some topics could not be changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicConfigFailures {
    /// The topics that failed. All other topics were changed.
    pub failures: Vec<TopicConfigFailure>,
}

/// The error that left one topic unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicConfigFailure {
    /// The topic name from the request.
    pub topic_name: String,
    /// The error code that a request for this topic alone would return.
    pub error_code: u32,
    /// The error message.
    pub message: String,
}

/// Response to `GET …/partitions/{partition}/offset`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionOffsetsData {
    /// `KafkaPartitionWithOffsets`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The topic.
    pub topic_name: TopicName,
    /// The partition.
    pub partition_id: PartitionIndex,
    /// The log start offset.
    pub earliest_offset: Offset,
    /// The high watermark: the offset that the next committed record gets.
    pub latest_offset: Offset,
}

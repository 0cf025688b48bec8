//! The response to `POST /v3/clusters/{cluster}/topics/{topic}/records:batch` (Confluent's REST API
//! v3).

use serde::{Deserialize, Serialize};
use trimaran_types::{ClusterId, Offset, PartitionIndex, TopicName};

use super::{ProducedData, ProducedRecord};
use crate::ErrorBody;

/// The result of each entry. Every id appears in exactly one of the two lists.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BatchResults {
    /// The entries that were acknowledged.
    pub successes: Vec<BatchSuccess>,
    /// The entries that failed.
    pub failures: Vec<BatchFailure>,
}

/// An entry that was acknowledged.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BatchSuccess {
    /// The entry's id.
    pub id: String,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The topic.
    pub topic_name: TopicName,
    /// The partition.
    pub partition_id: PartitionIndex,
    /// The record's offset; absent with `acks=none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<Offset>,
    /// The record timestamp in ISO 8601 format.
    pub timestamp: String,
    /// The type and size of the key; absent if the record has no key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<ProducedData>,
    /// The type and size of the value; absent if the record has no value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<ProducedData>,
}

impl BatchSuccess {
    /// Creates a success entry from an entry id and the record's receipt.
    pub fn new(id: String, receipt: ProducedRecord) -> Self {
        Self {
            id,
            cluster_id: receipt.cluster_id,
            topic_name: receipt.topic_name,
            partition_id: receipt.partition_id,
            offset: receipt.offset,
            timestamp: receipt.timestamp,
            key: receipt.key,
            value: receipt.value,
        }
    }
}

/// An entry that was rejected or whose outcome is unknown.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BatchFailure {
    /// The entry's id.
    pub id: String,
    /// The cause of the failure.
    #[serde(flatten)]
    pub error: ErrorBody,
}

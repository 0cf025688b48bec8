//! Messages of Confluent's REST Proxy API v2, including the extensions of newer gateways.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, KafkaError, Offset, PartitionIndex, Timestamp, TopicName};

use super::WriteOutcome;

/// Response to `GET /brokers`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BrokersV2 {
    /// The ids of the live brokers.
    pub brokers: Vec<BrokerId>,
}

/// Response to `GET /topics/{topic}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicV2 {
    /// The topic name.
    pub name: TopicName,
    /// Effective settings; all values are text.
    pub configs: BTreeMap<String, Option<String>>,
    /// The partitions, ordered by index.
    pub partitions: Vec<PartitionV2>,
}

/// A partition in the v2 API.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionV2 {
    /// The partition index.
    pub partition: PartitionIndex,
    /// The leader's broker id, or -1 if there is no leader, because v2 clients expect a number.
    pub leader: i64,
    /// The replicas, with the preferred leader first.
    pub replicas: Vec<ReplicaV2>,
}

/// A replica in the v2 API.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaV2 {
    /// The broker that hosts the replica.
    pub broker: BrokerId,
    /// Whether the replica is the leader.
    pub leader: bool,
    /// Whether the replica is in the ISR.
    pub in_sync: bool,
}

/// Response to `GET /topics/{topic}/partitions/{partition}/offsets`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OffsetsV2 {
    /// The log start offset.
    pub beginning_offset: Offset,
    /// The high watermark: the first offset that cannot be read yet.
    pub end_offset: Offset,
}

/// Response to an offsets request with `?leader_epoch=`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OffsetsOfEpochV2 {
    /// The offset bounds of the partition.
    #[serde(flatten)]
    pub bounds: OffsetsV2,
    /// The first offset of a later epoch, or else the log end offset. It is null before `metadata.version` 11.
    #[serde(default)]
    pub epoch_end_offset: Option<Offset>,
    /// The epoch of the current leader, which is null whenever `epoch_end_offset` is.
    #[serde(default)]
    pub leader_epoch: Option<trimaran_types::LeaderEpoch>,
}

/// Response to an offsets request with `?timestamp=`: the offset bounds and the matching record.
/// `offset` and `timestamp` are null if no record matches.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OffsetsAtTimeV2 {
    /// The offset bounds of the partition.
    #[serde(flatten)]
    pub bounds: OffsetsV2,
    /// The record's offset.
    pub offset: Option<Offset>,
    /// The record timestamp in milliseconds.
    pub timestamp: Option<Timestamp>,
}

/// Response to a v2 produce request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ProduceResponseV2 {
    /// One result per record, in request order.
    pub offsets: Vec<ProduceOffset>,
    /// The id of the schema that encoded the keys, or null if there is none.
    pub key_schema_id: Option<i64>,
    /// The id of the schema that encoded the values, or null if there is none.
    pub value_schema_id: Option<i64>,
}

/// The result of producing one record.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ProduceOffset {
    /// The target partition.
    pub partition: Option<PartitionIndex>,
    /// The record's offset; null on failure and with `acks=none`.
    pub offset: Option<Offset>,
    /// Null on success, 50002 for a permanent error and 50003 for a retriable error.
    pub error_code: Option<u32>,
    /// The error message; null on success.
    pub error: Option<String>,
    /// The Kafka error name. Present only on failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka_error: Option<KafkaError>,
    /// Whether the record may have been written despite the error. Present only on failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<WriteOutcome>,
}

/// A record returned by a v2 read. The key and value use the embedded format of the request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FetchedRecord {
    /// The topic name.
    pub topic: TopicName,
    /// The key; null if the record has none.
    pub key: Option<serde_json::Value>,
    /// The value; null for a tombstone.
    pub value: Option<serde_json::Value>,
    /// The partition index.
    pub partition: PartitionIndex,
    /// The record's offset.
    pub offset: Offset,
    /// The record timestamp in milliseconds.
    pub timestamp: Timestamp,
    /// The record headers; omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<RecordHeaderV2>,
}

/// A record in the format of the v1 API.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MessageV1 {
    /// The key; null if the record has none.
    pub key: Option<serde_json::Value>,
    /// The value; null for a tombstone.
    pub value: Option<serde_json::Value>,
    /// The partition index.
    pub partition: PartitionIndex,
    /// The record's offset.
    pub offset: Offset,
}

/// A record's header; the value is base64.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RecordHeaderV2 {
    /// The header name.
    pub key: String,
    /// The header value in base64, or null.
    pub value: Option<String>,
}

//! The v3 messages (Confluent's REST API v3).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, ClusterId, Offset, PartitionIndex, TopicName};

use super::lenient;
use crate::controller::ConfigEntry;

mod changes;
mod election;
mod groups;
mod reassign;
mod settings;

pub use changes::{
    AlterTopicsConfigsBody, PartitionOffsetsData, PartitionsCountBody, TopicConfigChanges,
    TopicConfigFailure, TopicConfigFailures,
};
pub use election::{ElectionBody, ElectionData};
pub use groups::{
    GroupData, GroupMemberData, GroupOffsetData, GroupOverview, GroupStateV3, GroupTypeV3, LagData,
    LagSummaryData, MemberAssignmentData, MemberProtocolV3, SetGroupOffset, SetGroupOffsetsBody,
};
pub use reassign::{PlannedReassignment, ReassignBody, ReassignmentData, ReassignmentPlan};
pub use settings::{
    AlterConfigEntry, AlterConfigsBody, BrokerConfigData, ConfigOperation, ConfigSource,
    ConfigSynonym, SetConfigBody, SettingData, TopicConfigData,
};

/// A link to a related resource.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Link {
    /// The absolute URL.
    pub related: String,
}

/// The metadata of a v3 resource.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Metadata {
    /// The absolute URL of the resource.
    #[serde(rename = "self")]
    pub this: String,
    /// The resource name, `crn:///kafka=…`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_name: Option<String>,
}

/// The metadata of a v3 list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ListMetadata {
    /// The absolute URL of the list.
    #[serde(rename = "self")]
    pub this: String,
    /// The next page. Always null, because lists are not paginated.
    #[serde(default)]
    pub next: Option<String>,
}

/// A cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterData {
    /// `KafkaCluster`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// Always null, because no broker acts as the controller.
    #[serde(default)]
    pub controller: Option<Link>,
    /// Link to the ACLs.
    pub acls: Link,
    /// Link to the brokers.
    pub brokers: Link,
    /// Link to the broker settings.
    pub broker_configs: Link,
    /// Link to the consumer groups.
    pub consumer_groups: Link,
    /// Link to the topics.
    pub topics: Link,
    /// Link to the reassignments in progress.
    pub partition_reassignments: Link,
}

/// Body of `POST /v3/clusters/{cluster}/topics`. Unknown fields are rejected with 422.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateTopicBody {
    /// The topic name.
    pub topic_name: String,
    /// The number of partitions. Defaults to 1.
    #[serde(default, deserialize_with = "lenient::optional_integer")]
    pub partitions_count: Option<i64>,
    /// The replication factor. Defaults to 3, capped at the number of live brokers.
    #[serde(default, deserialize_with = "lenient::optional_integer")]
    pub replication_factor: Option<i64>,
    /// Explicit replicas for each partition, instead of `partitions_count` and
    /// `replication_factor`.
    #[serde(default)]
    pub replicas_assignments: Option<BTreeMap<String, Vec<BrokerId>>>,
    /// The topic's configuration overrides.
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub configs: Vec<ConfigEntry>,
    /// Validates the request without applying it.
    #[serde(default, deserialize_with = "lenient::flag")]
    pub validate_only: bool,
}

/// Body of `POST /v3/clusters/{cluster}/topics/{topic}/partitions/{partition}:truncate`. Unknown
/// fields are rejected with 422.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TruncateBody {
    /// The offset of the first record to keep. -1 means the high watermark, which deletes all
    /// committed records.
    #[serde(deserialize_with = "lenient::integer")]
    pub before_offset: i64,
    /// How long to wait for the in-sync replicas to apply the deletion. The broker's
    /// `request.timeout.ms` is both the default and the maximum.
    #[serde(default, deserialize_with = "lenient::optional_count")]
    pub timeout_ms: Option<u64>,
}

/// Response to the deletion of a partition's oldest records.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TruncationData {
    /// `KafkaPartitionTruncation`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The topic.
    pub topic_name: TopicName,
    /// The partition.
    pub partition_id: PartitionIndex,
    /// The new log start offset on every in-sync replica.
    pub log_start_offset: Offset,
}

/// A topic.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicData {
    /// `KafkaTopic`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The topic name.
    pub topic_name: TopicName,
    /// Whether this is an internal topic.
    pub is_internal: bool,
    /// The number of replicas of each partition.
    pub replication_factor: usize,
    /// The number of partitions.
    pub partitions_count: usize,
    /// Link to the partitions.
    pub partitions: Link,
    /// Link to the topic's settings.
    pub configs: Link,
    /// Link to the reassignments in progress.
    pub partition_reassignments: Link,
    /// The operations that the caller may perform on the topic. Empty unless the request has
    /// `include_authorized_operations=true`.
    #[serde(default)]
    pub authorized_operations: Vec<String>,
}

/// A list of resources of one kind.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "{T}List"))]
pub struct ResourceList<T> {
    /// The resource kind with the suffix `List`.
    pub kind: String,
    /// The list's URL and pagination link.
    pub metadata: ListMetadata,
    /// All resources in the list.
    pub data: Vec<T>,
}

/// A partition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionData {
    /// `KafkaPartition`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The topic name.
    pub topic_name: TopicName,
    /// The partition index.
    pub partition_id: PartitionIndex,
    /// The leader's replica; null while there is no leader.
    #[serde(default)]
    pub leader: Option<Link>,
    /// Link to the replicas.
    pub replicas: Link,
    /// Link to the reassignment in progress.
    pub reassignment: Link,
}

/// A replica of a partition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaData {
    /// `KafkaReplica`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The topic name.
    pub topic_name: TopicName,
    /// The partition index.
    pub partition_id: PartitionIndex,
    /// The id of the broker that hosts the replica.
    pub broker_id: BrokerId,
    /// Whether the replica is the leader.
    pub is_leader: bool,
    /// Whether the replica is in the ISR.
    pub is_in_sync: bool,
    /// Link to the broker.
    pub broker: Link,
}

/// A live broker.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BrokerData {
    /// `KafkaBroker`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The broker id.
    pub broker_id: BrokerId,
    /// The host advertised to clients.
    pub host: Option<String>,
    /// The port advertised to clients.
    pub port: Option<u16>,
    /// The broker's rack.
    pub rack: Option<String>,
    /// Link to the broker's settings.
    pub configs: Link,
    /// Link to the broker's replicas.
    pub partition_replicas: Link,
}

/// The receipt for one record in a streamed v3 produce response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ProducedRecord {
    /// Always 200.
    pub error_code: u32,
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

/// The kind and size of a key or value.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ProducedData {
    /// `BINARY`, `JSON`, `STRING`, `AVRO`, `JSONSCHEMA` or `PROTOBUF`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The stored size in bytes.
    pub size: usize,
    /// The subject of the schema. Present only for a type with a schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The id of the schema. Present only for a type with a schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_id: Option<i32>,
    /// The version of the schema within its subject. Present only for a type with a schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema_version: Option<i32>,
}

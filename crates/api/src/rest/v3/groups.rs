//! Consumer groups of the v3 API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trimaran_types::{ClusterId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicName};

use super::{Link, Metadata, lenient};

/// The state of a consumer group, serialised in upper case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum GroupStateV3 {
    /// The group has no members, but may have committed offsets.
    Empty,
    /// The coordinator is computing the target assignment.
    Assigning,
    /// Partitions are moving between members.
    Reconciling,
    /// Every member has its target assignment.
    Stable,
    /// Members of a classic group are joining.
    PreparingRebalance,
    /// The leader of a classic group is computing the assignment.
    CompletingRebalance,
    /// A topic of a streams group is missing or has the wrong number of partitions.
    NotReady,
    /// The group has been deleted.
    Dead,
}

/// The rebalance protocol of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum GroupTypeV3 {
    /// The coordinator computes the assignment (KIP-848).
    Consumer,
    /// A member computes the assignment, or the group has never had members.
    Classic,
    /// The coordinator assigns the tasks of a Kafka Streams application (KIP-1071).
    Streams,
}

/// The group summary that coordinators exchange to list all groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupOverview {
    /// The group id.
    pub group_id: String,
    /// Whether the group has offsets but has never had members.
    pub is_simple: bool,
    /// The name of the partition assignor.
    pub partition_assignor: String,
    /// The group state.
    pub state: GroupStateV3,
    /// The rebalance protocol.
    pub group_type: GroupTypeV3,
    /// The number of members.
    pub members: usize,
    /// Whether the group has members of both the classic and the consumer protocol.
    #[serde(default)]
    pub is_mixed: bool,
}

/// A consumer group.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupData {
    /// `KafkaConsumerGroup`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster id.
    pub cluster_id: ClusterId,
    /// The group id.
    pub consumer_group_id: String,
    /// Whether the group has offsets but has never had members.
    pub is_simple: bool,
    /// The name of the partition assignor.
    pub partition_assignor: String,
    /// The group state.
    pub state: GroupStateV3,
    /// The rebalance protocol.
    #[serde(rename = "type")]
    pub group_type: GroupTypeV3,
    /// Whether the group has members of both the classic and the consumer protocol.
    pub is_mixed_consumer_group: bool,
    /// The number of members.
    pub members_count: usize,
    /// Link to the group's coordinator.
    pub coordinator: Option<Link>,
    /// Link to the members.
    pub consumers: Link,
    /// Link to the lag summary.
    pub lag_summary: Link,
}

/// The protocol between a member and its coordinator, serialised in lower case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum MemberProtocolV3 {
    /// HTTP requests to `/consumers`.
    Http,
    /// Kafka's consumer protocol (KIP-848).
    Consumer,
    /// Kafka's classic protocol.
    Classic,
    /// Kafka's streams protocol (KIP-1071).
    Streams,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupMemberData {
    /// `KafkaConsumer`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The group.
    pub consumer_group_id: String,
    /// The member id.
    pub consumer_id: String,
    /// The instance id of a static member.
    pub instance_id: Option<String>,
    /// The member's client id.
    pub client_id: String,
    /// The member's host, if known.
    pub host: String,
    /// The protocol that the member uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<MemberProtocolV3>,
    /// The number of assigned partitions.
    pub partitions_count: usize,
    /// The assigned partitions by topic.
    #[serde(default)]
    pub partitions: BTreeMap<TopicName, Vec<PartitionIndex>>,
    /// Link to the member's assignments.
    pub assignments: Link,
}

/// A partition assigned to a member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberAssignmentData {
    /// `KafkaConsumerAssignment`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The group.
    pub consumer_group_id: String,
    /// The member.
    pub consumer_id: String,
    /// The topic.
    pub topic_name: TopicName,
    /// The partition.
    pub partition_id: PartitionIndex,
    /// Link to the partition.
    pub partition: Link,
    /// Link to the group's lag in the partition.
    pub lag: Link,
}

/// The lag of a group in one partition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LagData {
    /// `KafkaConsumerLag`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The group.
    pub consumer_group_id: String,
    /// The topic.
    pub topic_name: TopicName,
    /// The partition.
    pub partition_id: PartitionIndex,
    /// The committed offset; null if there is none.
    pub current_offset: Option<Offset>,
    /// The offset after the last readable record; null if the leader does not respond.
    pub log_end_offset: Option<Offset>,
    /// The difference between `log_end_offset` and `current_offset`.
    pub lag: Option<i64>,
    /// The age of the next record to read; 0 if there is none.
    pub lag_seconds: Option<f64>,
    /// The member assigned to the partition; empty if it is unassigned.
    pub consumer_id: String,
    /// The instance id of a static member.
    pub instance_id: Option<String>,
    /// The member's client id.
    pub client_id: String,
}

/// The lag of a group across all partitions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LagSummaryData {
    /// `KafkaConsumerGroupLagSummary`.
    pub kind: String,
    /// The resource's URL and name.
    pub metadata: Metadata,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The group.
    pub consumer_group_id: String,
    /// The member assigned to the partition with the highest lag; empty if it is unassigned.
    pub max_lag_consumer_id: String,
    /// The instance id of that member, if it is static.
    pub max_lag_instance_id: Option<String>,
    /// The client id of that member.
    pub max_lag_client_id: String,
    /// The topic of the partition with the highest lag.
    pub max_lag_topic_name: Option<TopicName>,
    /// The partition with the highest lag.
    pub max_lag_partition_id: Option<PartitionIndex>,
    /// The highest lag of any partition, in records.
    pub max_lag: i64,
    /// The age of the oldest unconsumed record.
    pub max_lag_seconds: f64,
    /// The total lag of all partitions, in records.
    pub total_lag: i64,
    /// Whether these figures omit a partition whose lag is unknown, or there is none to measure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_incomplete: bool,
}

/// An offset that a group has committed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupOffsetData {
    /// The topic.
    pub topic_name: TopicName,
    /// The partition.
    pub partition_id: PartitionIndex,
    /// The next record to read.
    pub next_offset: Offset,
    /// Client metadata stored with the offset.
    pub metadata: String,
    /// The commit timestamp in milliseconds.
    pub committed_at: Timestamp,
    /// The leader epoch of the record before `next_offset`, if a request under `/v1` has committed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record_epoch: Option<LeaderEpoch>,
}

/// Body of `PUT …/offsets`. Unknown fields are rejected with 422.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetGroupOffsetsBody {
    /// The offsets to set. Other offsets are unchanged.
    pub data: Vec<SetGroupOffset>,
}

/// An offset to set.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetGroupOffset {
    /// The topic.
    pub topic_name: TopicName,
    /// The partition.
    #[serde(deserialize_with = "lenient::partition")]
    pub partition_id: PartitionIndex,
    /// The next record to read.
    #[serde(deserialize_with = "lenient::offset")]
    pub next_offset: Offset,
    /// Client metadata to store with the offset.
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub metadata: String,
}

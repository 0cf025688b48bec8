//! The messages of `/v1/groups`.

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicName};

use super::native::{FieldFormat, FollowedRecord};

/// Body of `POST /v1/groups/{group}/receive`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupReceiveBody {
    /// The topic.
    pub topic: TopicName,
    /// The receipt of the previous response, whose records are committed first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acknowledge: Option<String>,
    /// A name of this worker that no other uses. A worker that restarts under its name need not wait for its lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// The most records to return. The default is 100.
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 10_000)))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_records: Option<u32>,
    /// A soft limit on the size of the records, in bytes. The default and the maximum are 4 MiB.
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u32>,
    /// How long to wait for the first record, in milliseconds. The default is 20,000.
    #[cfg_attr(feature = "schema", schemars(range(max = 60_000)))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u32>,
    /// How long the worker has for the records, in milliseconds. The default is 30,000.
    #[cfg_attr(feature = "schema", schemars(range(min = 1_000, max = 3_600_000)))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u32>,
    /// The preferred format of values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<FieldFormat>,
    /// The preferred format of keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_format: Option<FieldFormat>,
}

/// Response to `POST /v1/groups/{group}/receive`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupRecords {
    /// The records. Those of one partition are in order.
    pub records: Vec<FollowedRecord>,
    /// Identifies this response in the worker's next request, even if it has no records.
    pub receipt: String,
    /// The duration of the lease, in milliseconds.
    pub lease_ms: u32,
    /// The worker's partitions that cannot be read now, and so may have further records.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unavailable_partitions: Vec<PartitionIndex>,
}

/// Body of `POST /v1/groups/{group}/acknowledge`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupAcknowledgeBody {
    /// The receipt.
    pub receipt: String,
}

/// Body of `POST /v1/groups/{group}/extend`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupExtendBody {
    /// The receipt.
    pub receipt: String,
    /// The new duration from now, in milliseconds. The default is the previous duration.
    #[cfg_attr(feature = "schema", schemars(range(min = 1_000, max = 3_600_000)))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u32>,
}

/// Body of `POST /v1/groups/{group}/release`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupReleaseBody {
    /// The receipt.
    pub receipt: String,
    /// Whether the worker also leaves the group, so that the others get its partitions at once.
    #[serde(default)]
    pub leave: bool,
}

/// Body of `POST /v1/groups/{group}/seek`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupSeekBody {
    /// The topic.
    pub topic: TopicName,
    /// The new position.
    pub to: GroupPosition,
    /// The partition. The default is all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<PartitionIndex>,
    /// Whether to only return the new positions.
    #[serde(default)]
    pub dry_run: bool,
}

/// A position in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum GroupPosition {
    /// The first record of the log.
    Earliest,
    /// The end of the committed records.
    Latest,
    /// An offset within the log.
    Offset(Offset),
    /// The first record at or after this time, in milliseconds since 1970.
    Timestamp(Timestamp),
}

/// Response to `POST /v1/groups/{group}/seek`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupMoves {
    /// The partitions in which the group was moved.
    pub partitions: Vec<GroupMove>,
}

/// The change of a group's offset in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupMove {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The previous offset, if there was one.
    pub before: Option<Offset>,
    /// The new offset.
    pub after: Offset,
}

/// Response to `GET /v1/groups`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupList {
    /// The groups that the caller may describe, sorted by name.
    pub groups: Vec<GroupListEntry>,
}

/// A group in the list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupListEntry {
    /// The name.
    pub group: String,
    /// The number of members.
    pub members: usize,
}

/// Response to `GET /v1/groups/{group}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupStatus {
    /// The name.
    pub group: String,
    /// The members.
    pub members: Vec<GroupMemberStatus>,
    /// The partitions that have an offset or a member.
    pub partitions: Vec<GroupPartitionStatus>,
    /// The number of unread records in the partitions whose lag is known.
    pub lag: i64,
    /// Whether `lag` omits a partition that has no leader or no committed offset.
    pub is_incomplete: bool,
    /// How often an HTTP worker did not finish its records in time. It counts since the coordinator last moved.
    pub expired_leases: u64,
    /// The offsets whose records were deleted before an HTTP worker read them. It counts since the same time.
    pub skipped_offsets: u64,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupMemberStatus {
    /// The member's id.
    pub member: String,
    /// Whether the member uses HTTP instead of Kafka's protocol.
    pub is_http: bool,
}

/// A group's progress in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupPartitionStatus {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The next offset to read, unless the group has committed none.
    pub offset: Option<Offset>,
    /// The end of the partition, unless its leader did not respond.
    pub end_offset: Option<Offset>,
    /// The number of unread records, if both are known.
    pub lag: Option<i64>,
    /// The member that reads the partition.
    pub member: Option<String>,
}

//! The messages of `/v1/topics/{topic}/records` and `/v1/transactions`.
//!
//! The broker parses and writes records without these types, so that it copies them only once.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicName};

/// How a key or value is represented in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FieldFormat {
    /// As itself, because the stored bytes are JSON.
    Json,
    /// As a string.
    Text,
    /// In base64.
    Binary,
    /// As plain JSON, which is stored in the encoding of its registered schema.
    Schema,
}

impl FieldFormat {
    /// Returns the name in requests and responses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Text => "text",
            Self::Binary => "binary",
            Self::Schema => "schema",
        }
    }
}

/// Where a record is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StoredPlace {
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset.
    pub offset: Offset,
}

/// The result of a successful write.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StoredRecords {
    /// The partition of a single record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<PartitionIndex>,
    /// The offset of a single record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<Offset>,
    /// The records of a batch, in the order of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<Vec<StoredPlace>>,
    /// After a conditional write, the `expected_offset` of the next one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<Offset>,
    /// After a write with `expected_cursor`, that cursor advanced over the new records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

/// The next records of a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FollowedRecords {
    /// The records. Those of one partition are in order.
    pub records: Vec<FollowedRecord>,
    /// The position after these records, for the next request.
    pub cursor: String,
    /// Whether the cursor is at the end of every partition.
    pub caught_up: bool,
    /// The offset of the cursor, if it has only one partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_offset: Option<Offset>,
    /// The partitions that cannot be read now. The cursor keeps its place in them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unavailable_partitions: Vec<PartitionIndex>,
}

/// A record that was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FollowedRecord {
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset.
    pub offset: Offset,
    /// The timestamp.
    pub timestamp: Timestamp,
    /// The key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The format of the key, unless the record has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_format: Option<FieldFormat>,
    /// The value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// The format of the value, unless the record is a tombstone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<FieldFormat>,
    /// The headers, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<FollowedHeader>,
    /// Why the record is not decoded: the caller may not read its schema, or the rest of its batch is
    /// unreadable, in which case it has no key and no value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A header of a record that was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FollowedHeader {
    /// The name.
    pub name: String,
    /// The value.
    pub value: Option<String>,
    /// `binary` if the value is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<FieldFormat>,
}

/// Records and a consumer's progress, which are committed together or not at all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TransactionBody {
    /// The records to write.
    #[serde(default)]
    pub records: Vec<TransactionRecord>,
    /// The receipt of the group's records from which they were derived.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acknowledge: Option<String>,
    /// In place of a receipt, the poll of a consumer of the REST Proxy API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consumer: Option<TransactionConsumer>,
}

/// A record of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TransactionRecord {
    /// The topic.
    pub topic: TopicName,
    /// The value. Null without a format is a tombstone.
    pub value: Value,
    /// The format of the value; `json` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<FieldFormat>,
    /// The key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The format of the key; `text` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_format: Option<FieldFormat>,
    /// The headers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headers: Option<PostedHeaders>,
    /// The partition, unless the key selects it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<PartitionIndex>,
    /// The timestamp; the current time by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Timestamp>,
    /// Marks a record that is passed on as it was read. Its offset and its partition are then ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<Offset>,
}

/// The headers of a record to write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum PostedHeaders {
    /// Text values by name.
    ByName(BTreeMap<String, String>),
    /// The headers as a read returns them.
    List(Vec<FollowedHeader>),
}

/// One poll of an HTTP consumer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TransactionConsumer {
    /// The consumer's group.
    pub group: String,
    /// The consumer's name.
    pub instance: String,
    /// The `Consumer-Token` header of the poll's response.
    pub token: String,
}

/// The outcome of a committed transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CommittedTransaction {
    /// The partitions that received records.
    pub partitions: Vec<WrittenPartition>,
}

/// The records of a transaction in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WrittenPartition {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset of the first record.
    pub offset: Offset,
    /// The number of records.
    pub count: u32,
}

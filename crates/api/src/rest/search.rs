//! Messages of `POST /v1/topics/{topic}/search`, which scans a topic for matching records.
//!
//! The broker keeps no state between requests. A client continues a search by repeating its request
//! with the response's `remaining` as `ranges`.

use serde::{Deserialize, Serialize};
use trimaran_types::replica::Isolation;
use trimaran_types::schemas::{SchemaId, SchemaType};
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};

/// One step of a search.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct SearchRequest {
    /// The offsets to scan, with at most one range per partition. Defaults to all partitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ranges: Option<Vec<SearchRange>>,
    /// Raises the start of each range to the first record at or after this time, in milliseconds
    /// since the epoch, or to the end if there is no such record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_time: Option<Timestamp>,
    /// The order in which records are scanned and returned.
    pub direction: SearchDirection,
    /// At most 16 filters, all of which a record must match.
    pub filters: Vec<SearchFilter>,
    /// The maximum number of records to return: 100 by default, and at most 10,000. With 0, the
    /// request only resolves the ranges.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// The request stops after scanning about this many uncompressed bytes. Defaults to 256 MiB,
    /// and is capped at 4 GiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_scan_bytes: Option<u64>,
    /// The request stops after scanning for about this many milliseconds. Defaults to 1,000, and is
    /// capped at 10,000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_scan_ms: Option<u64>,
    /// Truncates each returned key, value and header value to this many bytes. It also limits a
    /// record to 1,000 headers, and a header's name to 1,024 bytes. Filters see the whole record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_field_bytes: Option<u64>,
    /// Whether to omit the records of open and aborted transactions.
    pub isolation_level: Isolation,
    /// Whether to decode each key and value whose schema the caller may read. Filters then see its
    /// JSON. Everything else is treated as plain bytes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub decode: bool,
    /// Whether decoded Avro shows decimals, dates, times and UUIDs as text, instead of their encoding.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub readable: bool,
}

/// The offsets to scan in one partition. Both bounds are clamped to the visible part of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SearchRange {
    /// The partition.
    pub partition: PartitionIndex,
    /// The first offset. Defaults to the log start offset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<Offset>,
    /// The offset after the last one. Defaults to the end that the isolation level shows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<Offset>,
}

/// A range of offsets in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ResolvedRange {
    /// The partition.
    pub partition: PartitionIndex,
    /// The first offset.
    pub start: Offset,
    /// The offset after the last one.
    pub end: Offset,
}

impl From<ResolvedRange> for SearchRange {
    fn from(range: ResolvedRange) -> Self {
        Self {
            partition: range.partition,
            start: Some(range.start),
            end: Some(range.end),
        }
    }
}

/// The order of a search. Partitions are merged by timestamp.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SearchDirection {
    /// The lowest offset first.
    #[default]
    Forward,
    /// The highest offset first.
    Backward,
}

/// A condition on a record. Texts are compared as UTF-8 bytes, so case matters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub enum SearchFilter {
    /// The key, the value, or the name or value of a header contains a text.
    Text {
        /// The text to find.
        text: String,
    },
    /// The key equals a text.
    Key {
        /// The whole key.
        equals: String,
    },
    /// The record has a header.
    Header {
        /// The header's name.
        name: String,
        /// The header's whole value. Without it, any value matches.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        equals: Option<String>,
    },
    /// The value is JSON and has a field.
    Json {
        /// Member names and array indexes, separated by dots, as in `user.tags.0`. `\.` is a dot
        /// within a name.
        path: String,
        /// The content of a string, or the exact text of a number, `true`, `false` or `null`.
        /// Without it, any value matches.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        equals: Option<String>,
    },
}

/// The result of one step of a search.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SearchResponse {
    /// All matching records in `scanned`.
    pub records: Vec<SearchRecord>,
    /// The range of every requested partition whose offsets are known, including empty ranges.
    pub ranges: Vec<ResolvedRange>,
    /// The non-empty ranges that this request has examined completely.
    pub scanned: Vec<ResolvedRange>,
    /// The ranges that are left to scan. The search is complete if there are none. A partition whose
    /// offsets are unknown appears as it was requested.
    pub remaining: Vec<SearchRange>,
    /// The number of visible records in `scanned`.
    pub scanned_records: u64,
    /// The uncompressed size of the batches that were examined, which may extend beyond `scanned`.
    /// It includes the JSON that was decoded for the filters.
    pub scanned_bytes: u64,
    /// Why the request stopped.
    pub stopped_by: SearchStop,
    /// The partitions that could not be read. They stay in `remaining`.
    pub errors: Vec<SearchPartitionError>,
    /// For each of `ranges`, the epoch of the leader that has reported it. Earlier releases omit it.
    #[serde(default)]
    pub leader_epochs: Vec<LeaderEpoch>,
    /// The id of the topic that was scanned. Earlier releases omit it.
    #[serde(default)]
    pub topic_id: Option<TopicId>,
}

/// The reason why a request stopped scanning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SearchStop {
    /// Nothing remains.
    End,
    /// The response has `limit` records, or has reached its maximum size.
    Limit,
    /// The request has used its budget of bytes or time.
    Budget,
    /// Only partitions that could not be read remain.
    Error,
}

/// A partition that could not be read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SearchPartitionError {
    /// The partition.
    pub partition: PartitionIndex,
    /// The cause.
    pub message: String,
}

/// A record that matches all filters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SearchRecord {
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset.
    pub offset: Offset,
    /// The timestamp, in milliseconds since the epoch.
    pub timestamp: Timestamp,
    /// The key, or null if the record has none.
    pub key: Option<SearchField>,
    /// The value, or null for a tombstone.
    pub value: Option<SearchField>,
    /// The headers, in order.
    pub headers: Vec<SearchHeader>,
    /// The number of further headers, if `max_field_bytes` has caused any to be omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omitted_headers: Option<u32>,
}

/// A header of a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SearchHeader {
    /// The name, in which invalid UTF-8 is replaced.
    pub name: String,
    /// The value, or null if the header has none.
    pub value: Option<SearchField>,
}

/// A key, a value or a header's value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SearchField {
    /// The full length in bytes.
    pub size: usize,
    /// The first `max_field_bytes` bytes, in standard base64.
    pub base64: String,
    /// The key or value as JSON, if the request has `decode` and it could be decoded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decoded: Option<DecodedField>,
}

/// A key or value that was decoded with its schema.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DecodedField {
    /// The id of the schema.
    pub schema_id: SchemaId,
    /// The type of the schema.
    pub schema_type: SchemaType,
    /// The full length of the JSON in bytes.
    pub size: usize,
    /// The first `max_field_bytes` bytes of the JSON, in standard base64.
    pub base64: String,
}

//! History entries for consumer reads.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, PartitionIndex};

use super::ValueId;

/// A record returned to a consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ObservedRecord {
    /// The record's offset.
    pub offset: Offset,
    /// The value's id. It is `None` for a tombstone, and for a value that was not written by this
    /// run's producers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<ValueId>,
    /// The record's key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<u32>,
    /// Whether the record has a null value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tombstone: bool,
}

impl Default for ObservedRecord {
    fn default() -> Self {
        Self {
            offset: Offset::ZERO,
            value: None,
            key: None,
            tombstone: false,
        }
    }
}

/// One successful read, which may be empty.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Read {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The consumer's id.
    pub consumer: u32,
    /// The requested offset, or the first record's offset if the client library hides it.
    pub from: Offset,
    /// When the response arrived.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// The returned records.
    pub records: Vec<ObservedRecord>,
    /// Whether the isolation level was `read_committed`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_committed: bool,
    /// The consumer's group, if the group must skip no record: it starts at the earliest offset,
    /// never seeks forward, and repeats every poll whose response was lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
}

impl Default for Read {
    fn default() -> Self {
        Self {
            topic: String::new(),
            partition: PartitionIndex(0),
            consumer: 0,
            from: Offset::ZERO,
            completed: Duration::ZERO,
            records: Vec::new(),
            read_committed: false,
            group: None,
        }
    }
}

/// A read rejected as out of range at a position that the consumer had reached by reading.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RejectedPosition {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The consumer's id.
    pub consumer: u32,
    /// The rejected offset.
    pub position: Offset,
    /// When the error arrived.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// The error message.
    pub message: String,
}

/// A whole partition, read with `read_committed` after the load has stopped and the cluster has
/// recovered. A scan can miss a tombstone that is purged meanwhile, so the reader of a compacted
/// topic repeats it until two scans agree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FinalRead {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The broker that served the read.
    pub through: String,
    /// The log start offset.
    pub start: Offset,
    /// The high watermark.
    pub end: Offset,
    /// The last stable offset, after every transaction has had time to end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stable_end: Option<Offset>,
    /// When the last response arrived.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// The records in `start..end`.
    pub records: Vec<ObservedRecord>,
}

impl Default for FinalRead {
    fn default() -> Self {
        Self {
            topic: String::new(),
            partition: PartitionIndex(0),
            through: String::new(),
            start: Offset::ZERO,
            end: Offset::ZERO,
            stable_end: None,
            completed: Duration::ZERO,
            records: Vec::new(),
        }
    }
}

/// A successful query for the latest offset with `read_uncommitted`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EndOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The reported high watermark.
    pub end: Offset,
    /// When the request was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived.
    #[serde(with = "super::micros")]
    pub completed: Duration,
}

/// A batch that a broker served and the client could not decode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnreadableBatch {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset of the batch, or else the requested offset.
    pub offset: Offset,
    /// Whether the batch's checksum was wrong.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub checksum_mismatch: bool,
    /// The decoder's error message.
    pub message: String,
}

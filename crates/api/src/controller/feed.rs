//! The metadata feed, through which brokers and operators read the committed metadata log.

use serde::{Deserialize, Serialize};
use trimaran_metadata::{History, MetadataRecord};
use trimaran_types::{ClusterId, MetadataOffset, Timestamp};

use super::{BrokerStatus, FeaturesStatus, QuorumStatus};
use crate::body::{self, BodyError};

/// Query of `GET /v1/metadata/log`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataLogQuery {
    /// The first Raft index to return. The default is the oldest one that is retained.
    #[serde(default)]
    pub from: Option<u64>,
    /// The soft limit on the response in bytes; the first entry is always returned whole. The
    /// default is 1 MiB, and the maximum 8 MiB.
    #[serde(default)]
    pub max_bytes: Option<usize>,
    /// How long to wait for an entry at `from` before returning an empty page. The default is 0,
    /// and the maximum 60 s.
    #[serde(default)]
    pub wait_ms: Option<u64>,
}

/// One committed Raft entry, as it was applied to the metadata image.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FeedEntry {
    /// The entry's Raft index.
    pub index: u64,
    /// The entry's Raft term.
    pub term: u64,
    /// The time at which the active controller created the entry. It is absent in entries without
    /// records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Timestamp>,
    /// The offset of the entry's first record. It is checked on replay to detect a stale entry, and
    /// is absent in entries without records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_offset: Option<MetadataOffset>,
    /// The term in which the active controller created the entry. It is checked on replay to detect
    /// a stale entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decided_in_term: Option<u64>,
    /// The entry's records. A reader must check `base_offset` and `decided_in_term` before
    /// replaying them, as the controllers do. A blank entry has no records.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<serde_json::Value>"))]
    pub records: Vec<MetadataRecord>,
}

/// Points to the snapshot from which to start when the requested entry is no longer available.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SnapshotPointer {
    /// Raft index of the last entry in the snapshot.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The path of the snapshot on the same controller.
    pub path: String,
}

/// The response to `GET /v1/metadata/log`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MetadataLogPage {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// Consecutive entries, starting at the requested index. The list may be empty.
    pub entries: Vec<FeedEntry>,
    /// The index to request next.
    pub next: u64,
    /// First index that this controller has not applied.
    pub applied_end: u64,
    /// Tells this log apart from an earlier one with the same cluster id.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "serde_json::Value"))]
    pub history: History,
    /// Set instead of `entries` if the requested index was purged, or is beyond any entry that this
    /// controller has had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<SnapshotPointer>,
}

/// The response to `GET /v1/metadata/snapshot`: a metadata image as the records that rebuild it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MetadataSnapshot {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The image, in the snapshot form of the `metadata` crate.
    pub snapshot: trimaran_metadata::Snapshot,
}

// These functions are neither generic nor inlined, so that only this crate compiles the decoders.
impl MetadataSnapshot {
    /// Decodes a snapshot from JSON.
    #[inline(never)]
    pub fn from_json(bytes: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(bytes)
    }

    /// Decodes a snapshot from MessagePack.
    #[inline(never)]
    pub fn from_msgpack(bytes: &[u8]) -> Result<Self, BodyError> {
        body::from_msgpack(bytes)
    }
}

/// The controllers' views, which a broker relays to another one that cannot reach the quorum.
#[derive(Debug, Serialize, Deserialize)]
pub struct RelayedViews {
    /// The status of the quorum.
    pub quorum: QuorumStatus,
    /// The status of each broker.
    pub brokers: Vec<BrokerStatus>,
    /// The feature levels, if they arrived in time.
    pub features: Option<FeaturesStatus>,
    /// The metadata.
    pub snapshot: trimaran_metadata::Snapshot,
}

/// Query of `GET /v1/metadata/snapshot`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetadataSnapshotQuery {
    /// The log index after which to take the image. The default is the current image.
    #[serde(default)]
    pub at: Option<u64>,
}

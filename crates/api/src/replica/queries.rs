//! HTTP-specific query strings, headers and protocol names of the inter-node listener.

use serde::{Deserialize, Serialize};
use trimaran_types::{LeaderEpoch, Offset};

use super::{RequiredAcks, TimestampQuery};

/// Query string of an append request, whose body holds the record batches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendQuery {
    /// The acknowledgements required before the leader responds.
    pub acks: RequiredAcks,
    /// The caller's timeout in milliseconds.
    pub timeout_ms: u64,
    /// The offset that the first record must get. Leaders check it from `metadata.version` 11 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_offset: Option<Offset>,
    /// The leader epoch in which that must happen. Leaders check it from `metadata.version` 12 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_leader_epoch: Option<LeaderEpoch>,
}

/// Query of `GET /v1/partitions/{topic_id}/{partition}/offsets`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetsQuery {
    /// An optional timestamp to look up in addition to the offset bounds.
    #[serde(default)]
    pub timestamp: Option<TimestampQuery>,
    /// The caller uses only the log start offset, so the leader need not confirm its leadership.
    #[serde(default)]
    pub log_start_only: bool,
}

/// Query of `POST /v1/partitions/{topic_id}/{partition}/trim`, the deletion of a partition's oldest
/// records (KIP-107).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteRecordsQuery {
    /// The first record to keep.
    pub before: Offset,
    /// How long to wait for the in-sync replicas to apply the deletion.
    pub timeout_ms: u64,
}

/// Response to a record deletion. All in-sync replicas have deleted the records, and the leader has
/// persisted the new log start offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteRecordsResponse {
    /// The new log start offset.
    pub log_start: Offset,
}

/// Read response header that holds the high watermark. The response body holds the record batches.
pub const HIGH_WATERMARK: &str = "trimaran-high-watermark";
/// Read response header that holds the last stable offset.
pub const LAST_STABLE: &str = "trimaran-last-stable";
/// Read response header that holds the number of [`AbortedRange`](super::AbortedRange) entries
/// that precede the records in the body. It is omitted if there are none.
pub const ABORTED: &str = "trimaran-aborted";
/// Read response header that holds the log start offset.
pub const LOG_START: &str = "trimaran-log-start";
/// Read response header that holds the leader epoch.
pub const LEADER_EPOCH: &str = "trimaran-leader-epoch";

/// The `Upgrade` protocol name of the first release's fetch stream, on which requests and responses
/// alternate as MessagePack with a big-endian u32 length prefix. Later releases use
/// [`fetch_stream`](super::fetch_stream).
pub const REPLICA_FETCH_PROTOCOL: &str = "trimaran-fetch-1";

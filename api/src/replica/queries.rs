//! Queries, headers and names of the inter-node listener that are HTTP's alone.

use serde::{Deserialize, Serialize};
use trimaran_types::Offset;

use super::{RequiredAcks, TimestampQuery};

/// Query of the append; the body is record batches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendQuery {
    /// When to answer.
    pub acks: RequiredAcks,
    /// How long the caller waits.
    pub timeout_ms: u64,
}

/// Query of `GET /v1/partitions/{topic_id}/{partition}/offsets`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetsQuery {
    /// The record that is looked for beside the bounds, if one is.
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
    /// How long the in-sync replicas may take to follow.
    pub timeout_ms: u64,
}

/// Answer to a deletion: no in-sync replica has anything below, and the leader has it on its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteRecordsResponse {
    /// First offset that is left.
    pub log_start: Offset,
}

/// Header of the answer to a read, whose body is record batches: the high watermark.
pub const HIGH_WATERMARK: &str = "trimaran-high-watermark";
/// Likewise: the first offset that a reader of committed records may not read yet.
pub const LAST_STABLE: &str = "trimaran-last-stable";
/// Likewise: how many [`Aborted`](super::Aborted) transactions stand in front of the records; absent where
/// none do.
pub const ABORTED: &str = "trimaran-aborted";
/// Likewise: the first offset kept.
pub const LOG_START: &str = "trimaran-log-start";
/// Likewise: the leader's epoch.
pub const LEADER_EPOCH: &str = "trimaran-leader-epoch";

/// The name in the `Upgrade` headers of a follower's stream as the first release has it: requests and
/// answers in turn, each MessagePack behind its length as u32, big-endian. All others are of
/// [`fetch_stream`](super::fetch_stream).
pub const REPLICA_FETCH_PROTOCOL: &str = "trimaran-fetch-1";

//! The messages of the two streams through which a broker follows and reads the partitions of another.
//!
//! The read stream multiplexes reads and offset queries. The watch stream reports where the logs end, and
//! carries the few records for which readers are waiting. It is a connection of its own, so that a report never waits behind a large response.
//!
//! Each message is a [frame](super::frame) of MessagePack. The frame of a [`ReadResponse`] starts with the
//! message's length as a big-endian `u32`, and ends with the record batches.

use bytes::Bytes;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use trimaran_types::{LeaderEpoch, Offset, TopicIdPartition};

use super::{AbortedRange, OffsetsQuery, PartitionOffsets, ReadBounds, ReadQuery};
use crate::{ApiError, ErrorBody};

/// The name of the read stream's protocol in the `Upgrade` header.
pub const READ_PROTOCOL: &str = "trimaran-read/1";
/// The name of the watch stream's protocol.
pub const WATCH_PROTOCOL: &str = "trimaran-watch/1";

/// A message to the leader on the read stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadRequest {
    /// Starts a query, which gets one response unless it is cancelled.
    Start {
        /// The sender's number for the query.
        id: u64,
        /// The partition.
        partition: TopicIdPartition,
        /// What to return.
        query: PartitionQuery,
        /// After this time, the leader responds with [`QueryResult::TimedOut`].
        timeout_ms: u64,
    },
    /// Abandons the query with this number.
    Cancel(u64),
}

/// What a broker requests of a partition's leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionQuery {
    /// Record batches.
    Records(ReadQuery),
    /// The log's offsets.
    Offsets(OffsetsQuery),
    /// The log's offsets and leader epochs, from `metadata.version` 11 on.
    Epochs,
}

/// What a confirmed leader knows about its log, from which a reader detects that records were replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogHistory {
    /// The log's offsets.
    pub offsets: PartitionOffsets,
    /// Each leader epoch with its first offset, oldest first.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
}

/// The response to a query. Responses can arrive in any order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReadResponse {
    /// The query's number.
    pub id: u64,
    /// Its result.
    pub result: QueryResult,
}

/// The result of a [`PartitionQuery`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum QueryResult {
    /// The batches follow the message.
    Records {
        /// The state of the log at the time of the read.
        bounds: ReadBounds,
        /// The aborted transactions that overlap the batches.
        aborted: Vec<AbortedRange>,
    },
    /// The log's offsets.
    Offsets(PartitionOffsets),
    /// The log's offsets and leader epochs.
    Epochs(LogHistory),
    /// The leader rejected the query.
    Error {
        /// The HTTP status that corresponds to the error.
        status: u16,
        /// The error.
        body: Box<ErrorBody>,
    },
    /// The query did not finish in time, for example on a hung disk.
    TimedOut,
}

impl From<ApiError> for QueryResult {
    fn from(error: ApiError) -> Self {
        Self::Error {
            status: error.status.as_u16(),
            body: error.body,
        }
    }
}

impl QueryResult {
    /// Separates the leader's error from the other results.
    ///
    /// # Errors
    /// Returns the error of [`Self::Error`].
    pub fn into_result(self) -> Result<Self, ApiError> {
        match self {
            Self::Error { status, body } => Err(ApiError {
                status: StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
                body,
            }),
            other => Ok(other),
        }
    }
}

/// A message to the leader on the watch stream. The leader responds with every change that it has not
/// reported yet, and with the bounds of the added partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchRequest {
    /// The partitions to watch from now on.
    pub added: Vec<TopicIdPartition>,
    /// The partitions that are no longer watched.
    pub removed: Vec<TopicIdPartition>,
    /// The watched partitions at whose ends readers are waiting. The leader pushes their next records, until it
    /// reports a [`ReportCause::Change`] of their bounds instead. A leader of an earlier release always does that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaited: Vec<TopicIdPartition>,
}

/// A message from the leader on the watch stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchReport {
    /// Why the leader sent it.
    pub cause: ReportCause,
    /// The new bounds of partitions, or `None` for those that the broker cannot serve as their leader.
    pub bounds: Vec<(TopicIdPartition, Option<ReadBounds>)>,
    /// The changes of awaited partitions, which the leader goes on reporting.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pushed: Vec<PushedRecords>,
}

/// A partition's new bounds, with all records that have become stable since its previous report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushedRecords {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The last stable offset of the previous report.
    pub offset: Offset,
    /// The new bounds.
    pub bounds: ReadBounds,
    /// The aborted transactions that overlap the batches.
    pub aborted: Vec<AbortedRange>,
    /// The batches from `offset` to the new last stable offset.
    pub batches: Bytes,
}

/// The reason for a [`WatchReport`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportCause {
    /// It is the response to a [`WatchRequest`].
    Request,
    /// The partitions have changed. Their further changes are reported only after the next request, so a
    /// busy partition causes no traffic while no reader waits for it.
    Change,
    /// The broker has started to serve the partitions.
    Leadership,
}

//! The requests and responses of a partition's replica. They travel between brokers, and between a
//! broker's listeners and its own partitions.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    BrokerEpoch, BrokerId, KafkaError, LeaderEpoch, Offset, ProducerId, Timestamp, TopicIdPartition,
};

/// The state of a log in which an append may take place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendCondition {
    /// The offset that the first record must get.
    pub offset: Offset,
    /// The only leader that may append, because the writer has compared what it read with this leader's log.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// When an append is acknowledged (Kafka's `acks`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RequiredAcks {
    /// After every member of the ISR has synced the records (Kafka's -1).
    All,
    /// After the leader has written the records (Kafka's 1).
    Leader,
    /// Immediately (Kafka's 0).
    None,
}

impl FromStr for RequiredAcks {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "all" | "-1" => Ok(Self::All),
            "leader" | "1" => Ok(Self::Leader),
            "none" | "0" => Ok(Self::None),
            other => Err(format!(
                "acks is '{other}', expected all (-1), leader (1) or none (0)"
            )),
        }
    }
}

/// The result of a successful append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendResponse {
    /// The offset of the first record, or `None` with `acks=none`.
    pub base_offset: Option<Offset>,
    /// The broker's timestamp, if the topic uses `LogAppendTime`.
    pub log_append_time: Option<Timestamp>,
    /// The leader epoch in which the records were written.
    pub leader_epoch: LeaderEpoch,
    /// Whether all records were duplicates of records that the same producer had already appended.
    #[serde(default)]
    #[serde(rename = "is_repetition")]
    pub is_duplicate: bool,
}

/// Which transactional records a consumer reads (Kafka's `isolation.level`).
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// All records, including those of open and aborted transactions.
    #[default]
    ReadUncommitted,
    /// The records before the first open transaction, with a list of the aborted transactions among
    /// them.
    ReadCommitted,
}

impl Isolation {
    /// Returns Kafka's name for the isolation level.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read_uncommitted",
            Self::ReadCommitted => "read_committed",
        }
    }
}

impl std::str::FromStr for Isolation {
    type Err = UnknownIsolation;

    fn from_str(text: &str) -> Result<Self, UnknownIsolation> {
        let levels = [Self::ReadUncommitted, Self::ReadCommitted];
        let matching = levels.into_iter().find(|it| it.as_str() == text);
        matching.ok_or(UnknownIsolation)
    }
}

/// The error for a string that is not the name of an [`Isolation`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected 'read_committed' or 'read_uncommitted'")]
pub struct UnknownIsolation;

/// An aborted transaction. Consumers of committed records skip its producer's records from `first`
/// up to the marker at `last`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbortedRange {
    /// The producer of the transaction.
    pub producer: ProducerId,
    /// Offset of its first record.
    pub first: Offset,
    /// Offset of its marker.
    pub last: Offset,
}

impl AbortedRange {
    /// The encoded size in bytes. Aborted transactions precede the records in a read response.
    pub const BYTES: usize = 24;

    /// Appends the three fields to `output` as big-endian integers.
    pub fn encode(&self, output: &mut Vec<u8>) {
        for number in [self.producer.0, self.first.0, self.last.0] {
            output.extend_from_slice(&number.to_be_bytes());
        }
    }

    /// Decodes what `encode` wrote. Returns `None` if `bytes` is too short.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let read_i64 =
            |position: usize| Some(i64::from_be_bytes(*bytes.get(position..)?.first_chunk()?));
        Some(Self {
            producer: ProducerId(read_i64(0)?),
            first: Offset(read_i64(8)?),
            last: Offset(read_i64(16)?),
        })
    }
}

/// A client's read request to a partition's leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadQuery {
    /// The first offset to read.
    pub offset: Offset,
    /// The soft limit on the size of the response. The first batch is always returned whole.
    pub bytes_max: usize,
    /// The leader responds as soon as this many bytes are available.
    pub bytes_min: usize,
    /// The maximum time to wait for `bytes_min`.
    pub wait_ms: u64,
    /// The isolation level of the read.
    #[serde(default)]
    pub isolation: Isolation,
}

/// The part of a replica's state that a consumer's read reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadBounds {
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The log start offset.
    pub log_start: Offset,
    /// The first offset that consumers of committed records may not read yet.
    pub last_stable: Offset,
    /// The first offset that consumers may not read yet.
    pub high_watermark: Offset,
}

impl ReadBounds {
    /// Returns the first offset that a consumer with this isolation level may not read yet.
    pub const fn end_for(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadCommitted => self.last_stable,
            Isolation::ReadUncommitted => self.high_watermark,
        }
    }
}

/// The offsets of a leader's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionOffsets {
    /// The log start offset.
    pub log_start: Offset,
    /// The first offset that consumers may not read yet.
    pub high_watermark: Offset,
    /// The first offset that consumers of committed records may not read yet. It is `None` from a
    /// broker of the first release, which has no transactions.
    #[serde(default)]
    pub last_stable: Option<Offset>,
    /// The log end offset.
    pub log_end: Offset,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The result of the search by timestamp, or `None` if no record matches or the request had no
    /// search.
    #[serde(default)]
    pub found: Option<OffsetAndTimestamp>,
    /// Whether the log has lost records before `log_start`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_start: bool,
}

impl PartitionOffsets {
    /// Returns the offsets that a read would report too.
    pub fn bounds(&self) -> ReadBounds {
        ReadBounds {
            leader_epoch: self.leader_epoch,
            log_start: self.log_start,
            last_stable: self.end_for(Isolation::ReadCommitted),
            high_watermark: self.high_watermark,
        }
    }

    /// Returns the first offset that a consumer with this isolation level may not read yet.
    pub fn end_for(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted => self.high_watermark,
            Isolation::ReadCommitted => self.last_stable.unwrap_or(self.high_watermark),
        }
    }
}

/// A record below the high watermark that a search by timestamp found (Kafka's `ListOffsets`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetAndTimestamp {
    /// The record's offset.
    pub offset: Offset,
    /// The record's timestamp.
    pub timestamp: Timestamp,
}

/// A search for a record by timestamp. Its text form is milliseconds since 1970, or `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum TimestampQuery {
    /// The first record with this timestamp or a later one.
    AtLeast(Timestamp),
    /// The first record with the largest timestamp (KIP-734).
    Max,
}

impl fmt::Display for TimestampQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AtLeast(timestamp) => timestamp.0.fmt(f),
            Self::Max => f.write_str("max"),
        }
    }
}

impl FromStr for TimestampQuery {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.parse() {
            Ok(ms) => Ok(Self::AtLeast(Timestamp(ms))),
            Err(_) if text == "max" => Ok(Self::Max),
            Err(_) => {
                let truncated: String = text.chars().take(64).collect();
                Err(format!(
                    "timestamp '{truncated}' is neither a number nor 'max'"
                ))
            }
        }
    }
}

impl TryFrom<String> for TimestampQuery {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<TimestampQuery> for String {
    fn from(query: TimestampQuery) -> Self {
        query.to_string()
    }
}

/// The size and growth rate of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaSize {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The size of its log in bytes.
    pub bytes: u64,
    /// The average rate of appends since this broker opened the replica.
    pub bytes_per_second: u64,
}

/// The end of one replica's log. It is an element of the response to `POST /v1/replica/ends`, whose
/// request body is a list of partitions. The response omits replicas that are not open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaEnd {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The latest leader epoch in the log, or `None` if the log is empty.
    pub last_epoch: Option<LeaderEpoch>,
    /// The log end offset.
    pub log_end: Offset,
    /// The timestamp in the last record.
    pub last_timestamp: Option<Timestamp>,
    /// The replica's high watermark. Earlier releases omit it.
    #[serde(default)]
    pub high_watermark: Option<Offset>,
    /// The offset from which the replica keeps committed records that its leader lacks.
    #[serde(default)]
    pub kept_from: Option<Offset>,
    /// The stored log start offset. Earlier releases omit it.
    #[serde(default)]
    pub log_start: Option<Offset>,
    /// The log's latest leader epochs with their start offsets, oldest first.
    #[serde(default)]
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// Whether the replica is out of service because it has lost its oldest segments.
    #[serde(default)]
    pub lacks_start: bool,
}

impl ReplicaEnd {
    /// Returns the end of a log that has never had a record.
    pub const fn empty(partition: TopicIdPartition) -> Self {
        Self {
            partition,
            last_epoch: None,
            log_end: Offset::ZERO,
            last_timestamp: None,
            high_watermark: Some(Offset::ZERO),
            kept_from: None,
            log_start: Some(Offset::ZERO),
            epochs: Vec::new(),
            lacks_start: false,
        }
    }

    /// Returns whether this log is known to continue `other`: it has all of its records, or has deleted
    /// them, and it has no record that `other` has deleted.
    pub fn continues(&self, other: &Self) -> bool {
        let (Some(start), Some(other_start)) = (self.log_start, other.log_start) else {
            return false;
        };
        // Two logs that have a record of the same epoch at an offset are equal up to there (KIP-101).
        let at_end = self
            .epochs
            .iter()
            .rfind(|(_, first)| *first < other.log_end);
        let has_last_record = at_end.map(|(epoch, _)| *epoch) == other.last_epoch;
        self.log_end >= other.log_end
            && start >= other_start
            && (start >= other.log_end || (has_last_record && other.last_epoch.is_some()))
    }
}

/// A follower's full fetch request: one long poll for many partitions of one leader (KIP-595).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReplicaFetchRequest {
    /// The follower.
    pub replica_id: BrokerId,
    /// The epoch of the follower's registration (KIP-903).
    pub broker_epoch: BrokerEpoch,
    /// How long the leader may wait for data.
    pub wait_ms: u64,
    /// The soft limit on the bytes of all records in the response.
    pub bytes_max: usize,
    /// The partitions that the follower replicates from this leader.
    pub partitions: Vec<FetchPartition>,
}

/// A follower's incremental fetch request. It holds only the changes since the previous request on
/// the same stream (KIP-227).
#[derive(Debug, Clone, PartialEq)]
pub struct IncrementalFetchRequest {
    /// The follower.
    pub replica_id: BrokerId,
    /// The epoch of the follower's registration (KIP-903).
    pub broker_epoch: BrokerEpoch,
    /// How long the leader may wait for data.
    pub wait_ms: u64,
    /// The soft limit on the bytes of all records in the response.
    pub bytes_max: usize,
    /// The partition to serve first if not all records fit in the response.
    pub first_partition: Option<TopicIdPartition>,
    /// The partitions that are new or have a new position.
    pub changed: Vec<FetchPartition>,
    /// The partitions that the follower no longer fetches.
    pub removed: Vec<TopicIdPartition>,
    /// Whether consumers read from the follower, so that it needs each new high watermark at once.
    pub serves_consumers: bool,
}

/// A follower's position in one partition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FetchPartition {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The leader epoch that the follower knows.
    pub current_leader_epoch: LeaderEpoch,
    /// The follower's log end offset.
    pub fetch_offset: Offset,
    /// The follower has flushed everything below this offset, so the leader may count it for
    /// acknowledgements.
    pub flushed_end: Offset,
    /// The leader epoch of the follower's last batch, or `None` if its log is empty.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// The follower's log start offset.
    pub log_start: Offset,
}

/// The point at which the follower's log diverges from the leader's. The follower truncates and
/// fetches again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DivergingEpoch {
    /// The latest epoch that both logs may share.
    pub epoch: LeaderEpoch,
    /// The end offset of that epoch in the leader's log.
    pub end_offset: Offset,
}

/// The result of a follower's fetch for one partition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FetchPartitionResult {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The error for this partition, or `None` on success.
    #[serde(default)]
    pub error: Option<KafkaError>,
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The leader's log start offset.
    pub log_start: Offset,
    /// Set if the logs diverge, in which case `records` is empty.
    #[serde(default)]
    pub diverging: Option<DivergingEpoch>,
    /// Whole record batches, as stored in the leader's log.
    pub records: Bytes,
}

/// The response to a follower's fetch. It lists only the partitions that have records or another
/// change to report.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ReplicaFetchResponse {
    /// The result for each of those partitions.
    pub partitions: Vec<FetchPartitionResult>,
}

/// A response on a fetch stream, on which requests and responses need not alternate.
#[derive(Debug, Clone, PartialEq)]
pub struct StreamedResponse {
    /// The number of the stream's requests that the leader had applied when it built the response.
    pub requests_applied: u64,
    /// The results.
    pub response: ReplicaFetchResponse,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamp_query_round_trips_through_text() {
        for query in [
            TimestampQuery::Max,
            TimestampQuery::AtLeast(Timestamp(0)),
            TimestampQuery::AtLeast(Timestamp(i64::MIN)),
        ] {
            assert_eq!(query.to_string().parse(), Ok(query));
        }
        for invalid in ["", "MAX", "1.5", "9223372036854775808", "latest"] {
            assert!(invalid.parse::<TimestampQuery>().is_err(), "{invalid}");
        }
    }
}

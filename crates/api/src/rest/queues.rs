//! Messages of `/v1/queues`: workers lease records from a share group, and acknowledge each by its
//! receipt.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, Offset, PartitionIndex, Timestamp, TopicName};

use super::RecordHeaderV2;
use super::native::FieldFormat;

/// The most records that one request receives or acknowledges.
pub const QUEUE_RECORDS_MAX: u32 = 10_000;
/// The shortest lease, in milliseconds.
pub const LEASE_MS_MIN: u32 = 1_000;
/// The longest lease, in milliseconds.
pub const LEASE_MS_MAX: u32 = 3_600_000;

/// How a key or a value is represented.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum QueueFormat {
    /// The stored bytes, which are a JSON value.
    #[default]
    Json,
    /// The stored bytes, which are UTF-8, as a string.
    Text,
    /// The stored bytes in base64.
    Binary,
    /// The JSON form of bytes that carry the id of a registered schema.
    Schema,
}

/// Body of `POST /v1/queues/{group}/receive`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReceiveBody {
    /// The topic.
    pub topic: TopicName,
    /// The most records to return. The default is 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 10_000)))]
    pub max_records: Option<u32>,
    /// A soft limit on the stored size of the records, in bytes. The default is 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1)))]
    pub max_bytes: Option<u32>,
    /// How long to wait for the first record, in milliseconds. The default is 20,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(max = 60_000)))]
    pub wait_ms: Option<u32>,
    /// How long no other worker receives the records, in milliseconds. The default is the group's
    /// `share.record.lock.duration.ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1_000, max = 3_600_000)))]
    pub lease_ms: Option<u32>,
    /// The representation of keys and values. The default is `json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<QueueFormat>,
    /// The fields of a record. The default is `queue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shape: Option<RecordShape>,
    /// With the shape `topic`, the preferred format of keys. `format` then applies only to values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_format: Option<FieldFormat>,
}

/// The fields of the records that a queue delivers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RecordShape {
    /// Keys have the format of values, and headers are in base64.
    #[default]
    Queue,
    /// As a read of the topic returns them, and as a write accepts them.
    Topic,
}

/// A header of a leased record, in either shape.
#[cfg(feature = "schema")]
#[derive(Debug, schemars::JsonSchema)]
pub struct LeasedHeader {
    /// The name, in the shape `queue`.
    pub key: Option<String>,
    /// The name, in the shape `topic`.
    pub name: Option<String>,
    /// The value. It is in base64 in the shape `queue`, or if `format` is `binary`.
    pub value: Option<String>,
    /// In the shape `topic`, `binary` if the value is not text.
    pub format: Option<FieldFormat>,
}

/// Response to `POST /v1/queues/{group}/receive`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReceivedRecords {
    /// The duration of the leases, in milliseconds.
    pub lease_ms: u32,
    /// The leased records. The list is empty if none became available in time.
    pub records: Vec<LeasedRecord>,
}

/// A record that one worker holds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LeasedRecord {
    /// The topic, in the shape `queue`.
    #[cfg_attr(
        feature = "schema",
        schemars(with = "Option<TopicName>", skip_serializing_if = "Option::is_none")
    )]
    pub topic: TopicName,
    /// The key.
    pub key: Option<serde_json::Value>,
    /// The value.
    pub value: Option<serde_json::Value>,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset.
    pub offset: Offset,
    /// The timestamp, in milliseconds since 1970.
    pub timestamp: Timestamp,
    /// The headers.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<LeasedHeader>"))]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<RecordHeaderV2>,
    /// The representation of the value, and by default of the key. It is `binary` if the value does not
    /// have the requested one. In the shape `topic`, a tombstone has none.
    #[cfg_attr(
        feature = "schema",
        schemars(with = "Option<QueueFormat>", skip_serializing_if = "Option::is_none")
    )]
    pub format: QueueFormat,
    /// The representation of a key that does not have `format`: `text`, or else `binary`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_format: Option<QueueFormat>,
    /// The number of deliveries, including this one.
    pub delivery_count: u16,
    /// Identifies this delivery in later requests.
    pub receipt: String,
}

/// Body of `POST /v1/queues/{group}/acknowledge` and `…/reject`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReceiptsBody {
    /// The receipts of the records.
    #[cfg_attr(feature = "schema", schemars(length(max = 10_000)))]
    pub receipts: Vec<String>,
}

/// Body of `POST /v1/queues/{group}/extend`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ExtendBody {
    /// The receipts of the records. They stay valid.
    #[cfg_attr(feature = "schema", schemars(length(max = 10_000)))]
    pub receipts: Vec<String>,
    /// The new duration from now, in milliseconds. The default is the lease's previous duration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1_000, max = 3_600_000)))]
    pub lease_ms: Option<u32>,
}

/// Body of `POST /v1/queues/{group}/release`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReleaseBody {
    /// The receipts of the records.
    #[cfg_attr(feature = "schema", schemars(length(max = 10_000)))]
    pub receipts: Vec<String>,
    /// The time until the next delivery, in milliseconds. The default is the group's backoff.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(max = 86_400_000)))]
    pub delay_ms: Option<u32>,
}

/// Response to a request with receipts, all of which were valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AppliedReceipts {
    /// The number of distinct receipts.
    pub applied: usize,
}

/// The `details` of the error for a request in which some receipts were no longer valid. The others
/// were applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailedReceipts {
    /// The number of distinct receipts that were applied.
    pub applied: usize,
    /// The receipts that were not applied.
    pub failures: Vec<FailedReceipt>,
}

/// A receipt that was not applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailedReceipt {
    /// The receipt.
    pub receipt: String,
    /// The cause.
    pub cause: ReceiptFailure,
    /// With the cause `finished`, whether a worker has acknowledged the record. It is absent if the queue
    /// no longer knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<bool>,
    /// The cause in words.
    pub message: String,
}

/// Why a receipt was not applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReceiptFailure {
    /// The record was already acknowledged or given up, and is not delivered again.
    Finished,
    /// The lease has expired or was released, and the record is delivered again.
    LeaseEnded,
    /// The group has not delivered the record. It may have been reset or deleted.
    NotDelivered,
    /// The group does not allow leases to be extended.
    ExtensionDisabled,
}

/// Body of `POST /v1/queues/{group}/redrive`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RedriveBody {
    /// The most dead letters to process. The default is 10,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 10_000)))]
    pub max_records: Option<u32>,
    /// Whether to send back letters that a client or an earlier release wrote, although ACLs are enforced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trust_headers: bool,
}

/// Response to `POST /v1/queues/{group}/redrive`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RedriveOutcome {
    /// Records that this group receives again at their original offsets.
    pub requeued: u64,
    /// Records that their topic no longer had. Their copies were appended to it, so its other
    /// consumers also receive them.
    pub appended: u64,
    /// Records of the dead-letter topic that belong to another group, repeat another letter, or have
    /// neither an original nor a copy to send back. They stay in that topic.
    pub skipped: u64,
    /// The dead letters that existed at the start of the request and were not processed.
    pub remaining: u64,
    /// Dead letters that could not be sent back. The next redrive tries them again.
    #[serde(default)]
    pub kept: u64,
    /// Why the first of them could not be sent back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_cause: Option<String>,
}

/// Body of `POST /v1/queues/{group}/seek`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueueSeekBody {
    /// The new position. All records from there on are delivered, including those that were acknowledged.
    pub to: QueuePosition,
    /// The topic. The default is every topic that the queue reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<TopicName>,
    /// The partition of that topic. The default is all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<PartitionIndex>,
    /// Whether to only return the new positions.
    #[serde(default)]
    pub dry_run: bool,
}

/// Body of `POST /v1/queues/{group}/purge`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct QueuePurgeBody {
    /// The topic, which may be the dead-letter topic. The default is every topic that the queue reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<TopicName>,
}

/// A position in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum QueuePosition {
    /// The first record of the log.
    Earliest,
    /// The end of the log.
    Latest,
    /// The first record that was discarded since the last seek. A partition without one is left as it is.
    Discarded,
    /// An offset within the log.
    Offset(Offset),
    /// The first record at or after this time, in milliseconds since 1970.
    Timestamp(Timestamp),
}

/// Response to `POST /v1/queues/{group}/seek` and `…/purge`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueueMoves {
    /// The partitions in which the queue was moved.
    pub partitions: Vec<QueueMove>,
}

/// The change of a queue's first unfinished offset in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueueMove {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The previous offset, or `null` if the queue had not begun to read the partition.
    pub before: Option<Offset>,
    /// The new offset.
    pub after: Offset,
}

/// Something that an operator of a queue should know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum QueueProblem {
    /// So many records are unfinished that no new one is delivered.
    Stalled,
    /// Dead letters cannot be stored.
    Blocked,
    /// Records were discarded within the last hour.
    Discarding,
    /// Unfinished records were deleted within the last hour, or since a worker last asked for records.
    Expiring,
    /// Records were discarded earlier, and are still in their topic.
    Recoverable,
}

impl QueueProblem {
    /// Returns the name that JSON uses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Stalled => "stalled",
            Self::Blocked => "blocked",
            Self::Discarding => "discarding",
            Self::Expiring => "expiring",
            Self::Recoverable => "recoverable",
        }
    }
}

/// Response to `GET /v1/queues`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueueList {
    /// The queues, sorted by group id.
    pub queues: Vec<QueueSummary>,
}

/// A queue in the list of queues.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueueSummary {
    /// The group id.
    pub group: String,
    /// The topics that the group reads, sorted.
    pub topics: Vec<TopicName>,
    /// The number of Kafka clients. HTTP workers are not members.
    pub members: usize,
    /// The problems of all partitions.
    #[serde(default)]
    pub problems: BTreeSet<QueueProblem>,
    /// The sums over all partitions.
    pub totals: QueueCounts,
    /// The dead-letter topic, if the group has one.
    pub dead_letters: Option<DeadLetterStatus>,
}

/// Response to `GET /v1/queues/{group}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueueDescription {
    /// The group id.
    pub group: String,
    /// The broker that coordinates the group.
    pub coordinator: BrokerId,
    /// The Kafka clients. HTTP workers are not members.
    pub members: Vec<QueueMember>,
    /// The sums over all partitions.
    pub totals: QueueCounts,
    /// The dead-letter topic, if the group has one.
    pub dead_letters: Option<DeadLetterStatus>,
    /// The partitions that the group has begun to read, sorted.
    pub partitions: Vec<QueuePartition>,
}

/// A Kafka client in a share group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueueMember {
    /// The member id.
    pub member_id: String,
    /// The client id.
    pub client_id: String,
    /// The address that the client connected from.
    pub host: String,
    /// The subscribed topics.
    pub topics: Vec<TopicName>,
}

/// The state of a group's dead-letter topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeadLetterStatus {
    /// The topic.
    pub topic: TopicName,
    /// This group's dead letters that no redrive has sent back. `null` if the topic does not exist or
    /// one of its leaders did not respond.
    pub awaiting_redrive: Option<u64>,
    /// The other offsets of the topic that the next redrive passes, such as other groups' letters.
    #[serde(default)]
    pub unrelated: u64,
    /// Why dead letters cannot be stored at the moment.
    pub error: Option<String>,
}

/// A group's progress in one partition.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueuePartition {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The first unfinished offset.
    pub start_offset: Offset,
    /// The first offset that was never delivered.
    pub next_offset: Offset,
    /// The numbers of records.
    pub counts: QueueCounts,
    /// The current problems.
    #[serde(default)]
    pub problems: BTreeSet<QueueProblem>,
}

/// The numbers of records in a queue, or in one of its partitions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct QueueCounts {
    /// All unfinished offsets, including those of the next three fields. `null` if a leader did not
    /// respond.
    pub backlog: Option<u64>,
    /// Records that a worker holds.
    pub in_flight: u64,
    /// Records whose next delivery is delayed.
    pub delayed: u64,
    /// Records that are given up as soon as their dead letters are stored.
    pub dead_letters_pending: u64,
    /// The age of the first unfinished record in seconds, or 0 if there is none. `null` if a leader
    /// did not respond.
    pub oldest_age_seconds: Option<f64>,
    /// Records that were acknowledged.
    pub acknowledged: u64,
    /// Deliveries other than the first of their record.
    pub redelivered: u64,
    /// Records that were stored in the dead-letter topic.
    pub dead_lettered: u64,
    /// Records that were given up while the group had no dead-letter topic.
    pub discarded: u64,
    /// Unfinished offsets that retention or an unclean election deleted.
    pub expired: u64,
    /// Offsets without a record to deliver: compacted and aborted records, and transaction markers.
    #[serde(default)]
    pub skipped: u64,
    /// Unfinished offsets that a purge or a seek moved past.
    #[serde(default)]
    pub purged: u64,
    /// Finished offsets that a redrive or a seek returned to the backlog.
    #[serde(default)]
    pub requeued: u64,
}

impl QueueCounts {
    /// Adds up the counts of partitions. The age is that of the oldest record.
    pub fn sum<'a>(partitions: impl IntoIterator<Item = &'a Self>) -> Self {
        let zero = Self {
            backlog: Some(0),
            oldest_age_seconds: Some(0.0),
            ..Self::default()
        };
        partitions.into_iter().fold(zero, |sum, it| Self {
            backlog: sum
                .backlog
                .zip(it.backlog)
                .map(|(a, b)| a.saturating_add(b)),
            in_flight: sum.in_flight + it.in_flight,
            delayed: sum.delayed + it.delayed,
            dead_letters_pending: sum.dead_letters_pending + it.dead_letters_pending,
            oldest_age_seconds: (sum.oldest_age_seconds.zip(it.oldest_age_seconds))
                .map(|(a, b)| a.max(b)),
            acknowledged: sum.acknowledged + it.acknowledged,
            redelivered: sum.redelivered + it.redelivered,
            dead_lettered: sum.dead_lettered + it.dead_lettered,
            discarded: sum.discarded + it.discarded,
            expired: sum.expired + it.expired,
            skipped: sum.skipped + it.skipped,
            purged: sum.purged.saturating_add(it.purged),
            requeued: sum.requeued.saturating_add(it.requeued),
        })
    }
}

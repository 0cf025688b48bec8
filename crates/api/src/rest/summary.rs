//! The responses of the `GET /v1/summary` routes, each of which describes all topics, partitions,
//! groups or brokers at once. Times are milliseconds since the epoch.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, Offset, PartitionIndex, Timestamp, TopicId, TopicName};

use super::{GroupStateV3, GroupTypeV3};

/// The topics that the caller may describe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicSummaryList {
    /// When the brokers were queried.
    pub measured_at: Timestamp,
    /// The topics, sorted by name.
    pub topics: Vec<TopicSummary>,
    /// The number of further matching topics, which `max_partitions` has left out.
    #[serde(default)]
    pub omitted_topics: usize,
    /// The brokers in service that did not respond.
    pub unreachable_brokers: Vec<BrokerId>,
}

/// A topic with totals over its partitions. `records`, `end_offsets` and `bytes` are null if a
/// partition has no leader, or its leader did not report it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopicSummary {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id.
    pub topic_id: TopicId,
    /// Whether the topic stores the state of coordinators.
    pub is_internal: bool,
    /// Whether the topic uses tiered storage, so that its sizes omit the records that are only in the bucket.
    #[serde(default)]
    pub is_tiered: bool,
    /// The number of partitions.
    pub partitions: usize,
    /// The largest number of replicas of a partition, without the surplus of a reassignment.
    pub replication_factor: usize,
    /// The effective value of `cleanup.policy`.
    pub cleanup_policy: String,
    /// The number of partitions without a leader.
    pub leaderless: usize,
    /// The number of partitions with a replica outside the ISR, other than one that is being added.
    pub under_replicated: usize,
    /// The number of offsets between the log start offsets and the high watermarks. It includes
    /// transaction markers and the offsets that compaction has removed.
    pub records: Option<i64>,
    /// The sum of the high watermarks. Its growth is the number of produced records.
    pub end_offsets: Option<i64>,
    /// The size of the leaders' logs.
    pub bytes: Option<u64>,
}

/// The partitions of a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionSummaryList {
    /// When the brokers were queried.
    pub measured_at: Timestamp,
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id.
    pub topic_id: TopicId,
    /// Whether the topic stores the state of coordinators.
    pub is_internal: bool,
    /// Whether the topic uses tiered storage, so that its sizes omit the records that are only in the bucket.
    #[serde(default)]
    pub is_tiered: bool,
    /// The effective value of `min.insync.replicas`, which is at most the replication factor.
    pub min_insync_replicas: usize,
    /// The partitions, sorted by index.
    pub partitions: Vec<PartitionSummary>,
}

/// A partition. Its offsets and size are null if it has no leader, or its leader did not report it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionSummary {
    /// The partition index.
    pub partition: PartitionIndex,
    /// The leader.
    pub leader: Option<BrokerId>,
    /// The replicas, with the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// The replicas that a reassignment is adding.
    pub adding_replicas: Vec<BrokerId>,
    /// The replicas that a reassignment is removing.
    pub removing_replicas: Vec<BrokerId>,
    /// The log start offset.
    pub start_offset: Option<Offset>,
    /// The high watermark.
    pub end_offset: Option<Offset>,
    /// The size of the leader's log.
    pub bytes: Option<u64>,
}

/// The consumer groups that the caller may list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupSummaryList {
    /// When the brokers were queried.
    pub measured_at: Timestamp,
    /// The groups, sorted by id.
    pub groups: Vec<GroupSummary>,
    /// The brokers whose groups may be missing: those that did not respond for all of their
    /// coordinators, and the replicas of a partition of `__consumer_offsets` that has no leader.
    pub unreachable_brokers: Vec<BrokerId>,
}

/// A consumer group. Its topics and its lag cover only the topics that the caller may describe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GroupSummary {
    /// The group id.
    pub id: String,
    /// The group's state.
    pub state: GroupStateV3,
    /// The group's rebalance protocol.
    #[serde(rename = "type")]
    pub group_type: GroupTypeV3,
    /// The number of members.
    pub members: usize,
    /// The topics with a committed offset or an assigned partition, sorted by name.
    pub topics: Vec<TopicName>,
    /// The number of unconsumed records in the partitions with a committed offset. It is null if
    /// the high watermark of one of them is unknown.
    pub total_lag: Option<i64>,
    /// Whether `total_lag` omits an assigned partition that has records but no committed offset, or has nothing to measure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_incomplete: bool,
}

/// The disks and the recent throughput of the brokers in service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BrokerSummaryList {
    /// When the brokers were queried.
    pub measured_at: Timestamp,
    /// The brokers that responded, sorted by id.
    pub brokers: Vec<BrokerSummary>,
    /// The total of those brokers for every 2 seconds of the last 10 minutes, oldest first. A
    /// broker's history starts with its process.
    pub throughput: Vec<ThroughputSample>,
    /// The brokers in service that did not respond.
    pub unreachable_brokers: Vec<BrokerId>,
}

/// The disks of a broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BrokerSummary {
    /// The broker's id.
    pub broker_id: BrokerId,
    /// The broker's log directories.
    pub log_dirs: Vec<LogDirSummary>,
}

/// A log directory. Only the path of an offline directory is known.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LogDirSummary {
    /// The absolute path.
    pub path: String,
    /// Whether the directory has failed.
    pub is_offline: bool,
    /// The size of the directory's file system.
    pub total_bytes: Option<u64>,
    /// The free space of that file system.
    pub free_bytes: Option<u64>,
    /// The size of the logs in the directory.
    pub used_bytes: u64,
    /// The number of replicas in the directory.
    pub replicas: usize,
}

/// The traffic of clients during 2 seconds, as rates per second. Replication is not included.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ThroughputSample {
    /// The end of the interval, which is a multiple of 2,000.
    pub at: Timestamp,
    /// The records received from clients.
    pub produced_records: f64,
    /// The bytes of their batches.
    pub produced_bytes: f64,
    /// The records sent to clients.
    pub fetched_records: f64,
    /// The bytes of their batches.
    pub fetched_bytes: f64,
}

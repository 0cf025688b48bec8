//! The settings of the operations.

use std::str::FromStr;
use std::time::Duration;

use trimaran_types::limits::READ_BYTES_MAX;

const LEADER_CLASS: &str = "org.apache.kafka.common.replica.LeaderSelector";
const RACK_AWARE_CLASS: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// The settings of client requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestsConfig {
    /// `request.timeout.ms`: how long a produce or admin request waits for its result; default
    /// 30,000.
    pub timeout: Duration,
    /// `queued.max.request.bytes`: the memory limit for request bodies across all connections;
    /// default 256 MiB, or less on a small machine.
    pub body_bytes_max: usize,
    /// `queued.max.response.bytes`: the memory limit, across all connections, for records waiting
    /// to be sent to clients and other brokers; default 256 MiB, or less on a small machine.
    pub response_bytes_max: usize,
    /// `fetch.max.bytes`: the limit on the records in one response to a Kafka consumer, which the
    /// first batch may exceed. Values above the default have no effect.
    pub fetch_bytes_max: usize,
    /// `group.share.max.share.sessions`: the most share sessions on this broker.
    pub share_sessions_max: usize,
    /// The memory limit for all fetch sessions, above which clients fetch without a session. 64 MiB
    /// are enough for about 100,000 partitions.
    pub fetch_session_bytes_max: usize,
    /// The memory for decoded requests, and for responses without records.
    pub work_bytes_max: usize,
    /// The memory for decompressing and converting batches.
    pub codec_bytes_max: u64,
    /// `replica.selector.class`: the replica to which a leader sends consumers; by default, itself.
    pub replica_selector: ReplicaSelector,
    /// `fetch.zero.copy.enable`: whether verified records are sent to plaintext Kafka consumers with
    /// `sendfile`; default false.
    pub zero_copy: bool,
    /// The settings of the metrics that clients push.
    pub telemetry: TelemetryConfig,
}

/// The settings of client telemetry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TelemetryConfig {
    /// `telemetry.default.interval.ms`: the interval of the built-in subscription, or `None` for none.
    pub default_interval_ms: Option<u32>,
    /// `telemetry.max.bytes`: the limit on a push, before and after decompression.
    pub push_bytes_max: usize,
    /// The memory for the series of all clients.
    pub series_bytes_max: usize,
}

impl TelemetryConfig {
    /// The defaults on a machine with enough memory.
    pub const DEFAULT: Self = Self {
        default_interval_ms: Some(30_000),
        push_bytes_max: 1024 * 1024,
        series_bytes_max: 64 * 1024 * 1024,
    };
    /// The highest effective value of `telemetry.max.bytes`. The decoded form of such a push fits into
    /// the memory of one codec job.
    pub const PUSH_BYTES_MAX: usize = 4 * 1024 * 1024;
}

impl RequestsConfig {
    /// The default and the highest effective value of `fetch.max.bytes`. It allows eight full reads.
    pub const FETCH_BYTES_MAX: usize = 8 * READ_BYTES_MAX;
    /// Kafka's default of `group.share.max.share.sessions`.
    pub const SHARE_SESSIONS_DEFAULT: usize = 2_000;
}

/// Defaults of new topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicDefaults {
    /// `num.partitions`: if unset, the controllers use their own, or 1.
    pub partitions: Option<i64>,
    /// `default.replication.factor`: if unset, the controllers use 3, or fewer if there are fewer
    /// brokers.
    pub replication_factor: Option<i64>,
    /// `auto.create.topics.enable`: whether a topic is created when a Kafka client requests it;
    /// default true. The REST API never creates topics automatically.
    pub auto_create: bool,
    /// `delete.topic.enable`: whether this broker accepts requests to delete topics; default true.
    pub delete_enabled: bool,
}

/// The replica from which a leader lets consumers read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReplicaSelector {
    /// The leader itself.
    #[default]
    Leader,
    /// An in-sync replica in the consumer's rack, or else the leader.
    RackAware,
}

impl FromStr for ReplicaSelector {
    type Err = String;

    fn from_str(class: &str) -> Result<Self, Self::Err> {
        match class {
            LEADER_CLASS => Ok(Self::Leader),
            RACK_AWARE_CLASS => Ok(Self::RackAware),
            _ => Err(format!(
                "Java classes cannot be loaded; set it to {RACK_AWARE_CLASS}, or remove it to serve \
                 all consumers from the leader"
            )),
        }
    }
}

//! The registration, heartbeats, status and removal of brokers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use trimaran_clock::TimeBounds;
use trimaran_disk_health::DiskStatus;
use trimaran_metadata::{ListenerEndpoint, MetadataVersion};
use trimaran_types::heartbeat::SalvagedReplica;
use trimaran_types::heartbeat::StragglingLeaders;
use trimaran_types::heartbeat::{DirectoryReport, PeerReachability};
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, IncarnationId, LeaderEpoch, MetadataOffset,
    PartitionIndex, Timestamp, TopicId, TopicIdPartition,
};

use crate::problems::Problem;

pub use trimaran_types::heartbeat::{DamageCause, DamagedReplica, SessionLease};
pub use trimaran_types::limits::{REPLICAS_REPORTED_MAX, WRITTEN_REPORTED_MAX};

/// Body of `POST /v1/brokers` (KIP-631).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RegisterBrokerRequest {
    /// The cluster id in the broker's directory. It is `None` for an empty directory, and the
    /// broker then joins the cluster that it contacts.
    pub cluster_id: Option<ClusterId>,
    /// The broker's `node.id`.
    pub broker_id: BrokerId,
    /// Identifies this run of the broker's process.
    pub incarnation_id: IncarnationId,
    /// The address for HTTP clients, as `host:port`.
    pub client_address: String,
    /// The address for other brokers, as `host:port`.
    pub inter_node_address: String,
    /// The address for Kafka clients, as `host:port`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka_address: Option<String>,
    /// The named client listeners. Controllers ignore them below `metadata.version` 4.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<ListenerEndpoint>,
    /// The broker's rack, which replica placement takes into account.
    #[serde(default)]
    pub rack: Option<String>,
    /// The ids of all the broker's log directories. There is at least one.
    pub directories: Vec<DirectoryId>,
    /// The epoch of the broker's previous registration, if that run shut down cleanly.
    #[serde(default)]
    pub previous_broker_epoch: Option<BrokerEpoch>,
    /// The newest `metadata.version` that the broker supports. The default is the first version.
    #[serde(default)]
    pub metadata_version_max: MetadataVersion,
}

/// The response to a committed registration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RegisterBrokerResponse {
    /// The cluster that the broker now belongs to.
    pub cluster_id: ClusterId,
    /// The broker epoch that every later request carries.
    pub broker_epoch: BrokerEpoch,
}

/// Body of `POST /v1/brokers/heartbeat` (KIP-631).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HeartbeatRequest {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The offset of the first metadata record that the broker has not applied.
    pub metadata_end: MetadataOffset,
    /// Whether the broker requests to become or to stay fenced.
    pub want_fence: bool,
    /// Whether the broker requests a controlled shutdown, in which it stops once it leads no
    /// partition.
    pub want_shutdown: bool,
    /// The log directories that have failed.
    #[serde(default)]
    pub offline_directories: Vec<DirectoryId>,
    /// The replicas whose log is corrupt or missing in a directory that otherwise works. Every
    /// heartbeat repeats them until the metadata shows them as lost. The limit is
    /// [`REPLICAS_REPORTED_MAX`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged_replicas: Vec<DamagedReplica>,
    /// The replicas that the metadata shows as lost, although their old log is open and intact on
    /// this broker and no other replica has their records. They are limited and repeated like
    /// `damaged_replicas`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restored_replicas: Vec<TopicIdPartition>,
    /// The replicas that keep committed records, each with the epoch of the leader that lacks them.
    /// They are limited and repeated like `damaged_replicas`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holding_replicas: Vec<(TopicIdPartition, LeaderEpoch)>,
    /// The replicas whose salvage has lost records, until the metadata shows those offsets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub salvaged_replicas: Vec<SalvagedReplica>,
    /// The replicas whose appends have failed for some seconds because the disk is full, with
    /// leaders first. The controller moves their leadership to an ISR member that has free space,
    /// if there is one, and elects none of them. The limit is [`REPLICAS_REPORTED_MAX`], and a full
    /// list counts as naming every replica of the broker. Every heartbeat repeats a replica until
    /// it has free space.
    #[serde(
        default,
        rename = "replicas_lacking_room",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub replicas_lacking_space: Vec<TopicIdPartition>,
    /// The peers that this broker can and cannot connect to. It is empty unless at least one is
    /// unreachable.
    #[serde(default, skip_serializing_if = "PeerReachability::is_empty")]
    pub peers: PeerReachability,
    /// The leaders that are silent.
    #[serde(default, skip_serializing_if = "StragglingLeaders::is_empty")]
    pub stragglers: StragglingLeaders,
    /// The partitions that the broker leads and that clients are writing to, by topic. If the
    /// broker fails, these get new leaders first. The limit is [`WRITTEN_REPORTED_MAX`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub written_partitions: BTreeMap<TopicId, Vec<PartitionIndex>>,
    /// A human-readable reason why the broker does not follow the metadata log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_problem: Option<String>,
    /// The log directories, and the replicas that move between them.
    #[serde(default)]
    pub log_dirs: DirectoryReport,
    /// How fast each log directory is.
    #[serde(default)]
    pub disks: Vec<(DirectoryId, DiskStatus)>,
    /// `replica.straggler.detection.enable`: whether the broker's slow directories may be bypassed.
    #[serde(default)]
    pub allows_bypass: bool,
    /// The time on the broker's own clock. Brokers of release 0.3.0 do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Timestamp>,
    /// Whether the broker's process also runs the controller with the same id.
    #[serde(default)]
    pub is_combined: bool,
    /// The topic defaults in the broker's configuration. Below `metadata.version` 12, the controller
    /// has no other record of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub file_defaults: BTreeMap<String, String>,
}

/// The response to a heartbeat.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HeartbeatResponse {
    /// Whether the broker has applied its own registration record.
    pub is_caught_up: bool,
    /// Whether the broker is fenced: it leads no partition, and is in no ISR that has another
    /// member.
    pub is_fenced: bool,
    /// Whether the broker may shut down now.
    pub should_shut_down: bool,
    /// How long the broker may rely on its leaderships, or `None` while it may not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<SessionLease>,
    /// The verdict on the log directories of all brokers.
    #[serde(default)]
    pub disks: DiskVerdict,
    /// The cluster's time. Controllers of release 0.3.0 do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<ClusterTime>,
}

/// The cluster's time according to the active controller (ADR 0071).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterTime {
    /// The median of the nodes' clocks, or `None` until most of them have reported.
    pub median: Option<TimeBounds>,
}

/// The log directories that leaders keep out of their ISRs (ADR 0050).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskVerdict {
    /// The bypassed directories, each with its [`DiskStatus::severity`].
    pub bypassed: BTreeMap<DirectoryId, u32>,
    /// Whether the controller has only just become active, so that its predecessor's verdict still applies.
    pub is_incomplete: bool,
}

/// The state of a registered broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum BrokerState {
    /// The broker is registered, but may not serve.
    Fenced,
    /// The broker is in service.
    Active,
    /// The broker is handing over its leaderships before it stops.
    ControlledShutdown,
}

/// A broker's status, with the reason for its state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BrokerStatus {
    /// The broker's id.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The broker's state.
    pub state: BrokerState,
    /// A human-readable reason for the state.
    pub reason: String,
    /// The address for HTTP clients.
    pub client_address: String,
    /// The address for other brokers.
    pub inter_node_address: String,
    /// The address for Kafka clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka_address: Option<String>,
    /// The broker's rack.
    pub rack: Option<String>,
    /// Whether the broker is excluded from the placement of new replicas.
    #[serde(default)]
    pub cordoned: bool,
    /// Whether the broker is cordoned and has no replicas left, so that it can be removed.
    #[serde(default)]
    pub drained: bool,
    /// The number of partitions that the broker leads.
    pub leaders: usize,
    /// The number of replicas on the broker.
    pub replicas: usize,
    /// The number of those replicas that are in their ISR.
    pub in_sync: usize,
    /// Milliseconds since the broker's last heartbeat. Only the active controller knows it.
    pub last_contact_ms: Option<u64>,
    /// The offset of the first metadata record that the broker had not applied at its last
    /// heartbeat. Only the active controller knows it.
    pub metadata_end: Option<MetadataOffset>,
    /// A lower bound on how long the broker has lacked a committed metadata record, in
    /// milliseconds. It is absent if the broker is up to date, or if the active controller cannot
    /// determine it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_lag_ms: Option<u64>,
    /// The broker's own explanation of why it does not follow the metadata log. It is absent while
    /// the broker follows the log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_problem: Option<String>,
    /// The faults of the broker's disks at its last heartbeat. Only the active controller knows them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disk_problems: Vec<Problem>,
}

/// The response to `GET /v1/brokers`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BrokersResponse {
    /// All registered brokers, ordered by id.
    pub brokers: Vec<BrokerStatus>,
}

/// Body of `POST /v1/brokers/remove`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RemoveBrokerRequest {
    /// The broker to remove permanently.
    pub broker_id: BrokerId,
}

/// The response to `POST /v1/brokers/remove`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RemoveBrokerResponse {
    /// The remaining brokers.
    pub brokers: Vec<BrokerId>,
}

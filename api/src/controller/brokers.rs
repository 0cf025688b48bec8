//! Registration and life of brokers.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use trimaran_metadata::MetadataVersion;
use trimaran_types::heartbeat::PeerReachability;
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, IncarnationId, MetadataOffset, PartitionIndex,
    TopicId, TopicIdPartition,
};

pub use trimaran_types::heartbeat::{DamageCause, DamagedReplica, SessionLease};
pub use trimaran_types::limits::{REPLICAS_REPORTED_MAX, WRITTEN_REPORTED_MAX};

/// Body of `POST /v1/brokers` (KIP-631).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RegisterBrokerRequest {
    /// The cluster in the broker's directory; absent on an empty one, which joins whom it asks.
    pub cluster_id: Option<ClusterId>,
    /// Its `node.id`.
    pub broker_id: BrokerId,
    /// This run of its process.
    pub incarnation_id: IncarnationId,
    /// Where clients reach it, `host:port`.
    pub client_address: String,
    /// Where brokers reach it, `host:port`.
    pub inter_node_address: String,
    /// Where Kafka's clients reach it, `host:port`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka_address: Option<String>,
    /// Its rack, for placement.
    #[serde(default)]
    pub rack: Option<String>,
    /// Its log directories, all of them; at least one.
    pub directories: Vec<DirectoryId>,
    /// The epoch of its last registration, when that run ended cleanly.
    #[serde(default)]
    pub previous_broker_epoch: Option<BrokerEpoch>,
    /// The newest `metadata.version` that it knows; absent, the first.
    #[serde(default)]
    pub metadata_version_max: MetadataVersion,
}

/// Answer to a registration that is committed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RegisterBrokerResponse {
    /// The cluster that the broker now belongs to.
    pub cluster_id: ClusterId,
    /// The epoch that every later call carries.
    pub broker_epoch: BrokerEpoch,
}

/// Body of `POST /v1/brokers/heartbeat` (KIP-631).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HeartbeatRequest {
    /// The broker.
    pub broker_id: BrokerId,
    /// Its registration.
    pub broker_epoch: BrokerEpoch,
    /// First metadata record that it has not applied.
    pub metadata_end: MetadataOffset,
    /// It wants to be, or to stay, fenced.
    pub want_fence: bool,
    /// It wants to stop, once it leads nothing.
    pub want_shutdown: bool,
    /// Directories that failed.
    #[serde(default)]
    pub offline_directories: Vec<DirectoryId>,
    /// Replicas whose log is damaged or gone, while the directory as such works. Each is named in
    /// every heartbeat until the metadata shows it as lost. At most [`REPLICAS_REPORTED_MAX`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged_replicas: Vec<DamagedReplica>,
    /// Replicas that the metadata shows as lost although their old log is open and in order here,
    /// and nobody else holds what they hold. Likewise bounded and repeated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restored_replicas: Vec<TopicIdPartition>,
    /// Replicas whose log has found no free space for what it should append for some seconds, those that
    /// lead first. Another member of the ISR leads in their place if one has free space, and none of these
    /// is chosen. At most [`REPLICAS_REPORTED_MAX`]; with as many, every replica of the broker counts
    /// as one of them. Each is named in every heartbeat until it has free space.
    #[serde(
        default,
        rename = "replicas_lacking_room",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub replicas_lacking_space: Vec<TopicIdPartition>,
    /// The brokers that it can and cannot connect to, while at least one is unreachable.
    #[serde(default, skip_serializing_if = "PeerReachability::is_empty")]
    pub peers: PeerReachability,
    /// Partitions that it leads and that clients write to, by topic: should it die, others lead these first.
    /// At most [`WRITTEN_REPORTED_MAX`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub written_partitions: BTreeMap<TopicId, Vec<PartitionIndex>>,
    /// Why it does not follow the metadata log, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_problem: Option<String>,
}

/// Answer to a heartbeat.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HeartbeatResponse {
    /// It has applied its own registration.
    pub is_caught_up: bool,
    /// It is fenced: it leads nothing and is in no ISR that has another member.
    pub is_fenced: bool,
    /// It may stop now.
    pub should_shut_down: bool,
    /// How long the broker's leaderships are safe; absent while it has none to rely on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<SessionLease>,
}

/// Where a broker stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum BrokerState {
    /// Registered and not trusted to serve.
    Fenced,
    /// In service.
    Active,
    /// Handing over before it stops.
    ControlledShutdown,
}

/// One broker, with the reason of its state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BrokerStatus {
    /// Its id.
    pub broker_id: BrokerId,
    /// Its registration.
    pub broker_epoch: BrokerEpoch,
    /// Where it stands.
    pub state: BrokerState,
    /// Why it stands there, for people.
    pub reason: String,
    /// Where clients reach it.
    pub client_address: String,
    /// Where brokers reach it.
    pub inter_node_address: String,
    /// Where Kafka's clients reach it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka_address: Option<String>,
    /// Its rack.
    pub rack: Option<String>,
    /// Whether it gets no new replicas.
    #[serde(default)]
    pub cordoned: bool,
    /// Whether it is cordoned and holds no replica any more, so that it can be taken away.
    #[serde(default)]
    pub drained: bool,
    /// Partitions that it leads.
    pub leaders: usize,
    /// Partitions that it holds a replica of.
    pub replicas: usize,
    /// Of these, the ones whose ISR it is in.
    pub in_sync: usize,
    /// Milliseconds since its last heartbeat; only the active controller knows.
    pub last_contact_ms: Option<u64>,
    /// First metadata record that it had not applied at its last heartbeat; likewise.
    pub metadata_end: Option<MetadataOffset>,
    /// For how many milliseconds at least it has lacked a committed record; absent while it lacks none,
    /// and where the active controller cannot tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_lag_ms: Option<u64>,
    /// Why it does not follow the metadata log, in its own words; absent while it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_problem: Option<String>,
}

/// Answer to `GET /v1/brokers`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BrokersResponse {
    /// Every registered broker, by id.
    pub brokers: Vec<BrokerStatus>,
}

/// Body of `POST /v1/brokers/remove`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveBrokerRequest {
    /// The broker that will not come back.
    pub broker_id: BrokerId,
}

/// Answer to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RemoveBrokerResponse {
    /// The brokers that are left.
    pub brokers: Vec<BrokerId>,
}

//! The response of `GET /v1/clients`: who is connected to the brokers, how securely, and with what latency.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, ClientInstanceId};

/// The clients that are connected to the brokers, or were within the last hour.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClientList {
    /// One entry for each broker, listener, address, principal and client id.
    pub clients: Vec<Client>,
    /// The brokers in service that did not respond, so that their clients are missing.
    pub unreachable_brokers: Vec<BrokerId>,
    /// Whether a broker has had more distinct clients than it remembers.
    pub truncated: bool,
    /// The clients that have recently pushed their own metrics, sorted by client id.
    #[serde(default)]
    pub instances: Vec<ClientInstance>,
    /// Whether a broker has had more such clients than it remembers.
    #[serde(default)]
    pub instances_truncated: bool,
}

/// The connections of one client to one listener.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Client {
    /// The broker that the client connected to.
    pub broker_id: BrokerId,
    /// The name of the listener.
    pub listener: String,
    /// The client's IP address.
    pub address: String,
    /// The client's principal, which is `User:ANONYMOUS` without a login.
    pub principal: String,
    /// The Kafka client id, or the `User-Agent` of an HTTP client.
    pub client_id: String,
    /// Whether the connections use TLS.
    pub tls: bool,
    /// The number of open connections.
    pub connections: u32,
    /// How long ago the last connection closed, or 0 while one is open.
    pub closed_ms_ago: u64,
}

/// A producer or consumer that pushes its own metrics (KIP-714). The broker does not verify them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClientInstance {
    /// The id of this run of the client.
    pub instance_id: ClientInstanceId,
    /// The broker that received the latest push.
    pub broker_id: BrokerId,
    /// The client's IP address.
    pub address: String,
    /// The client's principal.
    pub principal: String,
    /// The Kafka client id.
    pub client_id: String,
    /// The client's library, such as `apache-kafka-java`.
    pub software_name: String,
    /// The version of that library.
    pub software_version: String,
    /// How long ago the latest push arrived.
    pub reported_ms_ago: u64,
    /// Whether the client has announced that it closes.
    pub terminated: bool,
    /// The latency and the errors.
    pub summary: ClientSummary,
    /// The series of the latest push. They are listed only if the request names this instance.
    pub metrics: Vec<ClientMetric>,
    /// The number of series that the broker did not keep, because they exceeded a limit.
    pub omitted_metrics: u64,
}

/// The latency and the errors that a client has measured. A value that it does not report is null.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClientSummary {
    /// What the client does.
    pub kind: Option<ClientKind>,
    /// The recent average time of a produce or fetch request. A fetch includes its wait for records.
    pub latency_avg_ms: Option<f64>,
    /// The longest such time.
    pub latency_max_ms: Option<f64>,
    /// The longest recent delay by a quota.
    pub throttle_max_ms: Option<f64>,
    /// The failed records, acknowledgements and logins since the client started.
    pub errors: Option<u64>,
    /// The records that the producer has sent again since it started.
    pub retries: Option<u64>,
    /// The connections that the client has opened since it started.
    pub connections_opened: Option<u64>,
}

/// What a client does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ClientKind {
    /// It produces records.
    Producer,
    /// It consumes partitions.
    Consumer,
    /// It consumes a queue.
    ShareConsumer,
}

/// One series that a client has pushed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClientMetric {
    /// The metric, such as `org.apache.kafka.producer.request.latency.avg`.
    pub name: String,
    /// The labels, sorted by name.
    pub labels: Vec<MetricLabel>,
    /// The value. A counter holds its total since the client started.
    pub value: f64,
}

/// A label of a series.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MetricLabel {
    /// The label, such as `node_id`.
    pub name: String,
    /// Its value.
    pub value: String,
}

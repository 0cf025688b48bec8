//! The response of `GET /v1/top`: where the traffic is, and which requests are slow or rejected.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerId, Timestamp};

/// The activity of a cluster. The lists of rates begin with the most bytes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Top {
    /// The busiest topics.
    pub topics: Vec<TopEntry>,
    /// The busiest partitions.
    pub partitions: Vec<TopEntry>,
    /// The busiest clients. The name is the client id, or the address of a client without one.
    pub clients: Vec<TopEntry>,
    /// The slow and the rejected requests of the last hour, latest first.
    pub requests: Vec<NotableRequest>,
    /// The brokers in service that did not respond, so that their figures are missing.
    pub unreachable_brokers: Vec<BrokerId>,
}

/// The traffic of a topic, a partition or a client, averaged over about ten seconds.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TopEntry {
    /// The name, such as `orders` or `orders-3`.
    pub name: String,
    /// The principal of a client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// Produced records per second.
    pub produced_records: f64,
    /// Produced bytes per second.
    pub produced_bytes: f64,
    /// Fetched records per second.
    pub fetched_records: f64,
    /// Fetched bytes per second.
    pub fetched_bytes: f64,
}

/// Requests of one kind and one client that were slow, or were rejected with the same error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NotableRequest {
    /// The broker that served them.
    pub broker_id: BrokerId,
    /// When the latest one ended.
    pub at: Timestamp,
    /// How many there were.
    pub count: u64,
    /// A Kafka API, an HTTP method, or `Append` for a leader's part of a write.
    pub operation: String,
    /// The topic, the partition or the HTTP path, if it is known.
    pub resource: String,
    /// The principal, if it is known.
    pub principal: String,
    /// The client id, or the address of a client without one.
    pub client: String,
    /// Kafka's name of the error or the HTTP status. It is absent for a slow request.
    pub error: Option<String>,
    /// The latest error message, or where the time was spent. A message may quote a record, so
    /// those of other principals need Alter on the cluster.
    pub cause: String,
}

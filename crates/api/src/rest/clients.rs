//! The response of `GET /v1/clients`: who is connected to the brokers, and how securely.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use trimaran_types::BrokerId;

/// The clients that are connected to the brokers, or were within the last hour.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClientList {
    /// One entry for each broker, listener, address, principal and client id.
    pub clients: Vec<Client>,
    /// The brokers in service that did not respond, so that their clients are missing.
    pub unreachable_brokers: Vec<BrokerId>,
    /// Whether a broker has had more distinct clients than it remembers.
    pub truncated: bool,
}

/// The connections of one client to one listener.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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

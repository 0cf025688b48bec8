//! The [`RegisterBroker`] record, which holds a broker's complete registration.

use serde::{Deserialize, Serialize};
use trimaran_security::SecurityProtocol;
use trimaran_types::{BrokerEpoch, BrokerId, DirectoryId, IncarnationId};

use super::{ChangeOrigin, FenceReason};

/// A broker process registered, or registered again (Kafka's `RegisterBrokerRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegisterBroker {
    /// The broker.
    pub broker_id: BrokerId,
    /// Identifies this run of the broker process.
    pub incarnation_id: IncarnationId,
    /// The registration's epoch: the metadata log offset of this incarnation's first record.
    pub broker_epoch: BrokerEpoch,
    /// The address for clients, as `host:port`.
    pub client_address: String,
    /// The address for other nodes, as `host:port`.
    pub inter_node_address: String,
    /// The address for Kafka clients, as `host:port`. Absent in record version 0, the only version
    /// used below `metadata.version` 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka_address: Option<String>,
    /// The broker's named client listeners. Absent before record version 2, which requires
    /// `metadata.version` 4.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<ListenerEndpoint>,
    /// The broker's failure domain, if one is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// The broker's online log directories.
    pub directories: Vec<DirectoryId>,
    /// Whether the broker is out of service: neither a leader nor in any ISR.
    pub fenced: bool,
    /// Whether the broker is transferring its leaderships before shutting down.
    pub in_controlled_shutdown: bool,
    /// Why the registration is in this state.
    pub reason: FenceReason,
    /// The origin of the last change. If absent, the origin is the entry that contains this record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<ChangeOrigin>,
}

/// One named client listener of a broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListenerEndpoint {
    /// The listener's name, such as `EXTERNAL`. Names are compared without regard to ASCII case.
    pub name: String,
    /// The advertised address, as `host:port`.
    pub address: String,
    /// The protocol that clients use on this listener.
    pub protocol: SecurityProtocol,
}

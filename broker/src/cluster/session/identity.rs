//! [`BrokerIdentity`]: the data with which a broker registers.

use trimaran_api::controller::RegisterBrokerRequest;
use trimaran_metadata::MetadataVersion;
use trimaran_types::{BrokerEpoch, BrokerId, ClusterId, DirectoryId, IncarnationId};

/// The identity of this broker process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerIdentity {
    /// `node.id`.
    pub broker_id: BrokerId,
    /// Generated at process start.
    pub incarnation_id: IncarnationId,
    /// The advertised client address, as `host:port`.
    pub client_address: String,
    /// The advertised inter-node address, as `host:port`.
    pub inter_node_address: String,
    /// The advertised Kafka protocol address, as `host:port`.
    pub kafka_address: String,
    /// The broker's rack.
    pub rack: Option<String>,
    /// The log directories that are online.
    pub directories: Vec<DirectoryId>,
    /// The broker epoch of the previous process, if it shut down cleanly.
    pub previous_broker_epoch: Option<BrokerEpoch>,
}

impl BrokerIdentity {
    /// Builds the registration request.
    pub fn request(&self, cluster_id: Option<ClusterId>) -> RegisterBrokerRequest {
        RegisterBrokerRequest {
            cluster_id,
            broker_id: self.broker_id,
            incarnation_id: self.incarnation_id,
            client_address: self.client_address.clone(),
            inter_node_address: self.inter_node_address.clone(),
            kafka_address: Some(self.kafka_address.clone()),
            rack: self.rack.clone(),
            directories: self.directories.clone(),
            previous_broker_epoch: self.previous_broker_epoch,
            metadata_version_max: MetadataVersion::LATEST,
        }
    }
}

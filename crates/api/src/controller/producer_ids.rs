//! The allocation of ids for idempotent producers in blocks (Kafka's `AllocateProducerIds`).

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerEpoch, BrokerId};

/// Body of `POST /v1/producer-ids`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerIdsRequest {
    /// The requesting broker.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The first id that no block includes, according to the broker's metadata.
    #[serde(default)]
    pub next_producer_id: u64,
}

/// A range of producer ids that is allocated to one broker, and never again to any other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerIdBlock {
    /// The first id in the block.
    pub first: u64,
    /// The first id after the block.
    pub end: u64,
}

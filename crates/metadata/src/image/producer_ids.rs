//! [`ProducerIdsImage`]: the state of producer id allocation.

use serde::Serialize;
use trimaran_types::{BrokerEpoch, BrokerId};

/// The most recently allocated block of producer ids.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct ProducerIdsImage {
    /// The broker that received the last block, or `None` before the first allocation.
    pub last_block: Option<ProducerIdBlockOwner>,
    /// The first producer id that has not been allocated.
    pub next_producer_id: u64,
}

/// The broker that received a block of producer ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct ProducerIdBlockOwner {
    /// The id of the broker.
    pub broker_id: BrokerId,
    /// The broker's epoch at the time of the allocation.
    pub broker_epoch: BrokerEpoch,
}

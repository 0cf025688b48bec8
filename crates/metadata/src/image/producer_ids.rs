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

impl ProducerIdsImage {
    /// The lowest id with which a new cluster begins. Kafka and earlier releases count from 0.
    pub const RANDOM_BASE_MIN: u64 = 1 << 40;

    /// How far below the next id that of a running producer can be. The ids advance that far in 2,000 starts of controllers.
    const RUNNING_SPAN: u64 = 1 << 43;

    /// Returns whether this cluster may have given `id` to a producer that is still running.
    pub const fn may_be_running(&self, id: u64) -> bool {
        self.next_producer_id.saturating_sub(Self::RUNNING_SPAN) <= id && id < self.next_producer_id
    }

    /// Returns whether this cluster's ids may equal those of another cluster.
    pub const fn counts_from_zero(&self) -> bool {
        0 < self.next_producer_id && self.next_producer_id < Self::RANDOM_BASE_MIN
    }
}

/// The broker that received a block of producer ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct ProducerIdBlockOwner {
    /// The id of the broker.
    pub broker_id: BrokerId,
    /// The broker's epoch at the time of the allocation.
    pub broker_epoch: BrokerEpoch,
}

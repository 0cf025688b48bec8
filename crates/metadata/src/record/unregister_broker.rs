//! The [`UnregisterBroker`] record, which removes a broker's registration.

use serde::{Deserialize, Serialize};
use trimaran_types::{BrokerEpoch, BrokerId};

/// A broker was permanently removed from the cluster (Kafka's `UnregisterBrokerRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnregisterBroker {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the registration to remove.
    pub broker_epoch: BrokerEpoch,
}

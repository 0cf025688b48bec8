//! [`ReplicaBrokers`]: the registration state of the brokers that host a partition.

use std::collections::BTreeMap;

use trimaran_types::{BrokerEpoch, BrokerId};

/// One registered broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaBroker {
    /// The epoch of the current registration. A fetch with another epoch does not prove that the
    /// broker is in sync (KIP-903).
    pub broker_epoch: BrokerEpoch,
    /// Whether the broker is neither fenced nor shutting down, and so may join the ISR (KIP-841).
    pub active: bool,
}

/// The registered brokers among a partition's replicas.
pub type ReplicaBrokers = BTreeMap<BrokerId, ReplicaBroker>;

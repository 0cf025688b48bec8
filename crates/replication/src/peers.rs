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
    /// Why the replica must stay out of the ISR while the partition can do without it.
    pub bypass: Option<Bypass>,
}

/// A verdict that applies to many partitions (ADR 0050).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bypass {
    /// The active controller has found the replica's log directory to be slow or failing.
    Disk {
        /// 0 if its calls currently take less than 100 ms, 1 below 1 s, 2 below 10 s, and otherwise 3.
        severity: u32,
    },
    /// The leader's broker has found the replica's broker to be slow.
    Broker,
}

/// The registered brokers among a partition's replicas.
pub type ReplicaBrokers = BTreeMap<BrokerId, ReplicaBroker>;

//! [`CommittedState`]: the part of a partition's metadata that a replica acts on.

use trimaran_types::{BrokerId, LeaderEpoch, PartitionEpoch};

/// A partition's state as the controllers have committed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedState {
    /// The brokers that host the partition.
    pub replicas: Vec<BrokerId>,
    /// The replicas that an ongoing reassignment removes.
    pub removing_replicas: Vec<BrokerId>,
    /// The replicas in sync; a subset of `replicas`.
    pub isr: Vec<BrokerId>,
    /// The replicas outside the ISR that may still be elected (KIP-966).
    pub eligible: Vec<BrokerId>,
    /// Increases with each leader election.
    pub leader_epoch: LeaderEpoch,
    /// Increases with each change to the partition. An older state never replaces a newer one
    /// (KIP-497).
    pub partition_epoch: PartitionEpoch,
}

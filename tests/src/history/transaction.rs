//! History entries for transactional producers.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A successful `InitProducerId` without a producer id, which fences all earlier instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProducerInit {
    /// The transactional id.
    pub transactional_id: String,
    /// The id of the new producer instance, unique within a run.
    pub instance: u32,
    /// When the request was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived.
    #[serde(with = "super::micros")]
    pub completed: Duration,
}

/// The end of a transaction. A transaction without this entry has an unknown outcome, and an entry
/// with a known outcome overrides one without.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transaction {
    /// The id, which is unique within a run and increases within an instance.
    pub id: u64,
    /// The producer instance.
    pub instance: u32,
    /// When the first `EndTxn` was sent.
    #[serde(with = "super::micros")]
    pub invoked: Duration,
    /// When the response arrived or the request failed.
    #[serde(with = "super::micros")]
    pub completed: Duration,
    /// The outcome that the client observed.
    pub outcome: TransactionOutcome,
    /// Whether the client predates KIP-890, so that a delayed `Produce` can become part of its next
    /// transaction.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shared_epoch: bool,
    /// Whether a delayed `EndTxn` may have ended this transaction early, under the conditions in
    /// `docs/internals/invariants.md`. Such a transaction need not be atomic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub after_delayed_end: bool,
}

/// The outcome of a transaction from the client's point of view.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransactionOutcome {
    /// The commit was acknowledged.
    Committed,
    /// No commit was sent, or every attempt to commit was definitely rejected.
    Aborted,
    /// A commit may have reached the coordinator.
    #[default]
    Unknown,
}

//! Transactions: their coordinators on this broker, and what their producers' partitions ask of them.
//!
//! The rules are in the crate `coordinator`. Here is what carries them out: the topic `__transaction_state`,
//! whose partitions have the tasks of `coordination`, and the markers that end a transaction in each of its
//! partitions.
//!
//! Reading order: `shard` (the transactional ids of a partition), `markers`, `membership`, `connection_order`.

mod config;
mod connection_order;
mod markers;
mod membership;
mod metrics;
mod shard;

use crate::coordination;

pub use config::TransactionsConfig;
pub use connection_order::ConnectionId;
pub use markers::MarkerWriter;
pub(crate) use membership::{answer, patiently, take_part};
pub use metrics::{TransactionCounts, TransactionMetrics};
pub use shard::{SharedByTransactions, TransactionShard};

/// Kafka's name of the topic that holds the transactional ids.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The coordinators of transactions on this broker.
pub type TransactionCoordinators = coordination::Coordinators<TransactionShard>;

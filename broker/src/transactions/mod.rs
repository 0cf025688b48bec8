//! Transactions: their coordinators on this broker, and what their producers' partitions ask of them.
//!
//! The rules are in the crate `coordinator`. Here is what carries them out: the topic `__transaction_state`,
//! whose partitions have the tasks of `coordination`, and the markers that end a transaction in each of its
//! partitions.
//!
//! Reading order: `shard` (the transactional ids of a partition), `markers`, `verification`, `connection_order`.

mod config;
mod connection_order;
mod markers;
mod metrics;
mod shard;
mod verification;

use crate::coordination;

pub use config::TransactionsConfig;
pub use connection_order::ConnectionId;
pub use markers::MarkerWriter;
pub use metrics::{TransactionCounts, TransactionMetrics};
pub use shard::{TransactionShard, TransactionsContext};
pub(crate) use verification::{
    handle_verification, retry_concurrent_transactions, verify_partition,
};

/// The name of the internal topic that stores the transactional ids.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The coordinators of transactions on this broker.
pub type TransactionCoordinators = coordination::Coordinators<TransactionShard>;

//! Runs this broker's transaction coordinators and handles verification requests from partition
//! leaders.
//!
//! The transaction state machine is in the `coordinator` crate. This module drives it: each
//! partition of `__transaction_state` is served by a `coordination` task, and commit or abort
//! markers are written to every partition of a transaction.
//!
//! Reading order: `shard` (the transactional ids of one partition), `markers`, `verification`,
//! `connection_order`.

mod config;
mod connection_order;
mod markers;
mod metrics;
mod shard;
mod verification;

use crate::coordinators::runtime;

pub use config::TransactionsConfig;
pub use connection_order::ConnectionId;
pub use markers::MarkerWriter;
pub use metrics::{TransactionCounts, TransactionMetrics};
pub use shard::{TransactionShard, TransactionsContext};
pub(crate) use verification::{retry_concurrent_transactions, verify_partition};

/// The name of the internal topic that stores the transactional ids.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The transaction coordinators on this broker.
pub type TransactionCoordinators = runtime::Coordinators<TransactionShard>;

//! Runs this broker's transaction coordinators and handles verification requests from partition
//! leaders.
//!
//! The transaction state machine is in the `coordinator` crate. This module drives it: each
//! partition of `__transaction_state` is served by a task of the `runtime`, and commit or abort
//! markers are written to every partition of a transaction.
//!
//! Reading order: `shard` (the transactional ids of one partition), `requests`, `markers`,
//! `verification`, `connection_order`, `commit_hold`, `http`.

mod commit_hold;
mod connection_order;
mod http;
mod markers;
mod metrics;
mod requests;
mod shard;
mod verification;

use crate::runtime;

pub use connection_order::ConnectionId;
pub use http::{
    BeginHttpTransaction, CheckHttpMarkers, EndHttpTransaction, FindHttpOutcome, HTTP_ID_PREFIX,
    HttpAttempt, HttpTransaction,
};
pub use markers::MarkerSender;
pub use metrics::TransactionMetrics;
pub use requests::{
    AbortTopicWriters, AddPartitions, AddedBy, CheckPartition, DescribeTransaction, InitProducer,
    ListStates, ListTopicWriters, ListTransactions, PrepareEnd, TransactionListing,
};
pub use runtime::TRANSACTIONS_TOPIC;
pub use shard::{TransactionShard, TransactionsConfig, TransactionsContext};
pub use verification::retry_concurrent_transactions;

/// The transaction coordinators on this broker.
pub type TransactionCoordinators = runtime::Coordinators<TransactionShard>;

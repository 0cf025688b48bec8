//! Runs this broker's transaction coordinators and handles verification requests from partition
//! leaders.
//!
//! The transaction state machine is in the `coordinator` crate. This module drives it: each
//! partition of `__transaction_state` is served by a task of the `runtime`, and commit or abort
//! markers are written to every partition of a transaction.
//!
//! Reading order: `shard` (the transactional ids of one partition), `requests`, `markers`,
//! `verification`, `connection_order`.

mod connection_order;
mod markers;
mod metrics;
mod requests;
mod shard;
mod verification;

use crate::coordinators::runtime;

pub(crate) use connection_order::ConnectionId;
pub(crate) use markers::MarkerWriter;
pub(crate) use metrics::TransactionMetrics;
pub(crate) use requests::{
    AddPartitions, AddedBy, CheckPartition, DescribeTransaction, InitProducer, ListStates,
    ListTransactions, PrepareEnd, TransactionListing,
};
pub(crate) use runtime::TRANSACTIONS_TOPIC;
pub(crate) use shard::{TransactionShard, TransactionsConfig, TransactionsContext};
pub(crate) use verification::retry_concurrent_transactions;

/// The transaction coordinators on this broker.
pub(crate) type TransactionCoordinators = runtime::Coordinators<TransactionShard>;

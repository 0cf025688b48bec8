//! The messages about transactions that a partition's replicas exchange with coordinators and controllers.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use trimaran_types::{ProducerEpoch, ProducerId, TopicIdPartition, TopicPartition};

/// Body of `POST /v1/transactions/partition`. A successful response means that the partition is
/// part of the transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionPartition {
    /// The transactional id.
    pub transactional_id: String,
    /// The id of the producer that owns the transaction.
    pub producer_id: ProducerId,
    /// The epoch of that producer.
    pub producer_epoch: ProducerEpoch,
    /// The partition.
    pub partition: TopicPartition,
    /// Whether to add the partition to the transaction if it is not yet part of it (KIP-890).
    pub adds: bool,
}

/// Body of `POST /v1/transactions/running`. The response lists those of `open` that a coordinator
/// has not completed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningTransactionsQuery {
    /// The partitions of `__transaction_state` to search. The receiver must coordinate all of them.
    pub coordinators: Vec<TopicIdPartition>,
    /// Each producer with a partition in which its transaction is open.
    pub open: BTreeSet<(ProducerId, TopicPartition)>,
}

/// A marker in the leader's log that ends a transaction which is open in another replica's log. It
/// is an element of the response to `POST /v1/replica/missing-markers`, whose body is a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingMarker {
    /// The transaction's producer.
    pub producer_id: ProducerId,
    /// The producer epoch that the marker carries.
    pub producer_epoch: ProducerEpoch,
    /// The epoch of the coordinator that decided the outcome.
    pub coordinator_epoch: i32,
    /// Whether the transaction was committed.
    pub is_commit: bool,
}

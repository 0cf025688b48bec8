//! The request with which a partition leader verifies a transaction at its coordinator.

use serde::{Deserialize, Serialize};
use trimaran_types::{ProducerEpoch, ProducerId, TopicPartition};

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

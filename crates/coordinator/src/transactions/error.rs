//! [`TransactionError`]: errors of transaction operations.

use trimaran_types::{KafkaError, ProducerEpoch, ProducerId, TopicPartition};

use super::TransactionState;
use crate::TransactionalId;

/// The reason why the transaction coordinator rejected a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// The caller must retry with an unused producer id. This error never reaches a client.
    #[error("a new producer id is needed")]
    NeedsProducerId,
    /// The transaction timeout is outside the allowed range.
    #[error("a transaction timeout of {sent} ms is not between 1 and {max}")]
    InvalidTimeout {
        /// The requested timeout, in milliseconds.
        sent: i32,
        /// The maximum, in milliseconds.
        max: u32,
    },
    /// The transactional id is unknown, or belongs to another producer id.
    #[error("transactional id '{id}' does not belong to producer {producer}; restart the producer")]
    ProducerMismatch {
        /// The transactional id.
        id: TransactionalId,
        /// The producer id in the request.
        producer: ProducerId,
    },
    /// Another producer has taken over the id, or the transaction timed out.
    #[error(
        "the producer in epoch {sent} was fenced: transactional id '{id}' was taken over by another \
         producer, or its transaction took longer than transaction.timeout.ms"
    )]
    Fenced {
        /// The transactional id.
        id: TransactionalId,
        /// The epoch of the request.
        sent: ProducerEpoch,
    },
    /// The markers of the previous transaction are still being written.
    #[error("the last transaction of '{id}' is still being committed or aborted; try again")]
    ConcurrentTransactions {
        /// The transactional id.
        id: TransactionalId,
    },
    /// An `EndTxn` request that may be a delayed duplicate from an earlier transaction.
    #[error(
        "the request to end the transaction of '{id}' arrived on an older connection than the \
         producer now uses, and may belong to an earlier transaction; retry it"
    )]
    StaleConnection {
        /// The transactional id.
        id: TransactionalId,
    },
    /// The transaction's state does not allow the requested commit or abort.
    #[error("the transaction of '{id}' is {}, so it cannot be committed or aborted now", state.as_str())]
    InvalidState {
        /// The transactional id.
        id: TransactionalId,
        /// The transaction's state.
        state: TransactionState,
    },
    /// The coordinator aborted the transaction before the producer tried to commit it.
    #[error(
        "the transaction of '{id}' took too long and was aborted: abort it in the producer, then \
         retry it"
    )]
    AlreadyAborted {
        /// The transactional id.
        id: TransactionalId,
    },
    /// The partition is not part of an ongoing transaction.
    #[error("{partition} is not part of a transaction of '{id}' now; abort the transaction")]
    NotInTransaction {
        /// The transactional id.
        id: TransactionalId,
        /// The partition.
        partition: TopicPartition,
    },
}

impl TransactionError {
    /// Returns the corresponding Kafka error.
    pub const fn kafka_error(&self) -> KafkaError {
        match self {
            Self::NeedsProducerId => KafkaError::CoordinatorLoadInProgress,
            Self::InvalidTimeout { .. } => KafkaError::InvalidTransactionTimeout,
            Self::ProducerMismatch { .. } => KafkaError::InvalidProducerIdMapping,
            Self::Fenced { .. } => KafkaError::ProducerFenced,
            Self::ConcurrentTransactions { .. } | Self::StaleConnection { .. } => {
                KafkaError::ConcurrentTransactions
            }
            Self::InvalidState { .. } => KafkaError::InvalidTxnState,
            Self::AlreadyAborted { .. } | Self::NotInTransaction { .. } => {
                KafkaError::TransactionAbortable
            }
        }
    }
}

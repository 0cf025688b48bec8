//! [`TransactionError`]: why the coordinator refuses.

use trimaran_types::{KafkaError, ProducerEpoch, ProducerId, TopicPartition};

use super::TransactionState;
use crate::TransactionalId;

/// Why the coordinator refuses.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// Ask again, and bring a producer id that nobody has. No client hears of it.
    #[error("a new producer id is needed")]
    NeedsProducerId,
    /// A timeout that is not allowed.
    #[error("a transaction timeout of {sent} ms is not between 1 and {max}")]
    InvalidTimeout {
        /// What was asked for.
        sent: i32,
        /// The most.
        max: u32,
    },
    /// The id is not known, or belongs to another producer id.
    #[error("transactional id '{id}' does not belong to producer {producer}; restart the producer")]
    OtherProducer {
        /// The transactional id.
        id: TransactionalId,
        /// Who asked.
        producer: ProducerId,
    },
    /// Somebody else has taken over the id, or the transaction took too long.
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
    /// The last transaction is being ended.
    #[error("the last transaction of '{id}' is still being ended; try again")]
    Ending {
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
    /// Nothing that could be ended so.
    #[error("the transaction of '{id}' is {}, so it cannot be committed or aborted now", state.as_str())]
    InvalidState {
        /// The transactional id.
        id: TransactionalId,
        /// How far it is.
        state: TransactionState,
    },
    /// It was aborted, and its producer does not know yet.
    #[error("the transaction of '{id}' took too long and was aborted: abort it, and do it again")]
    AbortedBefore {
        /// The transactional id.
        id: TransactionalId,
    },
    /// A partition that the transaction does not have.
    #[error("{partition} is not part of a transaction of '{id}' now; abort the transaction")]
    NotInTransaction {
        /// The transactional id.
        id: TransactionalId,
        /// The partition.
        partition: TopicPartition,
    },
}

impl TransactionError {
    /// The error under Kafka's name.
    pub const fn kafka(&self) -> KafkaError {
        match self {
            Self::NeedsProducerId => KafkaError::CoordinatorLoadInProgress,
            Self::InvalidTimeout { .. } => KafkaError::InvalidTransactionTimeout,
            Self::OtherProducer { .. } => KafkaError::InvalidProducerIdMapping,
            Self::Fenced { .. } => KafkaError::ProducerFenced,
            Self::Ending { .. } | Self::StaleConnection { .. } => {
                KafkaError::ConcurrentTransactions
            }
            Self::InvalidState { .. } => KafkaError::InvalidTxnState,
            Self::AbortedBefore { .. } | Self::NotInTransaction { .. } => {
                KafkaError::TransactionAbortable
            }
        }
    }
}

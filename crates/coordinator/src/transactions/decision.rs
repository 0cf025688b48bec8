//! [`TransactionDecision`]: the result of a transaction operation.

use std::collections::BTreeSet;

use trimaran_records::TransactionEnd;
use trimaran_types::TopicPartition;

use super::{ProducerIdentity, TransactionError};
use crate::{EncodedRecord, TransactionalId};

/// The result of a transaction operation. An error reply can also come with a record: a producer
/// that takes over an id first aborts the open transaction, and then has to retry.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "the record is already applied to the state: append it or drop the state"]
pub struct TransactionDecision<T> {
    /// The record to append to the id's partition of `__transaction_state`.
    pub record: Option<EncodedRecord>,
    /// The markers to write once the record is committed.
    pub markers: Option<PendingMarkers>,
    /// The reply to send once the record is committed.
    pub reply: Result<T, TransactionError>,
}

impl<T> TransactionDecision<T> {
    pub(super) const fn reply(reply: Result<T, TransactionError>) -> Self {
        Self {
            record: None,
            markers: None,
            reply,
        }
    }

    pub(super) const fn rejected(error: TransactionError) -> Self {
        Self::reply(Err(error))
    }
}

/// A prepared transaction, whose partitions each need a marker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingMarkers {
    /// The transactional id.
    pub id: TransactionalId,
    /// The identity that the markers carry.
    pub identity: ProducerIdentity,
    /// Whether that epoch is above the epoch of all the transaction's records (KIP-890).
    pub is_epoch_bumped: bool,
    /// Whether the transaction commits or aborts.
    pub end: TransactionEnd,
    /// The partitions that need a marker.
    pub partitions: BTreeSet<TopicPartition>,
}

//! Validates a producer's batch before the leader appends it, following the rules of Kafka's
//! `ProducerAppendInfo`.

use trimaran_records::EndMarker;
use trimaran_types::{KafkaError, ProducerEpoch, ProducerId};

use super::batch::{BatchKind, ProducerBatch};
use super::entry::{BatchMetadata, ProducerEntry};
use super::{PRODUCERS_MAX, Sequence};

/// The epoch of a batch that only asks whether its idempotency key has been stored. The result is a
/// duplicate or a sequence error, and the batch is never appended. Earlier releases reject it.
pub const LOOKUP_EPOCH: ProducerEpoch = ProducerEpoch(-2);

/// The source of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BatchAuthor {
    /// A client, which may retry batches and may not write markers.
    Client,
    /// A coordinator. The sequence numbers of its batches are not checked.
    Coordinator,
}

/// What to do with a valid batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AppendDecision {
    /// The batch is new and must be appended.
    New,
    /// The batch is a duplicate. The field describes the original batch in the log.
    Duplicate(BatchMetadata),
}

/// The reason why a producer's batch is rejected. Nothing was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProducerStateError {
    /// An earlier batch is missing, or the batch is too old to be recognised as a duplicate.
    #[error(
        "out-of-order sequence: producer {producer} in epoch {epoch} sent sequence {actual}, but \
         its last sequence is {last}"
    )]
    OutOfOrderSequence {
        /// The producer.
        producer: ProducerId,
        /// The epoch of the batch.
        epoch: ProducerEpoch,
        /// The batch's first sequence.
        actual: Sequence,
        /// The last sequence in the log, or `Sequence::NONE` for a new epoch.
        last: Sequence,
    },
    /// The producer has been fenced by a higher epoch.
    #[error("producer {producer} has epoch {actual}, but the latest epoch in the log is {latest}")]
    FencedEpoch {
        /// The producer.
        producer: ProducerId,
        /// The batch's epoch.
        actual: ProducerEpoch,
        /// The latest epoch in the log.
        latest: ProducerEpoch,
    },
    /// The marker comes from a deposed transaction coordinator.
    #[error(
        "marker for producer {producer} has coordinator epoch {actual}, but the latest is \
         {latest}"
    )]
    FencedCoordinator {
        /// The producer.
        producer: ProducerId,
        /// The marker's coordinator epoch.
        actual: i32,
        /// The latest coordinator epoch in the log.
        latest: i32,
    },
    /// The producer sent non-transactional records while its transaction is open.
    #[error("producer {producer} has an open transaction and sent records outside of it")]
    OutsideTransaction {
        /// The producer.
        producer: ProducerId,
    },
    /// The log tracks the maximum number of producers, and none of them can be evicted.
    #[error("the partition has reached its limit of {PRODUCERS_MAX} open transactions")]
    TooManyProducers,
    /// A client sent a control batch, or a producer id without an epoch or sequence.
    #[error("batch is a marker, or has a producer id without epoch or sequence")]
    InvalidClientBatch,
}

impl ProducerStateError {
    /// For a batch whose idempotency key is in use, returns the number of records that the stored batch has if it
    /// belongs to the same request. For another request, the number is arbitrary.
    pub const fn stored_records(&self) -> Option<u32> {
        match *self {
            Self::OutOfOrderSequence {
                producer,
                actual,
                last,
                ..
            } if producer.is_key_derived() && actual.0 >= 0 && last.0 >= 0 => {
                Some(last.minus(actual.0.cast_unsigned()).0.cast_unsigned() + 1)
            }
            _ => None,
        }
    }

    /// Returns the corresponding Kafka error code.
    pub const fn kafka_error(&self) -> KafkaError {
        match self {
            Self::OutOfOrderSequence { .. } => KafkaError::OutOfOrderSequenceNumber,
            Self::FencedEpoch { .. } => KafkaError::InvalidProducerEpoch,
            Self::FencedCoordinator { .. } => KafkaError::TransactionCoordinatorFenced,
            Self::OutsideTransaction { .. } => KafkaError::InvalidTxnState,
            Self::TooManyProducers => KafkaError::ThrottlingQuotaExceeded,
            Self::InvalidClientBatch => KafkaError::InvalidRecord,
        }
    }
}

/// Validates a batch against its producer's state. For an unknown producer (`entry` is `None`) any
/// sequence is accepted, because retention may have removed its earlier batches (KAFKA-5793).
pub(super) fn check(
    entry: Option<&ProducerEntry>,
    batch: &ProducerBatch,
    origin: BatchAuthor,
) -> Result<AppendDecision, ProducerStateError> {
    match batch.kind {
        BatchKind::Data { first, .. }
            if batch.epoch == LOOKUP_EPOCH && batch.producer.is_key_derived() =>
        {
            let stored = entry.and_then(|it| it.find(first, first.plus(batch.offset_delta())));
            let absent = ProducerStateError::OutOfOrderSequence {
                producer: batch.producer,
                epoch: batch.epoch,
                actual: first,
                last: entry.map_or(Sequence::NONE, ProducerEntry::last_sequence),
            };
            return stored.map(AppendDecision::Duplicate).ok_or(absent);
        }
        BatchKind::Data {
            first,
            transactional,
        } => {
            if origin == BatchAuthor::Client && (first.0 < 0 || batch.epoch.0 < 0) {
                return Err(ProducerStateError::InvalidClientBatch);
            }
            let Some(entry) = entry else {
                return Ok(AppendDecision::New);
            };
            // The epoch of an idempotency key only names its account, which a retry may do differently.
            let batch = &ProducerBatch {
                epoch: if batch.producer.is_key_derived() {
                    entry.epoch
                } else {
                    batch.epoch
                },
                ..*batch
            };
            check_epoch(entry, batch)?;
            if origin == BatchAuthor::Client {
                let last = first.plus(batch.offset_delta());
                if batch.epoch == entry.epoch
                    && let Some(duplicate) = entry.find(first, last)
                {
                    return Ok(AppendDecision::Duplicate(duplicate));
                }
                check_sequence(entry, batch, first)?;
            }
            if entry.transaction_start.is_some() && !transactional {
                return Err(ProducerStateError::OutsideTransaction {
                    producer: batch.producer,
                });
            }
        }
        BatchKind::End(_) | BatchKind::EmptyControl if origin == BatchAuthor::Client => {
            return Err(ProducerStateError::InvalidClientBatch);
        }
        BatchKind::End(marker) => {
            if let Some(entry) = entry {
                check_epoch(entry, batch)?;
                check_coordinator(entry, batch.producer, marker)?;
            }
        }
        BatchKind::EmptyControl => {}
    }
    Ok(AppendDecision::New)
}

fn check_epoch(entry: &ProducerEntry, batch: &ProducerBatch) -> Result<(), ProducerStateError> {
    if batch.epoch < entry.epoch {
        return Err(ProducerStateError::FencedEpoch {
            producer: batch.producer,
            actual: batch.epoch,
            latest: entry.epoch,
        });
    }
    Ok(())
}

fn check_sequence(
    entry: &ProducerEntry,
    batch: &ProducerBatch,
    actual: Sequence,
) -> Result<(), ProducerStateError> {
    let last = if batch.epoch == entry.epoch {
        entry.last_sequence()
    } else {
        Sequence::NONE
    };
    // A marker with a negative epoch makes the log forget its producer, which may have continued elsewhere.
    let is_forgotten = entry.epoch.0 < 0 && !batch.producer.is_key_derived();
    if is_forgotten || last.is_followed_by(actual) {
        return Ok(());
    }
    Err(ProducerStateError::OutOfOrderSequence {
        producer: batch.producer,
        epoch: batch.epoch,
        actual,
        last,
    })
}

fn check_coordinator(
    entry: &ProducerEntry,
    producer: ProducerId,
    marker: EndMarker,
) -> Result<(), ProducerStateError> {
    match entry.coordinator_epoch {
        Some(latest) if marker.coordinator_epoch < latest => {
            Err(ProducerStateError::FencedCoordinator {
                producer,
                actual: marker.coordinator_epoch,
                latest,
            })
        }
        _ => Ok(()),
    }
}

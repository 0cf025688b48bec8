//! [`Transactions`]: the transactional ids of one partition of `__transaction_state`.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{ProducerEpoch, ProducerId, Timestamp, TopicPartition};

use super::{
    PendingMarkers, ProducerIdentity, Transaction, TransactionDecision, TransactionError,
    TransactionSettings, TransactionState, TransactionVersion,
};
use crate::records::transaction::{decode, encode};
use crate::{SkippedRecord, TransactionalId};

/// An InitProducerId request, with which a producer takes over a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Initialize {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer's transaction timeout.
    pub timeout_ms: i32,
    /// The producer's existing id and epoch, if it is recovering from an error. Recovery fails if
    /// another producer has taken over (KIP-360).
    pub current: Option<ProducerIdentity>,
}

/// The transactional ids of one partition of `__transaction_state`. Its owner drives it as the
/// crate documentation describes for groups. All times are wall-clock times, because they are
/// stored in records.
#[derive(Debug)]
pub struct Transactions {
    pub(super) settings: TransactionSettings,
    /// The state derived from the log. Only [`Self::apply`] changes it.
    pub(super) by_id: BTreeMap<TransactionalId, Transaction>,
    /// When the ongoing transactions time out, earliest first.
    pub(super) timeouts: BTreeSet<(Timestamp, TransactionalId)>,
    /// When the idle ids expire, earliest first.
    pub(super) expiries: BTreeSet<(Timestamp, TransactionalId)>,
}

impl Transactions {
    /// Creates an empty state, ready for [`Self::replay`].
    pub const fn new(settings: TransactionSettings) -> Self {
        Self {
            settings,
            by_id: BTreeMap::new(),
            timeouts: BTreeSet::new(),
            expiries: BTreeSet::new(),
        }
    }

    /// Applies a record from the log.
    ///
    /// # Errors
    /// Returns the reason why the record was skipped. Replay may continue with the next record.
    pub fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), SkippedRecord> {
        let (id, transaction) = decode(key, value)?;
        self.apply(id, transaction);
        Ok(())
    }

    /// Returns the transactions that an earlier coordinator prepared but did not complete.
    pub fn pending_markers(&self) -> impl Iterator<Item = PendingMarkers> {
        let transactions = self.by_id.iter();
        transactions.filter_map(|(id, transaction)| PendingMarkers::for_prepared(id, transaction))
    }

    /// Returns the state of a transactional id.
    pub fn get(&self, id: &TransactionalId) -> Option<&Transaction> {
        self.by_id.get(id)
    }

    /// Iterates over all transactional ids and their states.
    pub fn iter(&self) -> impl Iterator<Item = (&TransactionalId, &Transaction)> {
        self.by_id.iter()
    }

    pub(super) fn apply(&mut self, id: TransactionalId, transaction: Option<Transaction>) {
        let expiration_ms = self.settings.id_expiration_ms;
        let deadline_of = |transaction: &Transaction| transaction.deadline(expiration_ms);
        if let Some(deadline) = self.by_id.get(&id).and_then(deadline_of) {
            let entry = (deadline, id.clone());
            self.timeouts.remove(&entry);
            self.expiries.remove(&entry);
        }
        match transaction {
            Some(transaction) => {
                let deadline = deadline_of(&transaction);
                let deadlines = match transaction.state {
                    TransactionState::Ongoing => &mut self.timeouts,
                    _ => &mut self.expiries,
                };
                deadlines.extend(deadline.map(|deadline| (deadline, id.clone())));
                self.by_id.insert(id, transaction);
            }
            None => drop(self.by_id.remove(&id)),
        }
    }

    /// Applies a new state for `id`, and returns its record and any markers to write.
    pub(super) fn write<T>(
        &mut self,
        id: &TransactionalId,
        transaction: Transaction,
        reply: Result<T, TransactionError>,
    ) -> TransactionDecision<T> {
        let step = TransactionDecision {
            record: Some(encode(id, Some(&transaction))),
            markers: PendingMarkers::for_prepared(id, &transaction),
            reply,
        };
        self.apply(id.clone(), Some(transaction));
        step
    }

    /// Gives a transactional id to a producer and fences its previous holder. `new_producer_id` is
    /// an unused producer id. If it is needed but absent, the reply is `NeedsProducerId`.
    pub fn init_producer_id(
        &mut self,
        now: Timestamp,
        request: &Initialize,
        new_producer_id: Option<ProducerId>,
    ) -> TransactionDecision<ProducerIdentity> {
        let max = self.settings.timeout_max_ms;
        let timeout_ms = match u32::try_from(request.timeout_ms) {
            Ok(timeout_ms) if (1..=max).contains(&timeout_ms) => timeout_ms,
            _ => {
                let sent = request.timeout_ms;
                return TransactionDecision::rejected(TransactionError::InvalidTimeout {
                    sent,
                    max,
                });
            }
        };
        let id = &request.id;
        let Some(stored) = self.by_id.get(id) else {
            let Some(producer) = new_producer_id else {
                return TransactionDecision::rejected(TransactionError::NeedsProducerId);
            };
            let first = ProducerIdentity {
                producer,
                epoch: ProducerEpoch(0),
            };
            return self.write(id, empty_transaction(first, timeout_ms, now), Ok(first));
        };
        let stored_identity = stored.identity();
        let earlier = request
            .current
            .filter(|current| *current != stored_identity);
        if let Some(earlier) = earlier
            && let Err(error) = check_last_epoch(id, stored, earlier)
        {
            return TransactionDecision::rejected(error);
        }
        let last_epoch = request.current.map(|current| current.epoch);
        let ending = || TransactionError::ConcurrentTransactions { id: id.clone() };
        match stored.state {
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                return TransactionDecision::rejected(ending());
            }
            // The caller retries when the markers are written.
            TransactionState::Ongoing => return self.fence(now, id, last_epoch, Err(ending())),
            _ => {}
        }
        let (next, previous_producer) = match new_producer_id {
            // The epoch was already bumped for this producer.
            _ if earlier.is_some() && !stored_identity.is_fencing_epoch() => {
                (stored_identity, stored.previous_producer)
            }
            _ if !stored_identity.is_epoch_exhausted() => {
                (stored_identity.bumped(), stored.previous_producer)
            }
            Some(producer) => {
                let epoch = ProducerEpoch(0);
                (ProducerIdentity { producer, epoch }, Some(stored.producer))
            }
            None => return TransactionDecision::rejected(TransactionError::NeedsProducerId),
        };
        let transaction = Transaction {
            last_epoch,
            previous_producer,
            ..empty_transaction(next, timeout_ms, now)
        };
        self.write(id, transaction, Ok(next))
    }

    /// Adds partitions to the transaction, and starts one if none is ongoing.
    pub fn add_partitions(
        &mut self,
        now: Timestamp,
        id: &TransactionalId,
        sender: ProducerIdentity,
        partitions: BTreeSet<TopicPartition>,
        protocol: TransactionVersion,
    ) -> TransactionDecision<()> {
        let mut transaction = match self.validate_producer(id, sender) {
            Ok(transaction) => transaction.clone(),
            Err(error) => return TransactionDecision::rejected(error),
        };
        match transaction.state {
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                return TransactionDecision::rejected(TransactionError::ConcurrentTransactions {
                    id: id.clone(),
                });
            }
            TransactionState::Ongoing if partitions.is_subset(&transaction.partitions) => {
                return TransactionDecision::reply(Ok(()));
            }
            TransactionState::Ongoing => {}
            _ => transaction.started_at = Some(now),
        }
        transaction.state = TransactionState::Ongoing;
        transaction.partitions.extend(partitions);
        transaction.updated_at = now;
        transaction.protocol = protocol;
        self.write(id, transaction, Ok(()))
    }

    /// Checks that a partition is part of the sender's transaction. The partition leader verifies
    /// this before it appends the first records, so that none arrive after the marker (KIP-890).
    ///
    /// # Errors
    /// Fails if the sender has no ongoing transaction that includes the partition.
    pub fn check_partition(
        &self,
        id: &TransactionalId,
        sender: ProducerIdentity,
        partition: &TopicPartition,
    ) -> Result<(), TransactionError> {
        let transaction = self.validate_producer(id, sender)?;
        match transaction.state {
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                Err(TransactionError::ConcurrentTransactions { id: id.clone() })
            }
            TransactionState::Ongoing if transaction.partitions.contains(partition) => Ok(()),
            _ => Err(TransactionError::NotInTransaction {
                id: id.clone(),
                partition: partition.clone(),
            }),
        }
    }

    /// Returns the state of `id` if `sender` has its current producer id and epoch.
    pub(super) fn validate_producer(
        &self,
        id: &TransactionalId,
        sender: ProducerIdentity,
    ) -> Result<&Transaction, TransactionError> {
        match self.by_id.get(id) {
            Some(stored) if stored.identity() == sender => Ok(stored),
            Some(stored) if stored.continues_as(sender) => {
                Err(TransactionError::ConcurrentTransactions { id: id.clone() })
            }
            Some(stored) if stored.producer == sender.producer => Err(fenced(id, sender)),
            _ => Err(producer_mismatch(id, sender)),
        }
    }
}

/// Checks an `InitProducerId` with an identity other than the current one. It is valid if the producer has only
/// missed the latest bump: a response was lost, or the transaction timed out.
fn check_last_epoch(
    id: &TransactionalId,
    stored: &Transaction,
    sent: ProducerIdentity,
) -> Result<(), TransactionError> {
    if stored.continues_as(sent) {
        return Err(TransactionError::ConcurrentTransactions { id: id.clone() });
    }
    let is_same_producer = sent.producer == stored.producer
        || (stored.previous_producer == Some(sent.producer) && sent.is_epoch_exhausted());
    // An ongoing transaction shows that the producer knows its new epoch, so this request is stale.
    let has_missed_bump =
        stored.last_epoch == Some(sent.epoch) && stored.state != TransactionState::Ongoing;
    match is_same_producer && has_missed_bump {
        true => Ok(()),
        false => Err(fenced(id, sent)),
    }
}

/// Returns the state of a transactional id that has no transaction.
pub(super) const fn empty_transaction(
    identity: ProducerIdentity,
    timeout_ms: u32,
    now: Timestamp,
) -> Transaction {
    Transaction {
        producer: identity.producer,
        epoch: identity.epoch,
        last_epoch: None,
        previous_producer: None,
        next_producer: None,
        timeout_ms,
        state: TransactionState::Empty,
        partitions: BTreeSet::new(),
        updated_at: now,
        started_at: None,
        protocol: TransactionVersion(0),
    }
}

pub(super) fn producer_mismatch(
    id: &TransactionalId,
    sender: ProducerIdentity,
) -> TransactionError {
    TransactionError::ProducerMismatch {
        id: id.clone(),
        producer: sender.producer,
    }
}

pub(super) fn fenced(id: &TransactionalId, sender: ProducerIdentity) -> TransactionError {
    TransactionError::Fenced {
        id: id.clone(),
        sent: sender.epoch,
    }
}

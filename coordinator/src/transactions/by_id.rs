//! [`Transactions`]: the transactional ids of one partition of `__transaction_state`.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{ProducerEpoch, ProducerId, Timestamp, TopicPartition};

use super::{
    Ending, ProducerIdentity, Protocol, Step, Transaction, TransactionError, TransactionSettings,
    TransactionState,
};
use crate::records::transaction::{decode, encode};
use crate::{SkippedRecord, TransactionalId};

/// A producer takes over a transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Initialize {
    /// The transactional id.
    pub id: TransactionalId,
    /// How long its transactions may last.
    pub timeout_ms: i32,
    /// Who it is already: it goes on after an error, unless somebody else has taken over (KIP-360).
    pub current: Option<ProducerIdentity>,
}

/// The transactional ids of one partition of `__transaction_state`. What its owner does is what the crate
/// says of groups; times are the wall clock's, since they stand in records.
#[derive(Debug)]
pub struct Transactions {
    pub(super) settings: TransactionSettings,
    /// What the log says. Only [`Self::apply`] changes it.
    pub(super) known: BTreeMap<TransactionalId, Transaction>,
    /// What happens by itself, in order.
    pub(super) timeouts: BTreeSet<(Timestamp, TransactionalId)>,
}

impl Transactions {
    /// Without any, ready for [`Self::replay`].
    pub const fn new(settings: TransactionSettings) -> Self {
        Self {
            settings,
            known: BTreeMap::new(),
            timeouts: BTreeSet::new(),
        }
    }

    /// Takes a record of the log.
    ///
    /// # Errors
    /// What was skipped, and why; the next record may follow all the same.
    pub fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), SkippedRecord> {
        let (id, transaction) = decode(key, value)?;
        self.apply(id, transaction);
        Ok(())
    }

    /// The transactions that an earlier coordinator has decided on and not carried out to the end.
    pub fn endings(&self) -> impl Iterator<Item = Ending> {
        let endings = self.known.iter();
        endings.filter_map(|(id, transaction)| Ending::of(id, transaction))
    }

    /// What is known of an id.
    pub fn get(&self, id: &TransactionalId) -> Option<&Transaction> {
        self.known.get(id)
    }

    /// Every id.
    pub fn iter(&self) -> impl Iterator<Item = (&TransactionalId, &Transaction)> {
        self.known.iter()
    }

    pub(super) fn apply(&mut self, id: TransactionalId, transaction: Option<Transaction>) {
        let expiration_ms = self.settings.id_expiration_ms;
        let due = |transaction: &Transaction| transaction.due(expiration_ms);
        if let Some(at) = self.known.get(&id).and_then(due) {
            self.timeouts.remove(&(at, id.clone()));
        }
        match transaction {
            Some(transaction) => {
                let at = due(&transaction);
                self.timeouts.extend(at.map(|at| (at, id.clone())));
                self.known.insert(id, transaction);
            }
            None => drop(self.known.remove(&id)),
        }
    }

    /// Lets a record count, and tells what follows from it.
    pub(super) fn write<T>(
        &mut self,
        id: &TransactionalId,
        transaction: Transaction,
        reply: Result<T, TransactionError>,
    ) -> Step<T> {
        let step = Step {
            record: Some(encode(id, Some(&transaction))),
            ending: Ending::of(id, &transaction),
            reply,
        };
        self.apply(id.clone(), Some(transaction));
        step
    }

    /// A producer takes over an id, and fences whoever had it. `fresh` is a producer id that nobody has; it
    /// may be left out, and is asked for where it is needed.
    pub fn initialize(
        &mut self,
        now: Timestamp,
        request: &Initialize,
        fresh: Option<ProducerId>,
    ) -> Step<ProducerIdentity> {
        let max = self.settings.timeout_max_ms;
        let timeout_ms = match u32::try_from(request.timeout_ms) {
            Ok(timeout_ms) if (1..=max).contains(&timeout_ms) => timeout_ms,
            _ => {
                let sent = request.timeout_ms;
                return Step::refused(TransactionError::InvalidTimeout { sent, max });
            }
        };
        let id = &request.id;
        let Some(known) = self.known.get(id) else {
            let Some(producer) = fresh else {
                return Step::refused(TransactionError::NeedsProducerId);
            };
            let first = ProducerIdentity {
                producer,
                epoch: ProducerEpoch(0),
            };
            return self.write(id, empty(first, timeout_ms, now), Ok(first));
        };
        let present = known.identity();
        let earlier = request.current.filter(|current| *current != present);
        if let Some(earlier) = earlier
            && let Err(error) = check_last_epoch(id, known, earlier)
        {
            return Step::refused(error);
        }
        let last_epoch = request.current.map(|current| current.epoch);
        let ending = || TransactionError::Ending { id: id.clone() };
        match known.state {
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                return Step::refused(ending());
            }
            // The caller retries when the markers are written.
            TransactionState::Ongoing => return self.fence(now, id, last_epoch, Err(ending())),
            _ => {}
        }
        let (next, previous_producer) = match fresh {
            // The epoch was already bumped for this producer.
            _ if earlier.is_some() && !present.is_spent() => (present, known.previous_producer),
            _ if !present.is_last() => (present.next(), known.previous_producer),
            Some(producer) => {
                let epoch = ProducerEpoch(0);
                (ProducerIdentity { producer, epoch }, Some(known.producer))
            }
            None => return Step::refused(TransactionError::NeedsProducerId),
        };
        let transaction = Transaction {
            last_epoch,
            previous_producer,
            ..empty(next, timeout_ms, now)
        };
        self.write(id, transaction, Ok(next))
    }

    /// Adds partitions to the transaction, which begins with the first one.
    pub fn add_partitions(
        &mut self,
        now: Timestamp,
        id: &TransactionalId,
        sender: ProducerIdentity,
        partitions: BTreeSet<TopicPartition>,
        protocol: Protocol,
    ) -> Step<()> {
        let mut transaction = match self.held_by(id, sender) {
            Ok(transaction) => transaction.clone(),
            Err(error) => return Step::refused(error),
        };
        match transaction.state {
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                return Step::refused(TransactionError::Ending { id: id.clone() });
            }
            TransactionState::Ongoing if partitions.is_subset(&transaction.partitions) => {
                return Step::reply(Ok(()));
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

    /// Whether a partition is part of the sender's transaction: its leader asks before it takes the first
    /// records, so that none come after the end (KIP-890).
    ///
    /// # Errors
    /// It is not, now.
    pub fn check_partition(
        &self,
        id: &TransactionalId,
        sender: ProducerIdentity,
        partition: &TopicPartition,
    ) -> Result<(), TransactionError> {
        let transaction = self.held_by(id, sender)?;
        match transaction.state {
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                Err(TransactionError::Ending { id: id.clone() })
            }
            TransactionState::Ongoing if transaction.partitions.contains(partition) => Ok(()),
            _ => Err(TransactionError::NotInTransaction {
                id: id.clone(),
                partition: partition.clone(),
            }),
        }
    }

    /// The transaction of an id, if the sender holds it.
    pub(super) fn held_by(
        &self,
        id: &TransactionalId,
        sender: ProducerIdentity,
    ) -> Result<&Transaction, TransactionError> {
        match self.known.get(id) {
            Some(known) if known.identity() == sender => Ok(known),
            Some(known) if known.continues_as(sender) => {
                Err(TransactionError::Ending { id: id.clone() })
            }
            Some(known) if known.producer == sender.producer => Err(fenced(id, sender)),
            _ => Err(other_producer(id, sender)),
        }
    }
}

/// Checks an `InitProducerId` with an identity other than the current one. It is valid if the producer has only
/// missed the latest bump: a response was lost, or the transaction timed out.
fn check_last_epoch(
    id: &TransactionalId,
    known: &Transaction,
    sent: ProducerIdentity,
) -> Result<(), TransactionError> {
    if known.continues_as(sent) {
        return Err(TransactionError::Ending { id: id.clone() });
    }
    let is_same_producer = sent.producer == known.producer
        || (known.previous_producer == Some(sent.producer) && sent.is_last());
    // An ongoing transaction shows that the producer knows its new epoch, so this request is stale.
    let has_missed_bump =
        known.last_epoch == Some(sent.epoch) && known.state != TransactionState::Ongoing;
    match is_same_producer && has_missed_bump {
        true => Ok(()),
        false => Err(fenced(id, sent)),
    }
}

/// An id without a transaction.
pub(super) const fn empty(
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
        protocol: Protocol(0),
    }
}

pub(super) fn other_producer(id: &TransactionalId, sender: ProducerIdentity) -> TransactionError {
    TransactionError::OtherProducer {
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

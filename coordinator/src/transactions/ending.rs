//! How transactions end: by their producers, by time, or because somebody takes over.

use std::collections::BTreeSet;

use trimaran_records::TransactionEnd;
use trimaran_types::{ProducerEpoch, ProducerId, Timestamp};

use super::by_id::{fenced, other_producer};
use super::{
    Ending, ProducerIdentity, Protocol, Step, Transaction, TransactionError, TransactionState,
    Transactions,
};
use crate::TransactionalId;
use crate::records::transaction::encode;

/// Most ids that one tick deals with, so that their records fit in one batch.
const DUE_MAX: usize = 1_000;

/// A producer ends its transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndTransaction {
    /// The transactional id.
    pub id: TransactionalId,
    /// Who it is.
    pub sender: ProducerIdentity,
    /// Whether the records count.
    pub end: TransactionEnd,
    /// How it does transactions.
    pub protocol: Protocol,
}

impl Ending {
    pub(super) fn of(id: &TransactionalId, transaction: &Transaction) -> Option<Self> {
        let end = match transaction.state {
            TransactionState::PrepareCommit => TransactionEnd::Commit,
            TransactionState::PrepareAbort => TransactionEnd::Abort,
            _ => return None,
        };
        Some(Self {
            id: id.clone(),
            identity: transaction.identity(),
            end,
            partitions: transaction.partitions.clone(),
        })
    }
}

/// How the epoch of an `EndTxn` request relates to the coordinator's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequestEpoch {
    Current,
    /// The end of the latest transaction bumped it, and the producer may not know that yet (KIP-890).
    BeforeBump,
}

impl Transactions {
    /// Ends a transaction, and returns the producer id and epoch for the next one.
    ///
    /// `fresh` is an unused producer id. The caller passes one only after [`TransactionError::NeedsProducerId`].
    pub fn end(
        &mut self,
        now: Timestamp,
        request: &EndTransaction,
        fresh: Option<ProducerId>,
    ) -> Step<ProducerIdentity> {
        use RequestEpoch::{BeforeBump, Current};
        use TransactionEnd::{Abort, Commit};
        use TransactionState as S;
        let id = &request.id;
        let (known, epoch) = match self.check_end_epoch(request) {
            Ok(found) => found,
            Err(error) => return Step::refused(error),
        };
        let bumps_epoch = request.protocol.has_epoch_each();
        // Without an epoch bump, a request and its retry are identical.
        let may_be_retry = epoch == BeforeBump || !bumps_epoch;
        match (known.state, request.end, epoch) {
            (S::PrepareCommit | S::PrepareAbort, ..) => {
                Step::refused(TransactionError::Ending { id: id.clone() })
            }
            (S::Ongoing, _, Current) => self.decide(now, request, fresh),
            // `InitProducerId` made the bump, or the next transaction has begun.
            (S::Empty | S::Ongoing, _, BeforeBump) => Step::refused(fenced(id, request.sender)),
            (S::CompleteAbort, Abort, BeforeBump) if known.identity().is_spent() => {
                let transaction = known.clone();
                self.rotate_producer_id(id, transaction, fresh)
            }
            (S::CompleteCommit, Commit, _) | (S::CompleteAbort, Abort, _) if may_be_retry => {
                Step::reply(Ok(known.identity()))
            }
            (S::CompleteAbort, Commit, BeforeBump) if known.has_timed_out() => {
                Step::refused(TransactionError::AbortedBefore { id: id.clone() })
            }
            // The producer does not know whether any partition was added.
            (S::Empty | S::CompleteCommit | S::CompleteAbort, Abort, Current) if bumps_epoch => {
                self.decide(now, request, fresh)
            }
            (state, ..) => Step::refused(TransactionError::InvalidState {
                id: id.clone(),
                state,
            }),
        }
    }

    fn check_end_epoch(
        &self,
        request: &EndTransaction,
    ) -> Result<(&Transaction, RequestEpoch), TransactionError> {
        let EndTransaction { id, sender, .. } = request;
        let is_before_bump = |known: &&Transaction| {
            let current = known.identity();
            if known.previous_producer == Some(sender.producer) {
                return sender.is_last() && current.epoch == ProducerEpoch(0);
            }
            // A takeover that exhausts the epochs leaves nothing for the fenced producer to continue with.
            let can_continue =
                !current.is_spent() || known.next_producer.is_some() || known.last_epoch.is_some();
            *sender != current && sender.next() == current && can_continue
        };
        match self.known.get(id).filter(is_before_bump) {
            Some(known) if request.protocol.has_epoch_each() => {
                Ok((known, RequestEpoch::BeforeBump))
            }
            _ => Ok((self.held_by(id, *sender)?, RequestEpoch::Current)),
        }
    }

    /// Gives a new producer id to a producer whose last epoch was spent on aborting its transaction.
    fn rotate_producer_id(
        &mut self,
        id: &TransactionalId,
        mut transaction: Transaction,
        fresh: Option<ProducerId>,
    ) -> Step<ProducerIdentity> {
        let Some(next) = fresh.map(first_of) else {
            return Step::refused(TransactionError::NeedsProducerId);
        };
        transaction.previous_producer = Some(transaction.producer);
        transaction.set_identity(next);
        self.write(id, transaction, Ok(next))
    }

    /// Writes the decision down. Whoever wrote in the transaction and comes late is fenced by its markers,
    /// where each transaction has an epoch of its own.
    fn decide(
        &mut self,
        now: Timestamp,
        request: &EndTransaction,
        fresh: Option<ProducerId>,
    ) -> Step<ProducerIdentity> {
        let id = &request.id;
        let Some(mut transaction) = self.known.get(id).cloned() else {
            return Step::refused(other_producer(id, request.sender));
        };
        let present = transaction.identity();
        let mut next = present;
        if request.protocol.has_epoch_each() {
            next = present.next();
            transaction.set_identity(next);
            if present.is_last() {
                let Some(producer) = fresh else {
                    return Step::refused(TransactionError::NeedsProducerId);
                };
                transaction.next_producer = Some(producer);
                next = first_of(producer);
            }
            transaction.last_epoch = Some(present.epoch);
        }
        if transaction.state != TransactionState::Ongoing {
            transaction.started_at = Some(now);
        }
        transaction.state = match request.end {
            TransactionEnd::Commit => TransactionState::PrepareCommit,
            TransactionEnd::Abort => TransactionState::PrepareAbort,
        };
        transaction.protocol = request.protocol;
        transaction.updated_at = now;
        self.write(id, transaction, Ok(next))
    }

    /// Aborts a transaction that its producer has not ended, and bumps the epoch. A producer with `last_epoch` may
    /// continue through `InitProducerId`; every other one is fenced.
    pub(super) fn fence<T>(
        &mut self,
        now: Timestamp,
        id: &TransactionalId,
        last_epoch: Option<ProducerEpoch>,
        reply: Result<T, TransactionError>,
    ) -> Step<T> {
        let Some(mut transaction) = self.known.get(id).cloned() else {
            return Step::reply(reply);
        };
        transaction.set_identity(transaction.identity().next());
        transaction.last_epoch = last_epoch;
        transaction.state = TransactionState::PrepareAbort;
        transaction.updated_at = now;
        self.write(id, transaction, reply)
    }

    /// Every partition of the transaction has its marker.
    pub fn marked(
        &mut self,
        now: Timestamp,
        id: &TransactionalId,
        identity: ProducerIdentity,
    ) -> Step<()> {
        let known = self.known.get(id);
        let Some(known) = known.filter(|known| known.identity() == identity) else {
            return Step::reply(Ok(()));
        };
        let mut transaction = known.clone();
        transaction.state = match known.state {
            TransactionState::PrepareCommit => TransactionState::CompleteCommit,
            TransactionState::PrepareAbort => TransactionState::CompleteAbort,
            _ => return Step::reply(Ok(())),
        };
        if let Some(producer) = transaction.next_producer.take() {
            transaction.previous_producer = Some(transaction.producer);
            transaction.set_identity(first_of(producer));
        }
        transaction.partitions = BTreeSet::new();
        transaction.updated_at = now;
        self.write(id, transaction, Ok(()))
    }

    /// When [`Self::tick`] has something to do next.
    pub fn next_due(&self) -> Option<Timestamp> {
        self.timeouts.first().map(|(at, _)| *at)
    }

    /// Aborts transactions that took too long, and forgets ids that nobody uses. More may be due at once.
    pub fn tick(&mut self, now: Timestamp) -> Vec<Step<()>> {
        let mut steps = Vec::new();
        while steps.len() < DUE_MAX
            && let Some((at, id)) = self.timeouts.first().cloned()
            && at <= now
        {
            steps.push(match self.known.get(&id) {
                Some(known) if known.state == TransactionState::Ongoing => {
                    self.fence(now, &id, Some(known.epoch), Ok(()))
                }
                _ => self.forget(id),
            });
        }
        steps
    }

    fn forget(&mut self, id: TransactionalId) -> Step<()> {
        let record = encode(&id, None);
        self.apply(id, None);
        Step {
            record: Some(record),
            ending: None,
            reply: Ok(()),
        }
    }
}

const fn first_of(producer: ProducerId) -> ProducerIdentity {
    ProducerIdentity {
        producer,
        epoch: ProducerEpoch(0),
    }
}

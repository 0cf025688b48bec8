//! Ending transactions: by EndTxn, by timeout, or because another producer takes over the id.

use std::collections::BTreeSet;

use trimaran_records::TransactionEnd;
use trimaran_types::{ProducerEpoch, ProducerId, Timestamp};

use super::by_id::{fenced, producer_mismatch};
use super::{
    PendingMarkers, ProducerIdentity, Transaction, TransactionDecision, TransactionError,
    TransactionState, TransactionVersion, Transactions,
};
use crate::TransactionalId;
use crate::records::transaction::encode;

/// Maximum number of ids handled per tick, so that their records fit in one batch.
const EXPIRED_PER_TICK_MAX: usize = 1_000;

/// An EndTxn request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndTransaction {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer's id and epoch.
    pub sender: ProducerIdentity,
    /// Whether to commit or abort.
    pub end: TransactionEnd,
    /// The client's transaction protocol version.
    pub protocol: TransactionVersion,
}

impl PendingMarkers {
    pub(super) fn for_prepared(id: &TransactionalId, transaction: &Transaction) -> Option<Self> {
        let end = match transaction.state {
            TransactionState::PrepareCommit => TransactionEnd::Commit,
            TransactionState::PrepareAbort => TransactionEnd::Abort,
            _ => return None,
        };
        Some(Self {
            id: id.clone(),
            identity: transaction.identity(),
            is_epoch_bumped: transaction.protocol.bumps_epoch_per_transaction(),
            end,
            partitions: transaction.partitions.clone(),
        })
    }
}

/// How the epoch of an `EndTxn` request relates to the coordinator's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequestEpoch {
    Current,
    /// The request has the previous epoch: ending the latest transaction bumped the epoch, and the producer
    /// may not know that yet (KIP-890).
    BeforeBump,
}

impl Transactions {
    /// Ends a transaction, and returns the producer id and epoch for the next one.
    ///
    /// `new_producer_id` is an unused producer id. The caller passes one only after [`TransactionError::NeedsProducerId`].
    pub fn end(
        &mut self,
        now: Timestamp,
        request: &EndTransaction,
        new_producer_id: Option<ProducerId>,
    ) -> TransactionDecision<ProducerIdentity> {
        use RequestEpoch::{BeforeBump, Current};
        use TransactionEnd::{Abort, Commit};
        use TransactionState as S;
        let id = &request.id;
        let (stored, epoch) = match self.check_end_epoch(request) {
            Ok(classified) => classified,
            Err(error) => return TransactionDecision::rejected(error),
        };
        let bumps_epoch = request.protocol.bumps_epoch_per_transaction();
        // Without an epoch bump, a request and its retry are identical.
        let may_be_retry = epoch == BeforeBump || !bumps_epoch;
        match (stored.state, request.end, epoch) {
            (S::PrepareCommit | S::PrepareAbort, ..) => {
                TransactionDecision::rejected(TransactionError::ConcurrentTransactions {
                    id: id.clone(),
                })
            }
            (S::Ongoing, _, Current) => self.prepare_end(now, request, new_producer_id),
            // Not a retry: `InitProducerId` bumped the epoch, or the next transaction has begun.
            (S::Empty | S::Ongoing, _, BeforeBump) => {
                TransactionDecision::rejected(fenced(id, request.sender))
            }
            (S::CompleteAbort, Abort, BeforeBump) if stored.identity().is_fencing_epoch() => {
                let transaction = stored.clone();
                self.rotate_producer_id(id, transaction, new_producer_id)
            }
            (S::CompleteCommit, Commit, _) | (S::CompleteAbort, Abort, _) if may_be_retry => {
                TransactionDecision::reply(Ok(stored.identity()))
            }
            (S::CompleteAbort, Commit, BeforeBump) if stored.has_timed_out() => {
                TransactionDecision::rejected(TransactionError::AlreadyAborted { id: id.clone() })
            }
            // Allow an abort without an ongoing transaction, because the producer may not know whether any
            // partition was added.
            (S::Empty | S::CompleteCommit | S::CompleteAbort, Abort, Current) if bumps_epoch => {
                self.prepare_end(now, request, new_producer_id)
            }
            (state, ..) => TransactionDecision::rejected(TransactionError::InvalidState {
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
        let is_before_bump = |stored: &&Transaction| {
            let current = stored.identity();
            if stored.previous_producer == Some(sender.producer) {
                return sender.is_epoch_exhausted() && current.epoch == ProducerEpoch(0);
            }
            // If another producer's takeover used the maximum epoch, the fenced producer cannot continue.
            let can_continue = !current.is_fencing_epoch()
                || stored.next_producer.is_some()
                || stored.last_epoch.is_some();
            *sender != current && sender.bumped() == current && can_continue
        };
        match self.by_id.get(id).filter(is_before_bump) {
            Some(stored) if request.protocol.bumps_epoch_per_transaction() => {
                Ok((stored, RequestEpoch::BeforeBump))
            }
            _ => Ok((self.validate_producer(id, *sender)?, RequestEpoch::Current)),
        }
    }

    /// Gives a new producer id to a producer whose last epoch was spent on aborting its transaction.
    fn rotate_producer_id(
        &mut self,
        id: &TransactionalId,
        mut transaction: Transaction,
        new_producer_id: Option<ProducerId>,
    ) -> TransactionDecision<ProducerIdentity> {
        let Some(next) = new_producer_id.map(initial_identity) else {
            return TransactionDecision::rejected(TransactionError::NeedsProducerId);
        };
        transaction.previous_producer = Some(transaction.producer);
        transaction.set_identity(next);
        self.write(id, transaction, Ok(next))
    }

    /// Writes the `PrepareCommit` or `PrepareAbort` record. If the protocol bumps the epoch per
    /// transaction, the markers fence late writes of this transaction.
    fn prepare_end(
        &mut self,
        now: Timestamp,
        request: &EndTransaction,
        new_producer_id: Option<ProducerId>,
    ) -> TransactionDecision<ProducerIdentity> {
        let id = &request.id;
        let Some(mut transaction) = self.by_id.get(id).cloned() else {
            return TransactionDecision::rejected(producer_mismatch(id, request.sender));
        };
        let stored_identity = transaction.identity();
        let mut next = stored_identity;
        if request.protocol.bumps_epoch_per_transaction() {
            next = stored_identity.bumped();
            transaction.set_identity(next);
            if stored_identity.is_epoch_exhausted() {
                let Some(producer) = new_producer_id else {
                    return TransactionDecision::rejected(TransactionError::NeedsProducerId);
                };
                transaction.next_producer = Some(producer);
                next = initial_identity(producer);
            }
            transaction.last_epoch = Some(stored_identity.epoch);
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
    ) -> TransactionDecision<T> {
        let Some(mut transaction) = self.by_id.get(id).cloned() else {
            return TransactionDecision::reply(reply);
        };
        transaction.set_identity(transaction.identity().bumped());
        transaction.last_epoch = last_epoch;
        transaction.state = TransactionState::PrepareAbort;
        transaction.updated_at = now;
        self.write(id, transaction, reply)
    }

    /// Aborts the selected ones of the ongoing transactions, as their timeouts would.
    pub fn abort_ongoing(
        &mut self,
        now: Timestamp,
        is_selected: impl Fn(&TransactionalId) -> bool,
    ) -> Vec<TransactionDecision<()>> {
        let all = self.by_id.iter();
        let ongoing =
            all.filter(|(id, stored)| stored.state == TransactionState::Ongoing && is_selected(id));
        let ongoing: Vec<_> = ongoing
            .map(|(id, stored)| (id.clone(), stored.epoch))
            .collect();
        let abort = |(id, epoch)| self.fence(now, &id, Some(epoch), Ok(()));
        ongoing.into_iter().map(abort).collect()
    }

    /// Completes a transaction after all its markers are written.
    pub fn markers_written(
        &mut self,
        now: Timestamp,
        id: &TransactionalId,
        identity: ProducerIdentity,
    ) -> TransactionDecision<()> {
        let stored = self.by_id.get(id);
        let Some(stored) = stored.filter(|stored| stored.identity() == identity) else {
            return TransactionDecision::reply(Ok(()));
        };
        let mut transaction = stored.clone();
        transaction.state = match stored.state {
            TransactionState::PrepareCommit => TransactionState::CompleteCommit,
            TransactionState::PrepareAbort => TransactionState::CompleteAbort,
            _ => return TransactionDecision::reply(Ok(())),
        };
        if let Some(producer) = transaction.next_producer.take() {
            transaction.previous_producer = Some(transaction.producer);
            transaction.set_identity(initial_identity(producer));
        }
        transaction.partitions = BTreeSet::new();
        transaction.updated_at = now;
        self.write(id, transaction, Ok(()))
    }

    /// Returns when the next transaction times out.
    pub fn next_timeout(&self) -> Option<Timestamp> {
        self.timeouts.first().map(|(deadline, _)| *deadline)
    }

    /// Returns when the next id expires.
    pub fn next_expiry(&self) -> Option<Timestamp> {
        self.expiries.first().map(|(deadline, _)| *deadline)
    }

    /// Aborts the transactions that have timed out by `now`, and deletes the ids that have expired by
    /// `expiry_time`. Further deadlines may already be due when it returns.
    pub fn tick(&mut self, now: Timestamp, expiry_time: Timestamp) -> Vec<TransactionDecision<()>> {
        let mut steps = Vec::new();
        while steps.len() < EXPIRED_PER_TICK_MAX
            && let Some((deadline, id)) = self.timeouts.first().cloned()
            && deadline <= now
        {
            let epoch = self.by_id.get(&id).map(|stored| stored.epoch);
            steps.push(self.fence(now, &id, epoch, Ok(())));
        }
        while steps.len() < EXPIRED_PER_TICK_MAX
            && let Some((deadline, id)) = self.expiries.first().cloned()
            && deadline <= expiry_time
        {
            steps.push(self.expire_id(id));
        }
        steps
    }

    fn expire_id(&mut self, id: TransactionalId) -> TransactionDecision<()> {
        let record = encode(&id, None);
        self.apply(id, None);
        TransactionDecision {
            record: Some(record),
            markers: None,
            reply: Ok(()),
        }
    }
}

const fn initial_identity(producer: ProducerId) -> ProducerIdentity {
    ProducerIdentity {
        producer,
        epoch: ProducerEpoch(0),
    }
}

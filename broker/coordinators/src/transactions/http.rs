//! The transactions that a coordinator runs for HTTP clients, each within one request (ADR 0066).
//!
//! A request's key selects the coordinator, which lends it one of its own transactional ids. The outcome is
//! stored in one batch with the decision to commit, so a retry finds either both or neither.

use std::collections::BTreeSet;

use trimaran_coordinator::{
    EndTransaction, Initialize, OutcomeKey, Outcomes, ProducerIdentity, StoredOutcome, Transaction,
    TransactionError, TransactionState, TransactionVersion, TransactionalId,
};
use trimaran_records::TransactionEnd;
use trimaran_types::{PartitionIndex, ProducerId, TopicPartition};

use super::shard::TransactionShard;
use crate::runtime::{CoordinationError, PendingWrite, Request, partition_of_key};

/// The start of the transactional ids that only coordinators may use.
pub const HTTP_ID_PREFIX: &str = "__trimaran_http-";
/// The most concurrent transactions of one coordinator.
const IDS_MAX: usize = 256;

/// The HTTP transactions of one partition.
#[derive(Debug)]
pub(super) struct HttpTransactions {
    pub(super) outcomes: Outcomes,
    /// The ids that this coordinator has used, each with the key of its latest request.
    ids: Vec<(TransactionalId, Option<OutcomeKey>)>,
    /// The number from which the search for another id continues.
    next_number: u64,
    partition: PartitionIndex,
    partition_count: usize,
}

impl HttpTransactions {
    pub(super) fn new(partition: PartitionIndex, partition_count: usize) -> Self {
        let partition_count = partition_count.max(partition.0 as usize + 1);
        Self {
            outcomes: Outcomes::new(partition_count),
            ids: Vec::new(),
            next_number: 0,
            partition,
            partition_count,
        }
    }

    /// Adds an id that hashes to this partition, so that leaders and tools find its coordinator.
    fn add_id(&mut self) {
        loop {
            let id = format!("{HTTP_ID_PREFIX}{}", self.next_number);
            self.next_number += 1;
            if partition_of_key(&id, self.partition_count) == Some(self.partition) {
                return self
                    .ids
                    .push((TransactionalId::new(&id).expect("the id is short"), None));
            }
        }
    }
}

/// A transaction that has begun.
#[derive(Debug, Clone)]
pub struct HttpTransaction {
    pub id: TransactionalId,
    pub producer: ProducerIdentity,
}

/// The response to [`BeginHttpTransaction`].
#[derive(Debug)]
pub enum HttpAttempt {
    /// The caller must write the records, and end the transaction.
    Begun(HttpTransaction),
    /// An earlier request with this key has committed.
    Committed(StoredOutcome),
}

/// Returns the outcome of an earlier attempt. It fails with `CONCURRENT_TRANSACTIONS` while one runs.
#[derive(Debug)]
pub struct FindHttpOutcome(pub OutcomeKey);

impl Request<TransactionShard> for FindHttpOutcome {
    type Response = Option<StoredOutcome>;

    fn apply(self, shard: &mut TransactionShard) -> Result<Self::Response, CoordinationError> {
        match shard.http.outcomes.get(self.0) {
            Some(outcome) => Ok(Some(outcome.clone())),
            None => CheckHttpMarkers(self.0).apply(shard).map(|()| None),
        }
    }
}

/// Begins a transaction with all its partitions. It fails with `CONCURRENT_TRANSACTIONS` while another attempt runs.
#[derive(Debug)]
pub struct BeginHttpTransaction {
    pub key: OutcomeKey,
    pub partitions: BTreeSet<TopicPartition>,
    pub timeout_ms: i32,
    /// An unused producer id, for the retry after [`TransactionError::NeedsProducerId`].
    pub new_producer_id: Option<ProducerId>,
}

impl Request<TransactionShard> for BeginHttpTransaction {
    type Response = HttpAttempt;
    const IS_CANCELLABLE: bool = true;

    fn apply(self, shard: &mut TransactionShard) -> Result<HttpAttempt, CoordinationError> {
        if let Some(outcome) = FindHttpOutcome(self.key).apply(shard)? {
            return Ok(HttpAttempt::Committed(outcome));
        }
        let index = shard
            .find_unused_id()
            .filter(|_| !shard.http.outcomes.is_full());
        let (id, key) = &mut shard.http.ids[index.ok_or(CoordinationError::TooManyTransactions)?];
        *key = Some(self.key);
        let request = Initialize {
            id: id.clone(),
            timeout_ms: self.timeout_ms,
            current: None,
        };
        let decision =
            shard
                .transactions
                .init_producer_id(shard.wall_time, &request, self.new_producer_id);
        let producer = shard.apply_decision(decision)?;
        let decision = shard.transactions.add_partitions(
            shard.wall_time,
            &request.id,
            producer,
            self.partitions,
            TransactionVersion::V2,
        );
        shard.apply_decision(decision)?;
        Ok(HttpAttempt::Begun(HttpTransaction {
            id: request.id,
            producer,
        }))
    }
}

/// Decides the outcome of a transaction. The markers are written afterwards.
#[derive(Debug)]
pub struct EndHttpTransaction {
    pub transaction: HttpTransaction,
    /// The outcome to commit, or `None` to abort.
    pub outcome: Option<(OutcomeKey, StoredOutcome)>,
    /// An unused producer id, for the retry after [`TransactionError::NeedsProducerId`].
    pub new_producer_id: Option<ProducerId>,
}

impl Request<TransactionShard> for EndHttpTransaction {
    type Response = ();

    fn apply(self, shard: &mut TransactionShard) -> Result<(), CoordinationError> {
        let HttpTransaction { id, producer } = self.transaction;
        // Every end raises the epoch. After a timeout or a reload, the request must start again.
        if shard.transactions.get(&id).map(Transaction::identity) != Some(producer) {
            return Err(CoordinationError::NotCoordinator);
        }
        let end = match self.outcome {
            Some(_) if shard.commit_hold.admit() => TransactionEnd::Commit,
            Some(_) => return Err(TransactionError::ConcurrentTransactions { id }.into()),
            None => TransactionEnd::Abort,
        };
        let request = EndTransaction {
            id,
            sender: producer,
            end,
            protocol: TransactionVersion::V2,
        };
        let mut decision = shard
            .transactions
            .end(shard.wall_time, &request, self.new_producer_id);
        if let Some((key, outcome)) = self.outcome
            && let Some(commit) = decision.record.take()
        {
            let outcome = shard.http.outcomes.insert(key, outcome);
            shard
                .pending_writes
                .push(PendingWrite::Records(vec![commit, outcome]));
        }
        shard.apply_decision(decision).map(drop)
    }
}

/// Fails with `CONCURRENT_TRANSACTIONS` until the markers of the request with this key are written.
#[derive(Debug)]
pub struct CheckHttpMarkers(pub OutcomeKey);

impl Request<TransactionShard> for CheckHttpMarkers {
    type Response = ();

    fn apply(self, shard: &mut TransactionShard) -> Result<(), CoordinationError> {
        match shard
            .http
            .ids
            .iter()
            .find(|(id, key)| *key == Some(self.0) && shard.is_in_use(id))
        {
            Some((id, _)) => {
                Err(TransactionError::ConcurrentTransactions { id: id.clone() }.into())
            }
            None => Ok(()),
        }
    }
}

impl TransactionShard {
    fn is_in_use(&self, id: &TransactionalId) -> bool {
        let state = self
            .transactions
            .get(id)
            .map(|transaction| transaction.state);
        matches!(
            state,
            Some(
                TransactionState::Ongoing
                    | TransactionState::PrepareCommit
                    | TransactionState::PrepareAbort
            )
        )
    }

    fn find_unused_id(&mut self) -> Option<usize> {
        (0..IDS_MAX).find(|index| {
            if *index == self.http.ids.len() {
                self.http.add_id();
            }
            !self.is_in_use(&self.http.ids[*index].0)
        })
    }
}

//! [`TransactionShard`]: the transactional ids of one partition, and the markers of theirs that are being
//! written.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use trimaran_coordinator::{
    EndTransaction, Ending, Initialize, ProducerIdentity, Protocol, Step, Transaction,
    TransactionError, TransactionState, TransactionalId, Transactions,
};
use trimaran_metadata::MetadataImage;
use trimaran_types::{LeaderEpoch, MonotonicTime, ProducerId, Timestamp, TopicPartition};

use super::config::TransactionsConfig;
use super::connection_order::{ConnectionId, ConnectionOrder};
use super::markers::MarkerWriter;
use super::metrics::{Ends, TransactionCounts};
use crate::coordination::{
    CoordinatedState, CoordinationError, Handle, InternalTopicConfig, LogRecord, Place, Written,
};

/// What the transactions of all partitions have in common.
#[derive(Debug, Clone)]
pub struct SharedByTransactions {
    /// How they are kept.
    pub config: TransactionsConfig,
    /// Who writes their ends.
    pub markers: MarkerWriter,
    /// What has happened here.
    pub counts: TransactionCounts,
}

impl SharedByTransactions {
    /// Nothing has happened yet.
    pub fn new(config: TransactionsConfig, markers: MarkerWriter) -> Self {
        Self {
            config,
            markers,
            counts: TransactionCounts::default(),
        }
    }
}

/// The transactional ids of one partition.
#[derive(Debug)]
pub struct TransactionShard {
    transactions: Transactions,
    connections: ConnectionOrder,
    /// Orders after every connection that was open before this state began to load.
    load_start: ConnectionId,
    now: MonotonicTime,
    wall: Timestamp,
    written: Vec<Written>,
    /// Markers to write once what was decided is committed.
    decided: Vec<Ending>,
    /// The same without those that an earlier coordinator has counted.
    ends: Ends,
    counts: TransactionCounts,
    /// They end with this state: the next coordinator writes all markers again.
    writing: JoinSet<()>,
    markers: MarkerWriter,
    epoch: LeaderEpoch,
    own: Handle<Self>,
}

impl CoordinatedState for TransactionShard {
    type Shared = SharedByTransactions;

    const KEEPS: &'static str = "transactions";

    fn topic(shared: &SharedByTransactions) -> &InternalTopicConfig {
        &shared.config.topic
    }

    fn new(place: Place<'_, Self>) -> Self {
        let SharedByTransactions {
            config,
            markers,
            counts,
        } = place.shared;
        Self {
            transactions: Transactions::new(config.transactions.clone()),
            connections: ConnectionOrder::default(),
            load_start: ConnectionId(Instant::now()),
            now: MonotonicTime(0),
            wall: Timestamp(0),
            written: Vec::new(),
            decided: Vec::new(),
            ends: Ends::default(),
            counts: counts.clone(),
            writing: JoinSet::new(),
            markers: markers.clone(),
            epoch: place.epoch,
            own: place.own.clone(),
        }
    }

    fn replay(&mut self, record: &LogRecord<'_>) {
        if let Err(skipped) = self.transactions.replay(record.key, record.value) {
            tracing::warn!(
                %skipped,
                "a record of __transaction_state cannot be read and is left out"
            );
        }
    }

    fn start(&mut self) {
        self.decided = self.transactions.endings().collect();
        // The log does not record connections, so any that is already open may hold a delayed request.
        for (id, transaction) in self.transactions.iter() {
            if transaction.state == TransactionState::Ongoing {
                self.connections.track(id.clone(), self.load_start);
            }
        }
    }

    fn set_time(&mut self, now: MonotonicTime, wall: Timestamp) {
        self.now = now;
        self.wall = wall;
    }

    fn follow(&mut self, _: &Arc<MetadataImage>) {}

    fn tick(&mut self) {
        for step in self.transactions.tick(self.wall) {
            if step.ending.is_some() {
                self.ends.add_timeout();
            }
            // What happens by itself has no caller to refuse.
            let _ = self.take(step);
        }
    }

    fn next_deadline(&self) -> Option<MonotonicTime> {
        let due = self.transactions.next_due()?;
        let left = u64::try_from(due.0.saturating_sub(self.wall.0)).unwrap_or(0);
        Some(self.now.plus_ms(left))
    }

    fn take_written(&mut self) -> Vec<Written> {
        std::mem::take(&mut self.written)
    }

    fn has_answers(&self) -> bool {
        false
    }

    fn settled(&mut self, outcome: &Result<(), CoordinationError>, _: Option<Duration>) {
        if outcome.is_err() {
            return;
        }
        self.counts.add(&std::mem::take(&mut self.ends));
        while self.writing.try_join_next().is_some() {}
        for ending in std::mem::take(&mut self.decided) {
            let (markers, own) = (self.markers.clone(), self.own.clone());
            self.writing
                .spawn(markers.carry_out(ending, self.epoch, own));
        }
    }
}

impl TransactionShard {
    fn take<T>(&mut self, step: Step<T>) -> Result<T, CoordinationError> {
        let record = step.record.map(|record| Written::Records(vec![record]));
        self.written.extend(record);
        if let Some(ending) = step.ending {
            self.connections.remove(&ending.id);
            self.ends.add(ending.end);
            self.decided.push(ending);
        }
        Ok(step.reply?)
    }

    /// A producer takes over a transactional id; see [`Transactions::initialize`].
    pub fn initialize(
        &mut self,
        request: &Initialize,
        fresh: Option<ProducerId>,
    ) -> Result<ProducerIdentity, CoordinationError> {
        let step = self.transactions.initialize(self.wall, request, fresh);
        self.take(step)
    }

    /// Adds partitions to a transaction.
    pub fn add_partitions(
        &mut self,
        id: &TransactionalId,
        sender: ProducerIdentity,
        partitions: BTreeSet<TopicPartition>,
        protocol: Protocol,
    ) -> Result<(), CoordinationError> {
        let step = self
            .transactions
            .add_partitions(self.wall, id, sender, partitions, protocol);
        self.take(step)
    }

    /// Adds partitions for a producer that does not bump its epoch with each transaction, and records the connection
    /// that it uses.
    pub fn add_partitions_from(
        &mut self,
        connection: ConnectionId,
        id: &TransactionalId,
        sender: ProducerIdentity,
        partitions: BTreeSet<TopicPartition>,
    ) -> Result<(), CoordinationError> {
        let state_before = self.transactions.get(id).map(|known| known.state);
        self.add_partitions(id, sender, partitions, Protocol(1))?;
        match state_before {
            Some(TransactionState::CompleteCommit | TransactionState::CompleteAbort) => {
                self.connections.track(id.clone(), connection);
            }
            // The first transaction of an epoch is not tracked: no earlier one can have sent an `EndTxn`.
            _ => self.connections.record_use(id, connection),
        }
        Ok(())
    }

    /// Whether a partition is part of a transaction.
    ///
    /// # Errors
    /// It is not.
    pub fn check_partition(
        &self,
        id: &TransactionalId,
        sender: ProducerIdentity,
        partition: &TopicPartition,
    ) -> Result<(), CoordinationError> {
        Ok(self.transactions.check_partition(id, sender, partition)?)
    }

    /// Ends a transaction; see [`Transactions::end`].
    pub fn end(
        &mut self,
        connection: ConnectionId,
        request: &EndTransaction,
        fresh: Option<ProducerId>,
    ) -> Result<ProducerIdentity, CoordinationError> {
        let id = &request.id;
        let producer = self.transactions.get(id).map(Transaction::identity);
        // With KIP-890, a delayed request has an old epoch.
        if request.protocol < Protocol::EPOCH_EACH
            && producer == Some(request.sender)
            && !self.connections.admit_end(id, connection)
        {
            let error = TransactionError::StaleConnection { id: id.clone() };
            tracing::info!(%error, "rejected an EndTxn request");
            return Err(error.into());
        }
        let step = self.transactions.end(self.wall, request, fresh);
        self.take(step)
    }

    /// Every partition of a transaction has its marker.
    ///
    /// # Errors
    /// None of the coordinator's own.
    pub(super) fn marked(
        &mut self,
        id: &TransactionalId,
        identity: ProducerIdentity,
    ) -> Result<(), CoordinationError> {
        let step = self.transactions.marked(self.wall, id, identity);
        self.take(step)
    }

    /// What is known of an id.
    pub fn get(&self, id: &TransactionalId) -> Option<Transaction> {
        self.transactions.get(id).cloned()
    }

    /// Every id, with what `wanted` takes of it.
    pub fn all<T>(&self, wanted: impl Fn(&TransactionalId, &Transaction) -> Option<T>) -> Vec<T> {
        let all = self.transactions.iter();
        all.filter_map(|(id, transaction)| wanted(id, transaction))
            .collect()
    }
}

impl CoordinationError {
    /// Whether a new producer id is to be brought along.
    pub(crate) const fn needs_producer_id(&self) -> bool {
        matches!(self, Self::Transaction(TransactionError::NeedsProducerId))
    }

    /// Whether the same request may succeed as soon as the last transaction has its markers.
    pub(crate) const fn is_about_ending(&self) -> bool {
        matches!(self, Self::Transaction(TransactionError::Ending { .. }))
    }
}

//! [`TransactionShard`]: the transactional ids of one partition, and the tasks that write their markers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use trimaran_coordinator::{
    EndTransaction, Initialize, PendingMarkers, ProducerIdentity, Transaction, TransactionDecision,
    TransactionError, TransactionState, TransactionVersion, TransactionalId, Transactions,
};
use trimaran_metadata::MetadataImage;
use trimaran_types::{LeaderEpoch, MonotonicTime, ProducerId, Timestamp, TopicPartition};

use super::config::TransactionsConfig;
use super::connection_order::{ConnectionId, ConnectionOrder};
use super::markers::MarkerWriter;
use super::metrics::{OutcomeCounts, TransactionCounts};
use crate::coordinators::runtime::{
    CoordinatedState, CoordinationError, Handle, InternalTopicConfig, LogRecord, PendingWrite,
    ShardContext,
};

/// The configuration, marker writer and counters that the shards of all partitions share.
#[derive(Debug, Clone)]
pub struct TransactionsContext {
    /// The transaction configuration.
    pub config: TransactionsConfig,
    /// The writer of transaction markers.
    pub markers: MarkerWriter,
    /// This broker's transaction counters.
    pub counts: TransactionCounts,
}

impl TransactionsContext {
    /// Creates the context with zeroed counters.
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
    /// An id greater than that of every connection that was open before this state began to load.
    load_start: ConnectionId,
    now: MonotonicTime,
    wall_time: Timestamp,
    pending_writes: Vec<PendingWrite>,
    /// The markers to write once the current round is committed.
    pending_markers: Vec<PendingMarkers>,
    /// The outcomes of the current round. Transactions prepared by an earlier coordinator are
    /// excluded, because it counted them.
    outcomes: OutcomeCounts,
    counts: TransactionCounts,
    /// The tasks that write markers. They are aborted with this state, and the next coordinator
    /// writes all markers again.
    marker_tasks: JoinSet<()>,
    markers: MarkerWriter,
    epoch: LeaderEpoch,
    handle: Handle<Self>,
}

impl CoordinatedState for TransactionShard {
    type Shared = TransactionsContext;

    const STATE_NAME: &'static str = "transactions";

    fn topic(shared: &TransactionsContext) -> &InternalTopicConfig {
        &shared.config.topic
    }

    fn new(context: ShardContext<'_, Self>) -> Self {
        let TransactionsContext {
            config,
            markers,
            counts,
        } = context.shared;
        Self {
            transactions: Transactions::new(config.transactions.clone()),
            connections: ConnectionOrder::default(),
            load_start: ConnectionId(Instant::now()),
            now: MonotonicTime(0),
            wall_time: Timestamp(0),
            pending_writes: Vec::new(),
            pending_markers: Vec::new(),
            outcomes: OutcomeCounts::default(),
            counts: counts.clone(),
            marker_tasks: JoinSet::new(),
            markers: markers.clone(),
            epoch: context.epoch,
            handle: context.handle.clone(),
        }
    }

    fn replay(&mut self, record: &LogRecord<'_>) {
        if let Err(skipped) = self.transactions.replay(record.key, record.value) {
            tracing::warn!(
                %skipped,
                "skipped an unreadable record of __transaction_state"
            );
        }
    }

    fn start(&mut self) {
        self.pending_markers = self.transactions.pending_markers().collect();
        // The log does not record connections, so any that is already open may hold a delayed request.
        for (id, transaction) in self.transactions.iter() {
            if transaction.state == TransactionState::Ongoing {
                self.connections.track(id.clone(), self.load_start);
            }
        }
    }

    fn set_time(&mut self, now: MonotonicTime, wall_time: Timestamp) {
        self.now = now;
        self.wall_time = wall_time;
    }

    fn apply_image(&mut self, _: &Arc<MetadataImage>) {}

    fn tick(&mut self) {
        for decision in self.transactions.tick(self.wall_time) {
            if decision.markers.is_some() {
                self.outcomes.add_timeout();
            }
            // A timeout has no caller to reply to.
            let _ = self.apply_decision(decision);
        }
    }

    fn next_deadline(&self) -> Option<MonotonicTime> {
        let deadline = self.transactions.next_deadline()?;
        let remaining_ms = u64::try_from(deadline.0.saturating_sub(self.wall_time.0)).unwrap_or(0);
        Some(self.now.plus_ms(remaining_ms))
    }

    fn take_pending_writes(&mut self) -> Vec<PendingWrite> {
        std::mem::take(&mut self.pending_writes)
    }

    fn has_pending_responses(&self) -> bool {
        false
    }

    fn on_round_finished(&mut self, outcome: &Result<(), CoordinationError>, _: Option<Duration>) {
        if outcome.is_err() {
            return;
        }
        self.counts.add(&std::mem::take(&mut self.outcomes));
        while self.marker_tasks.try_join_next().is_some() {}
        for pending in std::mem::take(&mut self.pending_markers) {
            let (markers, handle) = (self.markers.clone(), self.handle.clone());
            self.marker_tasks
                .spawn(markers.complete_transaction(pending, self.epoch, handle));
        }
    }
}

impl TransactionShard {
    fn apply_decision<T>(
        &mut self,
        decision: TransactionDecision<T>,
    ) -> Result<T, CoordinationError> {
        let record = decision
            .record
            .map(|record| PendingWrite::Records(vec![record]));
        self.pending_writes.extend(record);
        if let Some(pending) = decision.markers {
            self.connections.remove(&pending.id);
            self.outcomes.add(pending.end);
            self.pending_markers.push(pending);
        }
        Ok(decision.reply?)
    }

    /// Handles an InitProducerId request; see [`Transactions::init_producer_id`].
    pub fn init_producer_id(
        &mut self,
        request: &Initialize,
        new_producer_id: Option<ProducerId>,
    ) -> Result<ProducerIdentity, CoordinationError> {
        let decision = self
            .transactions
            .init_producer_id(self.wall_time, request, new_producer_id);
        self.apply_decision(decision)
    }

    /// Adds partitions to a transaction.
    pub fn add_partitions(
        &mut self,
        id: &TransactionalId,
        sender: ProducerIdentity,
        partitions: BTreeSet<TopicPartition>,
        protocol: TransactionVersion,
    ) -> Result<(), CoordinationError> {
        let decision =
            self.transactions
                .add_partitions(self.wall_time, id, sender, partitions, protocol);
        self.apply_decision(decision)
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
        self.add_partitions(id, sender, partitions, TransactionVersion(1))?;
        match state_before {
            Some(TransactionState::CompleteCommit | TransactionState::CompleteAbort) => {
                self.connections.track(id.clone(), connection);
            }
            // The first transaction of an epoch is not tracked: no earlier one can have sent an `EndTxn`.
            _ => self.connections.record_use(id, connection),
        }
        Ok(())
    }

    /// Checks that a partition is part of the sender's transaction.
    ///
    /// # Errors
    /// Fails if the sender has no ongoing transaction that includes the partition.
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
        new_producer_id: Option<ProducerId>,
    ) -> Result<ProducerIdentity, CoordinationError> {
        let id = &request.id;
        let producer = self.transactions.get(id).map(Transaction::identity);
        // With KIP-890, a delayed request has an old epoch.
        if request.protocol < TransactionVersion::V2
            && producer == Some(request.sender)
            && !self.connections.admit_end(id, connection)
        {
            let error = TransactionError::StaleConnection { id: id.clone() };
            tracing::info!(%error, "rejected an EndTxn request");
            return Err(error.into());
        }
        let decision = self
            .transactions
            .end(self.wall_time, request, new_producer_id);
        self.apply_decision(decision)
    }

    /// Completes a transaction after all its markers are written.
    ///
    /// # Errors
    /// Never fails. It returns a `Result` to fit `Handle::call`.
    pub(super) fn markers_written(
        &mut self,
        id: &TransactionalId,
        identity: ProducerIdentity,
    ) -> Result<(), CoordinationError> {
        let decision = self
            .transactions
            .markers_written(self.wall_time, id, identity);
        self.apply_decision(decision)
    }

    /// Returns the state of a transactional id.
    pub fn get(&self, id: &TransactionalId) -> Option<Transaction> {
        self.transactions.get(id).cloned()
    }

    /// Applies `select` to every transactional id and collects the results that are `Some`.
    pub fn filter_map<T>(
        &self,
        select: impl Fn(&TransactionalId, &Transaction) -> Option<T>,
    ) -> Vec<T> {
        let entries = self.transactions.iter();
        entries
            .filter_map(|(id, transaction)| select(id, transaction))
            .collect()
    }
}

impl CoordinationError {
    /// Returns whether the request must be retried with a new producer id.
    pub(crate) const fn needs_producer_id(&self) -> bool {
        matches!(self, Self::Transaction(TransactionError::NeedsProducerId))
    }

    /// Returns whether a retry may succeed once the previous transaction's markers are written.
    pub(crate) const fn is_concurrent_transactions(&self) -> bool {
        matches!(
            self,
            Self::Transaction(TransactionError::ConcurrentTransactions { .. })
        )
    }
}

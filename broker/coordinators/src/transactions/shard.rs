//! [`TransactionShard`]: the transactional ids of one partition, and the tasks that write their markers.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use trimaran_coordinator::{
    OutcomeKey, PendingMarkers, TransactionDecision, TransactionSettings, TransactionState,
    Transactions,
};
use trimaran_metadata::MetadataImage;
use trimaran_types::{LeaderEpoch, MonotonicTime, Timestamp};

use super::commit_hold::CommitHold;
use super::connection_order::{ConnectionId, ConnectionOrder};
use super::http::{HTTP_ID_PREFIX, HttpTransactions};
use super::markers::{MarkedPartitions, MarkerSender};
use super::metrics::{OutcomeCounts, TransactionCounts};
use crate::runtime::{
    CoordinatedState, CoordinationError, Handle, InternalTopicConfig, LogRecord, PendingWrite,
    ShardContext, TRANSACTIONS_TOPIC,
};

/// The interval between attempts to expire what is due by this broker's clock, but not by the cluster's time.
const EXPIRY_RETRY_MS: u64 = 1_000;

/// The configuration of the transaction coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionsConfig {
    /// The settings of `__transaction_state`: `transaction.state.log.num.partitions`,
    /// `transaction.state.log.replication.factor` and `transaction.state.log.segment.bytes`.
    pub topic: InternalTopicConfig,
    /// The timeouts of transactions and transactional ids.
    pub transactions: TransactionSettings,
}

impl Default for TransactionsConfig {
    fn default() -> Self {
        Self {
            topic: InternalTopicConfig::new(TRANSACTIONS_TOPIC),
            transactions: TransactionSettings::default(),
        }
    }
}

/// The configuration, marker writer and counters that the shards of all partitions share.
#[derive(Debug, Clone)]
pub struct TransactionsContext {
    /// The transaction configuration.
    pub config: TransactionsConfig,
    /// The writer of transaction markers.
    pub markers: MarkerSender,
    /// This broker's transaction counters.
    pub counts: TransactionCounts,
}

impl TransactionsContext {
    /// Creates the context with zeroed counters.
    pub fn new(config: TransactionsConfig, markers: MarkerSender) -> Self {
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
    pub(super) transactions: Transactions,
    pub(super) connections: ConnectionOrder,
    pub(super) commit_hold: CommitHold,
    pub(super) http: HttpTransactions,
    /// An id greater than that of every connection that was open before this state began to load.
    /// It also distinguishes this state from earlier loads of the partition.
    pub(super) load_start: ConnectionId,
    now: MonotonicTime,
    pub(super) wall_time: Timestamp,
    expiry_limit: Timestamp,
    pub(super) pending_writes: Vec<PendingWrite>,
    /// The markers to write once the current round is committed.
    pending_markers: Vec<PendingMarkers>,
    /// The outcomes of the current round. Transactions prepared by an earlier coordinator are
    /// excluded, because it counted them.
    outcomes: OutcomeCounts,
    counts: TransactionCounts,
    /// The tasks that write markers. They are aborted with this state, and the next coordinator
    /// writes all markers again.
    marker_tasks: JoinSet<()>,
    markers: MarkerSender,
    pub(super) marked: MarkedPartitions,
    /// The epoch in which a recovery has elected this log, unless a coordinator has written since. The outdated
    /// coordinator may have written abort markers for the transactions that are ongoing here, so their commits must fail.
    recovery_epoch: Option<LeaderEpoch>,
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
        let topic = context.image.topics.get(context.partition.topic_id);
        Self {
            transactions: Transactions::new(config.transactions.clone()),
            connections: ConnectionOrder::default(),
            commit_hold: CommitHold::default(),
            http: HttpTransactions::new(
                context.partition.partition,
                topic.map_or(0, |topic| topic.partition_count()),
            ),
            load_start: ConnectionId(Instant::now()),
            now: MonotonicTime(0),
            wall_time: Timestamp(0),
            expiry_limit: Timestamp(0),
            pending_writes: Vec::new(),
            pending_markers: Vec::new(),
            outcomes: OutcomeCounts::default(),
            counts: counts.clone(),
            marker_tasks: JoinSet::new(),
            markers: markers.clone(),
            marked: MarkedPartitions::default(),
            recovery_epoch: (context.image.partition(context.partition))
                .and_then(|state| state.history.recovery_epoch),
            epoch: context.epoch,
            handle: context.handle.clone(),
        }
    }

    fn replay(&mut self, record: &LogRecord<'_>) {
        self.recovery_epoch
            .take_if(|epoch| record.leader_epoch >= Some(*epoch));
        if let Some(key) = OutcomeKey::parse(record.key) {
            self.http.outcomes.replay(key, record.value);
        } else if let Err(skipped) = self.transactions.replay(record.key, record.value) {
            tracing::warn!(
                %skipped,
                "skipped an unreadable record of __transaction_state"
            );
        }
    }

    fn start(&mut self) {
        self.pending_markers = self.transactions.pending_markers().collect();
        // An HTTP transaction does not outlast the coordinator that runs it.
        let aborted_prefix = if self.recovery_epoch.is_some() {
            ""
        } else {
            HTTP_ID_PREFIX
        };
        for decision in self
            .transactions
            .abort_ongoing(self.wall_time, |id| id.as_str().starts_with(aborted_prefix))
        {
            // No caller waits for a reply.
            let _ = self.apply_decision(decision);
        }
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

    fn limit_expiry(&mut self, limit: Timestamp) {
        self.expiry_limit = limit;
    }

    fn apply_image(&mut self, _: &Arc<MetadataImage>) {}

    fn tick(&mut self) {
        let expiry_time = self.wall_time.min(self.expiry_limit);
        let tombstones = self.http.outcomes.expire(expiry_time);
        if !tombstones.is_empty() {
            self.pending_writes.push(PendingWrite::Records(tombstones));
        }
        for decision in self.transactions.tick(self.wall_time, expiry_time) {
            if decision.markers.is_some() {
                self.outcomes.add_timeout();
            }
            // A timeout has no caller to reply to.
            let _ = self.apply_decision(decision);
        }
    }

    fn next_deadline(&self) -> Option<MonotonicTime> {
        let ms_until = |deadline: Timestamp, from: Timestamp| {
            u64::try_from(deadline.0.saturating_sub(from.0)).unwrap_or(0)
        };
        let expiries = [
            self.transactions.next_expiry(),
            self.http.outcomes.next_deadline(),
        ];
        let expiry = expiries.into_iter().flatten().min().map(|deadline| {
            let by_limit = ms_until(deadline, self.expiry_limit).min(EXPIRY_RETRY_MS);
            ms_until(deadline, self.wall_time).max(by_limit)
        });
        let timeout = self.transactions.next_timeout();
        let timeout = timeout.map(|deadline| ms_until(deadline, self.wall_time));
        let remaining_ms = expiry.into_iter().chain(timeout).min()?;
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
            self.marker_tasks.spawn(markers.complete_transaction(
                pending,
                self.epoch,
                self.load_start,
                handle,
                self.marked.clone(),
            ));
        }
    }
}

impl TransactionShard {
    /// Queues the record and the markers of a decision, and returns its reply.
    pub(super) fn apply_decision<T>(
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
}

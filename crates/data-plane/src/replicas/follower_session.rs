//! [`FollowerSession`]: the incremental fetch session of one follower on one stream (KIP-227).
//!
//! A fetch completes as soon as any partition has records, an error or a divergence, or when it
//! times out. If the follower serves consumers, a new high watermark completes it too. Only changed
//! positions, updated partitions and moved high watermarks are visited, so idle partitions cost
//! nothing. A busy owner or a disk read delays only its own partition.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use tokio::sync::oneshot;
use tokio::time::Instant;
use trimaran_replication::leader::FetchDecision;
use trimaran_types::Offset;
use trimaran_types::limits::LONG_POLL_MS_MAX;
use trimaran_types::replica::{
    FetchPartition, FetchPartitionResult, IncrementalFetchRequest, ReplicaFetchRequest,
    ReplicaFetchResponse,
};
use trimaran_types::{BrokerEpoch, BrokerId, KafkaError, LeaderEpoch, TopicIdPartition};

use super::Replicas;
use super::fetch::{
    CheckedResult, PendingRead, ResponseBudget, checked_result, error_result, follower_fetch,
    rotate_from,
};
use super::send_window::SendWindow;
use crate::partition::last_batch;
use crate::partition::{
    Event, FetchReply, FetchWaiter, FollowerRequest, PartitionHandle, PushedAppend,
    RESEND_BOUNDS_AFTER,
};
use crate::scheduling::run_queued_tasks;

mod pipelined;
mod pushed;

pub use pipelined::PipelinedSession;
use pushed::Pusher;

/// How long a response waits for one partition's owner.
const OWNER_REPLY_TIMEOUT: Duration = Duration::from_millis(5);

/// The maximum number of partitions per log directory that are read from disk concurrently.
const READS_MAX: usize = 5;

/// The leader's state for one follower's stream.
#[derive(Debug)]
pub struct FollowerSession {
    waiter: Arc<FetchWaiter>,
    follower: Option<(BrokerId, BrokerEpoch)>,
    positions: BTreeMap<TopicIdPartition, FetchPartition>,
    /// The partitions whose owners must be queried. The others are parked.
    due: BTreeSet<TopicIdPartition>,
    /// The queries that missed their deadline and are still outstanding.
    overdue: BTreeMap<TopicIdPartition, OwnerQuery>,
    /// Disk reads in progress. Their partitions are not in `due`.
    reads: BTreeMap<TopicIdPartition, PendingRead>,
    /// The parked partitions whose owners push their appends.
    pushers: BTreeMap<TopicIdPartition, Pusher>,
    /// An empty list, whose memory the waiter's queue reuses.
    spare_appends: Vec<PushedAppend>,
    /// Parked partitions that may have a new high watermark or log start.
    moved: BTreeSet<TopicIdPartition>,
    /// The partitions in which the follower reported unflushed records.
    unsynced: BTreeSet<TopicIdPartition>,
    /// When to resend all offsets once, in case responses on an earlier stream were lost.
    resend_all_at: Option<Instant>,
    /// Whether the follower has another request waiting.
    is_interrupted: bool,
    /// The unacknowledged records, or `None` if requests and responses alternate.
    window: Option<SendWindow>,
    /// How often the session has waited for an owner's reply.
    #[cfg(test)]
    query_count: usize,
}

impl Drop for FollowerSession {
    fn drop(&mut self) {
        self.waiter.close();
    }
}

/// An outstanding query to a partition's owner.
#[derive(Debug)]
struct OwnerQuery {
    handle: PartitionHandle,
    epoch: LeaderEpoch,
    reply: oneshot::Receiver<FetchReply>,
    /// The time at which the fetch response stops waiting for `reply`.
    deadline: Instant,
    /// Whether the partition has changed since the query was sent.
    is_superseded: bool,
}

/// Ends a follower's long poll early.
#[derive(Debug, Clone)]
pub struct FetchInterrupt(Arc<FetchWaiter>);

impl FetchInterrupt {
    /// Makes the current fetch respond immediately.
    pub fn trigger(&self) {
        self.0.interrupt();
    }
}

impl Default for FollowerSession {
    /// Creates an empty session.
    fn default() -> Self {
        Self {
            waiter: Arc::default(),
            follower: None,
            positions: BTreeMap::new(),
            due: BTreeSet::new(),
            overdue: BTreeMap::new(),
            reads: BTreeMap::new(),
            pushers: BTreeMap::new(),
            spare_appends: Vec::new(),
            moved: BTreeSet::new(),
            unsynced: BTreeSet::new(),
            resend_all_at: Some(Instant::now() + RESEND_BOUNDS_AFTER),
            is_interrupted: false,
            window: None,
            #[cfg(test)]
            query_count: 0,
        }
    }
}

impl FollowerSession {
    /// Returns the number of partitions in the session.
    #[must_use]
    pub fn partitions(&self) -> usize {
        self.positions.len()
    }

    /// Returns a handle that interrupts the current long poll.
    #[must_use]
    pub fn interrupt_handle(&self) -> FetchInterrupt {
        FetchInterrupt(Arc::clone(&self.waiter))
    }

    /// Converts a full fetch request into an incremental one relative to this session.
    #[must_use]
    pub fn to_incremental(&self, request: ReplicaFetchRequest) -> IncrementalFetchRequest {
        let requested: HashSet<_> = request
            .partitions
            .iter()
            .map(|entry| entry.partition)
            .collect();
        let removed = self.positions.keys().filter(|id| !requested.contains(id));
        let removed = removed.copied().collect();
        let first = request.partitions.first().map(|first| first.partition);
        let mut changed = request.partitions;
        changed.retain(|position| self.positions.get(&position.partition) != Some(position));
        IncrementalFetchRequest {
            replica_id: request.replica_id,
            broker_epoch: request.broker_epoch,
            wait_ms: request.wait_ms,
            bytes_max: request.bytes_max,
            first_partition: first,
            changed,
            removed,
            serves_consumers: false,
        }
    }

    fn apply_request(&mut self, request: IncrementalFetchRequest) {
        self.waiter.set_serves_consumers(request.serves_consumers);
        let follower = (request.replica_id, request.broker_epoch);
        let is_new_follower = self.follower.replace(follower) != Some(follower);
        if is_new_follower {
            self.pushers.clear();
        }
        for position in request.changed {
            let id = position.partition;
            if position.flushed_end < position.fetch_offset {
                self.unsynced.insert(id);
            } else {
                self.unsynced.remove(&id);
            }
            if let Some(window) = &mut self.window {
                window.acknowledge(id, position.fetch_offset);
            }
            self.positions.insert(id, position);
            if !self.report_position(follower, id) {
                self.mark_due(id);
            }
        }
        for id in request.removed {
            self.remove(id);
        }
        if is_new_follower {
            self.due.extend(self.positions.keys());
            self.overdue.clear();
            self.reads.clear();
        }
    }

    fn remove(&mut self, id: TopicIdPartition) {
        self.positions.remove(&id);
        self.pushers.remove(&id);
        self.overdue.remove(&id);
        self.reads.remove(&id);
        for ids in [&mut self.due, &mut self.moved, &mut self.unsynced] {
            ids.remove(&id);
        }
        if let Some(window) = &mut self.window {
            window.remove(id);
        }
    }

    /// Applies the updates that partitions have posted since the last call.
    fn apply_updates(&mut self) {
        let updates = self.waiter.take();
        let in_session = |id: &TopicIdPartition| self.positions.contains_key(id);
        let updated: Vec<_> = updates.needs_owner.into_iter().filter(in_session).collect();
        self.moved
            .extend(updates.moved.into_iter().filter(in_session));
        self.is_interrupted |= updates.is_interrupted;
        updated.into_iter().for_each(|id| self.mark_due(id));
    }

    /// Schedules a new query. In an alternating session, outstanding replies and reads may be for another
    /// offset. In a pipelined one they stay valid, and discarding them would starve a busy partition.
    fn mark_due(&mut self, id: TopicIdPartition) {
        self.due.insert(id);
        self.pushers.remove(&id);
        if self.window.is_none() {
            self.overdue.remove(&id);
            self.reads.remove(&id);
        } else if let Some(query) = self.overdue.get_mut(&id) {
            query.is_superseded = true;
        }
    }

    fn sent_end(&self, id: TopicIdPartition) -> Option<Offset> {
        self.window.as_ref()?.sent_end(id)
    }

    fn may_send_ahead(&self, id: TopicIdPartition) -> bool {
        self.window.as_ref().is_some_and(|it| it.is_open(id))
    }

    /// Returns the next offset to send, or `None` if the partition waits for an acknowledgement or a read.
    ///
    /// Only an ISR member gets records ahead. Any other replica may miss a purge, which the owner can
    /// detect only from a position that the replica has reached (ADR 0030).
    fn next_offset(&self, id: TopicIdPartition, is_in_isr: bool) -> Option<Offset> {
        if self.reads.contains_key(&id) {
            return None;
        }
        match self.sent_end(id) {
            Some(end) => (is_in_isr && self.may_send_ahead(id)).then_some(end),
            None => Some(self.positions.get(&id)?.fetch_offset),
        }
    }

    /// Adds a result to the window. Its acknowledgement will make the partition due again, so it stays
    /// due only if the result ends before `log_end`, or that is unknown.
    fn record_sent(&mut self, result: &FetchPartitionResult, log_end: Option<Offset>) {
        if let Some(window) = &mut self.window
            && result.error.is_none()
            && let Some(last) = last_batch(&result.records)
        {
            window.on_sent(result.partition, last.next_offset(), result.records.len());
            if log_end.is_some_and(|before| last.next_offset() >= before) {
                self.due.remove(&result.partition);
            }
        }
    }

    /// Records that the owner has no records and will wake the session when it has.
    fn mark_parked(&mut self, id: TopicIdPartition) {
        self.due.remove(&id);
        self.moved.insert(id);
    }
}

impl Replicas {
    /// Serves a follower's fetch. If the future is cancelled, the session must be dropped.
    pub async fn follower_fetch(
        &self,
        session: &mut FollowerSession,
        request: IncrementalFetchRequest,
    ) -> ReplicaFetchResponse {
        let wait = Duration::from_millis(request.wait_ms.min(LONG_POLL_MS_MAX));
        let deadline = Instant::now() + wait;
        let follower = (request.replica_id, request.broker_epoch);
        let (first, bytes_max) = (request.first_partition, request.bytes_max);
        let serves_consumers = request.serves_consumers;
        self.record_request(session, request.replica_id, wait);
        session.apply_request(request);
        loop {
            session.apply_updates();
            let mut results = self.query_owners(session, follower, first, bytes_max).await;
            if serves_consumers && results.is_empty() {
                results = self.take_new_bounds(session, follower.0);
            }
            if !results.is_empty() || session.is_interrupted || Instant::now() >= deadline {
                return self.build_response(session, follower.0, results, true);
            }
            // An overdue reply does not wake the waiter, so poll for it.
            let until = match session.overdue.is_empty() {
                true => deadline,
                false => deadline.min(Instant::now() + OWNER_REPLY_TIMEOUT),
            };
            let woken = tokio::time::timeout_at(until, session.waiter.woken()).await;
            if woken.is_err() && until == deadline {
                return self.build_response(session, follower.0, Vec::new(), true);
            }
            // Yield so that partitions that are about to append can join this response.
            tokio::task::yield_now().await;
        }
    }

    fn take_new_bounds(
        &self,
        session: &mut FollowerSession,
        replica: BrokerId,
    ) -> Vec<FetchPartitionResult> {
        let moved = std::mem::take(&mut session.moved);
        let moved = moved.iter().filter_map(|id| session.positions.get(id));
        moved
            .filter_map(|it| self.new_bounds(replica, it, false))
            .collect()
    }

    /// Records that a follower's request has arrived.
    fn record_request(&self, session: &FollowerSession, replica: BrokerId, wait: Duration) {
        // A stream's first request does not prove that responses reach the follower.
        if session.follower.is_some() {
            self.context.follower_reads.record_follower(replica, wait);
            self.shared
                .stragglers
                .record_contact(replica, self.shared.clock.now());
        }
    }

    /// Queries every due partition. One that returns a result stays due for the next request.
    async fn query_owners(
        &self,
        session: &mut FollowerSession,
        follower: (BrokerId, BrokerEpoch),
        first: Option<TopicIdPartition>,
        bytes_max: usize,
    ) -> Vec<FetchPartitionResult> {
        let (mut queries, mut results) = (Vec::new(), Vec::new());
        for id in rotate_from(&session.due, first) {
            match self.query_owner(session, follower, id).await {
                Some(Ok(query)) => queries.push(query),
                Some(Err(rejection)) => results.push(rejection),
                None => {}
            }
        }
        if !queries.is_empty() {
            run_queued_tasks().await;
        }
        // Give disk reads at most half the response, because producers are waiting for the cached
        // records.
        self.collect_reads(session, ResponseBudget::new(bytes_max / 2), &mut results);
        let from_disks: usize = results.iter().map(|result| result.records.len()).sum();
        let mut budget = ResponseBudget::new(bytes_max.saturating_sub(from_disks));
        for mut query in queries {
            let received = tokio::time::timeout_at(query.deadline, &mut query.reply).await;
            let (id, epoch) = (query.handle.id(), query.epoch);
            let Ok(received) = received else {
                session.overdue.insert(id, query);
                continue;
            };
            let Ok(mut reply) = received else {
                results.push(error_result(id, KafkaError::NotLeaderOrFollower, None));
                continue;
            };
            if query.is_superseded {
                session.waiter.wake(id);
            }
            let mut log_end = None;
            if let FetchDecision::Read { from, before } = &mut reply.decision {
                let next = session.next_offset(id, reply.is_in_isr);
                let Some(next) = next.filter(|next| *next < *before) else {
                    session.mark_parked(id);
                    if reply.pushes && next == Some(*before) {
                        let handle = query.handle;
                        session.pushers.insert(id, Pusher { handle, epoch });
                    }
                    continue;
                };
                (*from, log_end) = (next, Some(*before));
            }
            let handle = query.handle;
            let log_dir = handle.directory_id();
            let reads = session.reads.values();
            let may_wait = reads
                .filter(|entry| entry.handle.directory_id() == log_dir)
                .count()
                < READS_MAX;
            let mut checked =
                checked_result(handle.clone(), epoch, reply, budget.next_limit(), may_wait).boxed();
            if let Some(checked) = checked.as_mut().now_or_never() {
                let result = self.finish_result(&handle, checked, &mut budget);
                results.extend(result.inspect(|it| session.record_sent(it, log_end)));
                if reply.pushes && !session.due.contains(&id) {
                    session.pushers.insert(id, Pusher { handle, epoch });
                }
                continue;
            }
            session.due.remove(&id);
            let reading = PendingRead::spawn(handle, checked, Arc::clone(&session.waiter));
            session.reads.insert(id, reading);
        }
        results
    }

    /// Adds finished disk reads within the budget, and marks their partitions as due again.
    fn collect_reads(
        &self,
        session: &mut FollowerSession,
        mut budget: ResponseBudget,
        results: &mut Vec<FetchPartitionResult>,
    ) {
        let due = &mut session.due;
        session.reads.retain(|id, reading| {
            let Some(checked) = budget.next_limit().and_then(|_| reading.try_result()) else {
                return true;
            };
            results.extend(self.finish_result(&reading.handle, checked, &mut budget));
            due.insert(*id);
            false
        });
        for result in results {
            session.record_sent(result, None);
        }
    }

    /// Charges a result to the budget, and reports any corruption that it found.
    fn finish_result(
        &self,
        handle: &PartitionHandle,
        checked: Option<CheckedResult>,
        budget: &mut ResponseBudget,
    ) -> Option<FetchPartitionResult> {
        let (result, is_damaged) = checked?;
        if is_damaged {
            self.report_suspect(handle);
        }
        budget.consume(result.records.len());
        Some(result)
    }

    /// Sends the fetch to the partition's owner. Returns an error result if there is no owner, or
    /// `None` if no query is needed.
    async fn query_owner(
        &self,
        session: &mut FollowerSession,
        follower: (BrokerId, BrokerEpoch),
        id: TopicIdPartition,
    ) -> Option<Result<OwnerQuery, FetchPartitionResult>> {
        if let Some(query) = session.overdue.remove(&id) {
            return Some(Ok(query));
        }
        let requested = session.positions.get(&id)?;
        let not_leader = || Some(Err(error_result(id, KafkaError::NotLeaderOrFollower, None)));
        let Some(handle) = self.table.get(id) else {
            return not_leader();
        };
        let (replica, broker_epoch) = follower;
        let fetch = follower_fetch(replica, broker_epoch, requested);
        // The owner takes an empty log for the start of a copy, which a repeat would move past a purge.
        let is_copy_under_way = fetch.last_fetched_epoch.is_none()
            && (session.sent_end(id).is_some() || session.reads.contains_key(&id));
        if is_copy_under_way
            || (session.window.is_none()
                && handle.parked_fetches().park_again(&fetch, &session.waiter))
        {
            session.mark_parked(id);
            return None;
        }
        #[cfg(test)]
        {
            session.query_count += 1;
        }
        let (sender, reply) = oneshot::channel();
        let event = Event::FollowerFetch(Box::new(FollowerRequest {
            fetch,
            waiter: Arc::clone(&session.waiter),
            sends_ahead: session.may_send_ahead(id),
            reply: Some(sender),
        }));
        if !handle.send(event).await {
            return not_leader();
        }
        Some(Ok(OwnerQuery {
            handle,
            epoch: fetch.leader_epoch,
            reply,
            deadline: Instant::now() + OWNER_REPLY_TIMEOUT,
            is_superseded: false,
        }))
    }

    /// Builds the response, adding the partitions whose only change is the high watermark or log
    /// start offset, and records the offsets sent.
    fn build_response(
        &self,
        session: &mut FollowerSession,
        replica: BrokerId,
        mut partitions: Vec<FetchPartitionResult>,
        prompts_unsynced: bool,
    ) -> ReplicaFetchResponse {
        session.apply_updates();
        session.is_interrupted = false;
        // The follower ignores offsets that come with an error or divergence.
        let agrees =
            |result: &&FetchPartitionResult| result.error.is_none() && result.diverging.is_none();
        for result in partitions.iter().filter(agrees) {
            if let Some(handle) = self.table.get(result.partition) {
                let bounds = (result.high_watermark, result.log_start);
                handle.parked_fetches().should_send(replica, bounds);
            }
        }
        let mut moved = std::mem::take(&mut session.moved);
        if prompts_unsynced {
            moved.extend(&session.unsynced);
        }
        if session.resend_all_at.is_some_and(|at| at <= Instant::now()) {
            session.resend_all_at = None;
            moved.extend(session.positions.keys());
        }
        for included in &partitions {
            moved.remove(&included.partition);
        }
        let rest = moved.iter().filter_map(|id| session.positions.get(id));
        partitions.extend(
            rest.filter_map(|requested| self.new_bounds(replica, requested, prompts_unsynced)),
        );
        ReplicaFetchResponse { partitions }
    }

    /// Returns a result without records if the follower needs new offsets or should report its sync
    /// progress.
    fn new_bounds(
        &self,
        replica: BrokerId,
        requested: &FetchPartition,
        prompts_unsynced: bool,
    ) -> Option<FetchPartitionResult> {
        let handle = self.table.get(requested.partition)?;
        let parked = handle.parked_fetches();
        // This re-arms the change notification, so read the status afterwards.
        let is_parked = parked.is_parked(replica, requested.fetch_offset);
        let status = handle.status();
        // The epochs must match, or the high watermark could lie beyond a divergence.
        if !is_parked || status.leader_epoch != Some(requested.current_leader_epoch) {
            return None;
        }
        // An empty result prompts a follower with unflushed records to report its new flushed end
        // offset.
        let may_have_synced = prompts_unsynced
            && status.acks_require_sync
            && requested.flushed_end < requested.fetch_offset;
        let bounds = (status.high_watermark, status.local_start);
        (parked.should_send(replica, bounds) || may_have_synced).then(|| FetchPartitionResult {
            partition: requested.partition,
            error: None,
            high_watermark: status.high_watermark,
            log_start: status.local_start,
            diverging: None,
            records: Bytes::new(),
        })
    }
}

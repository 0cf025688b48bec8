//! [`Owner`]: the task that owns one replica.
//!
//! The owner connects the log, the replication state machine and the types that hold waiting
//! requests. This file has its event loop. The event handlers are in the submodules.

mod append;
mod assign;
mod follow;
mod lead;
mod maintenance;
mod mirror;
mod remote;

use std::sync::Arc;

use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;
use trimaran_commit_log::{EvictableProducer, FlushToken, Log};
use trimaran_metadata::record::DeferredMarker;
use trimaran_replication::leader::Outcome;
use trimaran_replication::{Durability, LogPositions};
use trimaran_types::{
    KafkaError, MonotonicTime, Offset, Timestamp, TopicIdPartition, TopicPartition,
};

use super::broker_shared::{AlarmOnDrop, BrokerShared};
use super::delayed_appends::DelayedAppends;
use super::dir_shared::DirShared;
use super::error::append_rejected;
use super::flushes::Flushes;
use super::following::Following;
use super::handle::PartitionStart;
use super::mailbox::{AppendRequest, CloseMode, Event, Inbox};
use super::pending::{PendingAppends, PendingDeletions};
use super::remote::RemoteLink;
use super::role::{Replication, Role};
use super::status::{LocalReplicaStatus, PartitionRole, StatusPublisher};
use super::topic_settings::TopicSettings;
use crate::producer_budget::{EvictionQuotas, ProducerShare};
use crate::scheduling::run_queued_tasks;
use remote::RemoteView;

/// The maximum number of events taken from the mailbox at once. Adjacent appends among them are
/// combined into one write.
const EVENTS_MAX: usize = 256;

const DIR_FAILED: &str = "the log directory has failed";

/// The close mode and the sender for the result.
type CloseRequest = (CloseMode, oneshot::Sender<Result<(), String>>);

/// The owner of one replica.
#[derive(Debug)]
pub(super) struct Owner {
    pub(super) inbox: Inbox,
    log: Log,
    replication: Replication,
    /// Shared by the topic's replicas.
    settings: Arc<TopicSettings>,
    status: StatusPublisher,
    appends: PendingAppends,
    delayed: DelayedAppends,
    flushes: Flushes,
    following: Following,
    deletions: PendingDeletions,
    remote: RemoteView,
    producers: ProducerShare,
    /// Declared last, so that the status channel is closed before the alarm is raised.
    context: OwnerContext,
    /// The markers that a leader must write before any other append, if the log still needs them.
    deferred_markers: Vec<DeferredMarker>,
    /// Whether another replica keeps committed records that the leader lacks.
    lacks_committed_records: bool,
}

/// The replica's identity and the state that it shares with others. It never changes.
#[derive(Debug)]
struct OwnerContext {
    id: TopicIdPartition,
    topic: TopicPartition,
    /// The name `topic-n`, for messages.
    name: Arc<str>,
    dir: Arc<DirShared>,
    broker: Arc<BrokerShared>,
    _exit_alarm: AlarmOnDrop,
}

impl OwnerContext {
    fn now(&self) -> MonotonicTime {
        self.broker.clock.now()
    }

    /// Returns the time for what the replica stores, including the activity of producers.
    fn wall_time(&self) -> Timestamp {
        self.broker.cluster_clock.now()
    }

    /// Returns the time by which records expire.
    fn expiry_time(&self) -> Timestamp {
        self.broker.cluster_clock.expiry_time()
    }
}

impl Owner {
    /// Creates an owner that waits for its first assignment.
    pub(super) fn new(
        start: PartitionStart,
        name: Arc<str>,
        inbox: Inbox,
        status: StatusPublisher,
        remote: Arc<RemoteLink>,
    ) -> Box<Self> {
        let initial = status.current();
        let producer_budget = Arc::clone(&start.broker.producer_budget);
        Box::new(Self {
            inbox,
            producers: ProducerShare::new(producer_budget, start.log.producer_count()),
            log: start.log,
            replication: Replication::new(initial.high_watermark),
            settings: Arc::new(start.settings),
            status,
            appends: PendingAppends::default(),
            delayed: DelayedAppends::default(),
            flushes: Flushes::default(),
            following: Following::new(start.dir.log_starts.clone(), initial.log_start),
            deletions: PendingDeletions::default(),
            remote: RemoteView::new(remote),
            deferred_markers: Vec::new(),
            lacks_committed_records: false,
            context: OwnerContext {
                id: start.id,
                topic: start.topic,
                name,
                dir: start.dir,
                _exit_alarm: AlarmOnDrop(Arc::clone(&start.broker.alarms)),
                broker: start.broker,
            },
        })
    }

    /// Runs until the owner is idle, the replica is closed or every handle is dropped. The owner is
    /// boxed, because the task's future would otherwise hold it twice.
    pub(super) async fn run(mut self: Box<Self>) {
        let mut events = Vec::new();
        let closing = loop {
            let clock = &self.context.broker.clock;
            let deadline = self.next_deadline().map(|at| clock.instant(at));
            let delayed = self.delayed.next_deadline(self.replication.role(), clock);
            let deadline = deadline
                .into_iter()
                .chain(delayed)
                .min()
                .map(|at| at.max(Instant::now()));
            if deadline.is_none() && !self.waits_for_disk_work() {
                let Some(owner) = Inbox::park(self) else {
                    return;
                };
                self = owner;
            }
            tokio::select! {
                biased;
                done = self.flushes.completion() => self.flush_done(done),
                written = self.following.durable_start_mut().wait_for_write() => {
                    self.on_log_start_written(written);
                }
                () = self.inbox.next(&mut events, EVENTS_MAX) => {
                    if events.is_empty() {
                        break None;
                    }
                    collect_ready_events(&self.inbox, &mut events).await;
                }
                () = sleep_until(deadline) => {}
            }
            events.extend(self.flushes.take_due_checkpoint().map(Event::Checkpoint));
            let Some((owner, closing)) = self.process_events(&mut events).await else {
                return;
            };
            self = owner;
            if closing.is_some() {
                break closing;
            }
            // Checked on every iteration, so that a busy mailbox cannot delay a deadline.
            if let Some(delay) = deadline.and_then(|at| Instant::now().checked_duration_since(at)) {
                self.prepare_verdicts(delay);
                self.tick();
            }
            self.release_delayed();
            self.sample_pace();
            self.flushes.dispatch(&self.context.dir.flusher).await;
        };
        self.flushes.dispatch(&self.context.dir.flusher).await;
        reject_remaining(&self.context.name, self.inbox.close());
        self.end_role(KafkaError::NotLeaderOrFollower);
        self.release_delayed();
        self.publish_as(PartitionRole::Stopped);
        // Wait for the flushes: the directory may be renamed next, and the flusher uses the old path.
        while self.flushes.is_in_flight() {
            if let Ok(token) = self.flushes.completion().await {
                self.log.flushed(&token);
            }
        }
        if let Some((closing, reply)) = closing {
            let _ = reply.send(Box::pin(close(self.log, closing)).await);
        }
    }

    /// Processes `events`, on a blocking thread if any of them may wait for the disk. Returns
    /// `None` if the owner was lost with that thread.
    async fn process_events(
        mut self: Box<Self>,
        events: &mut Vec<Event>,
    ) -> Option<(Box<Self>, Option<CloseRequest>)> {
        let permit = match self.slow_write_permits(events) {
            Some(permits) => permits.acquire_owned().await.ok(),
            None => None,
        };
        if permit.is_none() && !events.iter().any(|event| self.blocks_on_disk(event)) {
            let closing = self.handle_events(events);
            return Some((self, closing));
        }
        let mut events = std::mem::take(events);
        let task = trimaran_runtime::spawn_blocking(move || {
            let _permit = permit;
            let closing = self.handle_events(&mut events);
            (self, closing)
        });
        task.await.ok()
    }

    /// Returns the permits for blocking threads, if `events` write to a disk whose writes are slow.
    fn slow_write_permits(&self, events: &[Event]) -> Option<Arc<Semaphore>> {
        let disks = &self.context.broker.disks;
        let permits = disks.slow_write_permits(self.context.dir.directory_id)?;
        let writes = |event| matches!(event, &Event::Append(_) | &Event::Fetched(_));
        events.iter().any(writes).then_some(permits)
    }

    /// Returns whether the event makes the log sync inline or read data that is unlikely to be
    /// cached.
    fn blocks_on_disk(&self, event: &Event) -> bool {
        match event {
            Event::Checkpoint(_) | Event::ReplaceSegments(_) => true,
            // These read cold segments and rename files.
            Event::Retain(_) | Event::DeleteSegments(_) | Event::StartProducers(..) => true,
            Event::Assign(assignment) => {
                let needs_cut = |cut| self.needs_cut(cut, assignment.settings.mirror);
                (assignment.settings.log.compacted && !self.settings.log.compacted)
                    || assignment.cut.is_some_and(needs_cut)
                    || self.restart_offset(assignment.remote).is_some()
            }
            // The response makes the follower truncate its log or persist its purged end offset.
            Event::Fetched(fetched) => {
                let result = &fetched.result;
                result.diverging.is_some()
                    || result.error == Some(KafkaError::OffsetOutOfRange)
                    || (self.settings.log.compacted && self.inherited_purged_end(result).is_some())
            }
            _ => false,
        }
    }

    /// Handles events in order, and combines adjacent appends into one write.
    fn handle_events(&mut self, events: &mut Vec<Event>) -> Option<CloseRequest> {
        let mut appends: Vec<AppendRequest> = Vec::new();
        let mut closing = None;
        for event in events.drain(..) {
            if let Event::Append(request) = event {
                appends.push(*request);
                continue;
            }
            self.append(std::mem::take(&mut appends));
            match event {
                Event::Append(_) => {}
                Event::FollowerFetch(request) => self.follower_fetch(*request),
                Event::Fetched(fetched) => self.fetched(*fetched),
                // Wait for the sync, or the leader would park a fetch with a stale flushed end
                // offset.
                Event::GetFetchPosition(reply) => self.reply_when_synced(reply, false, true),
                // The new leader epoch that fences a lost log's position can overtake `DirFailed`.
                Event::Assign(_) if self.context.dir.has_failed() => self.fail(DIR_FAILED),
                Event::Assign(assignment) => self.assign(*assignment),
                Event::IsrResponded(response) => self.on_isr_response(*response),
                Event::Checkpoint(done) => {
                    self.checkpoint(done);
                    self.flush_if_due();
                }
                Event::EndOfEpoch(epoch, reply) => self.reply_end_of_epoch(epoch, reply),
                Event::DeleteRecords(request) => self.delete_records(*request),
                Event::Remote(request) => self.on_remote_event(*request),
                Event::StartProducers(start, reply) => self.send_start_producers(start, reply),
                Event::Retain(reply) => self.retain(reply),
                Event::DeleteSegments(request) => self.delete_segments(request.0, request.1),
                Event::ProducerEnds(reply) => {
                    let _ = reply.send(self.log.producer_positions());
                }
                Event::PurgeLimit(reply) => self.send_purge_limit(reply),
                Event::AllProducers(reply) => {
                    self.log.expire_producers(self.context.wall_time());
                    let _ = reply.send(self.log.all_producers());
                }
                Event::ChargeProducer(producer, account) => {
                    self.log.charge_producer(producer, account)
                }
                Event::EvictableProducers(reply) => self.send_evictable_producers(reply),
                Event::EvictProducers(request) => self.evict_producers(&request.0, request.1),
                Event::MaximalIsr(reply) => self.report_maximal_isr(reply),
                Event::ReplaceSegments(request) => self.replace_segments(&request.0, request.1),
                Event::SpaceAvailable => {
                    self.clear_out_of_space();
                    self.publish();
                }
                Event::DirFailed => self.fail(DIR_FAILED),
                Event::Close(mode, reply) => closing = Some((mode, reply)),
            }
        }
        self.append(appends);
        closing
    }

    const fn waits_for_disk_work(&self) -> bool {
        self.flushes.is_in_flight() || self.following.durable_start().is_being_written()
    }

    fn next_deadline(&self) -> Option<MonotonicTime> {
        let role_deadline = self.replication.next_deadline(&self.context.broker.clock);
        role_deadline
            .into_iter()
            .chain(self.flushes.next_deadline(self.settings.log.flush_ms))
            .chain(self.deletions.next_deadline())
            .min()
    }

    fn tick(&mut self) {
        let actions = self.replication.tick(self.context.now());
        self.execute_actions(actions);
        self.complete_deletions();
        self.flush_if_due();
    }

    /// Starts a flush if the topic's settings require one.
    fn flush_if_due(&mut self) {
        let (flusher, clock) = (&self.context.dir.flusher, &self.context.broker.clock);
        self.flushes
            .flush_if_due(&mut self.log, self.settings.log.flush_ms, flusher, clock);
    }

    fn flush_done(&mut self, done: Result<FlushToken, String>) {
        match done {
            Ok(token) => {
                match self.replication.role() {
                    Role::Follower(_) => self.log.flushed_as_follower(&token),
                    _ => self.log.flushed(&token),
                }
                self.after_flush();
            }
            Err(cause) => self.fail(&cause),
        }
    }

    fn after_flush(&mut self) {
        self.appends.on_synced(self.log.flushed_end());
        let actions = self
            .replication
            .on_flush(self.context.now(), self.log.flushed_end());
        self.execute_actions(actions);
        self.publish();
        self.send_ready_replies();
        self.flush_if_due();
        self.flushes
            .sync_segment_if_due(&self.log, &self.context.dir.flusher);
    }

    /// Returns the log's offsets for the state machines.
    fn positions(&self) -> LogPositions {
        LogPositions {
            log_start: self.log.log_start(),
            flushed_end: self.log.flushed_end().max(self.log.log_start()),
            log_end: self.log.log_end(),
        }
    }

    /// Publishes the current status. Watchers are woken only if it changed.
    fn publish(&mut self) {
        self.count_producers();
        self.log
            .on_high_watermark(self.replication.high_watermark());
        self.publish_as(self.replication.role().kind());
    }

    fn send_evictable_producers(&mut self, reply: oneshot::Sender<Vec<EvictableProducer>>) {
        self.log.expire_producers(self.context.wall_time());
        self.count_producers();
        let _ = reply.send(self.log.evictable_producers());
    }

    fn evict_producers(&mut self, quotas: &EvictionQuotas, reply: oneshot::Sender<()>) {
        self.log.evict_producers(quotas);
        self.count_producers();
        let _ = reply.send(());
    }

    /// Reports the log's producers and evictions to the broker's budget.
    fn count_producers(&mut self) {
        self.producers.resize(self.log.producer_count());
        if let Some(evictions) = self.log.take_producer_evictions() {
            let budget = &self.context.broker.producer_budget;
            budget.record_evictions(&self.context.topic, evictions, self.context.wall_time());
        }
    }

    fn publish_as(&self, role: PartitionRole) {
        let epoch_start = match self.replication.role() {
            Role::Leader(leader) => Some(leader.epoch_start()),
            _ => None,
        };
        let log_start = self.visible_start();
        let latest = LocalReplicaStatus {
            role,
            leader_epoch: self.replication.role().leader_epoch(),
            log_start: log_start.unwrap_or(Offset::ZERO),
            local_start: self.log.log_start(),
            is_start_unknown: log_start.is_none(),
            is_tiered: self.is_tiered(),
            is_restoring: self.is_restoring(),
            high_watermark: self.replication.high_watermark(),
            lag: self.replication.role().lag(),
            is_fetch_rejected: self.following.is_rejected(),
            kept_from: self.following.kept_from(),
            lost_from: self.log.lost_from(),
            first_unstable: self.log.first_unstable_offset(),
            flushed_end: self.log.flushed_end(),
            log_end: self.log.log_end(),
            epoch_start,
            batch_bytes_max: self.settings.batch_bytes_max(),
            acks_require_sync: self.settings.durability() == Durability::Synced,
            needs_keys: self.settings.log.compacted,
            lacks_space: self.status.lacks_space(),
            mirror: self.settings.mirror,
        };
        self.status.publish(latest, &self.context.broker.alarms);
    }
}

/// Yields once and collects the events that ready tasks send, so that more appends share one write
/// and sync.
async fn collect_ready_events(inbox: &Inbox, events: &mut Vec<Event>) {
    if events.iter().any(|event| matches!(event, Event::Append(_))) {
        run_queued_tasks().await;
        inbox.take(events, EVENTS_MAX);
    }
}

/// Rejects the appends left in a closed mailbox as unwritten, so that callers can retry elsewhere.
fn reject_remaining(name: &str, remaining: Vec<Event>) {
    for event in remaining {
        if let Event::Append(request) = event {
            let error = KafkaError::NotLeaderOrFollower;
            let rejection = append_rejected(name, error, Outcome::NothingWritten);
            let _ = request.reply.send(Err(rejection));
        }
    }
}

async fn sleep_until(deadline: Option<tokio::time::Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Closes or discards the log on a blocking thread, because syncing may block.
async fn close(log: Log, closing: CloseMode) -> Result<(), String> {
    let close_task = trimaran_runtime::spawn_blocking(move || match closing {
        CloseMode::Clean => log.close().map(drop).map_err(|error| error.to_string()),
        CloseMode::Discard => {
            log.discard();
            Ok(())
        }
    });
    close_task
        .await
        .unwrap_or_else(|error| Err(error.to_string()))
}

//! [`Owner`]: the task that owns one replica.
//!
//! This file has its state and event loop. The event handlers are in the sibling modules.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use trimaran_commit_log::Log;
use trimaran_replication::leader::{Outcome, Suspended, WaiterId};
use trimaran_replication::{Durability, LogPositions};
use trimaran_types::replica::AppendResponse;
use trimaran_types::{KafkaError, MonotonicTime, Offset, PartitionEpoch, TopicIdPartition};

use super::alarms::AlarmOnDrop;
use super::catch_up_window::CatchUpWindow;
use super::delayed_appends::DelayedAppends;
use super::delete_records::PendingDeletion;
use super::durable_start::DurableStart;
use super::error::{PartitionError, append_rejected};
use super::event::{AppendRequest, CloseMode, Event, NextFetch};
use super::first_sequences::FirstSequences;
use super::flush::Flushing;
use super::mailbox::Inbox;
use super::parked_fetches::ParkedFetches;
use super::reported_stall::ReportedStall;
use super::role::Role;
use super::status::{PartitionRole, PartitionStatus};
use super::{BrokerShared, DirShared, TopicSettings};
use crate::byte_budget::ByteShare;

/// The maximum number of events taken from the mailbox at once. Adjacent appends among them are
/// combined into one write.
const EVENTS_MAX: usize = 256;

/// An append that is in the log and waits for its acknowledgement.
#[derive(Debug)]
pub(super) struct PendingAck {
    pub(super) reply: oneshot::Sender<Result<AppendResponse, PartitionError>>,
    pub(super) response: AppendResponse,
    pub(super) permits: [ByteShare; 2],
}

/// A reply to the fetcher that waits for a sync.
#[derive(Debug)]
pub(super) struct SyncedReply {
    /// The offset that must be flushed first, if any.
    pub(super) end: Option<Offset>,
    /// Whether the reply also waits for a pending write of the log start offset.
    pub(super) waits_for_start: bool,
    pub(super) reply: oneshot::Sender<NextFetch>,
    pub(super) pause: bool,
}

/// The close mode and the sender for the result.
pub(super) type CloseRequest = (CloseMode, oneshot::Sender<Result<(), String>>);

/// The owner of one replica.
#[derive(Debug)]
pub(super) struct Owner {
    pub(super) inbox: Inbox,
    pub(super) id: TopicIdPartition,
    /// The name `topic-n`, for messages.
    pub(super) name: Arc<str>,
    pub(super) log: Log,
    pub(super) role: Role,
    pub(super) partition_epoch: Option<PartitionEpoch>,
    /// Shared by the topic's replicas.
    pub(super) settings: Arc<TopicSettings>,
    /// The last known high watermark, used while the replica is neither leader nor follower.
    pub(super) high_watermark: Offset,
    pub(super) status: watch::Sender<PartitionStatus>,
    pub(super) parked_fetches: Arc<ParkedFetches>,
    pub(super) waiting: HashMap<WaiterId, PendingAck>,
    /// Appends that are throttled by a lagging ISR member.
    pub(super) throttled: DelayedAppends,
    /// `acks=all` appends that wait for a new partition's replicas.
    pub(super) delayed_for_replicas: DelayedAppends,
    /// Appends that wait for a flush.
    pub(super) delayed_for_disk: DelayedAppends,
    /// Whether the partition is new and some of its replicas may not have been created yet.
    pub(super) awaits_replicas: bool,
    pub(super) next_waiter: u64,
    pub(super) flushing: Option<Flushing>,
    /// Whether a flush is queued that the flusher has not been signalled to start.
    pub(super) has_queued_flush: bool,
    pub(super) durable_start: DurableStart,
    /// The caller of a checkpoint that runs after the current flush.
    pub(super) checkpoint_due: Option<oneshot::Sender<()>>,
    /// When the oldest record that no flush covers was written.
    pub(super) unflushed_since: Option<MonotonicTime>,
    /// Replies to the fetcher that wait for a sync.
    pub(super) synced_replies: Vec<SyncedReply>,
    pub(super) catch_up_window: CatchUpWindow,
    /// Whether the last append, as leader or follower, failed because the disk was full.
    pub(super) lacks_space: bool,
    /// Deletions of records that wait for the in-sync replicas.
    pub(super) deletions: Vec<PendingDeletion>,
    pub(super) reported_stall: ReportedStall,
    /// When a client write was last recorded in `RecentWrites`.
    pub(super) write_recorded_at: Option<MonotonicTime>,
    pub(super) first_sequences: FirstSequences,
    /// Shared by all replicas of the log's directory.
    pub(super) dir: Arc<DirShared>,
    /// Shared by all replicas of the broker.
    pub(super) broker: Arc<BrokerShared>,
    /// Declared last, so that the status channel is closed before the alarm is raised.
    pub(super) _end: AlarmOnDrop,
}

impl Owner {
    /// Runs until the owner is idle, the replica is closed or every handle is dropped. The owner is
    /// boxed, because the task's future would otherwise hold it twice.
    pub(super) async fn run(mut self: Box<Self>) {
        let mut events = Vec::new();
        let closing = loop {
            let deadline = self.next_deadline().map(|at| self.broker.clock.instant(at));
            let deadline = deadline.into_iter().chain(self.delayed_deadline()).min();
            if deadline.is_none() && !self.waits_for_disk_work() {
                let Some(owner) = Inbox::park(self) else {
                    return;
                };
                self = owner;
            }
            tokio::select! {
                biased;
                done = Flushing::done(&mut self.flushing) => self.flush_done(done),
                written = self.durable_start.wait_for_write() => self.on_log_start_written(written),
                () = self.inbox.next(&mut events, EVENTS_MAX) => {
                    if events.is_empty() {
                        break None;
                    }
                    collect_ready_events(&self.inbox, &mut events).await;
                }
                () = sleep_until(deadline) => {}
            }
            if self.flushing.is_none() {
                events.extend(self.checkpoint_due.take().map(Event::Checkpoint));
            }
            let Some((owner, closing)) = self.process_events(&mut events).await else {
                return;
            };
            self = owner;
            if closing.is_some() {
                break closing;
            }
            // Checked on every iteration, so that a busy mailbox cannot delay a deadline.
            if deadline.is_some_and(|at| at <= Instant::now()) {
                self.tick();
            }
            self.release_delayed();
            self.start_queued_flushes().await;
        };
        self.start_queued_flushes().await;
        reject_remaining(&self.name, self.inbox.close());
        self.end_role(KafkaError::NotLeaderOrFollower);
        self.release_delayed();
        self.publish_as(PartitionRole::Stopped);
        // Wait for the flush: the directory may be renamed next, and the flusher uses the old path.
        if self.flushing.is_some()
            && let Ok(token) = Flushing::done(&mut self.flushing).await
        {
            self.log.flushed(&token);
        }
        if let Some((closing, reply)) = closing {
            let _ = reply.send(Box::pin(close(self.log, closing)).await);
        }
    }

    /// Handles events in order, and combines adjacent appends into one write.
    pub(super) fn handle_events(&mut self, events: &mut Vec<Event>) -> Option<CloseRequest> {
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
                Event::Assign(assignment) => self.assign(*assignment),
                Event::IsrResponded(response) => self.on_isr_response(*response),
                Event::Checkpoint(done) => {
                    self.checkpoint(done);
                    self.flush_if_due();
                }
                Event::EndOfEpoch(epoch, reply) => self.reply_end_of_epoch(epoch, reply),
                Event::DeleteRecords(request) => self.delete_records(*request),
                Event::Retain(reply) => self.retain(reply),
                Event::DeleteSegments(request) => self.delete_segments(request.0, request.1),
                Event::ProducerEnds(reply) => self.reply_producer_ends(reply),
                Event::PurgeLimit(reply) => self.send_purge_limit(reply),
                Event::AllProducers(reply) => {
                    let _ = reply.send(self.log.all_producers());
                }
                Event::MaximalIsr(reply) => self.report_maximal_isr(reply),
                Event::ReplaceSegments(request) => self.replace_segments(&request.0, request.1),
                Event::SpaceAvailable => {
                    self.clear_out_of_space();
                    self.publish();
                }
                Event::DirFailed => self.fail("the log directory has failed"),
                Event::Close(mode, reply) => closing = Some((mode, reply)),
            }
        }
        self.append(appends);
        closing
    }

    const fn waits_for_disk_work(&self) -> bool {
        self.flushing.is_some() || self.durable_start.is_being_written()
    }

    pub(super) fn now(&self) -> MonotonicTime {
        self.broker.clock.now()
    }

    fn next_deadline(&self) -> Option<MonotonicTime> {
        let role_deadline = match &self.role {
            Role::Leader(leader) => leader.next_deadline(self.now()),
            Role::Idle(Some(suspended)) => suspended.next_deadline(),
            _ => None,
        };
        role_deadline
            .into_iter()
            .chain(self.flush_deadline())
            .chain(self.deletion_deadline())
            .min()
    }

    fn tick(&mut self) {
        let now = self.now();
        let mut actions = Vec::new();
        match &mut self.role {
            Role::Leader(leader) => leader.tick(now, &mut actions),
            Role::Idle(Some(suspended)) => suspended.tick(now, &mut actions),
            Role::Idle(None) | Role::Follower(_) | Role::Failed => {}
        }
        self.execute_actions(actions);
        self.complete_deletions();
        self.flush_if_due();
    }

    /// Returns the log's offsets for the state machines.
    pub(super) fn positions(&self) -> LogPositions {
        LogPositions {
            log_start: self.log.log_start(),
            flushed_end: self.log.flushed_end().max(self.log.log_start()),
            log_end: self.log.log_end(),
        }
    }

    /// Returns the high watermark of the current role.
    pub(super) fn known_high_watermark(&self) -> Offset {
        match &self.role {
            Role::Leader(leader) => leader.high_watermark(),
            Role::Follower(follower) => follower.high_watermark(),
            Role::Idle(_) | Role::Failed => self.high_watermark,
        }
    }

    /// Publishes the current status. Watchers are woken only if it changed.
    pub(super) fn publish(&mut self) {
        self.log.on_high_watermark(self.known_high_watermark());
        self.publish_as(self.role.kind());
    }

    fn publish_as(&self, role: PartitionRole) {
        let epoch_start = match &self.role {
            Role::Leader(leader) => Some(leader.epoch_start()),
            _ => None,
        };
        let latest = PartitionStatus {
            role,
            leader_epoch: self.role.leader_epoch(),
            log_start: self.log.log_start(),
            high_watermark: self.known_high_watermark(),
            lag: self.role.lag(),
            first_unstable: self.log.first_unstable_offset(),
            flushed_end: self.log.flushed_end(),
            log_end: self.log.log_end(),
            epoch_start,
            batch_bytes_max: self.settings.batch_bytes_max(),
            acks_require_sync: self.settings.durability() == Durability::Synced,
            needs_keys: self.settings.log.compacted,
            lacks_space: self.lacks_space,
        };
        let bounds = |status: &PartitionStatus| (status.high_watermark, status.log_start);
        let mut bounds_changed = false;
        self.status.send_if_modified(|published| {
            let differs = *published != latest;
            bounds_changed = bounds(published) != bounds(&latest);
            *published = latest;
            differs
        });
        if bounds_changed {
            self.parked_fetches.mark_bounds_changed();
        }
        if role == PartitionRole::Failed {
            self.broker.alarms.failed.raise();
        }
        if self.lacks_space {
            self.broker.alarms.out_of_space.raise();
        }
    }

    /// Ends the current role and rejects every pending append with `error`.
    pub(super) fn end_role(&mut self, error: KafkaError) {
        if let Some(suspended) = self.suspend_role() {
            self.execute_actions(suspended.reject_all(error));
        }
        // A safeguard: the state machine should already have rejected all of these.
        for (_, waiting) in self.waiting.drain() {
            let rejection = append_rejected(&self.name, error, Outcome::Unknown);
            let _ = waiting.reply.send(Err(rejection));
        }
    }

    /// Ends the current role but returns its pending appends, which survive if this replica is
    /// re-elected before it follows another leader.
    pub(super) fn suspend_role(&mut self) -> Option<Suspended> {
        self.high_watermark = self.known_high_watermark();
        for SyncedReply { reply, .. } in self.synced_replies.drain(..) {
            let _ = reply.send(NextFetch::STOP);
        }
        // Clients must retry to learn whether the next leader has applied the deletion.
        self.reject_deletions(KafkaError::NotLeaderOrFollower);
        self.parked_fetches.clear();
        match std::mem::replace(&mut self.role, Role::IDLE) {
            Role::Leader(leader) => {
                self.broker.isr_changes.withdraw(self.id);
                Some(leader.suspend())
            }
            Role::Idle(suspended) => suspended,
            Role::Follower(_) | Role::Failed => None,
        }
    }

    /// Takes the replica out of service for the rest of this process.
    pub(super) fn fail(&mut self, cause: &str) {
        if matches!(self.role, Role::Failed) {
            return;
        }
        tracing::error!(partition = %self.name, cause, "a replica is out of service");
        self.end_role(KafkaError::KafkaStorageError);
        self.role = Role::Failed;
        self.lacks_space = false;
        self.checkpoint_due = None;
        self.publish();
    }
}

/// Yields once and collects the events that ready tasks send, so that more appends share one write
/// and sync.
async fn collect_ready_events(inbox: &Inbox, events: &mut Vec<Event>) {
    if events.iter().any(|event| matches!(event, Event::Append(_))) {
        tokio::task::yield_now().await;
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
    let close_task = tokio::task::spawn_blocking(move || match closing {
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

//! [`Owner`]: the task that owns one replica.
//!
//! Fields and the `match` over events live here; what each event does stands in a file of its own.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use trimaran_commit_log::Log;
use trimaran_replication::leader::{Outcome, Suspended, WaiterId};
use trimaran_replication::{Durability, LogPositions};
use trimaran_types::replica::AppendResponse;
use trimaran_types::{KafkaError, MonotonicTime, Offset, PartitionEpoch, TopicIdPartition};

use super::alarms::AlarmAtEnd;
use super::copy_window::CopyWindow;
use super::delete_records::Deletion;
use super::durable_start::DurableStart;
use super::error::{PartitionError, append_refused};
use super::event::{AppendRequest, Closing, Event, FollowerNext};
use super::first_sequences::FirstSequences;
use super::flush::Flushing;
use super::held::Held;
use super::mailbox::Inbox;
use super::parked_fetches::ParkedFetches;
use super::reported_stall::ReportedStall;
use super::role::Role;
use super::status::{PartitionRole, PartitionStatus};
use super::{BrokerParts, DirParts, TopicSettings};
use crate::byte_budget::ByteShare;

/// Most events that are taken from the mailbox at once; their appends become one write.
const EVENTS_MAX: usize = 256;

/// An append that is in the log and waits for its acknowledgement.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) reply: oneshot::Sender<Result<AppendResponse, PartitionError>>,
    pub(super) response: AppendResponse,
    pub(super) permits: [ByteShare; 2],
}

/// A fetcher that waits to hear how to go on.
#[derive(Debug)]
pub(super) struct SyncedReply {
    /// Everything below it is to be synced first; absent where nothing is.
    pub(super) end: Option<Offset>,
    /// So is the log start to be on the disk, while that is being written.
    pub(super) waits_for_start: bool,
    pub(super) reply: oneshot::Sender<FollowerNext>,
    pub(super) pause: bool,
}

/// How the replica is to end, and who hears of it.
pub(super) type EndAsked = (Closing, oneshot::Sender<Result<(), String>>);

/// The owner of one replica.
#[derive(Debug)]
pub(super) struct Owner {
    pub(super) inbox: Inbox,
    pub(super) id: TopicIdPartition,
    /// `topic-n`, for people.
    pub(super) name: Arc<str>,
    pub(super) log: Log,
    pub(super) role: Role,
    pub(super) partition_epoch: Option<PartitionEpoch>,
    /// Shared by the topic's replicas.
    pub(super) settings: Arc<TopicSettings>,
    /// As known while no core keeps it.
    pub(super) high_watermark: Offset,
    pub(super) status: watch::Sender<PartitionStatus>,
    pub(super) parked_fetches: Arc<ParkedFetches>,
    pub(super) waiting: HashMap<WaiterId, Waiting>,
    /// Appends of which nothing is written yet.
    pub(super) held: Held,
    /// The same of appends with `acks=all` to a partition that is in the making.
    pub(super) held_for_replicas: Held,
    /// The same while the disk has to catch up.
    pub(super) held_for_disk: Held,
    /// The partition is new, and not every replica is known to be there yet.
    pub(super) awaits_replicas: bool,
    pub(super) next_waiter: u64,
    pub(super) flushing: Option<Flushing>,
    /// The flusher was not told to begin with it yet.
    pub(super) flush_gathers: bool,
    pub(super) durable_start: DurableStart,
    /// The next flush is to be a checkpoint; who waits for it.
    pub(super) checkpoint_due: Option<oneshot::Sender<()>>,
    /// When the oldest record that no flush covers was written.
    pub(super) unflushed_since: Option<MonotonicTime>,
    /// Fetchers that wait until what they got is on the disk.
    pub(super) synced_replies: Vec<SyncedReply>,
    pub(super) copy_window: CopyWindow,
    /// The last append found no free space on the disk, in whatever role.
    pub(super) lacks_space: bool,
    /// Deletions of records that wait for the in-sync replicas.
    pub(super) deletions: Vec<Deletion>,
    pub(super) reported_stall: ReportedStall,
    /// When it was last said that clients write here.
    pub(super) write_noted: Option<MonotonicTime>,
    pub(super) first_sequences: FirstSequences,
    /// Shared by all replicas of the log's directory.
    pub(super) dir: Arc<DirParts>,
    /// Shared by all replicas of the broker.
    pub(super) broker: Arc<BrokerParts>,
    /// Last, so that the status is seen to have ended by then.
    pub(super) _end: AlarmAtEnd,
}

impl Owner {
    /// Runs until there is nothing to do, the replica is closed or every handle is gone. The owner is boxed, because the
    /// task's future would otherwise hold it twice.
    pub(super) async fn run(mut self: Box<Self>) {
        let mut events = Vec::new();
        let closing = loop {
            let deadline = self.next_deadline().map(|at| self.broker.clock.instant(at));
            let deadline = deadline.into_iter().chain(self.held_deadline()).min();
            if deadline.is_none() && !self.waits_for_disk_work() {
                let Some(owner) = Inbox::rest(self) else {
                    return;
                };
                self = owner;
            }
            tokio::select! {
                biased;
                done = Flushing::done(&mut self.flushing) => self.flush_done(done),
                written = self.durable_start.written() => self.start_written(written),
                () = self.inbox.next(&mut events, EVENTS_MAX) => {
                    if events.is_empty() {
                        break None;
                    }
                    gather(&self.inbox, &mut events).await;
                }
                () = sleep_until(deadline) => {}
            }
            if self.flushing.is_none() {
                events.extend(self.checkpoint_due.take().map(Event::Checkpoint));
            }
            let Some((owner, closing)) = self.act(&mut events).await else {
                return;
            };
            self = owner;
            if closing.is_some() {
                break closing;
            }
            // Here, so that a mailbox that is never empty holds up no deadline.
            if deadline.is_some_and(|at| at <= Instant::now()) {
                self.tick();
            }
            self.release_held();
            self.begin_gathered().await;
        };
        self.begin_gathered().await;
        refuse_the_rest(&self.name, self.inbox.close());
        self.end_role(KafkaError::NotLeaderOrFollower);
        self.release_held();
        self.publish_as(PartitionRole::Stopped);
        // The directory may be renamed next, and the flusher still knows it by this name.
        if self.flushing.is_some()
            && let Ok(token) = Flushing::done(&mut self.flushing).await
        {
            self.log.flushed(&token);
        }
        if let Some((closing, reply)) = closing {
            let _ = reply.send(Box::pin(close(self.log, closing)).await);
        }
    }

    /// Acts on events in order; neighbouring appends go into one write.
    pub(super) fn take(&mut self, events: &mut Vec<Event>) -> Option<EndAsked> {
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
                // A position that is not synced yet would be parked at the leader as it is.
                Event::Where(reply) => self.reply_when_synced(reply, false, true),
                Event::Assign(assignment) => self.assign(*assignment),
                Event::IsrAnswered(answered) => self.isr_answered(*answered),
                Event::Checkpoint(done) => {
                    self.checkpoint(done);
                    self.flush_if_due();
                }
                Event::EndOfEpoch(epoch, reply) => self.tell_end_of_epoch(epoch, reply),
                Event::DeleteRecords(request) => self.delete_records(*request),
                Event::Retain(reply) => self.retain(reply),
                Event::DeleteSegments(asked) => self.delete_segments(asked.0, asked.1),
                Event::ProducerEnds(reply) => self.tell_producer_ends(reply),
                Event::PurgeLimit(reply) => self.send_purge_limit(reply),
                Event::AllProducers(reply) => {
                    let _ = reply.send(self.log.all_producers());
                }
                Event::MaximalIsr(reply) => self.report_maximal_isr(reply),
                Event::ReplaceSegments(asked) => self.replace_segments(&asked.0, asked.1),
                Event::SpaceFound => {
                    self.found_space();
                    self.publish();
                }
                Event::DirFailed => self.fail("the log directory has failed"),
                Event::Close(how, reply) => closing = Some((how, reply)),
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
        let core = match &self.role {
            Role::Leader(leader) => leader.next_deadline(self.now()),
            Role::Idle(Some(suspended)) => suspended.next_deadline(),
            _ => None,
        };
        core.into_iter()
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
        self.carry_out(actions);
        self.answer_deletions();
        self.flush_if_due();
    }

    /// The log's bounds, as the cores want them.
    pub(super) fn positions(&self) -> LogPositions {
        LogPositions {
            log_start: self.log.log_start(),
            flushed_end: self.log.flushed_end().max(self.log.log_start()),
            log_end: self.log.log_end(),
        }
    }

    /// The high watermark as the role knows it.
    pub(super) fn known_high_watermark(&self) -> Offset {
        match &self.role {
            Role::Leader(leader) => leader.high_watermark(),
            Role::Follower(follower) => follower.high_watermark(),
            Role::Idle(_) | Role::Failed => self.high_watermark,
        }
    }

    /// Shows the replica as it is now; whoever waits for a change is woken only by one.
    pub(super) fn publish(&mut self) {
        self.log.high_watermark_passed(self.known_high_watermark());
        self.publish_as(self.role.kind());
    }

    fn publish_as(&self, role: PartitionRole) {
        let epoch_start = match &self.role {
            Role::Leader(leader) => Some(leader.epoch_start()),
            _ => None,
        };
        let now = PartitionStatus {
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
            counts_synced: self.settings.durability() == Durability::Synced,
            needs_keys: self.settings.log.compacted,
            lacks_space: self.lacks_space,
        };
        let bounds = |status: &PartitionStatus| (status.high_watermark, status.log_start);
        let mut have_moved = false;
        self.status.send_if_modified(|shown| {
            let differs = *shown != now;
            have_moved = bounds(shown) != bounds(&now);
            *shown = now;
            differs
        });
        if have_moved {
            self.parked_fetches.bounds_have_moved();
        }
        if role == PartitionRole::Failed {
            self.broker.alarms.failed.raise();
        }
        if self.lacks_space {
            self.broker.alarms.lacks_space.raise();
        }
    }

    /// Ends what the role has promised: every append that waits is refused with `error`.
    pub(super) fn end_role(&mut self, error: KafkaError) {
        if let Some(suspended) = self.suspend_role() {
            self.carry_out(suspended.end_with(error));
        }
        // None is left unless the core has lost it; nobody may wait for ever.
        for (_, waiting) in self.waiting.drain() {
            let refusal = append_refused(&self.name, error, Outcome::Unknown);
            let _ = waiting.reply.send(Err(refusal));
        }
    }

    /// Lays the role down with its followers and fetchers; the appends that wait may go on waiting,
    /// when this replica leads again before another one does.
    pub(super) fn suspend_role(&mut self) -> Option<Suspended> {
        self.high_watermark = self.known_high_watermark();
        for SyncedReply { reply, .. } in self.synced_replies.drain(..) {
            let _ = reply.send(FollowerNext::NOTHING);
        }
        // Whether the next leader follows is found out by asking again.
        self.refuse_deletions(KafkaError::NotLeaderOrFollower);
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

/// Takes in what the tasks that are ready now have to say, so that it goes into the same write and
/// the same sync. Nobody is waited for: with nothing else to do, this returns at once.
async fn gather(inbox: &Inbox, events: &mut Vec<Event>) {
    if events.iter().any(|event| matches!(event, Event::Append(_))) {
        tokio::task::yield_now().await;
        inbox.take(events, EVENTS_MAX);
    }
}

/// What came too late was surely not written, and its callers may go elsewhere.
fn refuse_the_rest(name: &str, left: Vec<Event>) {
    for event in left {
        if let Event::Append(request) = event {
            let error = KafkaError::NotLeaderOrFollower;
            let refusal = append_refused(name, error, Outcome::NothingWritten);
            let _ = request.reply.send(Err(refusal));
        }
    }
}

async fn sleep_until(deadline: Option<tokio::time::Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Ends the log; syncing may block, so it happens off the runtime.
async fn close(log: Log, closing: Closing) -> Result<(), String> {
    let ended = tokio::task::spawn_blocking(move || match closing {
        Closing::Clean => log.close().map(drop).map_err(|error| error.to_string()),
        Closing::Discard => {
            log.discard();
            Ok(())
        }
    });
    ended.await.unwrap_or_else(|error| Err(error.to_string()))
}

//! [`Event`] and [`Mailbox`]: the event queue of a replica's owner, which also stores the owner while it is idle.
//!
//! A broker has thousands of idle replicas. Their owners have no task until the next event spawns
//! one, and a Tokio channel would reserve space for 32 events each.
//!
//! The queue is unbounded: byte budgets limit appends, and other senders wait for a reply.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use trimaran_commit_log::{
    CleanedSegment, DeletedSegments, EvictableProducer, ProducerAccount, ProducerPosition,
    ReplaceError, ReplacedFiles, RetentionOutcome, SnapshotProducer,
};
use trimaran_records::RecordBatch;
use trimaran_replication::follower::FetchPosition;
use trimaran_replication::leader::{FetchDecision, FollowerFetch, IsrResponse};
use trimaran_types::replica::{AppendResponse, FetchPartitionResult};
use trimaran_types::{LeaderEpoch, Offset, PartitionEpoch, ProducerId};

use super::append_request::AppendOrigin;
use super::error::PartitionError;
use super::owner::Owner;
use super::parked_fetches::FetchWaiter;
use super::remote::RemoteRequest;
use super::role::Assignment;
use crate::byte_budget::ByteShare;
use crate::producer_budget::EvictionQuotas;

/// An epoch and its end offset, or `None` if the leader's log has no such epoch.
pub type EpochEnd = Option<(LeaderEpoch, Offset)>;

/// A message to a replica's owner task. Large variants are boxed, because events are moved between
/// queues.
#[derive(Debug)]
pub(crate) enum Event {
    /// A client appends batches.
    Append(Box<AppendRequest>),
    /// A fetch request from a follower.
    FollowerFetch(Box<FollowerRequest>),
    /// The leader's response to this follower's fetch.
    Fetched(Box<Fetched>),
    /// The fetcher requests the initial fetch position.
    GetFetchPosition(oneshot::Sender<NextFetch>),
    /// The metadata has changed.
    Assign(Box<Assignment>),
    /// The controllers' response to an ISR proposal.
    IsrResponded(Box<IsrResponded>),
    /// A client requests the end offset of a leader epoch.
    EndOfEpoch(
        LeaderEpoch,
        oneshot::Sender<Result<EpochEnd, PartitionError>>,
    ),
    /// Writes a recovery point. The owner replies if there was nothing to write, and otherwise drops the
    /// sender when it is done.
    Checkpoint(oneshot::Sender<()>),
    /// A client deletes the records before an offset.
    DeleteRecords(Box<DeleteRecordsRequest>),
    /// The upload task reports on the bucket.
    Remote(Box<RemoteRequest>),
    /// A follower that restarts its log at this local start offset needs the producers there.
    StartProducers(Offset, oneshot::Sender<Bytes>),
    /// Applies retention and replies with what may be deleted.
    Retain(oneshot::Sender<Option<RetentionOutcome>>),
    /// Deletes the segments below this persisted log start offset.
    DeleteSegments(Box<(Offset, oneshot::Sender<Option<DeletedSegments>>)>),
    /// The cleaner requests each producer's last position.
    ProducerEnds(oneshot::Sender<Vec<ProducerPosition>>),
    /// The cleaner requests the offset from which tombstones and markers must stay.
    PurgeLimit(oneshot::Sender<Option<Offset>>),
    /// Requests the state of all producers.
    AllProducers(oneshot::Sender<Vec<SnapshotProducer>>),
    /// Names the principal of a Kafka producer.
    ChargeProducer(ProducerId, ProducerAccount),
    /// The producer budget requests the producers that it may evict.
    EvictableProducers(oneshot::Sender<Vec<EvictableProducer>>),
    /// The producer budget evicts producers.
    EvictProducers(Box<(EvictionQuotas, oneshot::Sender<()>)>),
    /// The leadership check needs the followers in the maximal ISR.
    MaximalIsr(oneshot::Sender<Vec<trimaran_types::BrokerId>>),
    /// The cleaner submits a compacted segment to replace the original ones.
    ReplaceSegments(
        Box<(
            CleanedSegment,
            oneshot::Sender<Result<ReplacedFiles, ReplaceError>>,
        )>,
    ),
    /// The log directory has free space again.
    SpaceAvailable,
    /// The log directory has failed.
    DirFailed,
    /// Closes the replica.
    Close(CloseMode, oneshot::Sender<Result<(), String>>),
}

/// How a replica is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CloseMode {
    /// The log is flushed before it is closed.
    Clean,
    /// The log is about to be deleted, so it is not flushed.
    Discard,
}

/// A client's batches, to be appended together.
#[derive(Debug)]
pub(crate) struct AppendRequest {
    pub(super) origin: AppendOrigin,
    pub(super) batches: Vec<RecordBatch>,
    pub(super) acks: trimaran_types::replica::RequiredAcks,
    pub(super) queued_at: Instant,
    pub(super) deadline: Instant,
    pub(super) reply: oneshot::Sender<Result<AppendResponse, PartitionError>>,
    /// The memory reservations, held until the append completes.
    pub(super) permits: [ByteShare; 2],
}

impl AppendRequest {
    /// Returns the total size of the batches, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let bytes: usize = self.batches.iter().map(|batch| batch.bytes().len()).sum();
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }
}

/// A client's request to delete the oldest records.
#[derive(Debug)]
pub(crate) struct DeleteRecordsRequest {
    /// The first record to keep.
    pub(crate) before: Offset,
    /// Whether a mirror follows its source's log start offset.
    pub(super) is_from_mirror: bool,
    pub(super) deadline: Instant,
    pub(crate) reply: oneshot::Sender<Result<Offset, PartitionError>>,
}

/// A follower's fetch of this partition.
#[derive(Debug)]
pub(crate) struct FollowerRequest {
    pub(crate) fetch: FollowerFetch,
    pub(crate) waiter: Arc<FetchWaiter>,
    /// Whether the stream may send an ISR member further records before it acknowledges these.
    pub(crate) sends_ahead: bool,
    /// `None` if the stream only acknowledges pushed records. It is woken if it must query the owner again.
    pub(crate) reply: Option<oneshot::Sender<FetchReply>>,
}

/// The owner's reply to a follower's fetch. The caller reads the records itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FetchReply {
    pub(crate) decision: FetchDecision,
    pub(crate) is_in_isr: bool,
    /// Whether the owner pushes its further appends to the stream.
    pub(crate) pushes: bool,
    pub(crate) high_watermark: Offset,
    pub(crate) log_start: Offset,
    /// The log's purge count when the owner checked the follower's position.
    pub(crate) purge_count: u64,
}

/// The leader's response, with the position that was fetched.
#[derive(Debug)]
pub(crate) struct Fetched {
    pub(crate) position: FetchPosition,
    pub(crate) result: FetchPartitionResult,
    pub(crate) reply: oneshot::Sender<NextFetch>,
}

/// Instructs the fetcher how to continue with a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NextFetch {
    /// The next position to fetch, or `None` to stop for this leader epoch.
    pub position: Option<FetchPosition>,
    /// Whether to back off before the next fetch.
    pub pause: bool,
}

impl NextFetch {
    /// Stops fetching.
    pub(super) const STOP: Self = Self {
        position: None,
        pause: false,
    };
}

/// The response to an ISR proposal, with the epochs that identify the proposal.
#[derive(Debug)]
pub(crate) struct IsrResponded {
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) base_epoch: PartitionEpoch,
    pub(crate) response: IsrResponse,
}

/// Shared by the owner and its handles.
#[derive(Debug)]
pub(super) struct Mailbox {
    state: Mutex<MailboxState>,
    /// Notified when the queue becomes non-empty.
    notify: Notify,
    runtime: Handle,
}

#[derive(Debug, Default)]
struct MailboxState {
    events: VecDeque<Event>,
    idle_owner: Option<Box<Owner>>,
    is_closed: bool,
}

impl Mailbox {
    /// Creates an empty mailbox for an owner on the current runtime.
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::default(),
            notify: Notify::new(),
            runtime: Handle::current(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, MailboxState> {
        self.state.lock()
    }

    /// Queues an event. Returns `false` if the mailbox is closed.
    pub(super) fn send(&self, event: Event) -> bool {
        let mut state = self.lock();
        if state.is_closed {
            return false;
        }
        state.events.push_back(event);
        let (idle_owner, is_first) = (state.idle_owner.take(), state.events.len() == 1);
        drop(state);
        if let Some(owner) = idle_owner {
            self.runtime.spawn(owner.run());
        } else if is_first {
            self.notify.notify_one();
        }
        true
    }

    /// Closes the mailbox. An idle owner is dropped, and a running one drains the queue and exits.
    pub(super) fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        let idle_owner = state.idle_owner.take();
        drop(state);
        self.notify.notify_one();
        drop(idle_owner);
    }
}

/// The receiving end of a mailbox. Dropping it, also in a panic, drops all queued events so that
/// their senders stop waiting.
#[derive(Debug)]
pub(super) struct Inbox(pub(super) Arc<Mailbox>);

impl Inbox {
    /// Moves queued events into `events`, up to `count_max` in total. Returns whether the mailbox
    /// is open.
    pub(super) fn take(&self, events: &mut Vec<Event>, count_max: usize) -> bool {
        let mut state = self.0.lock();
        let more = count_max.saturating_sub(events.len());
        let more = more.min(state.events.len());
        events.extend(state.events.drain(..more));
        !state.is_closed
    }

    /// Waits for an event or for the mailbox to close, then moves queued events into `events`.
    /// Cancel safe.
    pub(super) async fn next(&self, events: &mut Vec<Event>, count_max: usize) {
        while self.take(events, count_max) && events.is_empty() {
            self.0.notify.notified().await;
        }
    }

    /// Closes the mailbox and returns the remaining events.
    pub(super) fn close(&self) -> Vec<Event> {
        let mut left = Vec::new();
        self.0.close();
        self.take(&mut left, usize::MAX);
        left
    }

    /// Stores the owner until the next event. Returns it instead if an event is queued or the
    /// mailbox is closed.
    pub(super) fn park(owner: Box<Owner>) -> Option<Box<Owner>> {
        let mailbox = Arc::clone(&owner.inbox.0);
        let mut state = mailbox.lock();
        if state.is_closed || !state.events.is_empty() {
            return Some(owner);
        }
        state.events = VecDeque::new();
        state.idle_owner = Some(owner);
        None
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        self.close();
    }
}

//! [`Positions`]: the per-partition state of a fetch loop. It builds fetch requests, delivers the results to the partitions' owners, and collects their next positions.
//!
//! Requests are incremental: of thousands of partitions, only the few that changed are visited.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{MaybeDone, maybe_done};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};
use trimaran_replication::follower::FetchPosition;
use trimaran_types::limits::REPLICA_FETCH_BYTES_MAX;
use trimaran_types::replica::{FetchPartition, IncrementalFetchRequest, ReplicaFetchResponse};
use trimaran_types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, TopicIdPartition};

use super::throttle::Throttle;
use crate::partition::{Event, Fetched, NextFetch, PartitionHandle};
use crate::scheduling::run_queued_tasks;

/// A sync that takes longer than this delays only its own partition.
const SLOW_SYNC_MS: u64 = 5;
const SLOW_SYNC: Duration = Duration::from_millis(SLOW_SYNC_MS);

/// The fetch state of one partition.
#[derive(Debug)]
struct PartitionFetchState {
    handle: PartitionHandle,
    epoch: LeaderEpoch,
    /// The next position to fetch, or `None` if fetching has stopped for this leader epoch.
    position: Option<FetchPosition>,
    paused_until: Option<Instant>,
    backoff: Backoff,
    /// Whether the owner has yet to reply with the next position.
    awaits_owner: bool,
}

impl PartitionFetchState {
    /// Returns the position to fetch, unless the partition is paused or awaits its owner.
    fn fetchable(&self, now: Instant) -> Option<FetchPosition> {
        let is_paused = self.paused_until.is_some_and(|until| until > now);
        self.position.filter(|_| !self.awaits_owner && !is_paused)
    }
}

/// An owner's outstanding reply, which it sends once the fetched records are written and synced.
#[derive(Debug)]
struct PendingReply {
    id: TopicIdPartition,
    epoch: LeaderEpoch,
    /// Keeps a reply that arrives during a fetch until it is collected.
    receiver: MaybeDone<oneshot::Receiver<NextFetch>>,
    bytes: usize,
    high_watermark: Offset,
    /// When the other partitions stop waiting for this reply.
    deadline: Instant,
}

impl PendingReply {
    /// Takes the reply after `receiver` has completed. Returns `None` if the owner has stopped.
    fn take_reply(&mut self) -> Option<NextFetch> {
        Pin::new(&mut self.receiver).take_output()?.ok()
    }
}

/// The partitions of one loop.
#[derive(Debug, Default)]
pub(super) struct Positions {
    followed: Arc<FollowedPartitions>,
    by_id: BTreeMap<TopicIdPartition, PartitionFetchState>,
    /// The positions that the leader has cached in this connection's fetch session.
    session: BTreeMap<TopicIdPartition, FetchPosition>,
    /// The partitions whose position may differ from `session`.
    dirty: BTreeSet<TopicIdPartition>,
    pauses: BTreeSet<(Instant, TopicIdPartition)>,
    pending: Vec<PendingReply>,
    /// The first partition of the previous request. It rotates so that no partition starves when
    /// responses are full.
    first_partition: Option<TopicIdPartition>,
}

impl Positions {
    /// Creates an empty state for the partitions that `followed` will supply.
    pub(super) fn new(followed: Arc<FollowedPartitions>) -> Self {
        Self {
            followed,
            ..Self::default()
        }
    }

    /// Returns whether no partition is followed.
    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Adds and removes partitions, and queries the owners of new ones for their positions.
    pub(super) async fn apply_changes(&mut self, changes: Changes, throttle: &Throttle) {
        let mut has_new = false;
        for (id, change) in changes {
            self.by_id.remove(&id);
            self.dirty.insert(id);
            let Some((handle, epoch)) = change else {
                continue;
            };
            let (reply, receiver) = oneshot::channel();
            if !handle.send(Event::GetFetchPosition(reply)).await {
                continue;
            }
            has_new = true;
            self.pending.push(PendingReply {
                id,
                epoch,
                receiver: maybe_done(receiver),
                bytes: 0,
                high_watermark: Offset::ZERO,
                deadline: Instant::now() + SLOW_SYNC,
            });
            let state = PartitionFetchState {
                handle,
                epoch,
                position: None,
                paused_until: None,
                backoff: Backoff::default(),
                awaits_owner: true,
            };
            self.by_id.insert(id, state);
        }
        if has_new {
            tokio::task::yield_now().await;
            self.collect_replies(throttle).await;
        }
    }

    /// Resets the fetch session for a new connection, so that the next request lists every
    /// partition.
    pub(super) fn reset_session(&mut self) {
        self.session.clear();
        self.dirty.extend(self.by_id.keys());
    }

    /// Returns when the earliest pause ends, or `None` if no partition is paused.
    pub(super) fn next_resume_at(&self) -> Option<Instant> {
        self.pauses.first().map(|(until, _)| *until)
    }

    /// Builds the next incremental request, or returns `None` if there is nothing to fetch or to
    /// remove from the session.
    pub(super) fn build_request(
        &mut self,
        now: Instant,
        replica_id: BrokerId,
        broker_epoch: BrokerEpoch,
        wait_ms: u64,
        serves_consumers: bool,
    ) -> Option<IncrementalFetchRequest> {
        while self.next_resume_at().is_some_and(|until| until <= now) {
            let expired = self.pauses.pop_first();
            self.dirty.extend(expired.map(|(_, id)| id));
        }
        let (mut changed, mut removed) = (Vec::new(), Vec::new());
        for id in std::mem::take(&mut self.dirty) {
            let fetchable = self.by_id.get(&id).and_then(|entry| entry.fetchable(now));
            match fetchable {
                Some(position) => {
                    if self.session.insert(id, position) != Some(position) {
                        changed.push(to_fetch_partition(id, position));
                    }
                }
                None => removed.extend(self.session.remove(&id).map(|_| id)),
            }
        }
        if self.session.is_empty() && removed.is_empty() {
            return None;
        }
        let after = self.first_partition.map_or(Unbounded, Excluded);
        let next = self.session.range((after, Unbounded)).next();
        let next = next.or_else(|| self.session.first_key_value());
        self.first_partition = next.map(|(id, _)| *id);
        Some(IncrementalFetchRequest {
            replica_id,
            broker_epoch,
            wait_ms: self.wait_ms(now, wait_ms),
            bytes_max: REPLICA_FETCH_BYTES_MAX,
            first_partition: self.first_partition,
            changed,
            removed,
            serves_consumers,
        })
    }

    /// Returns how long the leader may delay its response.
    fn wait_ms(&self, now: Instant, wait_ms: u64) -> u64 {
        if self.session.is_empty() {
            return 0;
        }
        // A pause that ends soon must not wait for the long poll.
        let pause_ms = self.next_resume_at().map(|until| {
            let pause = until.saturating_duration_since(now).as_millis();
            u64::try_from(pause).unwrap_or(u64::MAX).max(1)
        });
        // The end of a pending sync interrupts the long poll. Keep the poll short regardless,
        // because a leader that runs an earlier release may miss the interrupt.
        let sync_ms = (!self.pending.is_empty()).then_some(SLOW_SYNC_MS);
        let waits = [Some(wait_ms), pause_ms, sync_ms];
        waits.into_iter().flatten().min().unwrap_or(wait_ms)
    }

    /// Passes each partition's result to its owner, and waits until all have written and synced it
    /// or their deadline passes.
    pub(super) async fn deliver(&mut self, response: ReplicaFetchResponse, throttle: &Throttle) {
        for result in response.partitions {
            let id = result.partition;
            let Some(entry) = self.by_id.get_mut(&id) else {
                continue;
            };
            let Some(position) = entry.position else {
                continue;
            };
            self.dirty.insert(id);
            let (reply, receiver) = oneshot::channel();
            let pending = PendingReply {
                id,
                epoch: entry.epoch,
                receiver: maybe_done(receiver),
                bytes: result.records.len(),
                high_watermark: result.high_watermark,
                deadline: Instant::now() + SLOW_SYNC,
            };
            let fetched = Box::new(Fetched {
                position,
                result,
                reply,
            });
            if entry.handle.send(Event::Fetched(fetched)).await {
                entry.awaits_owner = true;
                self.pending.push(pending);
            } else {
                entry.position = None;
            }
        }
        run_queued_tasks().await;
        self.collect_replies(throttle).await;
    }

    /// Waits for each owner's reply until its deadline, and beyond that only while there is nothing
    /// else to do. One disk may hang while other partitions of this loop are on a healthy one.
    pub(super) async fn collect_replies(&mut self, throttle: &Throttle) {
        while !self.pending.is_empty() {
            for mut pending in std::mem::take(&mut self.pending) {
                match timeout_at(pending.deadline, &mut pending.receiver).await {
                    Ok(()) => {
                        let next = pending.take_reply();
                        self.on_owner_reply(&pending, next, throttle);
                    }
                    Err(_) => self.pending.push(pending),
                }
            }
            let now = Instant::now();
            let is_fetchable = |entry: &PartitionFetchState| entry.fetchable(now).is_some();
            if !self.followed.has_no_changes() || self.by_id.values().any(is_fetchable) {
                return;
            }
            for pending in &mut self.pending {
                pending.deadline = now + SLOW_SYNC;
            }
        }
    }

    /// Waits for a reply that missed its deadline, and leaves it for [`Self::collect_replies`].
    /// Never completes if no reply is outstanding. Cancel safe.
    pub(super) async fn wait_for_late_reply(&mut self) {
        std::future::poll_fn(|context| {
            for pending in &mut self.pending {
                if pending.receiver.poll_unpin(context).is_ready() {
                    return Poll::Ready(());
                }
            }
            Poll::Pending
        })
        .await;
    }

    fn on_owner_reply(
        &mut self,
        pending: &PendingReply,
        next: Option<NextFetch>,
        throttle: &Throttle,
    ) {
        let entry = self.by_id.get_mut(&pending.id);
        // Ignore a reply for an old epoch. The metadata update creates a new entry.
        let Some(entry) = entry.filter(|entry| entry.epoch == pending.epoch) else {
            return;
        };
        entry.awaits_owner = false;
        self.dirty.insert(pending.id);
        let Some(NextFetch { position, pause }) = next else {
            entry.position = None;
            return;
        };
        entry.position = position.filter(|position| position.leader_epoch == pending.epoch);
        if pause {
            entry.paused_until = Some(Instant::now() + entry.backoff.next_delay());
        } else {
            // Do not throttle a replica at the high watermark: it may be in the ISR or about to
            // join.
            let lags = entry
                .position
                .is_some_and(|next_position| next_position.fetch_offset < pending.high_watermark);
            let pause = lags.then(|| throttle.pause_after(pending.id, pending.bytes));
            entry.paused_until = pause.flatten();
            entry.backoff.reset();
        }
        if let (Some(until), Some(_)) = (entry.paused_until, entry.position) {
            self.pauses.insert((until, pending.id));
        }
    }
}

fn to_fetch_partition(partition: TopicIdPartition, position: FetchPosition) -> FetchPartition {
    FetchPartition {
        partition,
        current_leader_epoch: position.leader_epoch,
        fetch_offset: position.fetch_offset,
        flushed_end: position.flushed_end,
        last_fetched_epoch: position.last_fetched_epoch,
        log_start: position.log_start,
    }
}

/// Changes that the loop has not seen yet: `Some` to follow a partition in that epoch, `None` to
/// stop.
pub(super) type Changes = BTreeMap<TopicIdPartition, Option<(PartitionHandle, LeaderEpoch)>>;

/// Pending changes to the partitions followed on one leader. `Assignments` produces them and the
/// fetch loop consumes them.
#[derive(Debug, Default)]
pub(super) struct FollowedPartitions {
    changes: Mutex<Changes>,
    additions: Notify,
    has_responded: AtomicBool,
}

impl FollowedPartitions {
    pub(super) fn insert(&self, handle: PartitionHandle, epoch: LeaderEpoch) {
        self.changes
            .lock()
            .insert(handle.id(), Some((handle, epoch)));
        self.additions.notify_one();
    }

    /// Removes the partition from the next request. The current long poll is not interrupted.
    pub(super) fn remove(&self, partition: TopicIdPartition) {
        self.changes.lock().insert(partition, None);
    }

    /// Returns and clears the pending changes.
    pub(super) fn take_changes(&self) -> Changes {
        let _ = self.additions.notified().now_or_never();
        std::mem::take(&mut self.changes.lock())
    }

    /// Records that the leader has responded to a fetch.
    pub(super) fn leader_responded(&self) {
        self.has_responded.store(true, Ordering::Relaxed);
    }

    /// Whether the leader has responded to a fetch since the last call.
    pub(super) fn take_has_responded(&self) -> bool {
        self.has_responded.swap(false, Ordering::Relaxed)
    }

    /// Returns whether no changes are pending.
    pub(super) fn has_no_changes(&self) -> bool {
        self.changes.lock().is_empty()
    }

    /// Waits until a partition is added. An addition made before the call wakes it once.
    pub(super) async fn wait_for_addition(&self) {
        self.additions.notified().await;
    }
}

/// The first delay is short because a follower may learn of a new leader before the leader does,
/// and clients wait in the meantime.
const INITIAL_DELAY: Duration = Duration::from_millis(2);
const DELAY_MAX: Duration = Duration::from_secs(1);

/// A delay that starts at 2 ms and doubles with each failure, up to 1 s.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Records a failure and returns the delay before the next attempt.
    pub(super) fn next_delay(&mut self) -> Duration {
        let doublings = self.failures.min(10);
        self.failures = self.failures.saturating_add(1);
        (INITIAL_DELAY * (1 << doublings)).min(DELAY_MAX)
    }

    /// Resets the delay after a success.
    pub(super) const fn reset(&mut self) {
        self.failures = 0;
    }

    /// Returns whether there has been exactly one consecutive failure, which is the one to log.
    pub(super) const fn is_first_failure(&self) -> bool {
        self.failures == 1
    }
}

#[cfg(test)]
mod tests {

    use trimaran_types::{PartitionIndex, TopicId};

    use super::*;

    fn expect_reply(positions: &mut Positions, partition: u32) -> oneshot::Sender<NextFetch> {
        let (sender, receiver) = oneshot::channel();
        positions.pending.push(PendingReply {
            id: TopicIdPartition {
                topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(7)),
                partition: PartitionIndex(partition),
            },
            epoch: LeaderEpoch(0),
            receiver: maybe_done(receiver),
            bytes: 0,
            high_watermark: Offset::ZERO,
            deadline: Instant::now(),
        });
        sender
    }

    #[tokio::test]
    async fn late_reply_ends_the_wait_and_remains_to_be_collected() {
        let mut positions = Positions::default();
        assert_eq!(positions.wait_for_late_reply().now_or_never(), None);
        let _hung = expect_reply(&mut positions, 0);
        let slow = expect_reply(&mut positions, 1);
        assert_eq!(positions.wait_for_late_reply().now_or_never(), None);
        let next = NextFetch {
            position: None,
            pause: true,
        };
        slow.send(next).unwrap();
        assert_eq!(positions.wait_for_late_reply().now_or_never(), Some(()));
        assert_eq!(positions.pending[1].take_reply(), Some(next));
    }

    #[test]
    fn pauses_double_up_to_a_second() {
        let mut backoff = Backoff::default();
        let pauses: Vec<u128> = (0..11).map(|_| backoff.next_delay().as_millis()).collect();
        assert_eq!(pauses, [2, 4, 8, 16, 32, 64, 128, 256, 512, 1_000, 1_000]);
        backoff.reset();
        assert_eq!(backoff.next_delay(), INITIAL_DELAY);
        assert!(backoff.is_first_failure());
    }
}

//! [`ParkedFetches`]: each follower's waiting fetch, and the offsets last sent to it.
//!
//! The owner shares this with the fetch handlers, so that fetches of an idle partition need not
//! wake it. A fetch is *settled* if repeating it would not change the leader's state, and a repeat
//! of a settled fetch is parked without the owner.
//!
//! An append wakes a parked fetch, unless the fetch belongs to an ISR member on a pipelined stream. The owner then pushes
//! the batches into the stream's queue, and the fetch stays parked.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use trimaran_replication::leader::FollowerFetch;
use trimaran_types::{BrokerId, LeaderEpoch, Offset, TopicIdPartition};

/// How long before an unchanged high watermark is sent to a follower again.
pub(crate) const RESEND_BOUNDS_AFTER: Duration = Duration::from_secs(10);

/// The most bytes that wait in a stream's queue. A stream that is further behind reads from the logs instead.
const PUSHED_BYTES_MAX: usize = 1024 * 1024;

/// Batches that a leader has just appended.
#[derive(Debug)]
pub(crate) struct PushedAppend {
    pub(crate) partition: TopicIdPartition,
    pub(crate) leader_epoch: LeaderEpoch,
    /// The log end offsets before and after the append.
    pub(crate) offsets: Range<Offset>,
    pub(crate) batches: Bytes,
}

#[derive(Debug, Default)]
struct PushQueue {
    appends: Vec<PushedAppend>,
    bytes: usize,
}

/// Collects updates from the partitions that a follower fetches, and wakes its long poll. Updates
/// are retained until the poll takes them.
#[derive(Debug, Default)]
pub(crate) struct FetchWaiter {
    /// Whether the stream has ended.
    is_closed: AtomicBool,
    updates: Mutex<WaiterUpdates>,
    pushed: Mutex<PushQueue>,
    woken: Notify,
    /// Whether the follower serves consumers, so that a new high watermark ends its long poll.
    serves_consumers: AtomicBool,
}

/// The updates since the long poll last checked.
#[derive(Debug, Default)]
pub(crate) struct WaiterUpdates {
    /// Partitions whose next fetch must go to the owner.
    pub(crate) needs_owner: Vec<TopicIdPartition>,
    /// Partitions whose high watermark or log start offset changed. These wake the poll only if the
    /// follower serves consumers.
    pub(crate) moved: Vec<TopicIdPartition>,
    /// Whether the follower has another request waiting.
    pub(crate) is_interrupted: bool,
}

impl FetchWaiter {
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        self.swap_pushed(&mut Vec::new());
    }

    pub(crate) fn wake(&self, partition: TopicIdPartition) {
        self.updates.lock().needs_owner.push(partition);
        self.woken.notify_one();
    }

    /// Queues an append for the stream, and returns whether it fitted.
    fn try_push(&self, append: PushedAppend) -> bool {
        let mut queue = self.pushed.lock();
        let bytes = queue.bytes + append.batches.len();
        if bytes > PUSHED_BYTES_MAX || self.is_closed.load(Ordering::Relaxed) {
            return false;
        }
        queue.bytes = bytes;
        queue.appends.push(append);
        drop(queue);
        self.woken.notify_one();
        true
    }

    /// Exchanges the queued appends for an empty list.
    pub(crate) fn swap_pushed(&self, empty: &mut Vec<PushedAppend>) {
        let mut queue = self.pushed.lock();
        queue.bytes = 0;
        std::mem::swap(&mut queue.appends, empty);
    }

    pub(crate) fn set_serves_consumers(&self, serves_consumers: bool) {
        // The lock on `updates` orders this: the poll either takes an update after it, or is woken.
        self.serves_consumers
            .store(serves_consumers, Ordering::Relaxed);
    }

    /// Wakes the long poll so that it checks again.
    pub(crate) fn wake_poll(&self) {
        self.woken.notify_one();
    }

    /// Ends the long poll.
    pub(crate) fn interrupt(&self) {
        self.updates.lock().is_interrupted = true;
        self.woken.notify_one();
    }

    pub(crate) fn take(&self) -> WaiterUpdates {
        std::mem::take(&mut self.updates.lock())
    }

    pub(crate) async fn woken(&self) {
        self.woken.notified().await;
    }
}

/// A high watermark and log start offset, and when they were sent.
type SentBounds = ((Offset, Offset), Instant);

#[derive(Debug)]
struct FollowerState {
    replica: BrokerId,
    /// The offsets last sent to this follower.
    sent: Option<SentBounds>,
    /// The log start offset that this follower last reported.
    log_start: Option<Offset>,
    /// One fetch for each stream. There are several after a partition has changed streams, because the
    /// leader cannot tell which of them the follower still uses.
    parked: Vec<ParkedFetch>,
}

impl FollowerState {
    fn park(
        &mut self,
        fetch: FollowerFetch,
        settled: bool,
        waiter: Arc<FetchWaiter>,
    ) -> &mut ParkedFetch {
        self.unpark(&waiter);
        self.log_start = Some(fetch.log_start);
        self.parked.reserve_exact(1);
        self.parked.push_mut(ParkedFetch {
            fetch,
            settled,
            accepts_pushes: false,
            has_moved: false,
            waiter,
        })
    }

    /// Removes the fetch of this stream, and those of streams that have ended.
    fn unpark(&mut self, waiter: &Arc<FetchWaiter>) {
        self.parked.retain(|it| {
            !Arc::ptr_eq(&it.waiter, waiter) && !it.waiter.is_closed.load(Ordering::Relaxed)
        });
    }
}

/// A fetch that is waiting because the leader had no new records for it.
#[derive(Debug)]
struct ParkedFetch {
    fetch: FollowerFetch,
    /// Whether repeating this fetch would leave the leader's state unchanged.
    settled: bool,
    /// Whether appends go into the stream's queue while the fetch is settled.
    accepts_pushes: bool,
    /// Whether the waiter was already notified of changed offsets.
    has_moved: bool,
    waiter: Arc<FetchWaiter>,
}

impl ParkedFetch {
    /// Notifies the waiter, once, that the follower may need new offsets.
    fn mark_moved(&mut self, partition: TopicIdPartition) {
        if std::mem::replace(&mut self.has_moved, true) {
            return;
        }
        self.waiter.updates.lock().moved.push(partition);
        if self.waiter.serves_consumers.load(Ordering::Relaxed) {
            self.waiter.wake_poll();
        }
    }

    /// Marks the fetch as unsettled, so that a repeat of it goes to the owner.
    fn unsettle(&mut self, partition: TopicIdPartition) {
        if std::mem::take(&mut self.settled) {
            self.waiter.updates.lock().needs_owner.push(partition);
        }
    }
}

/// The fetch state of one partition's followers, with at most one entry per replica.
#[derive(Debug)]
pub(crate) struct ParkedFetches {
    partition: TopicIdPartition,
    followers: Mutex<Vec<FollowerState>>,
}

impl ParkedFetches {
    pub(super) const fn new(partition: TopicIdPartition) -> Self {
        Self {
            partition,
            followers: Mutex::new(Vec::new()),
        }
    }

    /// Parks a fetch until the next append. Only the owner may call this, because only it knows that
    /// nothing was appended in between.
    pub(super) fn park(&self, fetch: FollowerFetch, settled: bool, waiter: Arc<FetchWaiter>) {
        if !settled {
            waiter.updates.lock().needs_owner.push(self.partition);
        }
        let mut followers = self.followers.lock();
        state_of(&mut followers, fetch.replica).park(fetch, settled, waiter);
    }

    /// Parks the fetch of an ISR member, whose stream gets all further appends.
    pub(super) fn park_for_pushes(&self, fetch: FollowerFetch, waiter: &Arc<FetchWaiter>) {
        let mut followers = self.followers.lock();
        let parked = state_of(&mut followers, fetch.replica).park(fetch, true, Arc::clone(waiter));
        parked.accepts_pushes = true;
        // The stream could not send new offsets while this position was unchecked.
        parked.mark_moved(self.partition);
    }

    /// Removes a stream's fetch, because the stream has records to read and queries the owner afterwards.
    pub(super) fn unpark(&self, replica: BrokerId, waiter: &Arc<FetchWaiter>) {
        let mut followers = self.followers.lock();
        if let Some(follower) = followers.iter_mut().find(|it| it.replica == replica) {
            follower.unpark(waiter);
        }
    }

    /// Pushes an append to the streams that accept it, and wakes the other fetches.
    pub(super) fn push(&self, leader_epoch: LeaderEpoch, offsets: Range<Offset>, batches: &Bytes) {
        self.wake_all_but(|parked| {
            parked.settled
                && parked.accepts_pushes
                && parked.waiter.try_push(PushedAppend {
                    partition: self.partition,
                    leader_epoch,
                    offsets: offsets.clone(),
                    batches: batches.clone(),
                })
        });
    }

    /// Wakes the follower's fetches that are ahead of `recorded`, which the owner has just recorded. It
    /// came late on an abandoned stream, so the owner must see the newer position again.
    pub(super) fn wake_ahead_of(&self, recorded: &FollowerFetch) {
        let progress = |it: &FollowerFetch| (it.fetch_offset, it.flushed_end, it.log_start);
        self.wake_unless(|it| it.replica != recorded.replica || progress(it) <= progress(recorded));
    }

    /// Records the follower's log start offset, and parks its fetch without the owner if it repeats a
    /// settled one.
    pub(crate) fn park_again(&self, fetch: &FollowerFetch, waiter: &Arc<FetchWaiter>) -> bool {
        let mut followers = self.followers.lock();
        let follower = followers
            .iter_mut()
            .find(|follower| follower.replica == fetch.replica);
        let Some(follower) = follower else {
            return false;
        };
        follower.log_start = Some(fetch.log_start);
        let is_repeat = follower
            .parked
            .iter()
            .any(|it| it.settled && it.fetch == *fetch);
        if is_repeat {
            follower.park(*fetch, true, Arc::clone(waiter));
        }
        is_repeat
    }

    /// Wakes all parked fetches.
    pub(super) fn wake_all(&self) {
        self.wake_unless(|_| false);
    }

    /// Wakes the parked fetches for which `is_settled` returns `false`.
    pub(super) fn wake_unless(&self, is_settled: impl Fn(&FollowerFetch) -> bool) {
        self.wake_all_but(|parked| is_settled(&parked.fetch));
    }

    fn wake_all_but(&self, stays: impl Fn(&ParkedFetch) -> bool) {
        for follower in self.followers.lock().iter_mut() {
            for parked in follower.parked.extract_if(.., |parked| !stays(parked)) {
                parked.waiter.wake(self.partition);
            }
        }
    }

    /// Marks all parked fetches as unsettled, so that each follower's next fetch goes to the owner.
    pub(super) fn unsettle(&self) {
        for follower in self.followers.lock().iter_mut() {
            for parked in &mut follower.parked {
                parked.unsettle(self.partition);
            }
        }
    }

    /// Marks the high watermark or log start offset as changed for the next responses. Only
    /// the fetch of a follower that serves consumers is woken.
    pub(super) fn mark_bounds_changed(&self) {
        for follower in self.followers.lock().iter_mut() {
            for parked in &mut follower.parked {
                parked.mark_moved(self.partition);
            }
        }
    }

    /// Makes the next response to a follower include the offsets, even if they are unchanged.
    pub(crate) fn resend_bounds(&self, replica: BrokerId) {
        let mut followers = self.followers.lock();
        if let Some(follower) = followers.iter_mut().find(|it| it.replica == replica) {
            follower.sent = None;
            for parked in &mut follower.parked {
                parked.mark_moved(self.partition);
            }
        }
    }

    /// Returns a follower's log start offset, or `None` until it has fetched in this leader epoch.
    pub(crate) fn log_start_of(&self, replica: BrokerId) -> Option<Offset> {
        let followers = self.followers.lock();
        followers.iter().find(|it| it.replica == replica)?.log_start
    }

    /// Wakes all parked fetches and removes all followers. The owner calls this when its role ends.
    pub(super) fn clear(&self) {
        self.wake_all();
        self.followers.lock().clear();
    }

    /// Returns whether the follower has a validated fetch parked at `offset`. Clears `has_moved`,
    /// because the caller reads the current offsets next.
    pub(crate) fn is_parked(&self, replica: BrokerId, offset: Offset) -> bool {
        let mut followers = self.followers.lock();
        let follower = followers
            .iter_mut()
            .find(|follower| follower.replica == replica);
        let mut is_parked = false;
        for parked in follower.into_iter().flat_map(|it| &mut it.parked) {
            parked.has_moved = false;
            is_parked |= parked.fetch.fetch_offset == offset;
        }
        is_parked
    }

    /// Returns whether `bounds` must be sent to the follower, and records them as sent. Unchanged
    /// bounds are resent periodically, because a response may be lost.
    pub(crate) fn should_send(&self, replica: BrokerId, bounds: (Offset, Offset)) -> bool {
        let now = Instant::now();
        let mut followers = self.followers.lock();
        let follower = state_of(&mut followers, replica);
        let recently_sent = follower.sent.is_some_and(|(sent, sent_at)| {
            sent == bounds && now.duration_since(sent_at) < RESEND_BOUNDS_AFTER
        });
        if !recently_sent {
            follower.sent = Some((bounds, now));
        }
        !recently_sent
    }
}

/// Returns a follower's state. It is added without spare capacity, because a broker has thousands of these lists.
fn state_of(followers: &mut Vec<FollowerState>, replica: BrokerId) -> &mut FollowerState {
    let index = followers
        .iter()
        .position(|it| it.replica == replica)
        .unwrap_or_else(|| {
            followers.reserve_exact(1);
            followers.push(FollowerState {
                replica,
                sent: None,
                log_start: None,
                parked: Vec::new(),
            });
            followers.len() - 1
        });
    &mut followers[index]
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use trimaran_types::{BrokerEpoch, PartitionIndex, TopicId};

    const PARTITION: TopicIdPartition = TopicIdPartition {
        topic_id: TopicId::from_uuid(uuid::Uuid::nil()),
        partition: PartitionIndex(3),
    };

    fn fetch(fetch_offset: i64, flushed_end: i64) -> FollowerFetch {
        FollowerFetch {
            replica: BrokerId(2),
            broker_epoch: BrokerEpoch(2),
            leader_epoch: LeaderEpoch(0),
            fetch_offset: Offset(fetch_offset),
            flushed_end: Offset(flushed_end),
            last_fetched_epoch: None,
            log_start: Offset(0),
        }
    }

    #[test]
    fn only_a_settled_fetch_is_parked_without_the_owner() {
        let followers = ParkedFetches::new(PARTITION);
        let waiter = Arc::new(FetchWaiter::default());
        assert!(!followers.park_again(&fetch(5, 5), &waiter));
        followers.park(fetch(5, 5), false, Arc::clone(&waiter));
        assert!(!followers.park_again(&fetch(5, 5), &waiter));
        followers.park(fetch(5, 5), true, Arc::clone(&waiter));
        assert!(followers.park_again(&fetch(5, 5), &waiter));
        assert!(
            !followers.park_again(&fetch(5, 4), &waiter),
            "a different position must reach the owner"
        );
        followers.unsettle();
        assert!(!followers.park_again(&fetch(5, 5), &waiter));
        assert!(followers.is_parked(BrokerId(2), Offset(5)));
    }

    #[tokio::test]
    async fn wake_reaches_the_newest_poll_even_before_it_waits() {
        let followers = ParkedFetches::new(PARTITION);
        let (first, second) = (
            Arc::new(FetchWaiter::default()),
            Arc::new(FetchWaiter::default()),
        );
        followers.park(fetch(5, 5), true, first);
        assert!(followers.park_again(&fetch(5, 5), &second));
        followers.wake_all();
        second.woken().await;
        assert_eq!(second.take().needs_owner, [PARTITION]);
        assert!(!followers.is_parked(BrokerId(2), Offset(5)));
    }

    #[test]
    fn late_fetch_on_an_old_stream_does_not_replace_a_newer_one() {
        let followers = ParkedFetches::new(PARTITION);
        let old = Arc::new(FetchWaiter::default());
        let new = Arc::new(FetchWaiter::default());
        followers.park(fetch(5, 5), true, Arc::clone(&new));
        assert!(followers.park_again(&fetch(5, 5), &old));
        followers.wake_all();
        assert_eq!(new.take().needs_owner, [PARTITION]);

        followers.park(fetch(5, 5), true, Arc::clone(&new));
        followers.park(fetch(5, 4), true, Arc::clone(&old));
        followers.wake_ahead_of(&fetch(5, 4));
        assert_eq!(
            new.take().needs_owner,
            [PARTITION],
            "the owner must see the newer position again"
        );
        assert!(!followers.park_again(&fetch(5, 5), &new));
        old.take();
        old.close();
        followers.park(fetch(5, 5), true, Arc::clone(&new));
        followers.wake_all();
        assert_eq!(new.take().needs_owner, [PARTITION]);
        assert!(old.take().needs_owner.is_empty());
    }

    #[test]
    fn wake_unless_leaves_settled_fetches_parked() {
        let followers = ParkedFetches::new(PARTITION);
        let waiter = Arc::new(FetchWaiter::default());
        followers.park(fetch(5, 5), true, Arc::clone(&waiter));
        followers.wake_unless(|parked| parked.fetch_offset == Offset(5));
        assert!(waiter.take().needs_owner.is_empty());
        assert!(followers.is_parked(BrokerId(2), Offset(5)));
        followers.wake_unless(|parked| parked.fetch_offset == Offset(4));
        assert_eq!(waiter.take().needs_owner, [PARTITION]);
        assert!(!followers.is_parked(BrokerId(2), Offset(5)));
    }

    #[test]
    fn updates_are_recorded_once_until_checked() {
        let followers = ParkedFetches::new(PARTITION);
        let waiter = Arc::new(FetchWaiter::default());
        let updates = || {
            let WaiterUpdates {
                needs_owner, moved, ..
            } = waiter.take();
            (needs_owner.len(), moved.len())
        };
        followers.park(fetch(5, 5), false, Arc::clone(&waiter));
        assert_eq!(updates(), (1, 0));
        followers.park(fetch(5, 5), true, Arc::clone(&waiter));
        for _ in 0..2 {
            followers.mark_bounds_changed();
            followers.unsettle();
        }
        assert_eq!(updates(), (1, 1));
        followers.mark_bounds_changed();
        assert_eq!(updates(), (0, 0));
        assert!(followers.is_parked(BrokerId(2), Offset(5)));
        followers.mark_bounds_changed();
        assert_eq!(updates(), (0, 1));
    }

    #[test]
    fn new_bounds_wake_only_a_follower_that_serves_consumers() {
        for serves_consumers in [false, true] {
            let followers = ParkedFetches::new(PARTITION);
            let waiter = Arc::new(FetchWaiter::default());
            waiter.set_serves_consumers(serves_consumers);
            followers.park(fetch(5, 5), true, Arc::clone(&waiter));
            followers.mark_bounds_changed();
            assert_eq!(waiter.woken().now_or_never().is_some(), serves_consumers);
            assert_eq!(waiter.take().moved, [PARTITION]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn high_watermark_is_sent_once_and_resent_after_the_interval() {
        let followers = ParkedFetches::new(PARTITION);
        let should_send = |at| followers.should_send(BrokerId(2), (Offset(at), Offset(0)));
        assert_eq!(
            [
                should_send(1),
                should_send(1),
                should_send(2),
                should_send(2)
            ],
            [true, false, true, false]
        );
        tokio::time::advance(RESEND_BOUNDS_AFTER).await;
        assert_eq!([should_send(2), should_send(2)], [true, false]);
        followers.clear();
        assert!(should_send(2));
        let later_start = (Offset(2), Offset(1));
        assert!(
            followers.should_send(BrokerId(2), later_start),
            "a new log start offset must be sent"
        );
    }
}

//! [`Positions`]: the per-partition state of a fetch loop. It builds requests, delivers the results to the
//! partitions' owners, and collects their progress.
//!
//! A partition is *started* at its log end offset. Each result then continues where the previous one ended,
//! and the owner checks that its log does too. Anything unexpected *stops* the partition: the results in flight are
//! discarded, and it starts again once its owner has replied.
//!
//! Requests are incremental: of thousands of partitions, only the few that changed are visited.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::oneshot;
use tokio::time::Instant;
use trimaran_replication::follower::FetchPosition;
use trimaran_runtime::SelfWakes;
use trimaran_types::replica::{
    FetchPartition, FetchPartitionResult, IncrementalFetchRequest, StreamedResponse,
};
use trimaran_types::{Backoff, Offset, TopicIdPartition};

use super::FETCH_BACKOFF;
use super::lanes::{FollowedPartition, Lane, LaneKind};
use super::throttle::Throttle;
use crate::partition::{Event, Fetched, NextFetch, last_batch};

/// Interval between checks whether the throttle of a paused partition has changed. At a very low
/// rate, a single fetch causes a pause of days, which must end when an operator raises the rate.
const THROTTLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The fetch state of one partition.
struct PartitionFetchState {
    followed: FollowedPartition,
    /// Identifies the replies that still count. A truncation makes earlier ones obsolete.
    generation: u64,
    outstanding_replies: usize,
    /// The furthest position that the owner has reported in this generation.
    position: Option<FetchPosition>,
    started: Option<Started>,
    backoff: Backoff,
}

struct Started {
    /// The number of the request that started the partition.
    request: u64,
    /// The position after the results that have been delivered.
    next: FetchPosition,
    /// The high watermark and the log start offset of the last result.
    bounds: Option<(Offset, Offset)>,
}

impl PartitionFetchState {
    /// Returns the position to report, unless the partition is paused, or stopped and waiting for its owner.
    fn reportable(&self, now: Instant) -> Option<FetchPosition> {
        let is_paused = self.followed.paused_until.is_some_and(|until| until > now);
        self.position
            .filter(|_| !is_paused && (self.started.is_some() || self.outstanding_replies == 0))
    }

    /// Records a reply, and stops the partition unless its log has followed the results.
    fn record_position(&mut self, position: FetchPosition, delivered_end: Offset) {
        // Replies may complete out of order.
        let progress = |it: &FetchPosition| (it.fetch_offset, it.flushed_end, it.log_start);
        let furthest = self
            .position
            .filter(|it| progress(it) > progress(&position))
            .unwrap_or(position);
        self.position = Some(furthest);
        self.outstanding_replies -= 1;
        self.started.take_if(|started| {
            let next = &started.next;
            !(delivered_end..=next.fetch_offset).contains(&furthest.fetch_offset)
                || (furthest.fetch_offset == next.fetch_offset
                    && furthest.last_fetched_epoch != next.last_fetched_epoch)
        });
    }
}

/// Describes the event to which an owner will reply, once its records are written and synced.
struct Delivery {
    id: TopicIdPartition,
    generation: u64,
    /// The log end offset that the event should lead to.
    end: Offset,
    bytes: usize,
    high_watermark: Offset,
}

/// The partitions of one loop.
pub(super) struct Positions {
    lane: Lane,
    throttle: Arc<Throttle>,
    by_id: BTreeMap<TopicIdPartition, PartitionFetchState>,
    /// The positions that the leader has cached in this connection's fetch session.
    session: BTreeMap<TopicIdPartition, FetchPosition>,
    /// The partitions whose position may differ from `session`.
    dirty: BTreeSet<TopicIdPartition>,
    pauses: BTreeSet<(Instant, TopicIdPartition)>,
    next_throttle_check: Instant,
    replies: FuturesUnordered<BoxFuture<'static, (Delivery, Option<NextFetch>)>>,
    self_wakes: SelfWakes,
    last_generation: u64,
    is_pipelined: bool,
    /// The first partition of the previous request. It rotates so that no partition starves when
    /// responses are full.
    first_partition: Option<TopicIdPartition>,
}

impl Positions {
    pub(super) fn new(lane: Lane, throttle: Arc<Throttle>) -> Self {
        Self {
            lane,
            throttle,
            by_id: BTreeMap::new(),
            session: BTreeMap::new(),
            dirty: BTreeSet::new(),
            pauses: BTreeSet::new(),
            next_throttle_check: Instant::now(),
            replies: FuturesUnordered::new(),
            self_wakes: SelfWakes::default(),
            last_generation: 0,
            is_pipelined: false,
            first_partition: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns whether the next request may have something to report.
    pub(super) fn has_changes(&self) -> bool {
        !self.dirty.is_empty()
    }

    pub(super) fn awaits_owners(&self) -> bool {
        !self.replies.is_empty()
    }

    /// Returns the earliest time at which a pause can end, or `None` if no partition is paused.
    pub(super) fn next_resume_at(&self) -> Option<Instant> {
        let (until, _) = self.pauses.first()?;
        Some(self.next_throttle_check.min(*until))
    }

    /// Adds and removes partitions, takes the replies that have arrived, and ends the pauses that have expired.
    pub(super) async fn update(&mut self) {
        self.apply_lane_changes().await;
        while self.next_reply().now_or_never().is_some() {}
        if self.pauses.is_empty() {
            return;
        }
        let now = Instant::now();
        while self.pauses.first().is_some_and(|(until, _)| *until <= now) {
            self.dirty.extend(self.pauses.pop_first().map(|(_, id)| id));
        }
        if self.next_throttle_check <= now {
            self.next_throttle_check = now + THROTTLE_CHECK_INTERVAL;
            self.end_outdated_pauses();
        }
    }

    /// Resumes the partitions whose throttle has changed, and forgets the pauses of removed ones.
    fn end_outdated_pauses(&mut self) {
        self.pauses.retain(|(until, id)| {
            let followed = self.by_id.get_mut(id).map(|state| &mut state.followed);
            let Some(followed) = followed.filter(|it| it.paused_until == Some(*until)) else {
                return false;
            };
            let rates = followed.throttled_by;
            let is_outdated = rates.is_some() && rates != self.throttle.rates(*id);
            if is_outdated {
                followed.paused_until = None;
                self.dirty.insert(*id);
            }
            !is_outdated
        });
    }

    async fn apply_lane_changes(&mut self) {
        for (id, change) in self.lane.take_changes() {
            self.remove(id);
            if let Some(followed) = change {
                self.add(id, followed).await;
            }
        }
    }

    async fn add(&mut self, id: TopicIdPartition, followed: FollowedPartition) {
        let (reply, receiver) = oneshot::channel();
        followed.handle.send(Event::GetFetchPosition(reply)).await;
        self.last_generation += 1;
        let generation = self.last_generation;
        self.expect_reply(
            Delivery {
                id,
                generation,
                end: Offset::ZERO,
                bytes: 0,
                high_watermark: Offset::ZERO,
            },
            receiver,
        );
        self.pauses
            .extend(followed.paused_until.map(|until| (until, id)));
        let state = PartitionFetchState {
            followed,
            generation,
            outstanding_replies: 1,
            position: None,
            started: None,
            backoff: FETCH_BACKOFF,
        };
        self.by_id.insert(id, state);
    }

    fn remove(&mut self, id: TopicIdPartition) -> Option<FollowedPartition> {
        self.dirty.insert(id);
        self.by_id.remove(&id).map(|state| state.followed)
    }

    /// Moves all partitions to the lane for small appends.
    pub(super) fn evacuate(&mut self) {
        for state in std::mem::take(&mut self.by_id).into_values() {
            self.lane.hand_over(state.followed, LaneKind::Small);
        }
    }

    /// Resets the session for a new connection, on which every partition has to start.
    pub(super) fn reset_session(&mut self, is_pipelined: bool) {
        self.is_pipelined = is_pipelined;
        self.session.clear();
        for (id, state) in &mut self.by_id {
            state.started = None;
            self.dirty.insert(*id);
        }
    }

    /// Adds the changes to `request`. If there are any, the caller must send it as request `number`.
    pub(super) fn fill_request(&mut self, request: &mut IncrementalFetchRequest, number: u64) {
        let now = Instant::now();
        for id in std::mem::take(&mut self.dirty) {
            let state = self.by_id.get_mut(&id);
            let Some((position, state)) = state.and_then(|it| Some((it.reportable(now)?, it)))
            else {
                request.removed.extend(self.session.remove(&id).map(|_| id));
                continue;
            };
            let starts = state.started.is_none();
            if starts {
                state.started = Some(Started {
                    request: number,
                    next: position,
                    bounds: None,
                });
                request.removed.extend(self.is_pipelined.then_some(id));
            }
            if self.session.insert(id, position) != Some(position) || starts {
                request.changed.push(to_fetch_partition(id, position));
            }
        }
        let after = self.first_partition.map_or(Unbounded, Excluded);
        self.first_partition = self
            .session
            .range((after, Unbounded))
            .next()
            .map(|(id, _)| *id);
        request.first_partition = self.first_partition;
    }

    /// Passes each result to its partition's owner.
    pub(super) async fn deliver(&mut self, streamed: StreamedResponse) {
        // A removal does not wake the loop, and no later result may reach the partition.
        self.apply_lane_changes().await;
        for result in streamed.response.partitions {
            self.deliver_result(result, streamed.requests_applied).await;
        }
    }

    async fn deliver_result(&mut self, result: FetchPartitionResult, requests_applied: u64) {
        let id = result.partition;
        let Some(state) = self.by_id.get_mut(&id) else {
            return;
        };
        let Some(started) = state
            .started
            .as_mut()
            .filter(|it| it.request <= requests_applied)
        else {
            return;
        };
        let stops = !self.is_pipelined || result.error.is_some() || result.diverging.is_some();
        let bounds = (result.high_watermark, result.log_start);
        let has_same_bounds = started.bounds.replace(bounds) == Some(bounds);
        if !stops && has_same_bounds && result.records.is_empty() && state.outstanding_replies > 0 {
            // The leader only asks for a sync, which an outstanding reply will report.
            return;
        }
        let position = started.next;
        if let Some(last) = last_batch(&result.records).filter(|_| result.error.is_none()) {
            started.next.fetch_offset = last.next_offset();
            started.next.last_fetched_epoch = last.leader_epoch;
        }
        let end = started.next.fetch_offset;
        if stops {
            self.last_generation += 1;
            (state.generation, state.outstanding_replies) = (self.last_generation, 0);
            (state.position, state.started) = (None, None);
            self.dirty.insert(id);
        }
        state.outstanding_replies += 1;
        let delivery = Delivery {
            id,
            generation: state.generation,
            end,
            bytes: result.records.len(),
            high_watermark: result.high_watermark,
        };
        let (reply, receiver) = oneshot::channel();
        state
            .followed
            .handle
            .send(Event::Fetched(Box::new(Fetched {
                position,
                result,
                reply,
            })))
            .await;
        self.expect_reply(delivery, receiver);
    }

    fn expect_reply(&self, delivery: Delivery, receiver: oneshot::Receiver<NextFetch>) {
        self.replies
            .push(receiver.map(|reply| (delivery, reply.ok())).boxed());
    }

    /// Waits for an owner's reply, and applies it. Never completes if none is outstanding. Cancel safe.
    pub(super) async fn next_reply(&mut self) {
        let (replies, self_wakes) = (&mut self.replies, &mut self.self_wakes);
        let next =
            poll_fn(|task| self_wakes.poll(task, |context| replies.poll_next_unpin(context)));
        match next.await {
            Some((delivery, next)) => self.on_reply(&delivery, next),
            None => std::future::pending().await,
        }
    }

    fn on_reply(&mut self, delivery: &Delivery, next: Option<NextFetch>) {
        let id = delivery.id;
        let Some(state) = self
            .by_id
            .get_mut(&id)
            .filter(|it| it.generation == delivery.generation)
        else {
            return;
        };
        let (position, pause) = next.map_or((None, false), |it| (it.position, it.pause));
        let Some(position) = position.filter(|it| it.leader_epoch == state.followed.epoch) else {
            // The metadata of the next leader epoch adds the partition again.
            self.remove(id);
            return;
        };
        self.dirty.insert(id);
        state.record_position(position, delivery.end);
        let now = Instant::now();
        let paused = if pause {
            Some((now + state.backoff.next_delay(), None))
        } else {
            state.backoff.reset();
            // Do not throttle a replica at the high watermark: it may be in the ISR or about to join.
            let lags = position.fetch_offset < delivery.high_watermark;
            lags.then(|| self.throttle.pause_after(id, delivery.bytes))
                .flatten()
                .map(|(until, rates)| (until, Some(rates)))
        };
        if let Some((until, rates)) = paused {
            state.followed.throttled_by = rates;
            (state.followed.paused_until, state.started) = (Some(until), None);
            self.pauses.insert((until, id));
        }
        let kind = state.followed.traffic.classify(delivery.bytes, now);
        if kind != self.lane.kind
            && self.is_pipelined
            && self.lane.prepare_hand_over(kind)
            && let Some(followed) = self.remove(id)
        {
            self.lane.hand_over(followed, kind);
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

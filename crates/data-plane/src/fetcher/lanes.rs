//! [`Lanes`]: divides the partitions that are followed on one leader among several streams (ADR 0049).
//!
//! A partition belongs to one shard, so that two brokers can use several cores. Each shard has a lane for
//! small appends and a lane for bulk data, so that the former never queue behind the latter.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use trimaran_types::{LeaderEpoch, TopicIdPartition};

use super::throttle::ThrottleRates;
use crate::partition::PartitionHandle;
use crate::transfer_progress::TransferProgress;

/// A partition moves to the bulk lane after `BULK_RESULTS_MIN` consecutive results of at least this size.
const BULK_BYTES_MIN: usize = 64 * 1024;
const BULK_RESULTS_MIN: u8 = 3;
/// It moves back when it has had no such series for this long.
const BULK_PERIOD: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LaneKind {
    Small,
    Bulk,
}

/// The sizes of a partition's recent results.
#[derive(Debug, Default)]
pub(super) struct RecentTraffic {
    large_results: u8,
    bulk_until: Option<Instant>,
}

impl RecentTraffic {
    /// Records a result, and returns the lane that suits the partition.
    pub(super) fn classify(&mut self, bytes: usize, now: Instant) -> LaneKind {
        if bytes >= BULK_BYTES_MIN {
            self.large_results = self.large_results.saturating_add(1);
            if self.large_results >= BULK_RESULTS_MIN {
                self.bulk_until = Some(now + BULK_PERIOD);
            }
        } else if bytes > 0 {
            self.large_results = 0;
        }
        if self.bulk_until.is_some_and(|until| now < until) {
            LaneKind::Bulk
        } else {
            LaneKind::Small
        }
    }
}

/// The state of a partition that moves with it between lanes.
#[derive(Debug)]
pub(super) struct FollowedPartition {
    pub(super) handle: PartitionHandle,
    pub(super) epoch: LeaderEpoch,
    pub(super) paused_until: Option<Instant>,
    /// The rates that caused the latest pause, or `None` if it is a backoff.
    pub(super) throttled_by: Option<ThrottleRates>,
    pub(super) traffic: RecentTraffic,
}

/// Changes that a lane's loop has not seen yet: `Some` to follow a partition, `None` to stop.
type Changes = BTreeMap<TopicIdPartition, Option<FollowedPartition>>;

/// The two lanes of a shard. The arrays are indexed by [`LaneKind`].
#[derive(Debug, Default)]
struct Shard {
    state: Mutex<ShardState>,
    additions: [Notify; 2],
    progress: [TransferProgress; 2],
}

#[derive(Debug, Default)]
struct ShardState {
    changes: [Changes; 2],
    placement: BTreeMap<TopicIdPartition, LaneKind>,
    is_bulk_connected: bool,
}

impl Shard {
    fn place(&self, state: &mut ShardState, followed: FollowedPartition, kind: LaneKind) {
        let id = followed.handle.id();
        state.placement.insert(id, kind);
        state.changes[kind as usize].insert(id, Some(followed));
        self.additions[kind as usize].notify_one();
    }
}

/// The lanes to one leader.
#[derive(Debug)]
pub(super) struct Lanes {
    shards: Vec<Arc<Shard>>,
    /// When the first of the current partitions was added.
    followed_since: Instant,
}

impl Lanes {
    pub(super) fn new(shards: usize) -> Self {
        Self {
            shards: (0..shards).map(|_| Arc::default()).collect(),
            followed_since: Instant::now(),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Lane> {
        self.shards.iter().flat_map(|shard| {
            [LaneKind::Small, LaneKind::Bulk].map(|kind| Lane {
                shard: Arc::clone(shard),
                kind,
            })
        })
    }

    /// Adds a partition that no lane has. It goes to the shard with the fewest partitions.
    pub(super) fn insert(&mut self, handle: PartitionHandle, epoch: LeaderEpoch) {
        if self.is_empty() {
            self.followed_since = Instant::now();
        }
        let followed = FollowedPartition {
            handle,
            epoch,
            paused_until: None,
            throttled_by: None,
            traffic: RecentTraffic::default(),
        };
        if let Some(shard) = self
            .shards
            .iter()
            .min_by_key(|it| it.state.lock().placement.len())
        {
            shard.place(&mut shard.state.lock(), followed, LaneKind::Small);
        }
    }

    /// Removes the partition with its lane's next request.
    pub(super) fn remove(&self, id: TopicIdPartition) {
        for shard in &self.shards {
            let mut state = shard.state.lock();
            if let Some(kind) = state.placement.remove(&id) {
                state.changes[kind as usize].insert(id, None);
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.shards
            .iter()
            .all(|it| it.state.lock().placement.is_empty())
    }

    /// Returns when the leader last sent anything.
    pub(super) fn last_response(&self) -> Option<Instant> {
        self.shards
            .iter()
            .flat_map(|it| &it.progress)
            .filter_map(TransferProgress::last_advance)
            .max()
    }

    /// Returns for how long the leader has sent nothing although it is followed.
    pub(super) fn silence(&self) -> Duration {
        if self.is_empty() {
            return Duration::ZERO;
        }
        self.last_response()
            .map_or(self.followed_since, |at| at.max(self.followed_since))
            .elapsed()
    }
}

/// A fetch loop's access to its lane.
#[derive(Debug, Clone)]
pub(super) struct Lane {
    shard: Arc<Shard>,
    pub(super) kind: LaneKind,
}

impl Lane {
    pub(super) fn take_changes(&self) -> Changes {
        std::mem::take(&mut self.shard.state.lock().changes[self.kind as usize])
    }

    /// Waits until a partition is added, or is waiting to be. An earlier addition wakes it once.
    pub(super) async fn wait_for_addition(&self) {
        self.shard.additions[self.kind as usize].notified().await;
    }

    pub(super) fn progress(&self) -> &TransferProgress {
        &self.shard.progress[self.kind as usize]
    }

    pub(super) fn set_connected(&self, is_connected: bool) {
        if self.kind == LaneKind::Bulk {
            self.shard.state.lock().is_bulk_connected = is_connected;
        }
    }

    /// Returns whether the lane `to` can take a partition now. A bulk lane must connect first, because a
    /// leader that accepts no more connections still serves the existing ones.
    pub(super) fn prepare_hand_over(&self, to: LaneKind) -> bool {
        let is_ready = to == LaneKind::Small || self.shard.state.lock().is_bulk_connected;
        if !is_ready {
            self.shard.additions[to as usize].notify_one();
        }
        is_ready
    }

    /// Moves a partition to the shard's other lane, unless it has been removed or added anew meanwhile.
    pub(super) fn hand_over(&self, followed: FollowedPartition, to: LaneKind) {
        let mut state = self.shard.state.lock();
        if !state.changes[self.kind as usize].contains_key(&followed.handle.id()) {
            self.shard.place(&mut state, followed, to);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_series_of_large_results_counts_as_bulk_and_it_expires() {
        let (mut traffic, start, large) =
            (RecentTraffic::default(), Instant::now(), BULK_BYTES_MIN);
        for bytes in [large, large, 1, large, 0, large] {
            assert_eq!(traffic.classify(bytes, start), LaneKind::Small);
        }
        assert_eq!(traffic.classify(large, start), LaneKind::Bulk);
        assert_eq!(traffic.classify(1, start + BULK_PERIOD / 2), LaneKind::Bulk);
        assert_eq!(traffic.classify(1, start + BULK_PERIOD), LaneKind::Small);
    }
}

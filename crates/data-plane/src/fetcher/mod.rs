//! The follower side of replication: one fetch loop per leader broker.
//!
//! Each loop fetches all partitions that this broker follows on that leader in one long poll, and
//! passes each result to the partition's owner. It fetches again once the records are written and
//! synced, so that every request reports the replica's position. A partition whose sync is slow is
//! left out until the sync finishes, which interrupts the long poll.
//!
//! An unreachable leader is retried with exponential backoff, or immediately when its registration
//! changes. Only replicas that a reassignment adds are throttled, and only until they reach the
//! high watermark.

mod leader_loop;
mod positions;
mod probes;
mod throttle;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use trimaran_types::{BrokerId, LeaderEpoch, TopicIdPartition};

use crate::context::BrokerContext;
use crate::partition::PartitionHandle;

use leader_loop::LeaderLoop;
use positions::FollowedPartitions;
use throttle::Throttle;

/// This broker's fetch loops, one per leader.
#[derive(Debug)]
pub struct Fetchers {
    context: BrokerContext,
    throttle: Arc<Throttle>,
    /// Notified by the loops; starts a round of probes.
    fetch_failed: Arc<Notify>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    loops: HashMap<BrokerId, (Arc<FollowedPartitions>, JoinHandle<()>)>,
    /// The leader and leader epoch that each partition follows.
    leaders: HashMap<TopicIdPartition, (BrokerId, LeaderEpoch)>,
    stopped: bool,
}

impl Fetchers {
    /// Creates an empty set of fetchers.
    pub fn new(context: BrokerContext) -> Self {
        Self {
            throttle: Arc::new(Throttle::new(context.clone())),
            context,
            fetch_failed: Arc::default(),
            state: Mutex::new(State::default()),
        }
    }

    /// Starts fetching the partition from `leader`. A new leader epoch resets the fetch state, even
    /// if the leader is the same (KIP-595). Repeating the current epoch has no effect.
    pub fn follow(&self, handle: PartitionHandle, leader: BrokerId, epoch: LeaderEpoch) {
        let mut state = self.state.lock();
        let id = handle.id();
        if state.stopped || state.leaders.get(&id) == Some(&(leader, epoch)) {
            return;
        }
        state.unfollow(id);
        state.leaders.insert(id, (leader, epoch));
        let (followed, _) = state.loops.entry(leader).or_insert_with(|| {
            let followed = Arc::new(FollowedPartitions::default());
            let throttle = Arc::clone(&self.throttle);
            let fetch_failed = Arc::clone(&self.fetch_failed);
            let leader_loop = LeaderLoop::new(
                self.context.clone(),
                throttle,
                leader,
                Arc::clone(&followed),
                fetch_failed,
            );
            (followed, tokio::spawn(leader_loop.run()))
        });
        followed.insert(handle, epoch);
    }

    /// Stops fetching the partition.
    pub fn unfollow(&self, partition: TopicIdPartition) {
        self.state.lock().unfollow(partition);
    }

    /// Aborts all fetch loops. Records that were already replicated are unaffected.
    pub fn stop(&self) {
        let mut state = self.state.lock();
        state.stopped = true;
        state.leaders.clear();
        for (_, (_, task)) in state.loops.drain() {
            task.abort();
        }
    }
}

impl State {
    fn unfollow(&mut self, partition: TopicIdPartition) {
        if let Some((leader, _)) = self.leaders.remove(&partition)
            && let Some((followed, _)) = self.loops.get(&leader)
        {
            followed.remove(partition);
        }
    }
}

impl Drop for Fetchers {
    fn drop(&mut self) {
        self.stop();
    }
}

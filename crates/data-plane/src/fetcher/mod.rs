//! The follower side of replication: a few streams to each leader broker, each with a fetch loop.
//!
//! A loop passes each result to the partition's owner as it arrives, and acknowledges the records once they
//! are written and synced. No partition waits for the sync of another (ADR 0049).
//!
//! An unreachable leader is retried with exponential backoff, or immediately when its registration
//! changes. Only replicas that a reassignment adds are throttled, and only until they reach the
//! high watermark.

mod lanes;
mod leader_loop;
mod positions;
mod probes;
mod throttle;

use std::collections::BTreeMap;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use trimaran_types::{Backoff, BrokerEpoch, BrokerId, LeaderEpoch, TopicIdPartition};

use crate::context::BrokerContext;
use crate::partition::PartitionHandle;

use lanes::Lanes;
use leader_loop::LeaderLoop;
use throttle::Throttle;

/// A leader counts as silent when the end of a long poll is overdue by this long.
const SILENCE_MIN: Duration = Duration::from_millis(700);

/// The delays between failed fetches. The first is short because a follower may learn of a new leader before the
/// leader does, and clients wait in the meantime.
const FETCH_BACKOFF: Backoff = Backoff::from_millis(2, 1_000);

/// This broker's fetch loops.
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
    loops: BTreeMap<BrokerId, (Lanes, JoinSet<()>)>,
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
        let (lanes, _) = state.loops.entry(leader).or_insert_with(|| {
            let lanes = Lanes::new(self.context.replication.fetch_shards);
            let loops = lanes.iter().map(|lane| {
                let (throttle, fetch_failed) =
                    (Arc::clone(&self.throttle), Arc::clone(&self.fetch_failed));
                LeaderLoop::new(self.context.clone(), throttle, leader, lane, fetch_failed).run()
            });
            let tasks = loops.collect();
            (lanes, tasks)
        });
        lanes.insert(handle, epoch);
    }

    /// Stops fetching the partition.
    pub fn unfollow(&self, partition: TopicIdPartition) {
        self.state.lock().unfollow(partition);
    }

    /// Returns the leaders whose responses are overdue on all streams.
    pub fn silent_leaders(&self) -> Vec<(BrokerId, BrokerEpoch)> {
        let limit = self.context.replication.fetch_wait_max + SILENCE_MIN;
        let (image, state) = (self.context.current_image(), self.state.lock());
        let silent = state
            .loops
            .iter()
            .filter(|(_, (lanes, _))| lanes.silence() >= limit);
        silent
            .filter_map(|(id, _)| Some((*id, image.brokers.get(*id)?.broker_epoch)))
            .collect()
    }

    /// Aborts all fetch loops. Records that were already replicated are unaffected.
    pub fn stop(&self) {
        let mut state = self.state.lock();
        state.stopped = true;
        state.leaders.clear();
        state.loops.clear();
    }
}

impl State {
    fn unfollow(&mut self, partition: TopicIdPartition) {
        if let Some((leader, _)) = self.leaders.remove(&partition)
            && let Some((lanes, _)) = self.loops.get(&leader)
        {
            lanes.remove(partition);
        }
    }
}

impl Drop for Fetchers {
    fn drop(&mut self) {
        self.stop();
    }
}

//! The followers' side of replication: one loop for each leader broker.
//!
//! A loop asks its leader for all partitions that this broker follows there in one long poll, hands
//! each answer to the partition's owner, and asks on when the records are written and synced, so
//! that each fetch reports where its replica stands. One whose sync takes long is left out meanwhile.
//! Leaders that cannot be reached are tried again with growing pauses, and at once when the metadata says
//! that they are elsewhere. Replicas that a reassignment adds may be held back until they have all that is
//! committed; nobody else is.

mod backoff;
mod followed;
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

use followed::FollowedPartitions;
use leader_loop::LeaderLoop;
use throttle::Throttle;

/// The loops of this broker, by leader.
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
    /// Where each partition is followed.
    places: HashMap<TopicIdPartition, (BrokerId, LeaderEpoch)>,
    stopped: bool,
}

impl Fetchers {
    /// No loop yet.
    pub fn new(context: BrokerContext) -> Self {
        Self {
            throttle: Arc::new(Throttle::new(context.clone())),
            context,
            fetch_failed: Arc::default(),
            state: Mutex::new(State::default()),
        }
    }

    /// Follows the partition at `leader`. A new leader epoch begins anew, even at the same leader
    /// (KIP-595); the same one changes nothing.
    pub fn follow(&self, handle: PartitionHandle, leader: BrokerId, epoch: LeaderEpoch) {
        let mut state = self.state.lock();
        let id = handle.id();
        if state.stopped || state.places.get(&id) == Some(&(leader, epoch)) {
            return;
        }
        state.forget(id);
        state.places.insert(id, (leader, epoch));
        let (followed, _) = state.loops.entry(leader).or_insert_with(|| {
            let followed = Arc::new(FollowedPartitions::default());
            let throttle = Arc::clone(&self.throttle);
            let fetch_failed = Arc::clone(&self.fetch_failed);
            let shared = (self.context.clone(), throttle);
            let fetching = LeaderLoop::new(shared, leader, Arc::clone(&followed), fetch_failed);
            (followed, tokio::spawn(fetching.run()))
        });
        followed.insert(handle, epoch);
    }

    /// Follows the partition no more.
    pub fn forget(&self, partition: TopicIdPartition) {
        self.state.lock().forget(partition);
    }

    /// Ends all loops; what was being copied stays as it is.
    pub fn stop(&self) {
        let mut state = self.state.lock();
        state.stopped = true;
        state.places.clear();
        for (_, (_, task)) in state.loops.drain() {
            task.abort();
        }
    }
}

impl State {
    fn forget(&mut self, partition: TopicIdPartition) {
        if let Some((leader, _)) = self.places.remove(&partition)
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

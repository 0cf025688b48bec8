//! [`Throttle`]: limits the replication rate of replicas that a reassignment adds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_types::{BrokerId, BytePacer, MetadataOffset, TopicIdPartition};

use crate::context::BrokerContext;

/// Kafka's setting for the bytes per second that a broker fetches for all throttled replicas. Unlimited if
/// unset.
const FOLLOWER_RATE_KEY: &str = "follower.replication.throttled.rate";

/// Kafka's setting for the bytes per second that a broker sends to all throttled replicas.
const LEADER_RATE_KEY: &str = "leader.replication.throttled.rate";

/// The replication throttle that all fetch loops of a broker share.
#[derive(Debug)]
pub(super) struct Throttle {
    context: BrokerContext,
    limits: Mutex<Limits>,
}

/// The limits on one replica, in bytes per second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ThrottleRates {
    leader: BrokerId,
    follower_rate: Option<u64>,
    leader_rate: Option<u64>,
}

#[derive(Debug, Default)]
struct Limits {
    inbound: BytePacer,
    leaders: BTreeMap<BrokerId, LeaderLimit>,
}

/// This broker's share of one leader's outbound rate.
#[derive(Debug, Default)]
struct LeaderLimit {
    pacer: BytePacer,
    /// The cached number of throttled followers of this leader, with the metadata offset at which
    /// they were counted.
    followers: (MetadataOffset, u64),
}

impl Throttle {
    pub(super) fn new(context: BrokerContext) -> Self {
        Self {
            context,
            limits: Mutex::default(),
        }
    }

    /// Returns the rates that currently limit a replica, or `None` if it is not throttled.
    pub(super) fn rates(&self, partition: TopicIdPartition) -> Option<ThrottleRates> {
        self.rates_in(&self.context.current_image(), partition)
    }

    fn rates_in(
        &self,
        image: &MetadataImage,
        partition: TopicIdPartition,
    ) -> Option<ThrottleRates> {
        let local_id = self.context.broker_id;
        let state = image.partition(partition)?;
        if !is_throttled(state, local_id) {
            return None;
        }
        let rate = |broker, key| image.broker_config(broker, key)?.parse::<u64>().ok();
        let leader = state.leader?;
        let rates = ThrottleRates {
            leader,
            follower_rate: rate(local_id, FOLLOWER_RATE_KEY),
            leader_rate: rate(leader, LEADER_RATE_KEY),
        };
        rates.follower_rate.or(rates.leader_rate).map(|_| rates)
    }

    /// Returns when a lagging replica may fetch again after receiving `bytes`, and the rates from
    /// which that follows. Returns `None` if the replica is not throttled.
    pub(super) fn pause_after(
        &self,
        partition: TopicIdPartition,
        bytes: usize,
    ) -> Option<(Instant, ThrottleRates)> {
        let image = self.context.current_image();
        let rates = self.rates_in(&image, partition)?;
        let ThrottleRates {
            leader,
            follower_rate,
            leader_rate,
        } = rates;
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        let now = Instant::now();
        let mut limits = self.limits.lock();
        let inbound_pause = limits
            .inbound
            .pause_after(bytes, follower_rate, now.into_std());
        let leader_limit = limits.leaders.entry(leader).or_default();
        let pause = leader_limit.pause_after(bytes, leader_rate, &image, leader, now);
        Some((now.checked_add(pause.max(inbound_pause))?, rates))
    }
}

impl LeaderLimit {
    fn pause_after(
        &mut self,
        bytes: u64,
        leader_rate: Option<u64>,
        image: &MetadataImage,
        leader: BrokerId,
        now: Instant,
    ) -> Duration {
        let image_offset = image.position.next_offset;
        if leader_rate.is_some() && self.followers.0 != image_offset {
            self.followers = (image_offset, throttled_follower_count(image, leader));
        }
        // Followers cannot see each other's traffic, so each gets an equal share.
        let share = leader_rate.map(|rate| rate / self.followers.1.max(1));
        self.pacer.pause_after(bytes, share, now.into_std())
    }
}

/// Returns whether the replica is being added and is not in the ISR yet. In-sync replicas are never
/// throttled, because producers wait for them.
fn is_throttled(state: &PartitionState, replica: BrokerId) -> bool {
    state.adding_replicas.contains(&replica) && !state.isr.contains(&replica)
}

fn throttled_follower_count(image: &MetadataImage, leader: BrokerId) -> u64 {
    let throttled = image.partitions_led_by(leader).flat_map(|partition| {
        let adding = partition.state.adding_replicas.iter().copied();
        adding.filter(|replica| is_throttled(partition.state, *replica))
    });
    let followers: BTreeSet<BrokerId> = throttled.collect();
    u64::try_from(followers.len()).unwrap_or(u64::MAX)
}

//! [`FollowerReads`]: what a broker knows about its peers so that consumers can read from followers
//! (KIP-392).
//!
//! A leader normally sends a new high watermark with the next records, or when the follower's long
//! poll ends. A follower that serves consumers asks for it at once, which costs a round trip.
//!
//! Bounds: one entry for each other broker.

use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;
use trimaran_types::BrokerId;

use crate::broker_times::BrokerTimes;

/// How long after the end of its long poll a consumer is expected to fetch again.
const CONSUMER_GRACE: Duration = Duration::from_secs(5);

/// How long after the end of its long poll a follower is expected to fetch again. It is shorter than
/// the follower's timeout for a response, so the leader stops sending consumers to a disconnected
/// follower before that follower starts to send them back.
const FOLLOWER_GRACE: Duration = Duration::from_secs(1);

/// For each broker, the time until which a condition holds.
#[derive(Debug)]
struct Deadlines {
    origin: Instant,
    microseconds: BrokerTimes,
}

impl Default for Deadlines {
    fn default() -> Self {
        Self {
            origin: Instant::now(),
            microseconds: BrokerTimes::default(),
        }
    }
}

impl Deadlines {
    /// Makes the condition hold for at least `length`, and returns whether it held already.
    fn extend(&self, broker: BrokerId, length: Duration) -> bool {
        let now = self.origin.elapsed();
        let previous = self
            .microseconds
            .advance(broker, microseconds(now + length));
        previous > microseconds(now)
    }

    fn is_active(&self, broker: BrokerId) -> bool {
        self.microseconds.get(broker) > microseconds(self.origin.elapsed())
    }
}

fn microseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// The recent fetches of consumers from this broker's followers, and of followers from its leaders.
#[derive(Debug, Default)]
pub struct FollowerReads {
    /// The leaders whose partitions consumers read from this broker.
    consumed_leaders: Deadlines,
    consumers_arrived: Notify,
    connected_followers: Deadlines,
}

impl FollowerReads {
    /// Records that a consumer waits up to `wait` on this broker for a partition that `leader` leads.
    pub fn record_consumer(&self, leader: BrokerId, wait: Duration) {
        if !self.consumed_leaders.extend(leader, wait + CONSUMER_GRACE) {
            self.consumers_arrived.notify_waiters();
        }
    }

    /// Returns whether consumers read any partition of `leader` from this broker.
    pub(crate) fn has_consumers(&self, leader: BrokerId) -> bool {
        self.consumed_leaders.is_active(leader)
    }

    /// Waits until [`Self::has_consumers`] holds.
    pub(crate) async fn wait_for_consumers(&self, leader: BrokerId) {
        loop {
            let arrived = self.consumers_arrived.notified();
            if self.has_consumers(leader) {
                return;
            }
            arrived.await;
        }
    }

    /// Records that `follower` has received a response, and now waits up to `wait` for the next.
    pub(crate) fn record_follower(&self, follower: BrokerId, wait: Duration) {
        self.connected_followers
            .extend(follower, wait + FOLLOWER_GRACE);
    }

    /// Returns whether `follower` keeps fetching from this broker. The ISR does not show this,
    /// because a disconnected follower stays in the ISR of an idle partition.
    pub(crate) fn is_connected(&self, follower: BrokerId) -> bool {
        self.connected_followers.is_active(follower)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::time::advance;

    use super::*;

    const WAIT: Duration = Duration::from_millis(500);

    #[tokio::test(start_paused = true)]
    async fn consumers_count_for_their_leader_until_the_longest_poll_expires() {
        let reads = FollowerReads::default();
        let mut arrival = reads.wait_for_consumers(BrokerId(1)).boxed();
        assert!(arrival.as_mut().now_or_never().is_none());
        reads.record_consumer(BrokerId(2), WAIT);
        assert!(arrival.as_mut().now_or_never().is_none());
        reads.record_consumer(BrokerId(1), WAIT);
        assert!(arrival.now_or_never().is_some());

        reads.record_consumer(BrokerId(1), Duration::ZERO);
        advance(CONSUMER_GRACE).await;
        assert!(reads.has_consumers(BrokerId(1)));
        advance(WAIT).await;
        assert!(!reads.has_consumers(BrokerId(1)));
    }

    #[tokio::test(start_paused = true)]
    async fn follower_is_disconnected_when_its_next_fetch_is_overdue() {
        let reads = FollowerReads::default();
        assert!(!reads.is_connected(BrokerId(2)));
        reads.record_follower(BrokerId(2), WAIT);
        advance(WAIT).await;
        assert!(reads.is_connected(BrokerId(2)));
        advance(FOLLOWER_GRACE).await;
        assert!(!reads.is_connected(BrokerId(2)));
    }
}

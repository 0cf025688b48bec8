//! [`ClusterClock`]: one node's view of the cluster's time.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use parking_lot::RwLock;
use tokio::time::Instant;
use trimaran_types::Timestamp;

use crate::TimeBounds;

/// Returns the time on this node's own clock, which may be wrong. Nothing that is stored may expire by it.
pub fn local_time() -> Timestamp {
    let since_epoch = trimaran_runtime::wall_clock().duration_since(UNIX_EPOCH);
    Timestamp(i64::try_from(since_epoch.unwrap_or_default().as_millis()).unwrap_or(i64::MAX))
}

/// The last median of the cluster's clocks, advanced by monotonic time. Clones share their state.
///
/// The default trusts the node's own clock, for components that run outside a cluster.
#[derive(Debug, Clone, Default)]
pub struct ClusterClock(Arc<RwLock<State>>);

#[derive(Debug, Clone, Copy, Default)]
enum State {
    #[default]
    Standalone,
    Unknown,
    Known(TimeBounds, Instant),
}

impl State {
    fn bounds_at(self, now: Instant) -> Option<TimeBounds> {
        match self {
            Self::Standalone => {
                let own = local_time();
                Some(TimeBounds::between(own, own))
            }
            Self::Unknown => None,
            Self::Known(bounds, at) => Some(bounds.plus_ms(milliseconds(now - at))),
        }
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl ClusterClock {
    /// Creates a clock by which nothing expires before the first [`Self::update`].
    pub fn unknown() -> Self {
        Self(Arc::new(RwLock::new(State::Unknown)))
    }

    /// Forgets the median.
    pub fn reset(&self) {
        *self.0.write() = State::Unknown;
    }

    /// Adopts a median that was valid at some moment during the last `delay`.
    ///
    /// The previous time moves only as far as `median` requires. If one of two clocks jumps, the time
    /// therefore stays with the other.
    pub fn update(&self, median: TimeBounds, delay: Duration) {
        let median = TimeBounds {
            latest: median.plus_ms(milliseconds(delay)).latest,
            ..median
        };
        let (mut state, now) = (self.0.write(), Instant::now());
        let bounds = state.bounds_at(now).map_or(median, |previous| TimeBounds {
            earliest: median.nearest(previous.earliest),
            latest: median.nearest(previous.latest),
        });
        *state = State::Known(bounds, now);
    }

    /// Returns the current bounds of the cluster's time, or `None` before the first median.
    pub fn bounds(&self) -> Option<TimeBounds> {
        let state = *self.0.read();
        state.bounds_at(Instant::now())
    }

    /// Returns the time to store: that of the node's own clock, unless it differs from the upper bound.
    pub fn now(&self) -> Timestamp {
        let own = local_time();
        self.bounds()
            .and_then(|bounds| bounds.correction(own))
            .unwrap_or(own)
    }

    /// Returns the time to store, if it is not that of the node's own clock.
    pub fn correction(&self) -> Option<Timestamp> {
        self.bounds()?.correction(local_time())
    }

    /// Returns the time by which data expires, which both the node's own clock and the majority have
    /// reached. Before the first median it is the Unix epoch.
    pub fn expiry_time(&self) -> Timestamp {
        self.bounds()
            .map_or(Timestamp(0), |bounds| bounds.earliest.min(local_time()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 86_400_000;

    /// Returns bounds that are these numbers of days ahead of the node's own clock.
    fn median(earliest: i64, latest: i64) -> TimeBounds {
        let after = |days| Timestamp(local_time().0 + days * DAY_MS);
        TimeBounds::between(after(earliest), after(latest))
    }

    /// Returns how many days the stored time and the expiry time are ahead of the node's own clock.
    fn days(clock: &ClusterClock) -> [i64; 2] {
        [clock.now(), clock.expiry_time()]
            .map(|time| (time.0 - local_time().0 + DAY_MS / 2).div_euclid(DAY_MS))
    }

    #[test]
    fn nothing_expires_before_the_first_median() {
        let clock = ClusterClock::unknown();
        assert_eq!((days(&clock)[0], clock.expiry_time()), (0, Timestamp(0)));
        assert_eq!(days(&ClusterClock::default()), [0, 0]);
    }

    #[test]
    fn stored_times_follow_the_majority_and_expiry_follows_the_earlier_clock() {
        for (bounds, expected) in [
            ((-8, -8), [-8, -8]),
            ((8, 8), [8, 0]),
            ((-8, 0), [0, -8]),
            ((0, 8), [8, 0]),
        ] {
            let clock = ClusterClock::unknown();
            clock.update(median(bounds.0, bounds.1), Duration::ZERO);
            assert_eq!(days(&clock), expected, "{bounds:?}");
        }
    }

    #[test]
    fn previous_time_decides_between_two_clocks() {
        let clock = ClusterClock::unknown();
        clock.update(median(8, 8), Duration::ZERO);
        clock.update(median(0, 8), Duration::ZERO);
        assert_eq!(days(&clock), [8, 0]);
        clock.update(median(0, 0), Duration::ZERO);
        clock.update(median(0, 8), Duration::ZERO);
        assert_eq!(days(&clock), [0, 0]);
        clock.update(median(-8, 0), Duration::ZERO);
        assert_eq!(days(&clock), [0, 0]);
    }

    #[test]
    fn delayed_median_does_not_set_the_time_back() {
        let clock = ClusterClock::unknown();
        clock.update(median(0, 0), Duration::ZERO);
        clock.update(median(-1, -1), Duration::from_secs(86_400));
        assert_eq!(days(&clock), [0, 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn median_advances_by_monotonic_time() {
        let clock = ClusterClock::unknown();
        clock.update(median(-8, -8), Duration::ZERO);
        tokio::time::advance(Duration::from_secs(3 * 86_400)).await;
        assert_eq!(days(&clock), [-5, -5]);
    }
}

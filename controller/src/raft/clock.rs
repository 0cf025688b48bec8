//! [`Clock`]: the only source of time in this crate.

use std::time::Instant;

use trimaran_clock::ClusterClock;
use trimaran_types::{MonotonicTime, Timestamp};

/// The process's two clocks. Deadlines use [`Clock::now`]; records carry [`Clock::wall`].
#[derive(Debug, Clone)]
pub(crate) struct Clock {
    origin: Instant,
    cluster: ClusterClock,
}

impl Clock {
    /// Creates a clock whose monotonic time starts at zero.
    pub(crate) fn start() -> Self {
        Self {
            origin: Instant::now(),
            cluster: ClusterClock::unknown(),
        }
    }

    /// Returns the monotonic time in milliseconds since the clock was created.
    pub(crate) fn now(&self) -> MonotonicTime {
        MonotonicTime(u64::try_from(self.origin.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    /// Returns the wall-clock time, which is the cluster's if most nodes contradict this one's clock.
    pub(crate) fn wall(&self) -> Timestamp {
        self.cluster.now()
    }

    /// Returns the cluster's time, which only the active controller knows.
    pub(crate) const fn cluster(&self) -> &ClusterClock {
        &self.cluster
    }
}

//! [`Clock`]: the only source of time in this crate.

use std::time::{Instant, UNIX_EPOCH};

use trimaran_types::{MonotonicTime, Timestamp};

/// The process's two clocks. Deadlines use [`Clock::now`]; records carry [`Clock::wall`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    origin: Instant,
}

impl Clock {
    /// Creates a clock whose monotonic time starts at zero.
    pub(crate) fn start() -> Self {
        Self {
            origin: Instant::now(),
        }
    }

    /// Returns the monotonic time in milliseconds since the clock was created.
    pub(crate) fn now(self) -> MonotonicTime {
        MonotonicTime(u64::try_from(self.origin.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    /// Returns the wall-clock time, clamped to the Unix epoch if it is earlier.
    pub(crate) fn wall(self) -> Timestamp {
        let since_epoch = trimaran_runtime::wall_clock()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        Timestamp(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
    }
}

//! [`Clock`]: the time source for the replication state machines.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;
use trimaran_types::{MonotonicTime, Timestamp};

/// Provides monotonic milliseconds since its creation, and wall-clock time.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    origin: Instant,
}

impl Clock {
    /// Creates a clock that starts now.
    pub fn start() -> Self {
        Self {
            origin: Instant::now(),
        }
    }

    /// Returns the monotonic time, for deadlines.
    pub fn now(&self) -> MonotonicTime {
        let elapsed = self.origin.elapsed().as_millis();
        MonotonicTime(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }

    /// Converts `at` to a Tokio instant, capped at one year after the clock's start.
    pub fn instant(&self, at: MonotonicTime) -> Instant {
        const OFFSET_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);
        let offset = Duration::from_millis(at.0).min(OFFSET_MAX);
        self.origin.checked_add(offset).unwrap_or(self.origin)
    }

    /// Returns the wall-clock time, for record timestamps and segment ages.
    pub fn wall() -> Timestamp {
        let since = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }
}

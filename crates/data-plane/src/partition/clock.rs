//! [`Clock`]: the time source for the replication state machines.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;
use trimaran_types::{MonotonicTime, Timestamp};

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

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

    /// Converts `at` to a Tokio instant, capped at one year from now.
    pub fn instant(&self, at: MonotonicTime) -> Instant {
        let offset = Duration::from_millis(at.0).min(self.origin.elapsed() + YEAR);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn deadlines_stay_in_the_future_after_years_of_uptime() {
        let clock = Clock::start();
        tokio::time::advance(2 * YEAR).await;
        let deadline = clock.instant(MonotonicTime(clock.now().0 + 500));
        assert_eq!(deadline - Instant::now(), Duration::from_millis(500));
        assert_eq!(
            clock.instant(MonotonicTime(u64::MAX)) - Instant::now(),
            YEAR
        );
    }
}

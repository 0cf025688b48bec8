//! [`RateLimit`]: computes the delays that keep I/O within a byte rate.

use std::time::{Duration, Instant};

/// A rate limiter without bursts: idle time earns no credit.
#[derive(Debug, Default)]
pub(crate) struct RateLimit {
    free_at: Option<Instant>,
    /// The rate at which `free_at` was computed.
    rate: u64,
}

impl RateLimit {
    /// Returns how long to wait after processing `bytes` at `now`. `rate` is in bytes per second
    /// and may change between calls. The new rate then also applies to the bytes of earlier calls
    /// whose wait has not ended.
    pub(crate) fn pause_after(&mut self, bytes: u64, rate: Option<u64>, now: Instant) -> Duration {
        let Some(rate) = rate else {
            self.free_at = None;
            return Duration::ZERO;
        };
        let rate = rate.max(1);
        let remaining = self
            .free_at
            .map_or(0, |at| at.saturating_duration_since(now).as_nanos());
        let earlier = remaining.saturating_mul(self.rate.into());
        let nanos = earlier.saturating_add(u128::from(bytes) * 1_000_000_000) / u128::from(rate);
        let pause = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
        (self.free_at, self.rate) = (now.checked_add(pause), rate);
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_match_the_rate_and_idle_time_allows_no_burst() {
        let start = Instant::now();
        let mut rate_limit = RateLimit::default();
        let mut pause = |bytes, now| rate_limit.pause_after(bytes, Some(1000), now);
        let after = |ms| start + Duration::from_millis(ms);
        assert_eq!(pause(100, start), Duration::from_millis(100));
        assert_eq!(pause(100, start), Duration::from_millis(200));
        assert_eq!(pause(50, after(150)), Duration::from_millis(100));
        assert_eq!(pause(10, after(900)), Duration::from_millis(10));
        assert_eq!(rate_limit.pause_after(1 << 40, None, start), Duration::ZERO);
        let slower = rate_limit.pause_after(100, Some(100), start);
        assert_eq!(slower, Duration::from_secs(1));
    }

    #[test]
    fn changed_rate_applies_to_the_remaining_wait() {
        let (start, mut rate_limit) = (Instant::now(), RateLimit::default());
        let mut pause = |bytes, rate| rate_limit.pause_after(bytes, Some(rate), start).as_secs();
        assert_eq!(pause(1_000_000, 0), 1_000_000);
        assert_eq!(pause(1_000_000, 1_000_000), 2);
        assert_eq!(pause(0, 1_000), 2_000);
    }
}

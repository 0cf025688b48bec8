//! [`BytePacer`]: computes the pauses that keep I/O within a byte rate.

use std::time::{Duration, Instant};

/// Paces transfers without bursts: idle time earns no credit. The caller reads the clock, and sleeps.
///
/// The rate may change between calls. It then also applies to the earlier bytes whose pause has not ended.
#[derive(Debug, Default)]
pub struct BytePacer(Option<Debt>);

/// The bytes that the elapsed time has not covered yet.
#[derive(Debug, Clone, Copy)]
struct Debt {
    bytes: f64,
    counted_at: Instant,
    bytes_per_second: f64,
}

impl BytePacer {
    /// Returns how long to wait after transferring `bytes` at `now`. With 0 bytes, that is the remaining pause.
    /// A rate of `None` is unlimited, and one of 0 counts as 1.
    pub fn pause_after(
        &mut self,
        bytes: u64,
        bytes_per_second: Option<u64>,
        now: Instant,
    ) -> Duration {
        let Some(rate) = bytes_per_second else {
            self.0 = None;
            return Duration::ZERO;
        };
        self.pause_at_exact_rate(bytes, rate.max(1) as f64, now)
    }

    /// Does the same as [`Self::pause_after`] for a positive rate, which may be below one byte per second.
    pub fn pause_at_exact_rate(
        &mut self,
        bytes: u64,
        bytes_per_second: f64,
        now: Instant,
    ) -> Duration {
        let earlier = self.0.map_or(0.0, |debt| {
            let elapsed = now.saturating_duration_since(debt.counted_at);
            (debt.bytes - elapsed.as_secs_f64() * debt.bytes_per_second).max(0.0)
        });
        let owed = earlier + bytes as f64;
        self.0 = Some(Debt {
            bytes: owed,
            counted_at: now,
            bytes_per_second,
        });
        // The conversion saturates at 584 years, which can still be added to an instant.
        Duration::from_nanos((owed / bytes_per_second * 1e9).round() as u64)
    }
}

#[cfg(test)]
#[expect(
    clippy::disallowed_methods,
    reason = "nothing else creates an instant, and its value does not matter"
)]
mod tests {
    use super::*;

    #[test]
    fn pauses_match_the_rate_and_idle_time_allows_no_burst() {
        let start = Instant::now();
        let mut pacer = BytePacer::default();
        let mut pause = |bytes, now| pacer.pause_after(bytes, Some(1000), now);
        let after = |ms| start + Duration::from_millis(ms);
        assert_eq!(pause(100, start), Duration::from_millis(100));
        assert_eq!(pause(100, start), Duration::from_millis(200));
        assert_eq!(pause(50, after(150)), Duration::from_millis(100));
        assert_eq!(pause(0, after(250)), Duration::ZERO);
        assert_eq!(pause(10, after(900)), Duration::from_millis(10));
        assert_eq!(pacer.pause_after(1 << 40, None, start), Duration::ZERO);
        let slower = pacer.pause_after(100, Some(100), start);
        assert_eq!(slower, Duration::from_secs(1));
    }

    #[test]
    fn changed_rate_applies_to_the_remaining_pause() {
        let now = Instant::now();
        let mut pacer = BytePacer::default();
        let mut pause = |bytes, rate| pacer.pause_after(bytes, Some(rate), now).as_secs();
        assert_eq!(pause(1_000_000, 0), 1_000_000);
        assert_eq!(pause(1_000_000, 1_000_000), 2);
        assert_eq!(pause(0, 1_000), 2_000);
        assert_eq!(pacer.pause_at_exact_rate(0, 0.5, now).as_secs(), 4_000_000);
        let longest = pacer.pause_at_exact_rate(u64::MAX, 1e-9, now);
        assert!(now.checked_add(longest).is_some());
    }
}

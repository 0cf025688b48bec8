//! [`Rate`]: what a client has used recently, and how long it must wait for exceeding its quota.

use std::time::Duration;

/// The length of one sample, as Kafka's `quota.window.size.seconds`.
const SAMPLE: Duration = Duration::from_secs(1);
/// The number of samples, as Kafka's `quota.window.num`. The newest one is incomplete.
const SAMPLES: usize = 11;

/// The amounts used in the last ten to eleven seconds.
///
/// Times are durations since any fixed instant.
#[derive(Debug, Clone, Default)]
pub struct Rate {
    /// The amount of each second, at the index of that second modulo the number of samples.
    amounts: [f64; SAMPLES],
    /// The second of the newest sample.
    second: u64,
}

impl Rate {
    /// The shortest time over which a rate is measured. A client may use the quota of this time at once.
    pub const WINDOW: Duration = Duration::from_secs(SAMPLES as u64 - 1);

    /// Adds `amount` to the current sample. A negative amount takes back an earlier one.
    pub fn record(&mut self, now: Duration, amount: f64) {
        self.advance(now);
        self.amounts[Self::index(self.second)] += amount;
    }

    /// Returns how long the client must pause for its rate to fall to `limit` per second.
    pub fn delay(&mut self, now: Duration, limit: f64) -> Duration {
        self.advance(now);
        let total: f64 = self.amounts.iter().sum();
        // The window extends into the newest sample only once the oldest one is in use.
        let oldest = self.amounts[Self::index(self.second + 1)];
        let elapsed = now.saturating_sub(Duration::from_secs(self.second));
        let window = match oldest > 0.0 {
            true => Self::WINDOW + elapsed.min(SAMPLE),
            false => Self::WINDOW,
        };
        let excess_seconds = (total / limit - window.as_secs_f64()).max(0.0);
        Duration::try_from_secs_f64(excess_seconds).unwrap_or(Duration::MAX)
    }

    /// Returns whether all samples have expired.
    pub const fn is_idle(&self, now: Duration) -> bool {
        now.as_secs().saturating_sub(self.second) >= SAMPLES as u64
    }

    /// Discards the samples that have left the window.
    fn advance(&mut self, now: Duration) {
        let second = now.as_secs().max(self.second);
        for expired in (self.second + 1..=second).take(SAMPLES) {
            self.amounts[Self::index(expired)] = 0.0;
        }
        self.second = second;
    }

    const fn index(second: u64) -> usize {
        (second % SAMPLES as u64) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn burst_is_delayed_by_its_excess_over_ten_seconds_of_quota() {
        let (mut rate, now) = (Rate::default(), Duration::from_millis(100_500));
        rate.record(now, 10e6);
        assert_eq!(rate.delay(now, 1e6), Duration::ZERO);
        rate.record(now, 5e6);
        assert_eq!(rate.delay(now, 1e6), Duration::from_secs(5));
        let later = now + Duration::from_secs(11);
        assert!(rate.is_idle(later));
        assert_eq!(rate.delay(later, 1e6), Duration::ZERO);
    }

    #[test]
    fn client_that_obeys_its_delays_averages_its_quota() {
        let (mut rate, mut now, mut total) = (Rate::default(), Duration::ZERO, 0.0);
        while now < Duration::from_secs(600) {
            rate.record(now, 100.0);
            total += 100.0;
            now += rate.delay(now, 1_000.0) + Duration::from_millis(1);
        }
        let average = total / now.as_secs_f64();
        assert!((950.0..1_100.0).contains(&average), "{average}");
    }
}

//! [`Backoff`]: exponentially growing delays between the attempts of a retry loop.

use std::time::Duration;

/// Doubles the delay after each consecutive failure, up to a maximum. The caller sleeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    initial: Duration,
    max: Duration,
    failures: u32,
}

impl Backoff {
    /// A backoff whose first delay is `initial_ms` and whose longest is `max_ms`.
    pub const fn from_millis(initial_ms: u64, max_ms: u64) -> Self {
        Self {
            initial: Duration::from_millis(initial_ms),
            max: Duration::from_millis(max_ms),
            failures: 0,
        }
    }

    /// Counts a failure and returns the delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        let factor = 2_u32.saturating_pow(self.failures);
        self.failures = self.failures.saturating_add(1);
        self.initial.saturating_mul(factor).min(self.max)
    }

    /// Returns to the initial delay, after a success.
    pub const fn reset(&mut self) {
        self.failures = 0;
    }

    /// The number of failures since the last reset.
    pub const fn failures(&self) -> u32 {
        self.failures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_until_a_reset() {
        let mut backoff = Backoff::from_millis(20, 100);
        let delays: Vec<u128> = (0..100).map(|_| backoff.next_delay().as_millis()).collect();
        assert_eq!(delays[..3], [20, 40, 80]);
        assert_eq!(delays[3..], [100; 97]);
        assert_eq!(backoff.failures(), 100);
        backoff.reset();
        assert_eq!(backoff.next_delay(), Duration::from_millis(20));
    }
}

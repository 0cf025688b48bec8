//! [`Backoff`]: the delays between failed fetches.

use std::time::Duration;

/// The first delay is short because a follower may learn of a new leader before the leader does,
/// and clients wait in the meantime.
const INITIAL_DELAY: Duration = Duration::from_millis(2);
const DELAY_MAX: Duration = Duration::from_secs(1);

/// A delay that starts at 2 ms and doubles with each failure, up to 1 s.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Records a failure and returns the delay before the next attempt.
    pub(super) fn next_delay(&mut self) -> Duration {
        let doublings = self.failures.min(10);
        self.failures = self.failures.saturating_add(1);
        (INITIAL_DELAY * (1 << doublings)).min(DELAY_MAX)
    }

    /// Resets the delay after a success.
    pub(super) const fn reset(&mut self) {
        self.failures = 0;
    }

    pub(super) const fn is_reset(&self) -> bool {
        self.failures == 0
    }

    /// Returns whether there has been exactly one consecutive failure, which is the one to log.
    pub(super) const fn is_first_failure(&self) -> bool {
        self.failures == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_second() {
        let mut backoff = Backoff::default();
        let pauses: Vec<u128> = (0..11).map(|_| backoff.next_delay().as_millis()).collect();
        assert_eq!(pauses, [2, 4, 8, 16, 32, 64, 128, 256, 512, 1_000, 1_000]);
        backoff.reset();
        assert_eq!(backoff.next_delay(), INITIAL_DELAY);
        assert!(backoff.is_first_failure());
    }
}

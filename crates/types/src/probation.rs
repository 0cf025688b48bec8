//! [`Probation`]: how long a slow disk, broker or replica must behave before it is trusted again.

use crate::MonotonicTime;

const LENGTH_MS_MIN: u64 = 5_000;
const LENGTH_MS_MAX: u64 = 80_000;
const FORGET_AFTER_MS: u64 = 600_000;

/// A period that ends 5 s after the last evidence of a fault. Its length doubles with each relapse
/// within ten minutes, up to 80 s, so that an intermittent fault cannot cause constant changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Probation {
    until: MonotonicTime,
    length_ms: u64,
}

impl Probation {
    /// Starts or extends the period, and returns its end.
    pub fn renew(&mut self, now: MonotonicTime) -> MonotonicTime {
        if now.ms_since(self.until) >= FORGET_AFTER_MS {
            self.length_ms = LENGTH_MS_MIN;
        } else if !self.is_running(now) {
            self.length_ms = (2 * self.length_ms).clamp(LENGTH_MS_MIN, LENGTH_MS_MAX);
        }
        self.until = now.plus_ms(self.length_ms);
        self.until
    }

    /// Returns whether the period has started and not ended.
    pub fn is_running(&self, now: MonotonicTime) -> bool {
        now < self.until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recent_relapse_doubles_the_length() {
        let mut probation = Probation::default();
        let lengths = [0, 4, 100, 200, 300, 400, 500, 1_200].map(|second| {
            let now = MonotonicTime(second * 1_000);
            probation.renew(now).ms_since(now) / 1_000
        });
        assert_eq!(lengths, [5, 5, 10, 20, 40, 80, 80, 5]);
    }
}

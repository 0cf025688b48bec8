//! [`ReadRate`]: paces the scrub so that it reads all bytes once per interval without exceeding the rate limit.

use std::time::Duration;

/// Tracks the bytes that were read but not yet paid for by waiting. The rate depends on the total
/// size of the logs, which changes, so the caller recomputes the delay during long waits.
#[derive(Debug)]
pub(super) struct ReadRate {
    bytes_per_second_max: u64,
    interval: Duration,
    /// Data read ahead of the allowed rate, in billionths of a byte.
    debt: u128,
}

const NANOS: u128 = 1_000_000_000;

impl ReadRate {
    pub(super) const fn new(bytes_per_second_max: u64, interval: Duration) -> Self {
        Self {
            bytes_per_second_max,
            interval,
            debt: 0,
        }
    }

    pub(super) fn record_read(&mut self, bytes: u64) {
        self.debt += u128::from(bytes) * NANOS;
    }

    /// Returns the remaining delay if `total_bytes` must be read per interval, or `None` if there
    /// is none.
    pub(super) fn required_delay(&self, total_bytes: u64) -> Option<Duration> {
        if self.debt == 0 {
            return None;
        }
        let per_second = self.per_second(total_bytes);
        let nanos = self.debt.saturating_mul(NANOS).div_ceil(per_second);
        Some(Duration::from_nanos(
            u64::try_from(nanos).unwrap_or(u64::MAX),
        ))
    }

    /// Records that the caller waited for `time`. Excess waiting earns no credit for a burst.
    pub(super) fn record_wait(&mut self, time: Duration, total_bytes: u64) {
        let paid = self
            .per_second(total_bytes)
            .saturating_mul(time.as_nanos())
            .div_ceil(NANOS);
        self.debt = self.debt.saturating_sub(paid);
    }

    /// Returns the rate in billionths of a byte per second, which is never 0.
    fn per_second(&self, total_bytes: u64) -> u128 {
        let even_rate = u128::from(total_bytes) * NANOS * NANOS / self.interval.as_nanos().max(1);
        even_rate.clamp(1, u128::from(self.bytes_per_second_max.max(1)) * NANOS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    #[test]
    fn reading_all_bytes_takes_one_interval() {
        let total = 864_000;
        let mut read_rate = ReadRate::new(u64::MAX, DAY);
        assert_eq!(read_rate.required_delay(total), None);
        let mut elapsed = Duration::ZERO;
        for _ in 0..total / 1000 {
            read_rate.record_read(1000);
            let wait = read_rate.required_delay(total).unwrap();
            assert_eq!(wait, Duration::from_secs(100));
            read_rate.record_wait(wait, total);
            assert_eq!(read_rate.required_delay(total), None);
            elapsed += wait;
        }
        assert_eq!(elapsed, DAY);
    }

    #[test]
    fn rate_is_capped_at_the_configured_maximum() {
        let mut read_rate = ReadRate::new(1000, Duration::from_secs(1));
        read_rate.record_read(5000);
        assert_eq!(
            read_rate.required_delay(u64::MAX),
            Some(Duration::from_secs(5))
        );
        read_rate.record_wait(Duration::from_secs(2), u64::MAX);
        assert_eq!(
            read_rate.required_delay(u64::MAX),
            Some(Duration::from_secs(3))
        );
        read_rate.record_wait(DAY, u64::MAX);
        read_rate.record_read(1000);
        let one_second = Some(Duration::from_secs(1));
        assert_eq!(
            read_rate.required_delay(u64::MAX),
            one_second,
            "excess waiting earns no credit"
        );
    }

    #[test]
    fn delay_adapts_to_the_total_size() {
        let seconds = Duration::from_secs;
        let mut read_rate = ReadRate::new(u64::MAX, seconds(1000));
        read_rate.record_read(1000);
        // The read covered all data, so the delay is a full interval.
        assert_eq!(read_rate.required_delay(1000), Some(seconds(1000)));
        read_rate.record_wait(seconds(400), 1000);
        assert_eq!(read_rate.required_delay(1000), Some(seconds(600)));
        assert_eq!(read_rate.required_delay(100_000), Some(seconds(6)));
        // With no data left the delay is effectively infinite, and nothing overflows.
        assert!(read_rate.required_delay(0).unwrap() > 365 * DAY);
        read_rate.record_read(u64::MAX);
        read_rate.record_wait(Duration::MAX, u64::MAX);
        assert!(
            ReadRate::new(0, Duration::ZERO)
                .required_delay(u64::MAX)
                .is_none()
        );
    }
}

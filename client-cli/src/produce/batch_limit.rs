//! [`BatchLimit`]: the size of the next batch, which adapts to the speed of the cluster.
//!
//! Large batches cost the brokers much less per record. Over a slow link or under a low quota,
//! however, a large batch would exceed its timeouts. The limit therefore starts small, and grows
//! only while batches complete quickly.

use std::time::Duration;

use trimaran_types::limits::REQUEST_RECORDS_MAX;

use super::request::REQUEST_BYTES_MAX;

/// The number of records in a batch at the initial limit, which is also the lowest.
pub(super) const INITIAL_RECORDS: usize = 500;

/// Maximum number of requests in a batch.
const REQUESTS_MAX: usize = 4;

/// The limit aims at batches that complete within this time.
const TARGET_DURATION: Duration = Duration::from_secs(1);

/// The maximum number of records and bytes in a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct BatchLimit {
    pub(super) records: usize,
    pub(super) bytes: usize,
}

impl BatchLimit {
    pub(super) const INITIAL: Self = Self {
        records: INITIAL_RECORDS,
        bytes: REQUEST_BYTES_MAX,
    };

    pub(super) const MAX: Self = Self {
        records: REQUESTS_MAX * REQUEST_RECORDS_MAX,
        bytes: REQUESTS_MAX * REQUEST_BYTES_MAX,
    };

    /// Returns the limit after a batch of `records` and `bytes` completed in `duration`.
    pub(super) fn after_batch(self, records: usize, bytes: usize, duration: Duration) -> Self {
        let factor = TARGET_DURATION.div_duration_f64(duration).min(2.0);
        // A quick batch that was small for lack of input is no reason to lower the limit.
        let floor = if factor < 1.0 { Self::INITIAL } else { self };
        let scale = |size: usize| (size as f64 * factor) as usize;
        Self {
            records: scale(records).clamp(floor.records, Self::MAX.records),
            bytes: scale(bytes).clamp(floor.bytes, Self::MAX.bytes),
        }
    }

    /// Returns the number of requests that a full batch needs.
    pub(super) fn requests(self) -> usize {
        let by_records = self.records.div_ceil(REQUEST_RECORDS_MAX);
        by_records.max(self.bytes.div_ceil(REQUEST_BYTES_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_doubles_after_quick_batches_up_to_the_maximum() {
        let mut limit = BatchLimit::INITIAL;
        let mut sizes = Vec::new();
        for _ in 0..9 {
            sizes.push((limit.records, limit.requests()));
            limit = limit.after_batch(limit.records, limit.records * 100, Duration::ZERO);
        }
        let (records, requests): (Vec<_>, Vec<_>) = sizes.into_iter().unzip();
        assert_eq!(
            records,
            [
                500, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 40_000, 40_000
            ]
        );
        assert_eq!(requests, [1, 1, 1, 1, 1, 2, 4, 4, 4]);
        assert_eq!(limit, BatchLimit::MAX);
        assert_eq!(limit.after_batch(1, 10, Duration::from_millis(5)), limit);
    }

    #[test]
    fn limit_falls_to_what_a_slow_cluster_accepts_per_second() {
        let after =
            |seconds| BatchLimit::MAX.after_batch(40_000, 4_000_000, Duration::from_secs(seconds));
        assert_eq!((after(2).records, after(2).bytes), (20_000, 2_000_000));
        assert_eq!(after(100), BatchLimit::INITIAL);
    }
}

//! [`LatencyHistogram`]: a histogram that all network threads update without a lock. That of
//! `prometheus_client` has a mutex.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::{MetricType, TypedMetric};

/// Bucket bounds in seconds, from a sync into the device's cache up to one that makes clients time out.
const BOUNDS: [f64; 14] = [
    0.000_5, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0,
];

/// A histogram of durations, exported in seconds. Clones share the same counts.
#[derive(Debug, Clone, Default)]
pub(super) struct LatencyHistogram(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    /// The last bucket has no upper bound.
    buckets: [AtomicU64; BOUNDS.len() + 1],
    /// Nanoseconds would overflow within weeks, if many long polls wait at once.
    sum_microseconds: AtomicU64,
}

impl LatencyHistogram {
    pub(super) fn observe(&self, duration: Duration) {
        let seconds = duration.as_secs_f64();
        let bucket = BOUNDS.partition_point(|bound| *bound < seconds);
        self.0.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        let microseconds = (seconds * 1e6).round() as u64;
        self.0
            .sum_microseconds
            .fetch_add(microseconds, Ordering::Relaxed);
    }
}

impl TypedMetric for LatencyHistogram {
    const TYPE: MetricType = MetricType::Histogram;
}

impl EncodeMetric for LatencyHistogram {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> std::fmt::Result {
        let counts = self.0.buckets.iter();
        let counts = counts.map(|count| count.load(Ordering::Relaxed));
        let buckets: Vec<(f64, u64)> = BOUNDS
            .into_iter()
            .chain([f64::INFINITY])
            .zip(counts)
            .collect();
        let count = buckets.iter().map(|(_, count)| count).sum();
        let sum = self.0.sum_microseconds.load(Ordering::Relaxed) as f64 / 1e6;
        encoder.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)
    }

    fn metric_type(&self) -> MetricType {
        Self::TYPE
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::metrics::histogram::Histogram;
    use prometheus_client::registry::{Metric, Registry};

    use super::*;

    fn page_of(metric: impl Metric) -> String {
        let mut registry = Registry::default();
        registry.register("seconds", "Durations", metric);
        let mut page = String::new();
        prometheus_client::encoding::text::encode(&mut page, &registry).unwrap();
        page
    }

    #[test]
    fn page_equals_that_of_the_library() {
        let ours = LatencyHistogram::default();
        let theirs = Histogram::new(BOUNDS);
        for milliseconds in [0, 125, 500, 500, 750, 10_000, 60_000] {
            let duration = Duration::from_millis(milliseconds);
            ours.observe(duration);
            theirs.observe(duration.as_secs_f64());
        }
        assert_eq!(page_of(ours), page_of(theirs));
    }
}

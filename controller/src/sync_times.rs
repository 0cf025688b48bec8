//! [`SyncTimes`]: a histogram of metadata log sync durations.

use std::sync::Arc;

use prometheus_client::metrics::histogram::Histogram;
use trimaran_raft_store::StoreOptions;

/// The buckets range from a fast SSD to a disk that stalls for seconds.
const BUCKETS_SECONDS: [f64; 10] = [0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0];

/// The sync durations for `/metrics`. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct SyncTimes(Histogram);

impl Default for SyncTimes {
    fn default() -> Self {
        Self(Histogram::new(BUCKETS_SECONDS))
    }
}

impl SyncTimes {
    /// Returns store options that record each sync duration in this histogram.
    pub(crate) fn store_options(&self) -> StoreOptions {
        let histogram = self.0.clone();
        StoreOptions {
            on_sync: Some(Arc::new(move |duration| {
                histogram.observe(duration.as_secs_f64())
            })),
            ..StoreOptions::default()
        }
    }

    pub(crate) fn histogram(&self) -> Histogram {
        self.0.clone()
    }
}

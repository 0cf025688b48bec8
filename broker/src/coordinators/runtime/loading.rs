//! [`LoadingGauge`]: the number of coordinators that are still loading their logs.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A load that keeps failing for longer than this logs one warning.
pub(super) const SLOW_LOAD_THRESHOLD: Duration = Duration::from_secs(10);

/// The start times of the loads in progress. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct LoadingGauge(Arc<Mutex<Vec<Instant>>>);

/// One load, which counts until this guard is dropped.
#[derive(Debug)]
pub(super) struct LoadGuard {
    loading: LoadingGauge,
    started: Instant,
}

impl LoadingGauge {
    pub(super) fn begin(&self) -> LoadGuard {
        let (loading, started) = (self.clone(), Instant::now());
        self.0.lock().push(started);
        LoadGuard { loading, started }
    }

    /// The number of coordinators that are loading.
    pub fn count(&self) -> i64 {
        i64::try_from(self.0.lock().len()).unwrap_or(i64::MAX)
    }

    /// The number of coordinators that have been loading for longer than `duration`.
    pub fn count_longer_than(&self, duration: Duration) -> usize {
        let starts = self.0.lock();
        starts.iter().filter(|it| it.elapsed() > duration).count()
    }
}

impl Drop for LoadGuard {
    fn drop(&mut self) {
        let mut starts = self.loading.0.lock();
        if let Some(index) = starts.iter().position(|it| *it == self.started) {
            starts.swap_remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_load_counts_from_its_own_start_until_it_ends() {
        let loading = LoadingGauge::default();
        let slow = loading.begin();
        tokio::time::advance(SLOW_LOAD_THRESHOLD * 2).await;
        let _recent = loading.begin();
        let counts = || {
            (
                loading.count(),
                loading.count_longer_than(SLOW_LOAD_THRESHOLD),
            )
        };
        assert_eq!(counts(), (2, 1));
        drop(slow);
        assert_eq!(counts(), (1, 0));
    }
}

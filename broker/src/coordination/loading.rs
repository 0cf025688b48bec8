//! [`Loading`]: how many coordinators read their logs, and serve nobody yet.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A load that gets nowhere for longer is warned of, once.
pub(super) const LOAD_PATIENCE: Duration = Duration::from_secs(10);

/// The start times of the loads in progress. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Loading(Arc<Mutex<Vec<Instant>>>);

/// One load, which counts until this guard is dropped.
#[derive(Debug)]
pub(super) struct LoadGuard {
    loading: Loading,
    started: Instant,
}

impl Loading {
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
        let loading = Loading::default();
        let slow = loading.begin();
        tokio::time::advance(LOAD_PATIENCE * 2).await;
        let _recent = loading.begin();
        let counts = || (loading.count(), loading.count_longer_than(LOAD_PATIENCE));
        assert_eq!(counts(), (2, 1));
        drop(slow);
        assert_eq!(counts(), (1, 0));
    }
}

//! [`SyncTimes`]: how long the syncs of each log directory take.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use trimaran_commit_log::SyncEvent;

/// Histogram bucket bounds in seconds, from a sync into the device's cache up to one that makes
/// clients time out.
pub(super) const LATENCY_BUCKETS: [f64; 14] = [
    0.000_5, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0,
];

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct SyncLabels {
    dir: String,
    what: &'static str,
}

/// Sync durations by directory and kind of sync. Clones are cheap and share the same histograms.
#[derive(Debug, Clone)]
pub struct SyncTimes(Family<SyncLabels, Histogram, fn() -> Histogram>);

impl Default for SyncTimes {
    fn default() -> Self {
        Self(Family::new_with_constructor(|| {
            Histogram::new(LATENCY_BUCKETS)
        }))
    }
}

impl SyncTimes {
    /// Creates the histograms of `dir`, so that they are exported before its first sync.
    pub fn add_directory(&self, dir: &str) {
        for what in SyncEvent::KINDS {
            let dir = dir.to_owned();
            drop(self.0.get_or_create(&SyncLabels { dir, what }));
        }
    }

    /// Records a completed sync in `dir`.
    pub fn observe(&self, dir: &str, synced: SyncEvent) {
        let (dir, what) = (dir.to_owned(), synced.kind);
        let times = self.0.get_or_create(&SyncLabels { dir, what });
        times.observe(synced.duration.as_secs_f64());
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "How long syncs took, by log directory and by what was synced";
        registry.register_with_unit("log_dir_sync", help, Unit::Seconds, self.0.clone());
    }
}

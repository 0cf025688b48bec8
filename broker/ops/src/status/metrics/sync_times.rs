//! [`SyncTimes`]: how long the syncs of each log directory take.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::{Registry, Unit};
use trimaran_commit_log::SyncEvent;

use super::latency_histogram::LatencyHistogram;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct SyncLabels {
    dir: String,
    what: &'static str,
}

/// Sync durations by directory and kind of sync. Clones are cheap and share the same histograms.
#[derive(Debug, Clone, Default)]
pub struct SyncTimes(Family<SyncLabels, LatencyHistogram>);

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
        times.observe(synced.duration);
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let help = "How long syncs took, by log directory and by what was synced";
        registry.register_with_unit("log_dir_sync", help, Unit::Seconds, self.0.clone());
    }
}

//! [`CleanerStats`]: the log cleaner's metrics.

use std::sync::atomic::{AtomicU64, Ordering};

use trimaran_commit_log::CleanReport;

/// Counters and gauges since the broker started.
#[derive(Debug, Default)]
pub struct CleanerStats {
    passes: AtomicU64,
    failures: AtomicU64,
    records_dropped: AtomicU64,
    bytes_freed: AtomicU64,
    io_bytes: AtomicU64,
    keys_last: AtomicU64,
    dirty_percent_max: AtomicU64,
}

impl CleanerStats {
    pub(super) fn record_pass(&self, report: &CleanReport) {
        let freed = report.bytes_before.saturating_sub(report.bytes_after);
        self.passes.fetch_add(1, Ordering::Relaxed);
        self.bytes_freed.fetch_add(freed, Ordering::Relaxed);
        self.keys_last.store(report.keys, Ordering::Relaxed);
        self.records_dropped
            .fetch_add(report.records_dropped, Ordering::Relaxed);
    }

    pub(super) fn record_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn record_io(&self, bytes: u64) {
        self.io_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Records the largest dirty ratio (0 to 1) of the latest scan.
    pub(super) fn set_max_dirty_ratio(&self, ratio: f64) {
        let percent = (ratio * 100.0).clamp(0.0, 100.0) as u64;
        self.dirty_percent_max.store(percent, Ordering::Relaxed);
    }

    /// Returns each metric's name, help text and value.
    pub fn observations(&self, uncleanable: usize) -> [(&'static str, &'static str, u64); 8] {
        let load = |value: &AtomicU64| value.load(Ordering::Relaxed);
        [
            (
                "log_cleaner_uncleanable_partitions",
                "Logs that cannot be compacted. The broker's log lists them; start their other \
                 replicas",
                uncleanable as u64,
            ),
            (
                "log_cleaner_passes",
                "Completed compaction passes",
                load(&self.passes),
            ),
            (
                "log_cleaner_failures",
                "Passes that ended with an error",
                load(&self.failures),
            ),
            (
                "log_cleaner_records_dropped",
                "Records that compaction removed",
                load(&self.records_dropped),
            ),
            (
                "log_cleaner_bytes_freed",
                "Bytes that compaction freed",
                load(&self.bytes_freed),
            ),
            (
                "log_cleaner_io_bytes",
                "Bytes that compaction read and wrote",
                load(&self.io_bytes),
            ),
            (
                "log_cleaner_keys",
                "Keys in the last pass",
                load(&self.keys_last),
            ),
            (
                "log_cleaner_dirty_percent_max",
                "Largest share of any log that awaits compaction, in percent",
                load(&self.dirty_percent_max),
            ),
        ]
    }
}

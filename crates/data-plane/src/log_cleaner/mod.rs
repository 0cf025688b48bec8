//! [`LogCleaner`]: the threads that compact this broker's logs.
//!
//! Each thread repeatedly compacts the dirtiest log that is due, and waits when none is due.
//! Leaders and followers compact their own logs independently: offsets do not change, and a
//! follower that misses a purged tombstone replicates the log again (ADR 0030).
//!
//! A log is retried later after a temporary failure, and is skipped from then on after a permanent
//! one. Other logs are not affected. If two passes find corrupt data, the replica is treated as
//! corrupt. The partition's owner task swaps in the compacted segments.

mod queue;
mod worker;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use trimaran_commit_log::CleanReport;
use trimaran_runtime::{Condvar, Thread, spawn_thread};

use trimaran_types::BytePacer;

use crate::config::LogCleanerConfig;
use crate::replicas::Replicas;
use queue::Queue;

/// The compaction threads and their shared state.
#[derive(Debug)]
pub struct LogCleaner {
    shared: Arc<Shared>,
    threads: Mutex<Vec<Thread>>,
}

#[derive(Debug)]
struct Shared {
    replicas: Arc<Replicas>,
    config: LogCleanerConfig,
    queue: Mutex<Queue>,
    changed: Condvar,
    pacer: Mutex<BytePacer>,
    stats: CleanerStats,
}

impl LogCleaner {
    /// Starts the configured number of threads.
    pub fn start(replicas: Arc<Replicas>, config: LogCleanerConfig) -> io::Result<Arc<Self>> {
        let shared = Arc::new(Shared {
            replicas,
            queue: Mutex::default(),
            changed: Condvar::new(),
            pacer: Mutex::default(),
            stats: CleanerStats::default(),
            config,
        });
        let cleaner = Arc::new(Self {
            shared,
            threads: Mutex::default(),
        });
        cleaner.start_missing_threads()?;
        Ok(cleaner)
    }

    /// Starts threads until there are as many as the current settings require. Those beyond a lowered
    /// number stay idle.
    ///
    /// # Errors
    /// Fails if the operating system cannot start a thread.
    pub fn start_missing_threads(&self) -> io::Result<()> {
        let config = self.shared.current_config();
        let mut threads = self.threads.lock();
        if !config.is_enabled || self.shared.queue.lock().is_stopping {
            return Ok(());
        }
        for number in threads.len()..config.threads {
            let shared = Arc::clone(&self.shared);
            let name = format!("log-cleaner-{number}");
            threads.push(spawn_thread(&name, move || shared.run_worker(number))?);
        }
        Ok(())
    }

    /// Interrupts running passes and blocks until all threads have exited.
    pub fn stop(&self) {
        let busy = {
            let mut queue = self.shared.queue.lock();
            queue.is_stopping = true;
            queue.busy()
        };
        self.shared.changed.notify_all();
        // A pass that starts after this point sees the flag before its first pause.
        for handle in busy {
            handle.reader().interrupt_cleaning();
        }
        let threads = std::mem::take(&mut *self.threads.lock());
        for thread in threads {
            if thread.join().is_err() {
                tracing::error!("a thread of the log cleaner has panicked, please report it");
            }
        }
    }

    /// Returns the cleaner's counters.
    pub fn stats(&self) -> &CleanerStats {
        &self.shared.stats
    }

    /// Returns the number of logs that are marked uncleanable.
    pub fn uncleanable_count(&self) -> usize {
        self.shared.queue.lock().uncleanable_count()
    }
}

impl Shared {
    /// Sleeps for `time`. Returns `false` if the cleaner is stopping.
    fn wait(&self, time: Duration) -> bool {
        let mut queue = self.queue.lock();
        let is_running = |queue: &mut Queue| !queue.is_stopping;
        self.changed.wait_while_for(&mut queue, is_running, time);
        !queue.is_stopping
    }
}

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
    fn record_pass(&self, report: &CleanReport) {
        let freed = report.bytes_before.saturating_sub(report.bytes_after);
        self.passes.fetch_add(1, Ordering::Relaxed);
        self.bytes_freed.fetch_add(freed, Ordering::Relaxed);
        self.keys_last.store(report.keys, Ordering::Relaxed);
        self.records_dropped
            .fetch_add(report.records_dropped, Ordering::Relaxed);
    }

    fn record_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }

    fn record_io(&self, bytes: u64) {
        self.io_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Records the largest dirty ratio (0 to 1) of the latest scan.
    fn set_max_dirty_ratio(&self, ratio: f64) {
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

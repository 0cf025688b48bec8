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
mod stats;
mod topic;
mod worker;

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

pub use stats::CleanerStats;

use crate::config::LogCleanerConfig;
use crate::rate_limit::RateLimit;
use crate::replicas::Replicas;
use queue::Queue;

/// The compaction threads and their shared state.
#[derive(Debug)]
pub struct LogCleaner {
    shared: Arc<Shared>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

#[derive(Debug)]
struct Shared {
    replicas: Arc<Replicas>,
    config: LogCleanerConfig,
    queue: Mutex<Queue>,
    changed: Condvar,
    rate_limit: Mutex<RateLimit>,
    stats: CleanerStats,
}

impl LogCleaner {
    /// Starts the configured number of threads.
    pub fn start(replicas: Arc<Replicas>, config: LogCleanerConfig) -> io::Result<Arc<Self>> {
        let shared = Arc::new(Shared {
            replicas,
            queue: Mutex::default(),
            changed: Condvar::new(),
            rate_limit: Mutex::default(),
            stats: CleanerStats::default(),
            config,
        });
        let count = if shared.config.is_enabled {
            shared.config.threads
        } else {
            0
        };
        let threads = (0..count).map(|number| {
            let shared = Arc::clone(&shared);
            let thread = std::thread::Builder::new().name(format!("log-cleaner-{number}"));
            thread.spawn(move || shared.run_worker())
        });
        let threads = threads.collect::<io::Result<Vec<_>>>()?;
        Ok(Arc::new(Self {
            shared,
            threads: Mutex::new(threads),
        }))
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
        let mut threads = self.threads.lock();
        for thread in threads.drain(..) {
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

//! [`LogScrub`]: the thread that checks this broker's logs for bit rot.
//!
//! Corruption in rarely read records would otherwise go unnoticed until they are needed. The scrub
//! slowly rereads every closed segment once per interval, to find it while the other replicas are
//! still intact. A corrupt replica is taken out of service, as after a failed read (P-CORRUPT).
//!
//! The scrub starts after the logs are open, so it never overlaps recovery. Its only risk is a
//! false positive; `commit-log/log/reader/scrub` and `Replicas::report_suspect` describe the
//! safeguards.

mod order;
mod read_rate;
mod round;
mod stats;
mod worker;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use trimaran_types::TopicIdPartition;

pub use stats::ScrubStats;

use crate::config::LogScrubConfig;
use crate::partition::PartitionHandle;
use crate::replicas::Replicas;

/// A handle to the scrub thread.
#[derive(Debug)]
pub struct LogScrub {
    shared: Arc<Shared>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

#[derive(Debug)]
struct Shared {
    replicas: Arc<Replicas>,
    config: LogScrubConfig,
    initial_delay: Duration,
    /// Seeds the random order of logs and segments.
    seed: u64,
    is_stopping: Mutex<bool>,
    stopped: Condvar,
    /// Corrupt local replicas that stay in service as the last in-sync replica.
    corrupt_last_in_sync: Mutex<HashMap<TopicIdPartition, PartitionHandle>>,
    stats: ScrubStats,
}

impl LogScrub {
    /// Starts the thread, unless `config` disables it. Scrubbing begins after `initial_delay`.
    pub fn start(
        replicas: Arc<Replicas>,
        config: LogScrubConfig,
        initial_delay: Duration,
        seed: u64,
    ) -> io::Result<Arc<Self>> {
        let is_enabled = config.bytes_per_second_max > 0;
        let shared = Arc::new(Shared {
            replicas,
            config,
            initial_delay,
            seed,
            is_stopping: Mutex::new(false),
            stopped: Condvar::new(),
            corrupt_last_in_sync: Mutex::default(),
            stats: ScrubStats::new(Instant::now()),
        });
        let spawn = || {
            let shared = Arc::clone(&shared);
            let thread = std::thread::Builder::new().name("log-scrub".to_owned());
            thread.spawn(move || shared.run_worker())
        };
        let thread = is_enabled.then(spawn).transpose()?;
        Ok(Arc::new(Self {
            shared,
            thread: Mutex::new(thread),
        }))
    }

    /// Stops the thread after its current read, and blocks until it has exited.
    pub fn stop(&self) {
        *self.shared.is_stopping.lock() = true;
        self.shared.stopped.notify_all();
        let mut thread = self.thread.lock();
        if let Some(thread) = thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the scrub's thread has panicked, please report it");
        }
    }

    /// Returns the scrub's counters.
    pub fn stats(&self) -> &ScrubStats {
        &self.shared.stats
    }
}

impl Shared {
    /// Sleeps for `time`. Returns `false` if the scrub is stopping.
    fn wait(&self, time: Duration) -> bool {
        let mut is_stopping = self.is_stopping.lock();
        let is_running = |is_stopping: &mut bool| !*is_stopping;
        self.stopped
            .wait_while_for(&mut is_stopping, is_running, time);
        !*is_stopping
    }
}

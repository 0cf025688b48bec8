//! [`LogScrub`]: the thread that checks this broker's logs for bit rot.
//!
//! Corruption in rarely read records would otherwise go unnoticed until they are needed. The scrub
//! slowly rereads every closed segment once per interval, to find it while the other replicas are
//! still intact. A corrupt replica is taken out of service, as after a failed read (P-CORRUPT).
//!
//! The scrub starts after the logs are open, so it never overlaps recovery. Its only risk is a
//! false positive; `commit-log/log/reader/scrub` and `Replicas::report_suspect` describe the
//! safeguards.

mod schedule;
mod worker;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use trimaran_runtime::{Condvar, Thread, spawn_thread};
use trimaran_types::TopicIdPartition;

use crate::config::LogScrubConfig;
use crate::partition::PartitionHandle;
use crate::replicas::Replicas;

/// A handle to the scrub thread.
#[derive(Debug)]
pub struct LogScrub {
    shared: Arc<Shared>,
    thread: Mutex<Option<Thread>>,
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
            spawn_thread("log-scrub", move || shared.run_worker())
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

/// Counters and gauges since the broker started.
#[derive(Debug)]
pub struct ScrubStats {
    started_at: Instant,
    bytes: AtomicU64,
    segments: AtomicU64,
    logs: AtomicU64,
    damaged: AtomicU64,
    unreadable: AtomicU64,
    last_in_sync: AtomicU64,
    /// When the least recently scrubbed log was scrubbed, in milliseconds after `started_at`.
    oldest_scrub_ms: AtomicU64,
}

impl ScrubStats {
    fn new(now: Instant) -> Self {
        Self {
            started_at: now,
            bytes: AtomicU64::new(0),
            segments: AtomicU64::new(0),
            logs: AtomicU64::new(0),
            damaged: AtomicU64::new(0),
            unreadable: AtomicU64::new(0),
            last_in_sync: AtomicU64::new(0),
            oldest_scrub_ms: AtomicU64::new(0),
        }
    }

    fn record_read(&self, bytes: u64, is_end_of_segment: bool) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.segments
            .fetch_add(u64::from(is_end_of_segment), Ordering::Relaxed);
    }

    fn record_log_scrubbed(&self) {
        self.logs.fetch_add(1, Ordering::Relaxed);
    }

    fn record_corruption(&self) {
        self.damaged.fetch_add(1, Ordering::Relaxed);
    }

    fn record_unreadable(&self) {
        self.unreadable.fetch_add(1, Ordering::Relaxed);
    }

    fn set_last_in_sync(&self, logs: usize) {
        self.last_in_sync.store(logs as u64, Ordering::Relaxed);
    }

    fn set_oldest_scrub(&self, since: Instant) {
        let after = since.saturating_duration_since(self.started_at).as_millis();
        let after = u64::try_from(after).unwrap_or(u64::MAX);
        self.oldest_scrub_ms.store(after, Ordering::Relaxed);
    }

    /// Returns the number of corrupt logs found.
    pub fn damaged_logs(&self) -> u64 {
        self.damaged.load(Ordering::Relaxed)
    }

    /// Returns the number of bytes verified.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns the number of completed passes over a log.
    pub fn logs(&self) -> u64 {
        self.logs.load(Ordering::Relaxed)
    }

    /// Returns each metric's name, help text and value.
    pub fn observations(&self) -> [(&'static str, &'static str, u64); 7] {
        let load = |value: &AtomicU64| value.load(Ordering::Relaxed);
        let round_age_s = self
            .started_at
            .elapsed()
            .as_secs()
            .saturating_sub(load(&self.oldest_scrub_ms) / 1000);
        [
            (
                "log_scrub_bytes",
                "Bytes of closed segments that were verified",
                load(&self.bytes),
            ),
            (
                "log_scrub_segments",
                "Closed segments that were verified completely",
                load(&self.segments),
            ),
            (
                "log_scrub_logs",
                "Logs that were verified",
                load(&self.logs),
            ),
            (
                "log_scrub_round_age_seconds",
                "Time since the least recently verified log was verified. If far above \
                 log.scrub.interval.ms, raise log.scrub.io.max.bytes.per.second",
                round_age_s,
            ),
            (
                "log_scrub_damaged",
                "Corrupt logs that the scrub has found: check the disk, and replace it if this \
                 recurs",
                self.damaged_logs(),
            ),
            (
                "log_scrub_damaged_last_in_sync",
                "Damaged logs that stay in service until another replica is in sync",
                load(&self.last_in_sync),
            ),
            (
                "log_scrub_unreadable",
                "Logs that could not be read for a reason other than damage",
                load(&self.unreadable),
            ),
        ]
    }
}

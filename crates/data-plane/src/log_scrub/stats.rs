//! [`ScrubStats`]: the scrub's metrics.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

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
    pub(super) fn new(now: Instant) -> Self {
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

    pub(super) fn record_read(&self, bytes: u64, is_end_of_segment: bool) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.segments
            .fetch_add(u64::from(is_end_of_segment), Ordering::Relaxed);
    }

    pub(super) fn record_log_scrubbed(&self) {
        self.logs.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn record_corruption(&self) {
        self.damaged.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn record_unreadable(&self) {
        self.unreadable.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn set_last_in_sync(&self, logs: usize) {
        self.last_in_sync.store(logs as u64, Ordering::Relaxed);
    }

    pub(super) fn set_oldest_scrub(&self, since: Instant) {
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

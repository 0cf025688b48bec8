//! [`UnsyncedBudget`] limits the bytes that logs have written but not yet synced.
//!
//! The kernel lets dirty pages accumulate and then writes them all at once, which stalls every
//! sync, even of other files. Each log therefore syncs early and in small steps, even if no request
//! waits for it, and the total across a broker's logs is limited.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The default size of one sync step. The file system locks all pages of a sync until the device
/// has written them, including the last page, which the next append waits for. Smaller steps would
/// cost noticeably more syncs.
const STEP_BYTES_DEFAULT: u64 = 2 * 1024 * 1024;

/// The first steps of different logs are staggered in units of `1 / STEP_PARTS` of a step.
const STEP_PARTS: u64 = 256;

/// The default limit on unsynced bytes when the machine's memory size is unknown.
const UNSYNCED_BYTES_DEFAULT: u64 = 256 * 1024 * 1024;

/// The bounds of the limit on unsynced bytes. A few logs with sync steps in progress already reach the
/// lower bound, and a slow disk needs many seconds to write more than the upper bound.
const LIMIT_LOWER_BOUND: u64 = 64 * 1024 * 1024;
const LIMIT_UPPER_BOUND: u64 = 1024 * 1024 * 1024;

/// The limits on unsynced bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnsyncedLimits {
    /// A log with this many unsynced bytes is synced, regardless of its flush settings.
    pub step_bytes: u64,
    /// The limit for all logs together. Above it, a log accepts appends only as fast as it syncs.
    pub bytes_max: u64,
}

impl Default for UnsyncedLimits {
    fn default() -> Self {
        Self {
            step_bytes: STEP_BYTES_DEFAULT,
            bytes_max: UNSYNCED_BYTES_DEFAULT,
        }
    }
}

impl UnsyncedLimits {
    /// Sets the limit to 1/32 of the machine's memory. Linux starts writeback at a tenth of free
    /// memory and throttles all writers from a seventh, and three brokers may share a machine.
    ///
    /// Dirty pages count against a container's limit, so they never get more than 1/16 of the memory.
    pub fn for_memory(bytes: u64) -> Self {
        let lower_bound = LIMIT_LOWER_BOUND.min(bytes / 16);
        Self {
            bytes_max: (bytes / 32).clamp(lower_bound, LIMIT_UPPER_BOUND),
            ..Self::default()
        }
    }
}

/// Counts the unsynced bytes of a broker's logs.
#[derive(Debug)]
pub struct UnsyncedBudget {
    limits: UnsyncedLimits,
    bytes: AtomicU64,
    /// The number of logs registered so far.
    logs: AtomicU64,
}

impl UnsyncedBudget {
    /// Creates an unused budget.
    pub const fn new(limits: UnsyncedLimits) -> Self {
        Self {
            limits,
            bytes: AtomicU64::new(0),
            logs: AtomicU64::new(0),
        }
    }

    /// Returns the limits.
    pub const fn limits(&self) -> &UnsyncedLimits {
        &self.limits
    }

    /// Returns the current number of unsynced bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns a staggered size for a new log's first sync step. The partitions of a topic grow at
    /// the same rate, so with equal steps they would all sync at the same time.
    fn first_step_bytes(&self) -> u64 {
        let number = self.logs.fetch_add(1, Ordering::Relaxed);
        // A bit-reversed counter keeps halving the gaps, which spreads any number of logs evenly.
        let part = number.reverse_bits() >> (u64::BITS - STEP_PARTS.ilog2());
        self.limits.step_bytes.saturating_mul(STEP_PARTS - part) / STEP_PARTS
    }

    fn is_exhausted(&self) -> bool {
        self.bytes() >= self.limits.bytes_max
    }
}

/// Tracks the unsynced bytes of one log, and counts them in the budget until it is dropped.
#[derive(Debug)]
pub(crate) struct UnsyncedTracker {
    budget: Arc<UnsyncedBudget>,
    /// The total number of bytes written.
    written: u64,
    /// The length of the prefix of `written` that is durable.
    synced: u64,
    /// The number of unsynced bytes that triggers the next sync.
    step_bytes: u64,
}

impl UnsyncedTracker {
    /// Creates a tracker for a fully synced log.
    pub(crate) fn new(budget: Arc<UnsyncedBudget>) -> Self {
        Self {
            step_bytes: budget.first_step_bytes(),
            budget,
            written: 0,
            synced: 0,
        }
    }

    /// Records a write.
    pub(crate) fn record_write(&mut self, bytes: u64) {
        self.written += bytes;
        self.budget.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Returns the position that a sync starting now covers, to pass to [`Self::record_sync`].
    pub(crate) const fn written(&self) -> u64 {
        self.written
    }

    /// Returns the number of unsynced bytes.
    pub(crate) const fn bytes(&self) -> u64 {
        self.written - self.synced
    }

    /// Records the success of a sync that started when [`Self::written`] returned `written`. Syncs
    /// may complete in any order.
    pub(crate) fn record_sync(&mut self, written: u64) {
        let bytes = written.saturating_sub(self.synced);
        self.synced += bytes;
        if bytes >= self.step_bytes {
            self.step_bytes = self.budget.limits.step_bytes;
        }
        self.budget.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Marks all bytes as synced, for example after a synced truncation.
    pub(crate) fn reset(&mut self) {
        self.record_sync(self.written);
    }

    /// Returns whether the log should be synced now to keep unsynced data low.
    pub(crate) fn needs_sync(&self) -> bool {
        let bytes = self.bytes();
        bytes >= self.step_bytes || (bytes > 0 && self.budget.is_exhausted())
    }

    /// Returns whether appends must wait until some of the log's data is synced.
    pub(crate) fn must_throttle(&self) -> bool {
        self.written > self.synced && self.budget.is_exhausted()
    }
}

impl Drop for UnsyncedTracker {
    fn drop(&mut self) {
        self.reset();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syncs_of_equally_growing_logs_are_staggered() {
        let budget = Arc::new(UnsyncedBudget::new(UnsyncedLimits {
            step_bytes: 120,
            bytes_max: u64::MAX,
        }));
        let mut logs: Vec<_> = (0..12)
            .map(|_| UnsyncedTracker::new(Arc::clone(&budget)))
            .collect();
        for written in 1..=600 {
            let mut steps = 0;
            for log in &mut logs {
                log.record_write(1);
                if log.needs_sync() {
                    log.record_sync(log.written());
                    steps += 1;
                }
            }
            assert!(steps <= 1, "{steps} at once after {written} bytes each");
        }
        assert!(
            logs.iter().all(|log| log.synced > 480),
            "every log was synced repeatedly"
        );
    }

    #[test]
    fn log_syncs_in_steps_and_earlier_when_the_budget_is_exhausted() {
        let limits = UnsyncedLimits {
            step_bytes: 10,
            bytes_max: 25,
        };
        let budget = Arc::new(UnsyncedBudget::new(limits));
        let logs = || UnsyncedTracker::new(Arc::clone(&budget));
        let (mut a, mut b, c) = (logs(), logs(), logs());
        a.record_write(9);
        assert!(!a.needs_sync());
        let before = a.written();
        a.record_write(1);
        assert!(a.needs_sync() && !a.must_throttle());
        b.record_write(15);
        assert!(a.must_throttle() && b.must_throttle());
        assert!(
            !c.needs_sync() && !c.must_throttle(),
            "it has nothing to sync"
        );
        a.record_sync(before);
        assert_eq!(budget.bytes(), 16);
        assert!(!a.needs_sync() && !a.must_throttle() && b.needs_sync());
        // An older sync that completes late has no effect.
        b.record_sync(b.written());
        b.record_sync(3);
        assert_eq!(budget.bytes(), 1);
        drop((a, b, c));
        assert_eq!(budget.bytes(), 0);
    }

    #[test]
    fn limit_follows_the_memory() {
        let limit_mib = |mib: u64| UnsyncedLimits::for_memory(mib << 20).bytes_max >> 20;
        let limits = [256, 512, 1_024, 4_096, 65_536].map(limit_mib);
        assert_eq!(limits, [16, 32, 64, 128, 1_024]);
    }

    #[test]
    fn concurrent_logs_keep_the_total_exact() {
        let budget = &Arc::new(UnsyncedBudget::new(UnsyncedLimits::default()));
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(move || {
                    for _ in 0..20_000 {
                        let mut log = UnsyncedTracker::new(Arc::clone(budget));
                        log.record_write(10);
                        log.record_sync(4);
                        assert!((6..=80).contains(&budget.bytes()));
                    }
                });
            }
        });
        assert_eq!(budget.bytes(), 0);
    }
}

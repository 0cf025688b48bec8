//! [`UnsyncedBudget`]: how much of what logs were given may be in memory alone.
//!
//! A system lets written bytes pile up in memory, writes them all at once, and has everybody wait
//! meanwhile, those who sync something else, too. So a log has its files synced early and in small steps,
//! also where nobody waits for it, and what all logs of a broker have in memory alone is bounded.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What is synced at once, in bytes. A file system locks all pages of a sync until the device has taken them,
/// the one at the end too, and an append waits for it. Smaller steps would cost noticeably more syncs.
const STEP_BYTES_DEFAULT: u64 = 2 * 1024 * 1024;

/// The first steps of logs differ by such a part of a step.
const STEP_PARTS: u64 = 256;

/// What may be in memory alone where nobody knows how much memory there is, in bytes.
const UNSYNCED_BYTES_DEFAULT: u64 = 256 * 1024 * 1024;

/// The bounds of the bound, in bytes: a few logs have as much in steps that are under way; and a slow disk
/// is at more for many seconds.
const BYTES_MAX_LEAST: u64 = 64 * 1024 * 1024;
const BYTES_MAX_MOST: u64 = 1024 * 1024 * 1024;

/// How much may be in memory alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnsyncedLimits {
    /// A log that has so many bytes in memory alone is synced, whatever its settings say.
    pub step_bytes: u64,
    /// Of all logs together. Beyond, a log takes no more than it has synced.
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
    /// For a machine that has so much memory: a 32nd of it. Linux begins to write at a tenth of what is
    /// free and holds everybody up from a seventh on, and three brokers may share a machine.
    pub fn of_memory(bytes: u64) -> Self {
        Self {
            bytes_max: (bytes / 32).clamp(BYTES_MAX_LEAST, BYTES_MAX_MOST),
            ..Self::default()
        }
    }
}

/// Counts what the logs of a broker have in memory alone.
#[derive(Debug)]
pub struct UnsyncedBudget {
    limits: UnsyncedLimits,
    bytes: AtomicU64,
    /// Logs that were counted so far.
    logs: AtomicU64,
}

impl UnsyncedBudget {
    /// Allows what `limits` say.
    pub const fn new(limits: UnsyncedLimits) -> Self {
        Self {
            limits,
            bytes: AtomicU64::new(0),
            logs: AtomicU64::new(0),
        }
    }

    /// What is allowed.
    pub const fn limits(&self) -> &UnsyncedLimits {
        &self.limits
    }

    /// Bytes that are in memory alone now.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// What a new log may have in memory alone before its first sync for the sake of others. Partitions of a
    /// topic grow at the same pace: with one bound for all, the device would get all their steps at once.
    fn first_step_bytes(&self) -> u64 {
        let number = self.logs.fetch_add(1, Ordering::Relaxed);
        // With its bits in reverse a count goes on halving the gaps: few logs are far apart, and many are, too.
        let part = number.reverse_bits() >> (u64::BITS - STEP_PARTS.ilog2());
        self.limits.step_bytes * (STEP_PARTS - part) / STEP_PARTS
    }

    fn is_used_up(&self) -> bool {
        self.bytes() >= self.limits.bytes_max
    }
}

/// What one log has in memory alone; counted in the budget while it lives.
#[derive(Debug)]
pub(crate) struct Unsynced {
    budget: Arc<UnsyncedBudget>,
    /// Bytes that were ever written.
    written: u64,
    /// Of these, from the first on, that are durable.
    synced: u64,
    /// With so many bytes in memory alone it is synced.
    step_bytes: u64,
}

impl Unsynced {
    /// Of a log that is durable.
    pub(crate) fn none(budget: Arc<UnsyncedBudget>) -> Self {
        Self {
            step_bytes: budget.first_step_bytes(),
            budget,
            written: 0,
            synced: 0,
        }
    }

    /// Takes note of a write.
    pub(crate) fn wrote(&mut self, bytes: u64) {
        self.written += bytes;
        self.budget.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// What a sync that begins now covers; for [`Self::synced`].
    pub(crate) const fn written(&self) -> u64 {
        self.written
    }

    /// What is in memory alone.
    pub(crate) const fn bytes(&self) -> u64 {
        self.written - self.synced
    }

    /// A sync that began when [`Self::written`] said `written` has succeeded. Any order is fine.
    pub(crate) fn synced(&mut self, written: u64) {
        let bytes = written.saturating_sub(self.synced);
        self.synced += bytes;
        if bytes >= self.step_bytes {
            self.step_bytes = self.budget.limits.step_bytes;
        }
        self.budget.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// The log was truncated, and the truncation synced.
    pub(crate) fn forget(&mut self) {
        self.synced(self.written);
    }

    /// Whether the log is to be synced for the sake of others.
    pub(crate) fn is_much(&self) -> bool {
        let bytes = self.bytes();
        bytes >= self.step_bytes || (bytes > 0 && self.budget.is_used_up())
    }

    /// Whether the log is to take nothing more before some of it is synced.
    pub(crate) fn is_too_much(&self) -> bool {
        self.written > self.synced && self.budget.is_used_up()
    }
}

impl Drop for Unsynced {
    fn drop(&mut self) {
        self.forget();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_that_grow_at_the_same_pace_are_synced_one_after_the_other() {
        let budget = Arc::new(UnsyncedBudget::new(UnsyncedLimits {
            step_bytes: 120,
            bytes_max: u64::MAX,
        }));
        let mut logs: Vec<_> = (0..12)
            .map(|_| Unsynced::none(Arc::clone(&budget)))
            .collect();
        for written in 1..=600 {
            let mut steps = 0;
            for log in &mut logs {
                log.wrote(1);
                if log.is_much() {
                    log.synced(log.written());
                    steps += 1;
                }
            }
            assert!(steps <= 1, "{steps} at once after {written} bytes each");
        }
        assert!(logs.iter().all(|log| log.synced > 480), "each in steps");
    }

    #[test]
    fn a_log_is_synced_in_steps_and_sooner_when_all_have_much() {
        let limits = UnsyncedLimits {
            step_bytes: 10,
            bytes_max: 25,
        };
        let budget = Arc::new(UnsyncedBudget::new(limits));
        let logs = || Unsynced::none(Arc::clone(&budget));
        let (mut a, mut b, c) = (logs(), logs(), logs());
        a.wrote(9);
        assert!(!a.is_much());
        let before = a.written();
        a.wrote(1);
        assert!(a.is_much() && !a.is_too_much());
        b.wrote(15);
        assert!(a.is_too_much() && b.is_too_much());
        assert!(!c.is_much() && !c.is_too_much(), "it has nothing to sync");
        a.synced(before);
        assert_eq!(budget.bytes(), 16);
        assert!(!a.is_much() && !a.is_too_much() && b.is_much());
        // Late, and twice.
        b.synced(b.written());
        b.synced(3);
        assert_eq!(budget.bytes(), 1);
        drop((a, b, c));
        assert_eq!(budget.bytes(), 0);
    }
}

//! Tracks whether appends fail for lack of disk space.
//!
//! The state survives role changes, so that a leader that resigned because of a full disk does not
//! appear healthy merely because it receives no appends.
//!
//! Undoing a failed append costs a truncation and a sync on a thread that also serves requests and
//! heartbeats, and producers retry hundreds of times a second. After a failure, the directory
//! therefore briefly rejects large appends without touching the disk. Appends of at most half the
//! failed size are still attempted, so that large batches do not block small ones and the number of
//! attempts is logarithmic.

use std::fmt::Display;
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_commit_log::AppendError;
use trimaran_types::MonotonicTime;

use super::owner::Owner;

/// How long large appends are rejected after a failed write. Ten attempts a second, of a few
/// milliseconds each, cost about 5% of a thread and delay recovery by at most 100 ms.
pub(super) const REJECTION_PERIOD_MS: u64 = 100;

/// Briefly rejects large appends to a log directory after a write has failed for lack of space.
/// Cheap to clone; all of the broker's clones share one clock.
#[derive(Debug, Clone, Default)]
pub struct FullDiskGate(Arc<Mutex<Option<FailedWrite>>>);

/// The most recent write that failed for lack of space.
#[derive(Debug, Clone, Copy)]
struct FailedWrite {
    bytes: u64,
    until: MonotonicTime,
}

impl FullDiskGate {
    /// Returns whether an append of `bytes` should be attempted.
    pub(super) fn admits(&self, bytes: u64, now: MonotonicTime) -> bool {
        let failure = *self.0.lock();
        failure.is_none_or(|failure| failure.until <= now || bytes <= failure.bytes / 2)
    }

    /// Records that a write of `bytes` failed for lack of space.
    pub(super) fn record_failure(&self, bytes: u64, now: MonotonicTime) {
        let until = now.plus_ms(REJECTION_PERIOD_MS);
        let mut last = self.0.lock();
        *last = Some(FailedWrite { bytes, until });
    }
}

impl Owner {
    /// Handles an append that failed for lack of space.
    pub(super) fn on_no_space(&mut self, error: &AppendError) {
        let failed_bytes = match error {
            AppendError::NoSpace {
                bytes,
                disk_is_full: true,
                ..
            } => Some(*bytes as u64),
            _ => None,
        };
        if let Some(bytes) = failed_bytes {
            self.dir.full_disk_gate.record_failure(bytes, self.now());
        }
        self.mark_out_of_space(error, failed_bytes.is_some());
    }

    /// Returns whether an append of `bytes` should be attempted. If not, marks the replica as out
    /// of space.
    pub(super) fn may_have_space(&mut self, bytes: u64) -> bool {
        let admits = self.dir.full_disk_gate.admits(bytes, self.now());
        if !admits {
            self.mark_out_of_space(
                &"an append of a similar size recently failed for lack of free space",
                true,
            );
        }
        admits
    }

    /// Marks the replica as out of space, and logs only the first failure.
    fn mark_out_of_space(&mut self, cause: &dyn Display, disk_is_full: bool) {
        if !std::mem::replace(&mut self.lacks_space, true) {
            if disk_is_full {
                tracing::error!(partition = %self.name, %cause, "the disk is full: appends are rejected until there is free space; shorten \
                     retention or delete records");
            } else {
                tracing::error!(partition = %self.name, %cause, "appends fail because a system resource is exhausted; if there are too many \
                     open files, raise the limit (ulimit -n)");
            }
            self.publish();
            self.dir.retention.report_disk_full();
        }
    }

    /// Clears the out-of-space state after a successful append.
    pub(super) fn clear_out_of_space(&mut self) {
        if std::mem::take(&mut self.lacks_space) {
            tracing::info!(partition = %self.name, "there is free space for appends again");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gate_briefly_rejects_appends_above_half_the_failed_size() {
        let gate = FullDiskGate::default();
        let at = MonotonicTime;
        assert!(gate.admits(u64::MAX, at(0)));
        gate.record_failure(1_000, at(50));
        for bytes in [501, 1_000, u64::MAX] {
            assert!(!gate.admits(bytes, at(50)));
            assert!(!gate.clone().admits(bytes, at(149)), "another partition");
            assert!(gate.admits(bytes, at(150)));
        }
        assert!(gate.admits(500, at(50)));
    }

    #[test]
    fn consecutive_attempts_are_logarithmically_bounded() {
        let gate = FullDiskGate::default();
        let mut attempts = 0;
        for bytes in (0..=100_000_u64).rev() {
            if gate.admits(bytes, MonotonicTime(1)) {
                attempts += 1;
                gate.record_failure(bytes, MonotonicTime(1));
            }
        }
        assert!((10..=20).contains(&attempts), "{attempts}");
    }
}

//! Events from the follower's local log: appends, flushes, deletions and truncations.

use trimaran_types::{LeaderEpoch, Offset};

use super::{Action, Follower};
use crate::LogPositions;

impl Follower {
    /// Records that fetched batches were appended. `last_epoch` is the epoch of the last one.
    #[must_use]
    pub fn on_append(&mut self, log_end: Offset, last_epoch: Option<LeaderEpoch>) -> Vec<Action> {
        self.positions.log_end = log_end.max(self.positions.log_end);
        self.last_epoch = last_epoch;
        let mut actions = Vec::new();
        self.follow_high_watermark(&mut actions);
        self.debug_assert_valid();
        actions
    }

    /// Records that everything below `end` is on disk.
    pub fn on_flush(&mut self, end: Offset) {
        let end = end.min(self.positions.log_end);
        self.positions.flushed_end = self.positions.flushed_end.max(end);
        self.debug_assert_valid();
    }

    /// Records that the log start offset was raised to `log_start`.
    pub fn on_log_start_raised(&mut self, log_start: Offset) {
        let log_start = log_start.min(self.positions.log_end);
        let positions = &mut self.positions;
        positions.log_start = positions.log_start.max(log_start);
        positions.flushed_end = positions.flushed_end.max(positions.log_start);
        self.high_watermark = self.high_watermark.max(positions.log_start);
        self.debug_assert_valid();
    }

    /// Records that the log was truncated, partly or fully. The leader's last reported high
    /// watermark referred to the diverged log, so it is discarded.
    pub fn on_truncate(&mut self, positions: LogPositions, last_epoch: Option<LeaderEpoch>) {
        self.positions = positions;
        self.last_epoch = last_epoch;
        self.high_watermark = self
            .high_watermark
            .min(positions.log_end)
            .max(positions.log_start);
        self.leader_high_watermark = self.high_watermark;
        self.debug_assert_valid();
    }
}

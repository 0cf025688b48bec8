//! Handles completed flushes of the leader's log.

use trimaran_types::{MonotonicTime, Offset};

use super::{Action, Leader};

impl Leader {
    /// Records that everything below `end` is on this broker's disk.
    pub fn on_flush(&mut self, now: MonotonicTime, end: Offset, actions: &mut Vec<Action>) {
        let end = end.min(self.positions.log_end);
        if end > self.positions.flushed_end {
            self.positions.flushed_end = end;
            self.advance_high_watermark(now, actions);
        }
        self.debug_assert_valid();
    }
}

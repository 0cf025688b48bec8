//! Tracks the replicas' log start offsets, for retention and DeleteRecords (KIP-107).

use trimaran_types::Offset;

use super::Leader;

impl Leader {
    /// Records a new local log start offset. It is capped at the high watermark, because
    /// uncommitted records are never deleted.
    pub fn on_log_start_raised(&mut self, log_start: Offset) {
        let positions = &mut self.positions;
        positions.log_start = positions.log_start.max(log_start.min(self.high_watermark));
        positions.flushed_end = positions.flushed_end.max(positions.log_start);
        self.debug_assert_valid();
    }

    /// Returns the lowest log start offset in the maximal ISR, or `None` if a member has not
    /// fetched yet. No possible next leader has records below this offset.
    pub fn low_watermark(&self) -> Option<Offset> {
        self.followers
            .iter()
            .filter(|(id, _)| self.is_in_maximal_isr(**id))
            .map(|(_, follower)| follower.log_start())
            .try_fold(self.positions.log_start, |lowest, log_start| {
                Some(lowest.min(log_start?))
            })
    }
}

//! Checks the invariants that the `follower` module documents.

use super::Follower;
use crate::LogPositions;

/// A violated follower invariant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidFollower {
    /// The log's bounds contradict each other.
    #[error("positions out of order: {0:?}")]
    Positions(LogPositions),
    /// The high watermark is outside the log.
    #[error("high watermark {0} outside the log")]
    HighWatermark(trimaran_types::Offset),
}

impl Follower {
    /// Checks every invariant.
    pub fn validate(&self) -> Result<(), InvalidFollower> {
        if !self.positions.are_ordered() {
            return Err(InvalidFollower::Positions(self.positions));
        }
        let LogPositions {
            log_start, log_end, ..
        } = self.positions;
        if self.high_watermark < log_start || self.high_watermark > log_end {
            return Err(InvalidFollower::HighWatermark(self.high_watermark));
        }
        Ok(())
    }

    /// Panics in debug builds if an invariant is violated, so that the failure points at the event
    /// that caused it.
    pub(super) fn debug_assert_valid(&self) {
        debug_assert_eq!(self.validate(), Ok(()), "{self:?}");
    }
}

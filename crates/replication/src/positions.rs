//! [`LogPositions`]: where one replica's log begins and ends.

use trimaran_types::Offset;

/// The bounds of a log; `log_start ≤ flushed_end ≤ log_end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogPositions {
    /// The log start offset.
    pub log_start: Offset,
    /// The flushed end offset: all records below it are on disk.
    pub flushed_end: Offset,
    /// The log end offset.
    pub log_end: Offset,
}

impl LogPositions {
    /// Returns whether `log_start ≤ flushed_end ≤ log_end` holds.
    pub fn are_ordered(&self) -> bool {
        self.log_start <= self.flushed_end && self.flushed_end <= self.log_end
    }
}

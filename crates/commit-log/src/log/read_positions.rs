//! [`ReadPositions`]: where recent reads of a log's files ended, so that the next ones need no index.

use trimaran_types::Offset;

use crate::segment::header_iter::PositionedHeader;
use crate::segment::open_files::SegmentId;

/// The most positions per log. Each reader that is behind the tail cache has one.
const POSITIONS_MAX: usize = 16;

/// The point at which a read continues. A truncation or a swap begins another generation of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReadPoint {
    pub generation: u64,
    pub segment: SegmentId,
    pub offset: Offset,
}

/// The batches that follow recent reads, oldest first.
#[derive(Debug, Default)]
pub(crate) struct ReadPositions(Vec<(ReadPoint, PositionedHeader)>);

impl ReadPositions {
    /// Records the batch after a read that ended at `point`. The read has checked that the two are contiguous.
    pub(crate) fn insert(&mut self, point: ReadPoint, next: PositionedHeader) {
        if self.0.len() == POSITIONS_MAX {
            self.0.remove(0);
        }
        self.0.reserve_exact(1);
        self.0.push((point, next));
    }

    /// Removes and returns the batch at `point`, if a read ended there.
    pub(crate) fn take(&mut self, point: ReadPoint) -> Option<PositionedHeader> {
        let index = self.0.iter().rposition(|(it, _)| *it == point)?;
        Some(self.0.remove(index).1)
    }
}

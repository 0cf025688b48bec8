//! [`CleanedSegment`]: a copy that is whole, durable, and waits to be swapped in.

use trimaran_types::Offset;

use crate::log::shared::SegmentView;
use crate::segment::aborted::AbortedSum;

/// The cleaned copy of neighbouring segments, under its `.cleaned` names.
#[derive(Debug)]
pub struct CleanedSegment {
    sources: Vec<SegmentView>,
    bytes: u64,
    truncations: u64,
    aborted: AbortedSum,
    purged_end: Option<Offset>,
}

impl CleanedSegment {
    /// Of `sources`, of which there is one at least, read when the log had been truncated `truncations`
    /// times.
    pub(super) const fn new(
        sources: Vec<SegmentView>,
        bytes: u64,
        truncations: u64,
        aborted: AbortedSum,
        purged_end: Option<Offset>,
    ) -> Self {
        Self {
            sources,
            bytes,
            truncations,
            aborted,
            purged_end,
        }
    }

    /// Where it starts: with the first of its sources.
    pub fn base(&self) -> Offset {
        self.sources[0].base
    }

    /// Bytes of its batches.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The offset after the last expired tombstone or transaction marker that this copy leaves out.
    pub const fn purged_end(&self) -> Option<Offset> {
        self.purged_end
    }

    pub(crate) fn sources(&self) -> &[SegmentView] {
        &self.sources
    }

    /// Its index of aborted transactions; it has none without entries.
    pub(crate) const fn aborted(&self) -> AbortedSum {
        self.aborted
    }

    pub(crate) const fn truncations(&self) -> u64 {
        self.truncations
    }
}

//! [`CleanedSegment`]: a complete, durable compacted copy that is ready to be swapped in.

use trimaran_types::Offset;

use crate::log::shared::SegmentView;
use crate::segment::aborted::TxnIndexChecksum;

/// The compacted copy of adjacent segments, stored in `.cleaned` files.
#[derive(Debug)]
pub struct CleanedSegment {
    sources: Vec<SegmentView>,
    bytes: u64,
    truncations: u64,
    aborted: TxnIndexChecksum,
    purged_end: Option<Offset>,
}

impl CleanedSegment {
    /// Describes a copy of the non-empty `sources`, which were read when the log's truncation count
    /// was `truncations`.
    pub(super) const fn new(
        sources: Vec<SegmentView>,
        bytes: u64,
        truncations: u64,
        aborted: TxnIndexChecksum,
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

    /// Returns the base offset, which is that of the first source segment.
    pub fn base(&self) -> Offset {
        self.sources[0].base
    }

    /// Returns the total size of the batches.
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

    /// Returns the checksum of the copy's transaction index. No index file exists if it has no
    /// entries.
    pub(crate) const fn aborted(&self) -> TxnIndexChecksum {
        self.aborted
    }

    pub(crate) const fn truncations(&self) -> u64 {
        self.truncations
    }
}

//! [`EpochStarts`]: finds out from a log's leader epochs whether it still has the records that a reader has read.

use std::ops::Range;

use crate::{LeaderEpoch, Offset};

/// Each leader epoch of a log with its first offset, oldest first.
#[derive(Debug, Clone, Copy)]
pub struct EpochStarts<'a>(pub &'a [(LeaderEpoch, Offset)]);

impl EpochStarts<'_> {
    /// Returns the epoch of the record before `offset`.
    pub fn epoch_before(self, offset: Offset) -> Option<LeaderEpoch> {
        let entry = self.0.iter().rfind(|(_, start)| *start < offset);
        entry.map(|(epoch, _)| *epoch)
    }

    /// Returns whether the record before `offset`, which a reader has read with the epoch `read`, was replaced.
    ///
    /// In a compacted log, a replica can lack an epoch whose records were all removed. Only a later epoch is then
    /// evidence of a truncation.
    pub fn is_replaced(self, offset: Offset, read: LeaderEpoch, is_compacted: bool) -> bool {
        self.epoch_before(offset)
            .is_some_and(|actual| actual > read || (actual < read && !is_compacted))
    }

    /// Returns the offset up to which this log, whose offsets are `log`, agrees with one whose last record has `epoch`.
    /// If this log lacks that epoch, the two can differ anywhere in the preceding one.
    pub fn common_end(self, epoch: LeaderEpoch, log: Range<Offset>) -> Offset {
        let later = self.0.partition_point(|(known, _)| *known <= epoch);
        let (earlier, later) = self.0.split_at(later);
        match earlier.last() {
            Some((known, _)) if *known == epoch => {
                later.first().map_or(log.end, |(_, start)| *start)
            }
            Some((_, start)) => *start,
            None => log.start,
        }
    }
}

//! Holds: what a cut needs of a partition, and what a restore needs of the backup's history.
//!
//! A hold does not keep retention or a client from hiding records. Only their removal waits.

use serde::{Deserialize, Serialize};
use trimaran_types::{Offset, Timestamp};

/// The limit of whatever no hold concerns.
pub const UNLIMITED: Offset = Offset(i64::MAX);

/// What a cut needs of a partition until its snapshot is saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionHold {
    /// The log start offset before the groups' offsets were read. No group has lost an earlier record to the cut.
    pub start: Offset,
    /// The first offset that the snapshot may have to read from the local log.
    pub local_start: Offset,
    /// No record from this offset on may supersede an earlier one.
    pub stable_end: Offset,
    /// The end of the snapshot, once the cut is taken.
    pub end: Option<Offset>,
}

/// A way to destroy records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destruction {
    /// Deleting the local segments that retention or DeleteRecords has hidden.
    SegmentRemoval,
    /// Compacting a log that starts at this offset.
    Compaction(Offset),
    /// Dropping expired segments from a tiered partition's manifest.
    RemoteRetention,
    /// Deleting the objects that the manifest no longer lists.
    Sweep,
}

/// Returns the offset below which `destruction` may affect records.
pub fn limit(hold: Option<PartitionHold>, destruction: Destruction) -> Offset {
    let Some(hold) = hold else { return UNLIMITED };
    match destruction {
        Destruction::SegmentRemoval => hold.local_start,
        // The cleaner ignores hidden records, so it could remove their tombstones and markers.
        Destruction::Compaction(log_start) if log_start > hold.start => Offset::ZERO,
        Destruction::Compaction(_) => hold.stable_end,
        // Otherwise a series of abandoned cuts would stop retention.
        Destruction::RemoteRetention if hold.end.is_none() => UNLIMITED,
        Destruction::RemoteRetention | Destruction::Sweep => hold.start,
    }
}

/// What a restore needs of its own cluster's backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryHold {
    /// The checkpoints and the deleted topics of this time and later must not expire.
    pub since: Timestamp,
    /// The hold ends at this time, unless the restore renews it.
    pub deadline: Timestamp,
}

/// Returns the earliest time to which a restore must be able to return. `retained` is that time without holds.
pub fn history_limit(
    holds: impl IntoIterator<Item = HistoryHold>,
    retained: Timestamp,
    now: Timestamp,
) -> Timestamp {
    let live = holds.into_iter().filter(|hold| now < hold.deadline);
    live.map(|hold| hold.since).fold(retained, Timestamp::min)
}

#[cfg(test)]
mod tests {
    use super::Destruction::{Compaction, RemoteRetention, SegmentRemoval, Sweep};
    use super::*;

    #[test]
    fn each_destruction_stops_at_what_the_snapshot_needs() {
        let hold = |end: Option<i64>| PartitionHold {
            start: Offset(10),
            local_start: Offset(20),
            stable_end: Offset(30),
            end: end.map(Offset),
        };
        // The limits before and after the cut.
        for (destruction, expected) in [
            (SegmentRemoval, [20, 20]),
            (Compaction(Offset(9)), [30, 30]),
            (Compaction(Offset(10)), [30, 30]),
            (Compaction(Offset(11)), [0, 0]),
            (RemoteRetention, [UNLIMITED.0, 10]),
            (Sweep, [10, 10]),
        ] {
            let limits = [None, Some(40)].map(|end| limit(Some(hold(end)), destruction).0);
            assert_eq!(limits, expected, "{destruction:?}");
            assert_eq!(limit(None, destruction), UNLIMITED);
        }
    }

    #[test]
    fn history_expires_up_to_the_earliest_hold_that_has_not_ended() {
        for (holds, expected) in [
            (&[][..], 50),
            (&[(60, 101)], 50),
            (&[(40, 101)], 40),
            (&[(40, 100)], 50),
            (&[(40, 101), (30, 101), (20, 99)], 30),
        ] {
            let holds = holds.iter().map(|&(since, deadline)| HistoryHold {
                since: Timestamp(since),
                deadline: Timestamp(deadline),
            });
            let limit = history_limit(holds, Timestamp(50), Timestamp(100));
            assert_eq!(limit.0, expected);
        }
    }
}

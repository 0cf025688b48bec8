//! [`CopyAge`]: decides whether the source's compaction may have removed a tombstone that a copy lacks.

use trimaran_types::Timestamp;

/// The least time for which a source is assumed to keep tombstones, where a second copy is no remedy. Without it, a
/// topic with a tiny `delete.retention.ms` could never be copied.
pub(crate) const TOMBSTONE_MS_MIN: i64 = 60_000;

/// What a gap in the records of a compacted source means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TombstoneRisk {
    /// The source still has every tombstone that the copy needs.
    None,
    /// The copy may have keys that the source has deleted.
    StaleCopy,
    /// A new copy has taken too long, and another one would too.
    SlowCopy,
}

/// The times that bound the age of a tombstone which the copy lacks.
#[derive(Debug, Clone, Copy)]
pub struct CopyAge {
    /// When the topic joined the mirror.
    pub joined_at: Timestamp,
    /// Whether it joined by a reversal, with older records.
    pub is_reversed: bool,
    /// When this leader last saw the copy complete.
    pub complete_at: Option<Timestamp>,
    /// When this leader began with an empty log, or after an accepted loss.
    pub restarted_at: Option<Timestamp>,
    /// The time of the last copied record.
    pub last_timestamp: Option<Timestamp>,
}

impl CopyAge {
    /// Returns the risk, if the source keeps tombstones for `tombstone_ms`.
    pub fn risk(self, tombstone_ms: i64, now: Timestamp) -> TombstoneRisk {
        let latest = self
            .complete_at
            .max(self.restarted_at)
            .max(self.last_timestamp);
        let safe_since = latest.filter(|time| *time >= self.joined_at);
        let age_ms = now.0.saturating_sub(safe_since.unwrap_or(self.joined_at).0);
        let is_new = self.restarted_at > self.complete_at;
        // The source's settings during this cluster's absence are unknown.
        if (self.is_reversed && safe_since.is_none()) || (!is_new && age_ms > tombstone_ms) {
            TombstoneRisk::StaleCopy
        } else if age_ms > tombstone_ms.max(TOMBSTONE_MS_MIN) {
            TombstoneRisk::SlowCopy
        } else {
            TombstoneRisk::None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reversal_does_not_make_old_records_current_and_a_new_copy_is_not_repeated() {
        for (is_reversed, complete_at, restarted_at, now, expected) in [
            (false, None, None, 105, TombstoneRisk::None),
            (true, None, None, 105, TombstoneRisk::StaleCopy),
            (true, Some(200), None, 210, TombstoneRisk::None),
            (false, Some(200), Some(150), 211, TombstoneRisk::StaleCopy),
            (true, None, Some(200), 60_200, TombstoneRisk::None),
            (true, None, Some(200), 60_201, TombstoneRisk::SlowCopy),
        ] {
            let age = CopyAge {
                joined_at: Timestamp(100),
                is_reversed,
                complete_at: complete_at.map(Timestamp),
                restarted_at: restarted_at.map(Timestamp),
                last_timestamp: Some(Timestamp(1)),
            };
            assert_eq!(age.risk(10, Timestamp(now)), expected, "{age:?} at {now}");
        }
    }
}

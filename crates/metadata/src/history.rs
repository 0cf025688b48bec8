//! [`History`]: tells apart two metadata logs that have the same cluster id.
//!
//! Controllers that lose their disks start a new log, and a configured `cluster.id` stays the same.
//! Indexes and terms repeat too, so only the time of an early entry distinguishes the two logs.

use serde::{Deserialize, Serialize};
use trimaran_types::MetadataOffset;

use crate::MetadataImage;
use crate::record::ChangeOrigin;

/// The identity of a metadata log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum History {
    /// The log is below `metadata.version` 7, or an earlier release serves it.
    #[default]
    Unknown,
    /// The log has no records yet.
    Empty,
    /// The log has been at `metadata.version` 7 or above since this change.
    Since(ChangeOrigin),
}

/// The amount that a recovery of the quorum adds to the term, offsets, epochs and ids: far more than the lost
/// part of the log can have used, but small compared with the range of an epoch.
pub const RECOVERY_GAP: u32 = 1_000_000;

/// Returns whether a recovery of the quorum lies between two Raft terms. No series of elections adds as much.
pub const fn is_recovered_term(term: u64, earlier_term: u64) -> bool {
    term.saturating_sub(earlier_term) >= RECOVERY_GAP as u64 / 2
}

impl MetadataImage {
    /// Returns whether the quorum may have been recovered since `earlier`. If so, a replica that
    /// this image lacks was not necessarily removed: its creation may have been lost.
    pub fn may_be_recovered_since(&self, earlier: &Self) -> bool {
        let half_gap = u64::from(RECOVERY_GAP / 2);
        self.position.next_offset >= earlier.position.next_offset.plus(half_gap)
    }

    /// Returns whether `later`, an image at this index or beyond, shows that its log lacks changes of this image
    /// although no recovery has given them up. At the same index and from `metadata.version` 12, no such loss is missed.
    pub fn is_contradicted_by(&self, later: &Self) -> bool {
        let (own, other) = (self.position, later.position);
        if own.index == 0
            || is_recovered_term(other.term, own.term)
            || later.may_be_recovered_since(self)
        {
            return false;
        }
        let has_other_entry = other.index == own.index
            && ((other.term, other.next_offset) != (own.term, own.next_offset)
                || other.entry_time.is_some() && own.has_other_time(other.entry_time));
        let has_unknown_change = later.brokers.iter().any(|broker| {
            let known = self.brokers.get(broker.broker_id);
            let origin = broker.last_change.origin;
            origin.index <= own.index && known.is_none_or(|it| it.last_change.origin != origin)
        });
        has_other_entry
            || has_unknown_change
            || other.term < own.term
            || other.next_offset < own.next_offset
            || later.producer_ids.next_producer_id < self.producer_ids.next_producer_id
    }

    /// Returns the identity of the log that this image was replayed from.
    pub fn history(&self) -> History {
        match self.features.history_origin() {
            Some(origin) => History::Since(origin),
            None if self.position.next_offset == MetadataOffset::ZERO => History::Empty,
            None => History::Unknown,
        }
    }

    /// Returns whether `other` is another log: this image has passed its origin without replaying it.
    pub fn is_foreign(&self, other: History) -> bool {
        matches!(other, History::Since(origin) if origin.offset < self.position.next_offset)
            && other != self.history()
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::Timestamp;

    use super::*;
    use crate::{MetadataEntry, MetadataVersion, Snapshot};

    fn set_level(image: &MetadataImage, level: MetadataVersion, time: i64) -> MetadataImage {
        let entry = MetadataEntry {
            term: 1,
            base_offset: image.position.next_offset,
            timestamp: Timestamp(time),
            records: vec![level.record().into()],
        };
        image.apply(image.position.index + 1, 1, &entry).0
    }

    #[test]
    fn a_new_log_is_foreign_at_every_level_but_an_upgrade_is_not() {
        let empty = MetadataImage::default();
        let old = set_level(&empty, MetadataVersion::V6, 1);
        let upgraded = set_level(&old, MetadataVersion::V7, 2);
        let [first, second] = [3, 4].map(|time| set_level(&empty, MetadataVersion::V7, time));
        for image in [&old, &upgraded, &first] {
            assert!(image.is_foreign(second.history()));
            assert!(!image.is_foreign(image.history()));
            assert!(!empty.is_foreign(image.history()));
        }
        assert!(!old.is_foreign(upgraded.history()));
        assert!(!upgraded.is_foreign(old.history()));
    }

    #[test]
    fn entry_with_the_same_index_and_term_is_told_apart_by_its_time() {
        let shared = set_level(&MetadataImage::default(), MetadataVersion::V12, 1);
        let [lost, repeated] = [2, 3].map(|time| set_level(&shared, MetadataVersion::V12, time));
        let stored = Snapshot::decode(&Snapshot::from_image(&lost).encode().unwrap());
        let stored = stored.unwrap().image().unwrap();
        assert!(stored.is_contradicted_by(&repeated));
        assert!(stored.is_contradicted_by(&shared.advance(2, 1)));
        assert!(stored.is_contradicted_by(&shared.advance(9, 2)));
        assert!(!stored.is_contradicted_by(&lost));
        assert!(!shared.is_contradicted_by(&repeated));
        let recovered = shared.advance(9, RECOVERY_GAP.into());
        assert!(!stored.is_contradicted_by(&recovered));
        // The previous release rejects a position with a time.
        let downgraded = set_level(&lost, MetadataVersion::V11, 4);
        assert_eq!(downgraded.position.entry_time, None);
    }

    #[test]
    fn snapshots_keep_the_history_until_a_downgrade() {
        let image = set_level(&MetadataImage::default(), MetadataVersion::V7, 5);
        let bytes = Snapshot::from_image(&image).encode().unwrap();
        assert_eq!(Snapshot::decode(&bytes).unwrap().image().unwrap(), image);
        let downgraded = Snapshot::from_image(&set_level(&image, MetadataVersion::V6, 6));
        assert_eq!(downgraded.records, [MetadataVersion::V6.record().into()]);
    }
}

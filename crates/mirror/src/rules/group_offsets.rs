//! [`replaces`]: decides whether a source's committed offset replaces a group's offset here.

use trimaran_metadata::record::MirrorCut;
use trimaran_types::{Offset, Timestamp};

/// The offset that a group without members has in this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalOffset {
    /// The next offset to read.
    pub offset: Offset,
    /// When it was committed.
    pub committed_at: Timestamp,
    /// Whether consumers of this cluster have used the group.
    pub has_consumers: bool,
}

/// Returns whether to commit `source`, which is already limited to the end of the copy. `joined_at` is
/// when the topic joined the mirror.
pub fn replaces(source: Offset, local: Option<LocalOffset>, joined_at: Timestamp) -> bool {
    match local {
        None => true,
        Some(local) if local.offset == source => false,
        // An offset from before a reversal may point into records that were removed.
        Some(local) if local.committed_at < joined_at => true,
        // A group that has moved here must not return to where it left the source.
        Some(local) => source > local.offset || !local.has_consumers,
    }
}

/// Returns whether a commit may refer to records that a reversal has removed at `cut`. A consumer can
/// outlive them and commit afterwards, so only a later `leader_epoch` rules that out.
pub fn may_be_removed(offset: Offset, leader_epoch: Option<i32>, cut: Option<MirrorCut>) -> bool {
    cut.is_some_and(|cut| {
        offset > cut.offset && leader_epoch.map(i64::from) < Some(i64::from(cut.leader_epoch.0))
    })
}

#[cfg(test)]
mod tests {
    use trimaran_types::LeaderEpoch;

    use super::*;

    #[test]
    fn commit_beyond_a_cut_needs_a_later_epoch() {
        let cut = Some(MirrorCut {
            offset: Offset(11),
            leader_epoch: LeaderEpoch(2),
            saved_records: 29,
        });
        assert!(may_be_removed(Offset(40), Some(1), cut));
        assert!(may_be_removed(Offset(12), None, cut));
        assert!(!may_be_removed(Offset(40), Some(2), cut));
        assert!(!may_be_removed(Offset(11), Some(1), cut));
        assert!(!may_be_removed(Offset(40), None, None));
    }

    #[test]
    fn only_a_group_that_has_not_moved_here_goes_back() {
        for (source, committed_at, has_consumers, expected) in [
            (9, 100, true, true),
            (5, 100, false, false),
            (3, 100, false, true),
            (3, 100, true, false),
            (3, 99, true, true),
        ] {
            let local = LocalOffset {
                offset: Offset(5),
                committed_at: Timestamp(committed_at),
                has_consumers,
            };
            assert_eq!(
                replaces(Offset(source), Some(local), Timestamp(100)),
                expected,
                "{source} {local:?}"
            );
        }
        assert!(replaces(Offset(0), None, Timestamp(100)));
    }
}

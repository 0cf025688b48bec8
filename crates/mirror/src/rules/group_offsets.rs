//! [`resolve`]: decides whether a group's offset in the source replaces its offset here.

use trimaran_metadata::record::MirrorCut;
use trimaran_types::Offset;

/// What becomes of the offset of a group that may have consumed in this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolution {
    /// The source's offset replaces it.
    Replace,
    /// It stays until the copy has the records that the group has passed in the source.
    Keep,
    /// The group is further here. It has either moved here, or has only rehearsed.
    Conflict,
}

/// Compares a group's `local` offset with its `source` offset, which is `copied` when limited to the records here.
///
/// # Panics
/// Panics if `copied` exceeds `source`.
pub fn resolve(local: Offset, source: Offset, copied: Offset) -> Resolution {
    assert!(copied <= source, "the limit raised {source} to {copied}");
    if local > source {
        Resolution::Conflict
    } else if local > copied {
        Resolution::Keep
    } else {
        Resolution::Replace
    }
}

/// Returns whether the records before `end` were purged after use. `positions` has the offset in the partition of
/// each group that reads the topic.
pub fn are_consumed(positions: &[Option<Offset>], end: Offset) -> bool {
    !positions.is_empty() && positions.iter().all(|position| *position >= Some(end))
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
    fn only_a_group_that_is_ahead_of_the_source_conflicts() {
        let resolutions = [4, 5, 6, 8, 9].map(|local| resolve(Offset(local), Offset(8), Offset(5)));
        assert_eq!(
            resolutions,
            [
                Resolution::Replace,
                Resolution::Replace,
                Resolution::Keep,
                Resolution::Keep,
                Resolution::Conflict
            ]
        );
    }

    #[test]
    fn records_are_consumed_only_if_there_are_groups_and_all_have_passed_them() {
        let at = |offset| Some(Offset(offset));
        assert!(are_consumed(&[at(20), at(25)], Offset(20)));
        for positions in [&[][..], &[at(20), at(19)], &[at(20), None]] {
            assert!(!are_consumed(positions, Offset(20)));
        }
    }
}

//! What a mirror knows about the offsets of groups. [`trimaran_recovery::position`] decides which ones they get.

use trimaran_metadata::record::MirrorCut;
use trimaran_recovery::position::LocalOffset;
use trimaran_types::{Offset, Timestamp};

/// Whether a consumer group has members in this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Members {
    /// It has never had one.
    Never,
    /// All have left.
    Former,
    /// It has some now.
    Active,
}

/// An offset that a consumer group has committed in this cluster.
#[derive(Debug, Clone, Copy)]
pub struct LocalCommit {
    /// The first offset that the group has not consumed.
    pub next_offset: Offset,
    /// The epoch of the last consumed record. A mirror commits none.
    pub leader_epoch: Option<i32>,
    /// The time of the commit.
    pub committed_at: Timestamp,
}

/// Classifies a commit in a partition that joined its mirror at `joined_at`, and that a reversal may have `cut`.
pub fn classify(
    commit: Option<LocalCommit>,
    members: Members,
    joined_at: Timestamp,
    cut: Option<MirrorCut>,
) -> LocalOffset {
    let Some(commit) = commit else {
        return LocalOffset::Absent;
    };
    let is_outdated = commit.committed_at < joined_at
        || may_be_removed(commit.next_offset, commit.leader_epoch, cut);
    match members {
        Members::Active => LocalOffset::InUse(commit.next_offset),
        Members::Never if commit.leader_epoch < Some(0) => LocalOffset::Copied,
        _ if is_outdated => LocalOffset::Outdated,
        _ => LocalOffset::Consumed(commit.next_offset),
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
    fn commit_counts_as_consumed_only_with_evidence_of_a_local_client() {
        use LocalOffset::{Copied, Outdated};
        let consumed = LocalOffset::Consumed(Offset(40));
        let joined_at = Timestamp(100);
        let cut = Some(MirrorCut {
            offset: Offset(11),
            leader_epoch: LeaderEpoch(2),
            saved_records: 29,
        });
        // The results are for a group that never had members, and for one that had some.
        for (leader_epoch, committed_at, cut, expected) in [
            (None, 100, None, [Copied, consumed]),
            (Some(-1), 100, None, [Copied, consumed]),
            (Some(0), 100, None, [consumed, consumed]),
            (None, 99, None, [Copied, Outdated]),
            (Some(0), 99, None, [Outdated, Outdated]),
            (None, 100, cut, [Copied, Outdated]),
            (Some(1), 100, cut, [Outdated, Outdated]),
            (Some(2), 100, cut, [consumed, consumed]),
        ] {
            let commit = LocalCommit {
                next_offset: Offset(40),
                leader_epoch,
                committed_at: Timestamp(committed_at),
            };
            let classify = |members| super::classify(Some(commit), members, joined_at, cut);
            assert_eq!(
                [Members::Never, Members::Former].map(classify),
                expected,
                "{commit:?}"
            );
            assert_eq!(
                classify(Members::Active),
                LocalOffset::InUse(Offset(40)),
                "{commit:?}"
            );
        }
        assert_eq!(
            classify(None, Members::Active, joined_at, None),
            LocalOffset::Absent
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

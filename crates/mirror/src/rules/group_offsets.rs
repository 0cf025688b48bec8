//! [`decide`]: whether a group's offset in the source replaces its offset here.

use trimaran_metadata::record::MirrorCut;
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

/// The origin of a group's offset in this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalOffset {
    /// The group has none.
    Absent,
    /// The mirror wrote it.
    Copied,
    /// It predates the mirror, or a reversal removed its records.
    Outdated,
    /// A client of this cluster may have reached it.
    Consumed(Offset),
}

impl LocalOffset {
    /// Classifies a commit in a partition that joined its mirror at `joined_at`, and that a reversal may have `cut`.
    pub fn of(
        commit: Option<LocalCommit>,
        members: Members,
        joined_at: Timestamp,
        cut: Option<MirrorCut>,
    ) -> Self {
        let Some(commit) = commit else {
            return Self::Absent;
        };
        let is_outdated = commit.committed_at < joined_at
            || may_be_removed(commit.next_offset, commit.leader_epoch, cut);
        match members {
            Members::Active => Self::Consumed(commit.next_offset),
            Members::Never if commit.leader_epoch < Some(0) => Self::Copied,
            _ if is_outdated => Self::Outdated,
            _ => Self::Consumed(commit.next_offset),
        }
    }
}

/// A group's offset in the source, and the conditions under which it is copied.
#[derive(Debug, Clone, Copy)]
pub struct SourceOffset {
    /// The first offset that the group has not finished there.
    pub offset: Offset,
    /// That offset, limited to the records here.
    pub copied: Offset,
    /// Whether it replaces the offset of a group that is further here.
    pub is_forced: bool,
    /// Whether it replaces only what clients of this cluster have consumed.
    pub is_undo: bool,
}

/// What becomes of a group's offset here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// The source's offset replaces it.
    Replace,
    /// The source's offset replaces it, although the group is further here. This is reported.
    Overwrite,
    /// It stays, for example until the copy has the records that the group has passed in the source.
    Keep,
    /// It stays, and is reported: the group has either moved here, or has only rehearsed.
    Conflict,
}

/// Decides the offset of a consumer group or a queue in one partition. `has_members` refers to this cluster.
///
/// # Panics
/// Panics if the limit has raised the source's offset.
pub fn decide(local: LocalOffset, source: SourceOffset, has_members: bool) -> Decision {
    assert!(
        source.copied <= source.offset,
        "the limit raised {source:?}"
    );
    let LocalOffset::Consumed(local) = local else {
        return if source.is_undo {
            Decision::Keep
        } else {
            Decision::Replace
        };
    };
    if has_members {
        return if local == source.offset {
            Decision::Keep
        } else {
            Decision::Conflict
        };
    }
    match (local > source.offset, source.is_forced) {
        (true, true) => Decision::Overwrite,
        (true, false) => Decision::Conflict,
        (false, false) if local > source.copied => Decision::Keep,
        (false, _) => Decision::Replace,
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
            let classify = |members| LocalOffset::of(Some(commit), members, joined_at, cut);
            assert_eq!(
                [Members::Never, Members::Former].map(classify),
                expected,
                "{commit:?}"
            );
            assert_eq!(classify(Members::Active), consumed, "{commit:?}");
        }
        assert_eq!(
            LocalOffset::of(None, Members::Active, joined_at, None),
            LocalOffset::Absent
        );
    }

    fn source(is_forced: bool, is_undo: bool) -> SourceOffset {
        SourceOffset {
            offset: Offset(8),
            copied: Offset(5),
            is_forced,
            is_undo,
        }
    }

    #[test]
    fn consumed_offset_moves_back_only_by_force_and_without_members() {
        use Decision::{Conflict, Keep, Overwrite, Replace};
        for (is_forced, has_members, expected) in [
            (false, false, [Replace, Replace, Keep, Keep, Conflict]),
            (true, false, [Replace, Replace, Replace, Replace, Overwrite]),
            (false, true, [Conflict, Conflict, Conflict, Keep, Conflict]),
            (true, true, [Conflict, Conflict, Conflict, Keep, Conflict]),
        ] {
            for source in [source(is_forced, false), source(is_forced, true)] {
                let locals = [4, 5, 6, 8, 9].map(|offset| LocalOffset::Consumed(Offset(offset)));
                let decisions = locals.map(|local| decide(local, source, has_members));
                assert_eq!(decisions, expected, "{source:?}, members: {has_members}");
            }
        }
    }

    #[test]
    fn other_offsets_are_replaced_except_by_an_undo() {
        for local in [
            LocalOffset::Absent,
            LocalOffset::Copied,
            LocalOffset::Outdated,
        ] {
            for is_forced in [false, true] {
                assert_eq!(
                    decide(local, source(is_forced, false), false),
                    Decision::Replace
                );
                assert_eq!(
                    decide(local, source(is_forced, true), false),
                    Decision::Keep
                );
            }
        }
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

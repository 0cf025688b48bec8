//! Which members of a consumer-protocol group may commit and fetch offsets, and under which epochs.

use super::commit::check_offset;
use crate::consumer::ConsumerGroup;
use crate::reconcile::CurrentAssignment;
use crate::{
    Committer, Context, CoordinatorSettings, GroupError, GroupId, MemberEpoch, MemberId,
    OffsetCommit,
};

/// The kinds of commit to which different rules apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommitKind {
    Plain,
    /// A plain commit in a request version that cannot report a stale member epoch.
    PredatesMemberEpochs,
    Transactional,
}

/// Validates the sender of a commit. An error rejects the whole request.
///
/// A commit can race with the heartbeat that raises the member's epoch. An earlier epoch is therefore
/// accepted if the member has held every committed partition since that epoch (KIP-1251).
pub(crate) fn check_consumer_commit(
    group: &ConsumerGroup,
    context: Context<'_>,
    settings: &CoordinatorSettings,
    request: &OffsetCommit,
    kind: CommitKind,
) -> Result<(), GroupError> {
    let id = &request.group;
    let Committer::Member { member, epoch, .. } = &request.committer else {
        let (group, members) = (id.clone(), group.members.len());
        return Err(GroupError::CommitByNonMember { group, members });
    };
    let current = current_assignment(group, id, member)?;
    if kind == CommitKind::PredatesMemberEpochs && !group.is_classic(member) {
        let member = member.clone();
        return Err(GroupError::CommitVersionTooOld { member });
    }
    let has_kept_partitions = || {
        let offsets = request.offsets.iter();
        let mut partitions = offsets.filter_map(|(partition, offset)| {
            check_offset(context, settings, partition, offset).ok()
        });
        partitions.all(|it| {
            current
                .assignment_epoch(&it)
                .is_some_and(|since| since <= *epoch)
        })
    };
    if *epoch < current.epoch && has_kept_partitions() {
        return Ok(());
    }
    check_epoch(group, id, member, *epoch)
}

/// Checks that the member is at exactly this epoch.
pub(crate) fn check_epoch(
    group: &ConsumerGroup,
    id: &GroupId,
    member: &MemberId,
    sent: MemberEpoch,
) -> Result<(), GroupError> {
    let current = current_assignment(group, id, member)?.epoch;
    if sent == current {
        Ok(())
    } else if group.is_classic(member) {
        Err(GroupError::IllegalGeneration {
            group: id.clone(),
            sent: sent.0,
            current: current.0,
        })
    } else {
        Err(GroupError::StaleMemberEpoch {
            member: member.clone(),
            sent,
            current,
        })
    }
}

fn current_assignment<'a>(
    group: &'a ConsumerGroup,
    id: &GroupId,
    member: &MemberId,
) -> Result<&'a CurrentAssignment, GroupError> {
    let unknown = || GroupError::UnknownMember {
        group: id.clone(),
        member: member.clone(),
    };
    group.current.get(member).ok_or_else(unknown)
}

//! Converts the fields that identify the sender of an offset commit.

use crate::ops::groups::{Committer, InstanceId, MemberEpoch, MemberId};

/// Tools, and classic consumers that assign partitions manually, send neither a generation nor an
/// id. An invalid id needs no check here, because it matches no member.
pub(super) fn committer(generation: i32, member_id: &str, instance_id: Option<&str>) -> Committer {
    if generation < 0 && member_id.is_empty() && instance_id.is_none() {
        return Committer::Standalone;
    }
    Committer::Member {
        member: MemberId::unchecked(member_id),
        epoch: MemberEpoch(generation),
        instance: instance_id.map(InstanceId::unchecked),
    }
}

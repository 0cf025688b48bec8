//! Converts the sender, topics and offsets of the requests that commit and fetch offsets.

use trimaran_broker_ops::groups::{Committer, InstanceId, MemberEpoch, MemberId, OffsetToCommit};
use trimaran_broker_ops::topics::TopicRef;
use trimaran_types::{Offset, TopicId};
use uuid::Uuid;

/// Converts the fields of one partition's offset. A `leader_epoch` of -1 means unknown.
pub(super) fn offset_to_commit(
    offset: i64,
    leader_epoch: i32,
    metadata: Option<String>,
) -> OffsetToCommit {
    OffsetToCommit {
        next_offset: Offset(offset),
        leader_epoch: Some(leader_epoch).filter(|epoch| *epoch != -1),
        metadata: metadata.unwrap_or_default(),
    }
}

/// Returns the topic of a request, whose version has either the name or the id.
pub(super) fn offset_topic(is_by_id: bool, name: String, topic_id: Uuid) -> TopicRef {
    if is_by_id {
        TopicRef::Id(TopicId::from_uuid(topic_id))
    } else {
        TopicRef::Name(name)
    }
}

/// Returns the fields of a topic in a response. The version encodes only the one that is set.
pub(super) fn name_and_id(topic: TopicRef) -> (String, Uuid) {
    match topic {
        TopicRef::Name(name) => (name, Uuid::nil()),
        TopicRef::Id(id) => (String::new(), id.as_uuid()),
    }
}

/// Identifies the sender of an offset commit.
///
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

//! Tests of offset commit validation, retention and deletion.

use trimaran_types::{KafkaError, Offset, Timestamp};

use crate::test_world::{World, group, member, partition};
use crate::{
    CommittedOffset, Committer, GroupError, GroupKind, Leave, MemberEpoch, OffsetToCommit,
};

pub(super) const DAY: u64 = 24 * 60 * 60 * 1_000;

pub(super) fn committer(id: &str, epoch: i32) -> Committer {
    Committer::Member {
        member: member(id),
        epoch: MemberEpoch(epoch),
        instance: None,
    }
}

fn leave(id: &str) -> Leave {
    Leave {
        group: group("g"),
        member: member(id),
        instance: None,
        temporary: false,
    }
}

#[test]
fn only_members_at_their_current_epoch_may_commit() {
    let mut world = World::new(&[("flights", 2)]);
    let flight = || partition("flights", 0);
    assert!(matches!(
        world.commit(committer("a", 2), flight(), 5),
        Err(GroupError::UnknownGroup { .. })
    ));
    assert_eq!(
        world.commit(Committer::Standalone, flight(), 5),
        Ok(Vec::new())
    );
    assert_eq!(
        world.coordinator.describe(&group("g")).unwrap().kind,
        GroupKind::Simple
    );
    world.join("a", &["flights"]);
    assert_eq!(
        world.committed(&flight()),
        Some(5),
        "a join preserves existing offsets"
    );
    assert_eq!(world.commit(committer("a", 2), flight(), 7), Ok(Vec::new()));
    let stale = world.commit(committer("a", 1), flight(), 6);
    assert!(matches!(stale, Err(GroupError::StaleMemberEpoch { .. })));
    let unknown = world.commit(committer("b", 1), flight(), 6);
    assert!(matches!(unknown, Err(GroupError::UnknownMember { .. })));
    let outsider = world.commit(Committer::Standalone, flight(), 6);
    assert_eq!(
        outsider,
        Err(GroupError::CommitByNonMember {
            group: group("g"),
            members: 1
        })
    );
    assert_eq!(world.committed(&flight()), Some(7));
}

#[test]
fn invalid_offsets_are_rejected_per_partition() {
    let mut world = World::new(&[("flights", 2)]);
    let mut commit_error = |partition, next| {
        let rejected = world
            .commit(Committer::Standalone, partition, next)
            .unwrap();
        rejected.first().map(|it| it.error)
    };
    let unknown = Some(KafkaError::UnknownTopicOrPartition);
    assert_eq!(commit_error(partition("hotels", 0), 1), unknown);
    assert_eq!(commit_error(partition("flights", 2), 1), unknown);
    assert_eq!(commit_error(partition("flights", 1), 1), None);
}

#[test]
fn offsets_expire_one_retention_period_after_the_group_empties() {
    let mut world = World::new(&[("flights", 2), ("hotels", 1)]);
    world
        .commit(Committer::Standalone, partition("hotels", 0), 3)
        .unwrap();
    world.join("a", &["flights"]);
    world
        .commit(committer("a", 2), partition("flights", 0), 5)
        .unwrap();
    for _ in 0..20 * 48 {
        world.advance_time(DAY / 48 / 60);
        world.heartbeat("a").unwrap();
    }
    for _ in 0..8 * 24 * 120 {
        world.advance_time(30_000);
        world.heartbeat("a").unwrap();
    }
    assert_eq!(
        world.committed(&partition("flights", 0)),
        Some(5),
        "offsets of a subscribed topic do not expire"
    );
    assert_eq!(
        world.committed(&partition("hotels", 0)),
        None,
        "offsets of an unsubscribed topic expire"
    );
    world.leave(&leave("a")).unwrap();
    world.fail_over();
    world.advance_time(7 * DAY - 1_000);
    assert_eq!(world.committed(&partition("flights", 0)), Some(5));
    world.advance_time(DAY / 24);
    assert_eq!(world.committed(&partition("flights", 0)), None);
    assert_eq!(
        world.coordinator.groups().count(),
        0,
        "the empty group is deleted"
    );
    assert_eq!(world.replayed().groups().count(), 0);
}

#[test]
fn offsets_do_not_expire_after_the_expiry_limit() {
    let mut world = World::new(&[("hotels", 1)]);
    let hotels = partition("hotels", 0);
    let committed = world.commit(Committer::Standalone, hotels.clone(), 3);
    committed.unwrap();
    for (limit, expected) in [(0, Some(3)), (i64::MAX, None)] {
        world.coordinator.limit_expiry(Timestamp(limit));
        world.advance_time(8 * DAY);
        assert_eq!(world.committed(&hotels), expected);
    }
}

#[test]
fn offsets_of_native_groups_do_not_expire() {
    for (metadata, leader_epoch, expected) in [
        (CommittedOffset::LEASE_METADATA, None, Some(3)),
        (CommittedOffset::TRANSACTION_METADATA, Some(0), Some(3)),
        (CommittedOffset::TRANSACTION_METADATA, None, None),
    ] {
        let mut world = World::new(&[("hotels", 1)]);
        let hotels = partition("hotels", 0);
        let offset = OffsetToCommit {
            next_offset: Offset(3),
            leader_epoch,
            metadata: metadata.to_owned(),
        };
        world
            .commit_offset(Committer::Standalone, hotels.clone(), offset)
            .unwrap();
        world.advance_time(8 * DAY);
        assert_eq!(
            world.committed(&hotels),
            expected,
            "{metadata} {leader_epoch:?}"
        );
    }
}

#[test]
fn deletion_of_offsets_and_groups_requires_no_subscribers() {
    let mut world = World::new(&[("flights", 2), ("hotels", 1)]);
    let both = [partition("flights", 0), partition("hotels", 0)];
    for partition in both.clone() {
        world.commit(Committer::Standalone, partition, 3).unwrap();
    }
    world.join("a", &["flights"]);
    let decision = world
        .coordinator
        .delete_offsets(&group("g"), &both)
        .unwrap();
    let rejected = world.append(decision);
    assert_eq!(rejected.len(), 1);
    assert_eq!(rejected[0].error, KafkaError::GroupSubscribedToTopic);
    assert_eq!(world.committed(&both[1]), None);
    let rejected = world.coordinator.delete_group(&group("g"));
    assert_eq!(
        rejected,
        Err(GroupError::NonEmptyGroup {
            group: group("g"),
            members: 1
        })
    );
    world.leave(&leave("a")).unwrap();
    let decision = world.coordinator.delete_group(&group("g")).unwrap();
    world.append(decision);
    assert_eq!(world.coordinator.describe(&group("g")), None);
    assert_eq!(world.replayed().describe(&group("g")), None);
    let unknown = GroupError::UnknownGroup { group: group("g") };
    assert_eq!(
        world.coordinator.delete_group(&group("g")),
        Err(unknown.clone())
    );
    assert_eq!(
        world.coordinator.delete_offsets(&group("g"), &both),
        Err(unknown)
    );
}

#[test]
fn deleting_a_topic_deletes_its_offsets() {
    let mut world = World::new(&[("flights", 2), ("hotels", 1)]);
    for partition in [partition("flights", 1), partition("hotels", 0)] {
        world.commit(Committer::Standalone, partition, 3).unwrap();
    }
    world.remove_topic("flights");
    world.add_partitions("flights", 2);
    assert_eq!(world.committed(&partition("flights", 1)), None);
    assert_eq!(world.committed(&partition("hotels", 0)), Some(3));
    let committed_at = world
        .coordinator
        .offsets(&world.image, &group("g"))
        .map(|(_, offset)| offset.committed_at)
        .next();
    assert_eq!(committed_at, Some(Timestamp(1_700_000_001_000)));
}

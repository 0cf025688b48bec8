//! Who may commit, what is kept, and for how long.

use trimaran_types::{KafkaError, Timestamp};

use crate::test_world::{World, group, member, partition};
use crate::{Committer, GroupError, GroupKind, Leave, MemberEpoch};

pub(super) const DAY: u64 = 24 * 60 * 60 * 1_000;

pub(super) fn by(id: &str, epoch: i32) -> Committer {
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
        returns: false,
    }
}

#[test]
fn members_commit_under_their_epoch_and_nobody_else_does() {
    let mut world = World::new(&[("flights", 2)]);
    let flight = || partition("flights", 0);
    assert!(matches!(
        world.commit(by("a", 2), flight(), 5),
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
        "a group keeps what it had"
    );
    assert_eq!(world.commit(by("a", 2), flight(), 7), Ok(Vec::new()));
    let stale = world.commit(by("a", 1), flight(), 6);
    assert!(matches!(stale, Err(GroupError::StaleMemberEpoch { .. })));
    let unknown = world.commit(by("b", 1), flight(), 6);
    assert!(matches!(unknown, Err(GroupError::UnknownMember { .. })));
    let outsider = world.commit(Committer::Standalone, flight(), 6);
    assert_eq!(
        outsider,
        Err(GroupError::MembersCommit {
            group: group("g"),
            members: 1
        })
    );
    assert_eq!(world.committed(&flight()), Some(7));
}

#[test]
fn what_cannot_be_committed_is_refused_one_by_one() {
    let mut world = World::new(&[("flights", 2)]);
    let mut refusal = |partition, next| {
        let refused = world
            .commit(Committer::Standalone, partition, next)
            .unwrap();
        refused.first().map(|it| it.error)
    };
    let unknown = Some(KafkaError::UnknownTopicOrPartition);
    assert_eq!(refusal(partition("hotels", 0), 1), unknown);
    assert_eq!(refusal(partition("flights", 2), 1), unknown);
    assert_eq!(refusal(partition("flights", 1), 1), None);
}

#[test]
fn offsets_outlive_the_last_member_by_the_retention() {
    let mut world = World::new(&[("flights", 2), ("hotels", 1)]);
    world
        .commit(Committer::Standalone, partition("hotels", 0), 3)
        .unwrap();
    world.join("a", &["flights"]);
    world
        .commit(by("a", 2), partition("flights", 0), 5)
        .unwrap();
    for _ in 0..20 * 48 {
        world.pass(DAY / 48 / 60);
        world.beat("a").unwrap();
    }
    for _ in 0..8 * 24 * 120 {
        world.pass(30_000);
        world.beat("a").unwrap();
    }
    assert_eq!(
        world.committed(&partition("flights", 0)),
        Some(5),
        "it is read"
    );
    assert_eq!(
        world.committed(&partition("hotels", 0)),
        None,
        "nobody has read it for long"
    );
    world.leave(&leave("a")).unwrap();
    world.fail_over();
    world.pass(7 * DAY - 1_000);
    assert_eq!(world.committed(&partition("flights", 0)), Some(5));
    world.pass(DAY / 24);
    assert_eq!(world.committed(&partition("flights", 0)), None);
    assert_eq!(
        world.coordinator.groups().count(),
        0,
        "nothing is left of the group"
    );
    assert_eq!(world.replayed().groups().count(), 0);
}

#[test]
fn offsets_and_groups_are_deleted_when_nobody_reads() {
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
    let refused = world.append(decision);
    assert_eq!(refused.len(), 1);
    assert_eq!(refused[0].error, KafkaError::GroupSubscribedToTopic);
    assert_eq!(world.committed(&both[1]), None);
    let refused = world.coordinator.delete_group(&group("g"));
    assert_eq!(
        refused,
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
fn a_topic_takes_its_offsets_with_it() {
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

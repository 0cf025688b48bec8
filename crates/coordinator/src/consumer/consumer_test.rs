//! Tests of the KIP-848 protocol, from the members' point of view.

use trimaran_types::TopicIdPartition;

use crate::test_world::{World, group, join_heartbeat, member, names};
use crate::{
    AssignorName, GroupError, GroupState, Heartbeat, InstanceId, Leave, MemberEpoch, Subscription,
    TopicPattern,
};

fn state(world: &World) -> GroupState {
    world
        .coordinator
        .describe(&group("g"))
        .expect("the group exists")
        .state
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
fn first_member_gets_all_partitions_in_one_reply() {
    let mut world = World::new(&[("flights", 6)]);
    let reply = world.join("a", &["flights"]);
    assert_eq!(
        (reply.epoch, reply.assignment.len(), reply.settled),
        (MemberEpoch(2), 6, true)
    );
    assert_eq!(state(&world), GroupState::Stable);
    let again = world.heartbeat("a").unwrap();
    assert_eq!(
        (again.epoch, again.assignment_changed),
        (MemberEpoch(2), false)
    );
    assert_eq!(world.log.len(), 1, "an idle heartbeat writes nothing");
}

#[test]
fn partition_is_reassigned_only_after_it_is_released() {
    let mut world = World::new(&[("flights", 6)]);
    world.join("a", &["flights"]);
    let joined = world.join("b", &["flights"]);
    assert_eq!((joined.assignment.len(), joined.settled), (0, false));
    assert_eq!(state(&world), GroupState::Reconciling);
    assert_eq!(
        world.coordinator.members_to_reconcile(&group("g")),
        [member("a")]
    );
    // Member "a" must release three partitions, and keeps its epoch until it has done so.
    let revoking = world.heartbeat("a").unwrap();
    assert_eq!(
        (revoking.epoch, revoking.assignment.len(), revoking.settled),
        (MemberEpoch(2), 3, false)
    );
    assert_eq!(world.heartbeat("b").unwrap().assignment.len(), 0);
    let released = world.heartbeat("a").unwrap();
    assert_eq!((released.epoch, released.settled), (MemberEpoch(3), true));
    assert_eq!(
        world.coordinator.members_to_reconcile(&group("g")),
        [member("b")]
    );
    assert_eq!(world.heartbeat("b").unwrap().assignment.len(), 3);
    assert_eq!(state(&world), GroupState::Stable);
    assert!(
        world
            .coordinator
            .members_to_reconcile(&group("g"))
            .is_empty()
    );
}

#[test]
fn partitions_of_departed_and_expired_members_are_reassigned() {
    let mut world = World::new(&[("flights", 6)]);
    for id in ["a", "b", "c"] {
        world.join(id, &["flights"]);
    }
    world.settle();
    assert_eq!(world.owned_counts(), [2, 2, 2]);
    world.leave(&leave("b")).unwrap();
    world.settle();
    assert_eq!(world.owned_counts(), [3, 3]);
    world.advance_time(44_000);
    world.heartbeat("a").unwrap();
    world.advance_time(1_000);
    let unknown_member = GroupError::UnknownMember {
        group: group("g"),
        member: member("c"),
    };
    assert_eq!(world.heartbeat("c"), Err(unknown_member));
    world.clients.remove(&member("c"));
    world.settle();
    assert_eq!(world.owned_counts(), [6]);
    world.advance_time(45_000);
    assert_eq!(state(&world), GroupState::Empty);
}

#[test]
fn member_that_does_not_release_in_time_is_removed() {
    let mut world = World::new(&[("flights", 6)]);
    world.join("a", &["flights"]);
    world.join("b", &["flights"]);
    let mut unreleased = world.next_heartbeat("a");
    for _ in 0..6 {
        world.send(&unreleased).expect("the session is still valid");
        world.heartbeat("b").unwrap();
        unreleased.epoch = MemberEpoch(2);
        world.advance_time(10_000);
    }
    assert!(matches!(
        world.send(&unreleased),
        Err(GroupError::UnknownMember { .. })
    ));
    world.clients.remove(&member("a"));
    world.settle();
    assert_eq!(world.owned_counts(), [6]);
}

#[test]
fn new_coordinator_restarts_all_sessions() {
    let mut world = World::new(&[("flights", 4)]);
    world.join("a", &["flights"]);
    world.join("b", &["flights"]);
    world.settle();
    world.now += 44_000;
    let written = world.log.len();
    world.fail_over();
    assert_eq!(
        world.log.len(),
        written,
        "nothing changed, nothing is written"
    );
    world.advance_time(44_000);
    world.settle();
    assert_eq!(world.owned_counts(), [2, 2]);
}

#[test]
fn epochs_fence_members() {
    let mut world = World::new(&[("flights", 6)]);
    world.join("a", &["flights"]);
    world.join("b", &["flights"]);
    world.settle();
    let current = world.next_heartbeat("a");
    let at_epoch = |epoch| Heartbeat {
        epoch: MemberEpoch(epoch),
        ..current.clone()
    };
    assert!(matches!(
        world.send(&at_epoch(7)),
        Err(GroupError::FencedMemberEpoch { .. })
    ));
    world
        .send(&at_epoch(2))
        .expect("the reply with the epoch may have been lost");
    let everything = (0..6).map(|number| TopicIdPartition {
        topic_id: world.topic_id("flights"),
        partition: trimaran_types::PartitionIndex(number),
    });
    let late = Heartbeat {
        owned: Some(everything.collect()),
        ..at_epoch(2)
    };
    assert!(matches!(
        world.send(&late),
        Err(GroupError::FencedMemberEpoch { .. })
    ));
    assert!(matches!(
        world.send(&at_epoch(-3)),
        Err(GroupError::InvalidMemberEpoch { .. })
    ));
    let again = world.join("a", &["flights"]);
    assert_eq!(
        again.assignment.len(),
        3,
        "a rejoining member gets its partitions back"
    );
}

#[test]
fn rejected_join_creates_no_state() {
    let mut world = World::new(&[("flights", 6)]);
    let incomplete = Heartbeat {
        subscription: None,
        ..join_heartbeat("a", &[])
    };
    assert!(matches!(
        world.send(&incomplete),
        Err(GroupError::IncompleteJoin { .. })
    ));
    let incomplete = Heartbeat {
        rebalance_timeout_ms: None,
        ..join_heartbeat("a", &[])
    };
    assert!(matches!(
        world.send(&incomplete),
        Err(GroupError::IncompleteJoin { .. })
    ));
    let later = Heartbeat {
        epoch: MemberEpoch(3),
        ..join_heartbeat("a", &[])
    };
    assert_eq!(
        world.send(&later),
        Err(GroupError::UnknownGroup { group: group("g") })
    );
    assert!(world.log.is_empty() && world.coordinator.groups().next().is_none());
}

#[test]
fn rejoining_static_member_keeps_its_partitions() {
    let mut world = World::new(&[("flights", 6)]);
    let instance = Some(InstanceId::new("one").unwrap());
    let join = |id| Heartbeat {
        instance: instance.clone(),
        ..join_heartbeat(id, &["flights"])
    };
    let first = world.send(&join("a-1")).unwrap();
    world.join("b", &["flights"]);
    assert_eq!(first.assignment.len(), 6);
    assert!(matches!(
        world.send(&join("a-2")),
        Err(GroupError::UnreleasedInstance { .. })
    ));
    let temporary_leave = Leave {
        instance: instance.clone(),
        temporary: true,
        ..leave("a-1")
    };
    world.leave(&temporary_leave).unwrap();
    world.heartbeat("b").unwrap();
    let second = world.send(&join("a-2")).unwrap();
    assert_eq!((second.epoch, second.assignment.len()), (MemberEpoch(3), 3));
    assert_eq!(world.clients[&member("b")].owned.len(), 3);
    let fenced = Heartbeat {
        epoch: MemberEpoch(3),
        ..join("a-1")
    };
    assert!(matches!(
        world.send(&fenced),
        Err(GroupError::FencedInstance { .. })
    ));
    assert_eq!(
        state(&world),
        GroupState::Stable,
        "the other member's assignment is unchanged"
    );
}

#[test]
fn assignment_follows_topic_creation_growth_and_deletion() {
    let mut world = World::new(&[("flights", 2), ("other", 9)]);
    let pattern = Some(TopicPattern::new("flights.*").unwrap());
    let subscription = Subscription {
        pattern,
        ..names(&["hotels"])
    };
    let join = Heartbeat {
        subscription: Some(subscription),
        ..join_heartbeat("a", &[])
    };
    world.join_with(&join).unwrap();
    assert_eq!(world.owned_counts(), [2]);
    for (topic, count, expected) in [("hotels", 3, 5), ("flights-late", 1, 6), ("flights", 2, 8)] {
        world.add_partitions(topic, count);
        world.settle();
        assert_eq!(world.owned_counts(), [expected], "{topic}");
    }
    let written = world.log.len();
    world.add_partitions("__flights", 1);
    world.add_partitions("other", 1);
    assert_eq!(
        world.log.len(),
        written,
        "no member subscribes to these topics"
    );
    world.remove_topic("flights");
    world.settle();
    assert_eq!(world.owned_counts(), [4]);
}

#[test]
fn majority_selects_the_assignor_and_a_full_group_rejects_joins() {
    let mut world = World::new(&[("x", 3), ("y", 3)]);
    world.settings.group_size_max = 2;
    world.fail_over();
    let range = |id| Heartbeat {
        assignor: Some(AssignorName::Range),
        ..join_heartbeat(id, &["x", "y"])
    };
    world.send(&range("a")).unwrap();
    world.send(&range("b")).unwrap();
    let described = world.coordinator.describe(&group("g")).unwrap();
    let targets: Vec<usize> = described.members.iter().map(|it| it.target.len()).collect();
    assert_eq!(
        (described.assignor.as_str(), targets),
        ("range", vec![4, 2])
    );
    let full = GroupError::GroupFull {
        group: group("g"),
        limit: 2,
    };
    assert_eq!(world.send(&range("c")), Err(full));
}

#[test]
fn a_change_of_the_preferred_assignor_starts_a_rebalance() {
    let mut world = World::new(&[("x", 3)]);
    let before = world.join("a", &["x"]).epoch;
    let request = Heartbeat {
        assignor: Some(AssignorName::Range),
        ..world.next_heartbeat("a")
    };
    assert_eq!(world.send(&request).unwrap().epoch.0, before.0 + 1);
}

#[test]
fn unsubscribing_revokes_partitions_even_during_another_revocation() {
    let mut world = World::new(&[("x", 2), ("y", 1)]);
    world.join("a", &["x", "y"]);
    world.join("b", &["x"]);
    let mut request = world.next_heartbeat("a");
    assert_eq!(world.send(&request).unwrap().assignment.len(), 2);
    request.subscription = Some(names(&["x"]));
    let assignment = world.send(&request).unwrap().assignment;
    let topics: Vec<_> = assignment.iter().map(|it| it.topic_id).collect();
    assert_eq!(topics, [world.topic_id("x")]);
}

/// Returns a stable group of 21 members that subscribe to 100 topics, just after its last assignment.
fn large_group() -> (World, Vec<String>) {
    let names: Vec<String> = (0..100).map(|number| format!("topic-{number}")).collect();
    let topics: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut world = World::new(&Vec::from_iter(topics.iter().map(|name| (*name, 1))));
    for number in 0..21 {
        world.join(&format!("member-{number}"), &topics);
    }
    world.settle();
    (world, names)
}

#[test]
fn large_group_assigns_the_joins_and_leaves_of_one_second_together() {
    let (mut world, names) = large_group();
    let topics: Vec<&str> = names.iter().map(String::as_str).collect();
    let epoch = world.heartbeat("member-1").unwrap().epoch;
    for id in ["a", "b", "c", "d", "e"] {
        let reply = world.join(id, &topics);
        assert_eq!(
            (reply.epoch, reply.assignment.len(), reply.settled),
            (epoch, 0, false)
        );
    }
    world.leave(&leave("member-0")).unwrap();
    world.advance_time(999);
    assert_eq!(world.heartbeat("a").unwrap().epoch, epoch);
    assert_eq!(state(&world), GroupState::Assigning);
    world.advance_time(1);
    world.settle();
    assert_eq!(world.owned_counts(), [4; 25]);

    // After a quiet interval, the next change is assigned immediately.
    world.advance_time(1_000);
    world.leave(&leave("a")).unwrap();
    assert_eq!(state(&world), GroupState::Reconciling);
}

#[test]
fn new_coordinator_computes_a_deferred_assignment() {
    let (mut world, names) = large_group();
    world.join("a", &Vec::from_iter(names.iter().map(String::as_str)));
    assert_eq!(state(&world), GroupState::Assigning);
    world.fail_over();
    world.settle();
    assert!(world.owned_counts().iter().all(|count| *count >= 4));
}

#[test]
fn large_group_revokes_unsubscribed_topics_immediately() {
    let (mut world, _) = large_group();
    let request = Heartbeat {
        subscription: Some(names(&["other"])),
        ..world.next_heartbeat("member-0")
    };
    assert!(world.send(&request).unwrap().assignment.is_empty());
}

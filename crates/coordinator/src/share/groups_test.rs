//! Tests of members and their epochs, and of resetting and deleting share groups.

use std::collections::BTreeSet;

use trimaran_types::Offset;

use super::fixture_test::{A, B, Queue};
use super::{AcknowledgeError, Disposition, ShareHeartbeat, ShareHeartbeatReply};
use crate::test_world::{group, member, topic};
use crate::{Client, CoordinatorSettings, GroupError, MemberEpoch, ShareGroups};

/// Sends a heartbeat. Like a client, it names its topic only when it joins.
fn heartbeat(queue: &mut Queue, id: &str, epoch: i32) -> Result<ShareHeartbeatReply, GroupError> {
    let request = ShareHeartbeat {
        group: group("g"),
        member: member(id),
        epoch: MemberEpoch(epoch),
        rack: None,
        client: Client::default(),
        topics: (epoch == 0).then(|| BTreeSet::from([topic("t")])),
    };
    queue.run(|groups, context, _| groups.heartbeat(context, &request))
}

/// Returns the epoch and the number of assigned partitions in the response to a heartbeat.
#[track_caller]
fn reply(queue: &mut Queue, id: &str, epoch: i32) -> (i32, Option<usize>) {
    let reply = heartbeat(queue, id, epoch).unwrap();
    (reply.epoch.0, reply.assignment.map(|it| it.len()))
}

fn epoch_and_member_count(queue: &Queue) -> (i32, usize) {
    let description = queue.groups.describe(&group("g")).unwrap();
    (description.epoch, description.members.len())
}

#[test]
fn every_member_is_assigned_every_partition_and_receives_only_changes() {
    let mut queue = Queue::new(0..0, &[]);
    assert_eq!(reply(&mut queue, "a", 0), (2, Some(2)));
    assert_eq!(reply(&mut queue, "b", 0), (3, Some(2)));
    assert_eq!(reply(&mut queue, "a", 2), (3, None));
    queue.world.add_partitions("t", 1);
    assert_eq!(reply(&mut queue, "a", 3), (4, Some(3)));
    assert_eq!(reply(&mut queue, "a", 4), (4, None));
    assert_eq!(reply(&mut queue, "b", -1), (-1, None));
    assert_eq!(epoch_and_member_count(&queue), (5, 1));
}

#[test]
fn previous_epoch_repeats_the_assignment_and_other_epochs_are_fenced() {
    let mut queue = Queue::new(0..0, &[]);
    reply(&mut queue, "a", 0);
    queue.world.add_partitions("t", 1);
    assert_eq!(reply(&mut queue, "a", 2), (3, Some(3)));
    assert_eq!(reply(&mut queue, "a", 2), (3, Some(3)));
    assert_eq!(reply(&mut queue, "a", 3), (3, None));
    for sent in [2, 4] {
        let fenced = GroupError::FencedMemberEpoch {
            member: member("a"),
            sent: MemberEpoch(sent),
            current: MemberEpoch(3),
        };
        assert_eq!(heartbeat(&mut queue, "a", sent), Err(fenced));
    }
    assert_eq!(reply(&mut queue, "a", 0), (3, Some(3)));
}

#[test]
fn member_without_heartbeats_is_removed() {
    let mut queue = Queue::new(0..0, &[("share.session.timeout.ms", "9000")]);
    reply(&mut queue, "a", 0);
    reply(&mut queue, "b", 0);
    queue.advance(8_999);
    reply(&mut queue, "b", 3);
    assert_eq!(epoch_and_member_count(&queue), (3, 2));
    queue.advance(1);
    assert_eq!(epoch_and_member_count(&queue), (4, 1));
    assert_eq!(queue.ms_until_deadline(), Some(8_999));
    let result = heartbeat(&mut queue, "a", 2);
    assert!(matches!(result, Err(GroupError::UnknownMember { .. })));
}

#[test]
fn full_group_rejects_only_new_members() {
    let mut queue = Queue::new(0..0, &[]);
    queue.groups = ShareGroups::new(&CoordinatorSettings {
        share_group_size_max: 2,
        ..CoordinatorSettings::default()
    });
    for number in 0..2 {
        reply(&mut queue, &format!("m{number}"), 0);
    }
    let result = heartbeat(&mut queue, "new", 0);
    assert!(matches!(result, Err(GroupError::GroupFull { .. })));
    assert_eq!(reply(&mut queue, "m0", 0), (3, Some(2)));
}

#[test]
fn failover_forgets_the_members_but_keeps_the_group_epoch() {
    let mut queue = Queue::new(0..0, &[]);
    reply(&mut queue, "a", 0);
    queue.write();
    reply(&mut queue, "a", 2);
    assert!(queue.write().is_empty());
    queue.fail_over();
    let result = heartbeat(&mut queue, "a", 2);
    assert!(matches!(result, Err(GroupError::UnknownMember { .. })));
    assert_eq!(reply(&mut queue, "a", 0), (3, Some(2)));
}

#[test]
fn group_with_members_cannot_be_reset_or_deleted() {
    let mut queue = Queue::new(0..9, &[]);
    reply(&mut queue, "a", 0);
    queue.write();
    let (id, partition) = (group("g"), queue.partition);
    let topics = BTreeSet::from([partition.topic_id]);
    let results = [
        queue.run(|groups, context, _| {
            groups.reset_offsets(context, &id, &[(partition, Offset(5))])
        }),
        queue.groups.delete_offsets(&id, &topics).map(drop),
        queue.groups.delete(&id),
    ];
    for result in results {
        assert!(matches!(result, Err(GroupError::NonEmptyGroup { .. })));
    }
    assert!(queue.write().is_empty());
}

#[test]
fn reset_ends_leases_and_delivers_finished_records_again() {
    let mut queue = Queue::new(0..9, &[]);
    queue.acquire(A, 6);
    queue.apply(A, 2..4, Disposition::Accept);
    queue.write();
    let offsets = [(queue.partition, Offset(3))];
    queue
        .run(|groups, context, _| groups.reset_offsets(context, &group("g"), &offsets))
        .unwrap();
    assert_eq!(queue.ms_until_deadline(), None);
    queue.write();
    queue.fail_over();
    queue.observe(0..9);
    let result = queue.try_apply(A, 4..5, Disposition::Accept);
    assert_eq!(result, Err(AcknowledgeError::NotDelivered(Offset(4))));
    assert_eq!(queue.acquire(B, 9), [(3..9, 1)]);
}

#[test]
fn reset_to_a_negative_offset_removes_the_start_offset() {
    let mut queue = Queue::new(0..9, &[]);
    queue.acquire(A, 6);
    queue.write();
    let (id, partition) = (group("g"), queue.partition);
    let offsets = [(partition, Offset(-1))];
    queue
        .run(|groups, context, _| groups.reset_offsets(context, &id, &offsets))
        .unwrap();
    queue.write();
    queue.fail_over();
    assert_eq!(queue.groups.unread_count(&id, partition), None);
}

#[test]
fn progress_is_forgotten_only_in_the_deleted_topics() {
    for deletes_topic in [false, true] {
        let mut queue = Queue::new(0..9, &[]);
        queue.acquire(A, 9);
        let topics = BTreeSet::from([queue.partition.topic_id]);
        let other = queue.select("dead", 0);
        queue.observe(0..9);
        queue.write();
        if deletes_topic {
            queue.world.remove_topic("t");
            queue.run(|groups, context, _| groups.remove_deleted_topics(context));
        } else {
            let deleted = queue.groups.delete_offsets(&group("g"), &topics);
            assert_eq!(deleted, Ok(topics));
        }
        assert_eq!(queue.ms_until_deadline(), None);
        queue.write();
        queue.fail_over();
        let partitions = queue.groups.describe(&group("g")).unwrap().partitions;
        assert_eq!((partitions.len(), partitions[0].partition), (1, other));
    }
}

#[test]
fn deleted_group_leaves_no_records_after_compaction() {
    let mut queue = Queue::new(0..200, &[]);
    queue.acquire(A, 100);
    queue.acquire(B, 100);
    queue.write();
    // This empties a slot, whose tombstone is not written yet when the group is deleted.
    queue.apply(B, 100..200, Disposition::Accept);
    assert_eq!(queue.groups.delete(&group("g")), Ok(()));
    let result = queue.groups.delete(&group("g"));
    assert!(matches!(result, Err(GroupError::UnknownGroup { .. })));
    queue.write();
    queue.fail_over();
    assert!(!queue.groups.contains(&group("g")));
    queue.compact();
    assert!(queue.log.is_empty(), "{:?}", queue.log);
}

#[test]
fn group_that_is_deleted_and_created_in_one_round_keeps_only_its_new_state() {
    let mut queue = Queue::new(0..200, &[]);
    queue.acquire(A, 100);
    queue.acquire(A, 100);
    queue.write();
    queue.groups.delete(&group("g")).unwrap();
    queue.groups.create(&group("g"));
    queue.observe(0..200);
    queue.acquire(B, 5);
    let state = queue.state();
    queue.write();
    queue.fail_over();
    assert_eq!((queue.state(), state.leased), (state, 5));
}

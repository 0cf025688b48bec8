//! Tests of when transactional offsets take effect, and which one wins.

use trimaran_metadata::record::{RestoreTopic, SoftDeleteTopic};
use trimaran_records::TransactionEnd::{self, Abort, Commit};
use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp, TopicPartition};

use crate::test_world::{World, context, group, partition};
use crate::{Committer, OffsetCommit, OffsetToCommit, ProducerIdentity};

fn writer(producer: i64) -> ProducerIdentity {
    ProducerIdentity {
        producer: ProducerId(producer),
        epoch: ProducerEpoch(0),
    }
}

/// One step of a test history.
#[derive(Clone, Copy)]
enum Action {
    Write(i64, i64),
    NonTransactional(i64),
    End(i64, TransactionEnd),
}

fn perform(world: &mut World, topic_partition: &TopicPartition, perform: Action) {
    match perform {
        Action::Write(producer, next) => {
            let offset = OffsetToCommit {
                next_offset: Offset(next),
                leader_epoch: None,
                metadata: String::new(),
            };
            let request = OffsetCommit {
                group: group("g"),
                committer: Committer::Standalone,
                offsets: vec![(topic_partition.clone(), offset)],
            };
            let context = context(&world.image, world.now);
            let coordinator = &mut world.coordinator;
            let decision = coordinator.commit_in_transaction(context, writer(producer), &request);
            let decision = decision.unwrap();
            assert_eq!((decision.records.len(), decision.reply.len()), (1, 0));
        }
        Action::NonTransactional(next) => {
            let result = world.commit(Committer::Standalone, topic_partition.clone(), next);
            assert_eq!(result, Ok(Vec::new()));
        }
        Action::End(producer, end) => {
            let context = context(&world.image, world.now);
            let decision =
                world
                    .coordinator
                    .complete_transaction(context, ProducerId(producer), end);
            world.append(decision);
        }
    }
}

#[test]
fn offset_applies_on_commit_and_the_last_write_wins() {
    use Action::{End, NonTransactional, Write};
    let table: [(&[Action], Option<i64>); 8] = [
        (&[Write(1, 5)], None),
        (&[Write(1, 5), End(1, Commit)], Some(5)),
        (&[Write(1, 5), End(1, Abort)], None),
        (&[NonTransactional(3), Write(1, 5), End(1, Abort)], Some(3)),
        (&[Write(1, 5), NonTransactional(7), End(1, Commit)], Some(7)),
        (
            &[Write(1, 5), Write(2, 6), End(2, Commit), End(1, Commit)],
            Some(6),
        ),
        (
            &[Write(1, 5), Write(2, 6), End(1, Commit), End(2, Commit)],
            Some(6),
        ),
        (
            &[Write(1, 5), Write(2, 6), End(1, Commit), End(2, Abort)],
            Some(5),
        ),
    ];
    for (number, (actions, expected)) in table.into_iter().enumerate() {
        let mut world = World::new(&[("t", 1)]);
        let topic_partition = partition("t", 0);
        for action in actions {
            perform(&mut world, &topic_partition, *action);
        }
        assert_eq!(world.committed(&topic_partition), expected, "row {number}");
        let pending_offsets = world.coordinator.pending_offsets_of(&group("g"));
        assert_eq!(
            pending_offsets.len(),
            usize::from(number == 0),
            "row {number}"
        );
    }
}

#[test]
fn pending_offset_survives_expiry_but_not_group_or_topic_deletion() {
    const DAY: u64 = 24 * 60 * 60 * 1_000;
    let (both, only_new) = (partition("t", 0), partition("t", 1));
    let offsets_after = |event: fn(&mut World)| {
        let mut world = World::new(&[("t", 2)]);
        perform(&mut world, &both, Action::NonTransactional(3));
        world.advance_time(6 * DAY);
        perform(&mut world, &both, Action::Write(1, 5));
        perform(&mut world, &only_new, Action::Write(1, 6));
        event(&mut world);
        perform(&mut world, &both, Action::End(1, Commit));
        (world.committed(&both), world.committed(&only_new))
    };
    assert_eq!(
        offsets_after(|world| world.advance_time(2 * DAY)),
        (Some(5), Some(6))
    );
    let group_is_deleted = |world: &mut World| {
        let deleted = world.coordinator.delete_group(&group("g")).unwrap();
        world.append(deleted);
    };
    assert_eq!(offsets_after(group_is_deleted), (None, None));
    assert_eq!(offsets_after(|world| world.remove_topic("t")), (None, None));
}

#[test]
fn members_are_checked_and_a_transaction_stays_open_until_it_ends() {
    let mut world = World::new(&[("t", 1)]);
    world.join("one", &["t"]);
    let topic_partition = partition("t", 0);
    // Older clients send no member id.
    perform(&mut world, &topic_partition, Action::Write(1, 5));
    assert_eq!(
        world.coordinator.open_transaction(ProducerId(1)),
        Some(writer(1))
    );
    perform(&mut world, &topic_partition, Action::End(1, Commit));
    assert_eq!(world.coordinator.open_transaction(ProducerId(1)), None);
    assert_eq!(world.committed(&topic_partition), Some(5));
    let non_member = Committer::Member {
        member: crate::test_world::member("stranger"),
        epoch: crate::MemberEpoch(1),
        instance: None,
    };
    let request = OffsetCommit {
        group: group("g"),
        committer: non_member,
        offsets: Vec::new(),
    };
    let context = context(&world.image, world.now);
    let result = world
        .coordinator
        .commit_in_transaction(context, writer(1), &request);
    assert!(result.is_err());
}

#[test]
fn offset_of_a_transaction_that_spans_a_deletion_is_restored_with_the_topic() {
    for (end, expected) in [(Commit, 5), (Abort, 3)] {
        for ends_while_deleted in [true, false] {
            let mut world = World::new(&[("t", 1)]);
            let input = partition("t", 0);
            let topic_id = world.topic_id("t");
            perform(&mut world, &input, Action::NonTransactional(3));
            perform(&mut world, &input, Action::Write(1, 5));
            assert_eq!(
                world.coordinator.readers_of(&input.topic),
                [group("g")].into()
            );
            let deletion = SoftDeleteTopic {
                topic_id,
                deleted_at: Timestamp(0),
                offset: world.image.position.next_offset,
                expires_at: Timestamp(1),
                was_mirrored: false,
                has_purged_namesake: false,
            };
            world.apply_metadata(&[deletion.into()]);
            if ends_while_deleted {
                perform(&mut world, &input, Action::End(1, end));
                assert_eq!(world.committed(&input), None);
            }
            world.apply_metadata(&[RestoreTopic { topic_id }.into()]);
            perform(&mut world, &input, Action::End(1, end));
            assert_eq!(world.committed(&input), Some(expected));
        }
    }
}

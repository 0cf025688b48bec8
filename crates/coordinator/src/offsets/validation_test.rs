//! Commits that Kafka 4.4 accepts and rejects, and the retention that a commit can ask for.

use trimaran_types::{KafkaError, Offset, ProducerEpoch, ProducerId, TopicPartition};

use super::offsets_test::{DAY, committer};
use crate::test_clients::{ClientState, Clients};
use crate::test_world::{World, context, group, member, partition};
use crate::{
    CommitOptions, Committer, GroupError, GroupId, GroupKind, OffsetCommit, OffsetToCommit,
    ProducerIdentity,
};

const PRODUCER: ProducerIdentity = ProducerIdentity {
    producer: ProducerId(1),
    epoch: ProducerEpoch(0),
};

fn request(committer: Committer, partitions: &[&TopicPartition]) -> OffsetCommit {
    let offset = OffsetToCommit {
        next_offset: Offset(7),
        leader_epoch: None,
        metadata: String::new(),
    };
    let offsets = partitions.iter().map(|it| ((*it).clone(), offset.clone()));
    OffsetCommit {
        group: group("g"),
        committer,
        offsets: offsets.collect(),
    }
}

impl World {
    /// Commits, and returns the first error of the request or of a partition.
    fn commit_error(
        &mut self,
        request: &OffsetCommit,
        options: CommitOptions,
    ) -> Option<KafkaError> {
        let context = context(&self.image, self.now);
        match self.coordinator.commit_with(context, request, options) {
            Ok(decision) => self.append(decision).first().map(|it| it.error),
            Err(error) => Some(error.kafka_error()),
        }
    }

    fn commit_transactionally(&mut self, request: &OffsetCommit) -> Result<(), GroupError> {
        let context = context(&self.image, self.now);
        let decision = self
            .coordinator
            .commit_in_transaction(context, PRODUCER, request);
        decision.map(drop)
    }
}

#[test]
fn a_negative_epoch_is_accepted_only_while_the_group_has_no_members() {
    let mut world = World::new(&[("t", 1)]);
    let outsider = request(committer("own-id", -1), &[&partition("t", 0)]);
    let commit = |world: &mut World| world.commit_error(&outsider, CommitOptions::default());
    assert_eq!(commit(&mut world), None);
    world.join("a", &["t"]);
    assert_eq!(commit(&mut world), Some(KafkaError::UnknownMemberId));
    world.advance_time(45_000);
    assert_eq!(commit(&mut world), None);
}

#[test]
fn an_earlier_epoch_is_accepted_only_for_partitions_held_since_then() {
    let mut world = World::new(&[("kept", 1), ("lost", 1), ("regained", 1), ("new", 1)]);
    let first = world.join("a", &["kept", "lost", "regained"]).epoch.0;
    for topics in [&["kept"][..], &["kept", "regained", "new"]] {
        let mut heartbeat = world.next_heartbeat("a");
        heartbeat.subscription = Some(crate::test_world::names(topics));
        world.join_with(&heartbeat).unwrap();
        world.settle();
    }
    let current = world.clients[&member("a")].epoch;
    assert_eq!(current, first + 2);
    // The assignment epochs have to come from the log.
    world.fail_over();
    let [kept, lost, regained, new] =
        ["kept", "lost", "regained", "new"].map(|it| partition(it, 0));
    let stale = Some(KafkaError::StaleMemberEpoch);
    let options = CommitOptions::default();
    let mixed = request(committer("a", first), &[&kept, &lost]);
    assert_eq!(world.commit_error(&mixed, options), stale);
    assert_eq!(world.committed(&kept), None, "the whole request fails");
    for (epoch, partition, expected) in [
        (first, &kept, None),
        (first - 1, &kept, stale),
        (current + 1, &kept, stale),
        (first, &regained, stale),
        (current - 1, &new, stale),
        (current, &new, None),
        (current, &lost, None),
    ] {
        let commit = request(committer("a", epoch), &[partition]);
        let error = world.commit_error(&commit, options);
        assert_eq!(error, expected, "{partition} at {epoch}");
        let error = world.commit_transactionally(&commit).err();
        assert_eq!(
            error.map(|it| it.kafka_error()),
            expected,
            "{partition} at {epoch}"
        );
    }
}

#[test]
fn a_consumer_protocol_member_needs_a_version_with_member_epochs() {
    let mut world = World::new(&[("t", 1)]);
    let epoch = world.join("a", &["t"]).epoch.0;
    let options = CommitOptions {
        predates_member_epochs: true,
        ..CommitOptions::default()
    };
    let error = world.commit_error(
        &request(committer("a", epoch), &[&partition("t", 0)]),
        options,
    );
    assert_eq!(error, Some(KafkaError::UnsupportedVersion));
}

#[test]
fn only_a_transactional_commit_is_accepted_while_the_assignment_is_missing() {
    let mut clients = Clients::new(&["a"]);
    clients.step("a");
    clients.step("a");
    clients.advance_time(1_000);
    let ClientState::Joined(joined) = clients.classic["a"].state.clone() else {
        panic!("the member has not joined");
    };
    let committer = committer(joined.member.as_str(), joined.generation);
    let commit = request(committer, &[&partition("x", 0)]);
    let error = clients
        .world
        .commit_error(&commit, CommitOptions::default());
    assert_eq!(error, Some(KafkaError::RebalanceInProgress));
    assert_eq!(clients.world.commit_transactionally(&commit), Ok(()));
}

#[test]
fn a_negative_offset_is_stored_but_is_no_position() {
    let mut world = World::new(&[("t", 1)]);
    let partition = partition("t", 0);
    for offset in [5, -2] {
        let result = world.commit(Committer::Standalone, partition.clone(), offset);
        assert_eq!(result, Ok(Vec::new()));
    }
    world.fail_over();
    assert_eq!(world.committed(&partition), None);
    let id = group("g");
    let stored = world.coordinator.stored_offsets(&world.image, &id);
    assert_eq!(
        stored.map(|(_, it)| it.next_offset.0).collect::<Vec<_>>(),
        [-2]
    );
}

#[test]
fn the_retention_of_a_commit_replaces_the_default() {
    let day = i64::try_from(DAY).unwrap();
    // The default is seven days.
    for (retention_ms, days_kept) in [(-5, 0), (day, 1), (10 * day, 10), (i64::MAX, 12)] {
        let mut world = World::new(&[("t", 1)]);
        let partition = partition("t", 0);
        let options = CommitOptions {
            retention_ms: Some(retention_ms),
            predates_member_epochs: true,
        };
        let commit = request(Committer::Standalone, &[&partition]);
        assert_eq!(world.commit_error(&commit, options), None);
        world.fail_over();
        world.advance_time(DAY / 2);
        let mut days = 0;
        while days < 12 && world.committed(&partition).is_some() {
            world.advance_time(DAY);
            days += 1;
        }
        assert_eq!(days, days_kept, "{retention_ms}");
    }
}

#[test]
fn metadata_is_measured_in_utf16_code_units() {
    let mut world = World::new(&[("t", 1)]);
    let too_large = Some(KafkaError::OffsetMetadataTooLarge);
    for (text, count, expected) in [
        ("é", 4_096, None),
        ("x", 4_097, too_large),
        ("😀", 2_049, too_large),
    ] {
        let mut commit = request(Committer::Standalone, &[&partition("t", 0)]);
        commit.offsets[0].1.metadata = text.repeat(count);
        assert_eq!(
            world.commit_error(&commit, CommitOptions::default()),
            expected
        );
    }
}

#[test]
fn offsets_of_the_empty_group_id_survive_a_failover() {
    let mut world = World::new(&[("t", 1)]);
    let mut commit = request(Committer::Standalone, &[&partition("t", 0)]);
    commit.group = GroupId::allowing_empty("").unwrap();
    assert_eq!(world.commit_error(&commit, CommitOptions::default()), None);
    world.fail_over();
    assert_eq!(
        world
            .coordinator
            .offsets(&world.image, &commit.group)
            .count(),
        1
    );
}

#[test]
fn deleting_an_offset_discards_a_pending_one_and_a_created_group_expires_later() {
    let mut world = World::new(&[("t", 1)]);
    let partition = partition("t", 0);
    let created = world.coordinator.create_group(&group("g"));
    world.append(created);
    world.fail_over();
    let commit = request(Committer::Standalone, &[&partition]);
    world.commit_transactionally(&commit).unwrap();
    let deleted = world.coordinator.delete_offsets(&group("g"), &[partition]);
    assert_eq!(world.append(deleted.unwrap()), []);
    assert!(world.coordinator.pending_offsets_of(&group("g")).is_empty());
    let kind = |world: &World| world.coordinator.describe(&group("g")).map(|it| it.kind);
    assert_eq!(kind(&world), Some(GroupKind::Simple));
    world.advance_time(world.settings.offsets_check_interval_ms);
    assert_eq!(kind(&world), None);
}

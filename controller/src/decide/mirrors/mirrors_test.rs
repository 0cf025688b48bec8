//! Tests the phases of mirrored topics, and the copies of ACLs.

use trimaran_api::controller::{
    AddPartitionsRequest, CreateTopicRequest, MirrorEvent, MirrorLeaderReport, SecurityChanges,
    SideTopic, UpdateFeaturesRequest,
};
use trimaran_metadata::Snapshot;
use trimaran_metadata::record::{
    CopyEnd, FailoverPoint, MirrorPartitionState, MirrorPhase, MirrorScope, MirrorStop,
    PartitionPoint, Replacement, SourceCredentials,
};
use trimaran_security::acl::{Operation, PatternType, Permission, ResourceType};
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, TopicName};

use super::*;
use crate::decide::change_security;
use crate::decide::features::{SupportedLevels, update_features};
use crate::decide::test_cluster::{TestCluster, expect_error, id};
use crate::decide::topics::add_partitions;

fn decide(cluster: &TestCluster, change: MirrorChange) -> Result<Decision<()>, DecisionError> {
    let inputs = MirrorInputs {
        topic_id: id(900 + cluster.image.topics.iter().count() as u32),
        seed: 0,
        now: Timestamp(5),
        default_replication_factor: None,
    };
    let mirror = "old".to_owned();
    change_mirror(
        &cluster.image,
        &MirrorChangeRequest { mirror, change },
        inputs,
    )
}

/// Commits a change, and checks that a snapshot restores its result.
fn commit(cluster: &mut TestCluster, change: MirrorChange) {
    let decision = decide(cluster, change).unwrap();
    if !decision.records.is_empty() {
        cluster.commit(decision);
    }
    assert_eq!(
        Snapshot::from_image(&cluster.image).image().unwrap(),
        cluster.image
    );
}

fn creation() -> MirrorChange {
    let settings = [("sasl.jaas.config".to_owned(), "hunter2".to_owned())];
    MirrorChange::Create(Box::new(Mirror {
        name: "old".to_owned(),
        source: "kafka:9092".to_owned(),
        source_cluster_id: "source".to_owned(),
        credentials: Some(SourceCredentials(settings.into())),
        scope: MirrorScope::default(),
        is_paused: false,
        adds_topics: true,
        skipped_topics: Vec::new(),
        source_history: None,
    }))
}

fn with_mirror() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(2);
    commit(&mut cluster, creation());
    cluster
}

fn with_topic() -> TestCluster {
    let mut cluster = with_mirror();
    let topic = CreateTopicRequest {
        name: "orders".to_owned(),
        partitions: Some(2),
        replication_factor: None,
        assignments: None,
        configs: Vec::new(),
        validate_only: false,
    };
    commit(
        &mut cluster,
        MirrorChange::AddTopic {
            topic,
            source_topic_id: None,
            trimmed_partitions: Some(Vec::new()),
        },
    );
    cluster
}

fn report(cluster: &mut TestCluster, index: u32, leader_epoch: i32, event: MirrorEvent) {
    let (partition, leader_epoch) = (
        cluster.partition_id("orders", index),
        LeaderEpoch(leader_epoch),
    );
    commit(
        cluster,
        MirrorChange::Report(vec![MirrorLeaderReport {
            partition,
            leader_epoch,
            event,
        }]),
    );
}

fn phase_and_state(cluster: &TestCluster, index: u32) -> (MirrorPhase, MirrorPartitionState) {
    let topic = cluster
        .image
        .mirrors
        .topic(cluster.partition_id("orders", 0).topic_id)
        .unwrap();
    (
        topic.link.phase,
        topic.partition(PartitionIndex(index)).clone(),
    )
}

fn end_at(offset: i64) -> CopyEnd {
    CopyEnd {
        offset: Offset(offset),
        open_transactions: Vec::new(),
        start: None,
        last_crc: None,
    }
}

#[test]
fn a_topic_becomes_writable_once_its_current_leaders_have_sealed_it() {
    let mut cluster = with_topic();
    let growth = AddPartitionsRequest {
        partitions: 3,
        assignments: None,
        validate_only: false,
    };
    let grow = |cluster: &TestCluster| {
        add_partitions(
            &cluster.image,
            &TopicName::new("orders").unwrap(),
            &growth,
            0,
        )
    };
    assert_eq!(
        expect_error(grow(&cluster)).error,
        KafkaError::PolicyViolation
    );
    report(&mut cluster, 0, 0, MirrorEvent::Sealed(end_at(1)));
    assert_eq!(
        phase_and_state(&cluster, 0),
        (MirrorPhase::Mirroring, MirrorPartitionState::default())
    );

    let (topics, phase) = (vec![id(900)], MirrorPhase::FailingOver);
    commit(
        &mut cluster,
        MirrorChange::End {
            topics,
            phase,
            is_final: true,
        },
    );
    report(&mut cluster, 0, 0, MirrorEvent::Ended(end_at(7)));
    report(&mut cluster, 0, 0, MirrorEvent::Sealed(end_at(9)));
    report(&mut cluster, 1, 4, MirrorEvent::Sealed(end_at(3)));
    let (phase, state) = phase_and_state(&cluster, 0);
    assert_eq!(
        (phase, state.end),
        (MirrorPhase::FailingOver, Some(end_at(7)))
    );
    assert!(
        expect_error(decide(&cluster, MirrorChange::Remove))
            .message
            .contains("read-only")
    );

    report(&mut cluster, 1, 0, MirrorEvent::Sealed(end_at(3)));
    assert_eq!(phase_and_state(&cluster, 0).0, MirrorPhase::FailedOver);
    assert!(grow(&cluster).is_ok() && !cluster.image.mirrors.get("old").unwrap().adds_topics);
    commit(&mut cluster, MirrorChange::Remove);
    assert_eq!(cluster.image.mirrors, Default::default());
}

#[test]
fn a_loss_is_accepted_only_where_records_can_be_skipped() {
    let mut cluster = with_topic();
    for (index, is_skippable) in [(0, true), (1, false)] {
        let stop = MirrorStop {
            at: Offset(4),
            is_skippable,
            cause: String::new(),
        };
        report(&mut cluster, index, 0, MirrorEvent::Stopped(stop));
        assert!(phase_and_state(&cluster, index).1.stop.is_some());
    }
    commit(
        &mut cluster,
        MirrorChange::Resume {
            topics: vec![id(900)],
            accept_loss: true,
        },
    );
    let states = [0, 1]
        .map(|index| phase_and_state(&cluster, index).1)
        .map(|it| (it.stop, it.accepts_loss_at));
    assert_eq!(states, [(None, Some(Offset(4))), (None, None)]);
}

#[test]
fn a_reversal_truncates_each_partition_once_in_a_new_leader_epoch() {
    let mut cluster = with_mirror();
    cluster.create_topic("orders", &[&[1, 2], &[2, 1]], &[]);
    let topic_id = cluster.partition_id("orders", 0).topic_id;
    let reversal = MirrorChange::Reverse {
        topic_id,
        source_topic_id: id(901),
        ends: vec![end_at(5)],
        needs_new_copy: false,
        saved_tails: Vec::new(),
        source_epochs: Some(Vec::new()),
        source_rejoins: Vec::new(),
    };
    commit(&mut cluster, reversal.clone());
    assert_eq!(
        phase_and_state(&cluster, 1).1.reversed_from,
        Some(end_at(0))
    );
    let saved = MirrorEvent::Saved {
        cut_at: Offset(5),
        records: 2,
        tail: None,
        copies_again: false,
    };
    report(&mut cluster, 0, 0, saved.clone());
    report(&mut cluster, 0, 1, saved.clone());
    let (phase, state) = phase_and_state(&cluster, 0);
    assert_eq!(
        (phase, state.cut.unwrap().leader_epoch),
        (MirrorPhase::Reversing, LeaderEpoch(1))
    );
    assert_eq!(cluster.state("orders", 0).leader_epoch, LeaderEpoch(1));
    report(&mut cluster, 1, 0, saved);
    commit(&mut cluster, reversal);
    assert_eq!(
        phase_and_state(&cluster, 0),
        (MirrorPhase::Mirroring, state)
    );
}

#[test]
fn only_copied_acls_are_deleted_with_their_originals() {
    let acl = |name: &str| Acl {
        resource_type: ResourceType::Topic,
        resource_name: name.to_owned(),
        pattern_type: PatternType::Literal,
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation: Operation::Read,
        permission: Permission::Allow,
    };
    let mut cluster = with_mirror();
    let changes = SecurityChanges {
        create_acls: vec![acl("own")],
        ..SecurityChanges::default()
    };
    let decision = change_security(&cluster.image, &changes).unwrap();
    cluster.commit(decision);
    commit(
        &mut cluster,
        MirrorChange::FollowAcls(vec![acl("own"), acl("copied")]),
    );
    assert!(cluster.image.acls.contains(&acl("copied")));
    commit(&mut cluster, MirrorChange::FollowAcls(Vec::new()));
    assert!(cluster.image.acls.iter().eq([&acl("own")]));
}

#[test]
fn credentials_appear_in_no_view_of_the_metadata() {
    let image = with_mirror().image;
    let mut snapshot = Snapshot::from_image(&image);
    assert!(
        serde_json::to_string(&snapshot)
            .unwrap()
            .contains("hunter2")
    );
    snapshot.blank_credentials();
    for view in [
        format!("{image:?}"),
        serde_json::to_string(&image).unwrap(),
        serde_json::to_string(&snapshot).unwrap(),
    ] {
        assert!(
            view.contains("kafka:9092") && !view.contains("hunter2"),
            "{view}"
        );
    }
    let mut restored = snapshot.image().unwrap();
    assert!(restored.has_blank_credentials());
    restored.mirrors.pause_without_credentials();
    assert!(!restored.has_blank_credentials() && restored.mirrors.get("old").unwrap().is_paused);
}

#[test]
fn mirrors_need_metadata_version_10() {
    let old = TestCluster::at_level(MetadataVersion::V9, 1);
    assert_eq!(
        expect_error(decide(&old, creation())).error,
        KafkaError::UnsupportedVersion
    );
    let downgrade = UpdateFeaturesRequest {
        metadata_version: Some(MetadataVersion::V9),
        allow_downgrade: true,
        validate_only: false,
    };
    let decision = update_features(
        &with_mirror().image,
        &downgrade,
        &SupportedLevels::default(),
    );
    assert!(
        expect_error(decision)
            .message
            .contains("delete all mirrors")
    );
}

fn point_at(end: i64, epochs: [i32; 2]) -> MirrorChange {
    let offsets = PartitionPoint {
        start: Offset::ZERO,
        stable_end: Offset(end),
        end: Offset(end),
    };
    let point = FailoverPoint {
        topic_id: id(900),
        taken_at: Timestamp(1),
        is_complete: true,
        partitions: vec![offsets; 2],
        groups: Vec::new(),
    };
    MirrorChange::SetFailoverPoints(vec![(point, epochs.map(LeaderEpoch).into())])
}

#[test]
fn a_consistent_failover_needs_a_complete_point_truncated_logs_and_rewound_groups() {
    let mut cluster = with_topic();
    let update = MirrorChange::Update {
        source: "main:9092".to_owned(),
        credentials: SourceCredentials::default(),
        scope: MirrorScope {
            standby: true,
            ..MirrorScope::default()
        },
    };
    commit(&mut cluster, update);
    assert!(check_downgrade(&cluster.image).is_err());
    commit(&mut cluster, point_at(5, [0, 0]));
    empty_for_second_copy(&mut cluster);
    report(&mut cluster, 0, 1, MirrorEvent::Replaced);
    assert_eq!(
        cluster.state("orders", 0).history.unclean_epoch,
        Some(LeaderEpoch(1))
    );
    let rewind = MirrorChange::Rewind {
        topics: vec![id(900)],
        is_final: false,
    };
    for rejected in [rewind.clone(), point_at(6, [0, 0]), point_at(4, [1, 0])] {
        assert!(decide(&cluster, rejected).is_err());
    }
    commit(&mut cluster, point_at(6, [1, 0]));
    commit(&mut cluster, rewind);
    assert!(cluster.image.mirrors.standby().is_none());
    for (index, epoch) in [(0, 1), (1, 0)] {
        report(&mut cluster, index, epoch, MirrorEvent::Sealed(end_at(9)));
        report(
            &mut cluster,
            index,
            epoch,
            MirrorEvent::Saved {
                cut_at: Offset(6),
                records: 3,
                tail: None,
                copies_again: false,
            },
        );
        report(
            &mut cluster,
            index,
            epoch + 1,
            MirrorEvent::Sealed(end_at(6)),
        );
        let (phase, state) = phase_and_state(&cluster, index);
        assert_eq!(
            (phase, state.end),
            (MirrorPhase::FailingOver, Some(end_at(6)))
        );
    }
    commit(&mut cluster, MirrorChange::GroupsRewound(vec![id(900)]));
    assert_eq!(phase_and_state(&cluster, 0).0, MirrorPhase::FailedOver);
}

#[test]
fn purged_records_are_counted_once_and_a_downgrade_forgets_them() {
    let mut cluster = with_topic();
    for (from, until, total) in [(10, 20, 10), (10, 20, 10), (10, 25, 15), (30, 32, 17)] {
        report(
            &mut cluster,
            0,
            0,
            MirrorEvent::Purged {
                from: Offset(from),
                until: Offset(until),
            },
        );
        assert_eq!(phase_and_state(&cluster, 0).1.purged_records, Some(total));
    }
    let downgrade = UpdateFeaturesRequest {
        metadata_version: Some(MetadataVersion::V10),
        allow_downgrade: true,
        validate_only: false,
    };
    let decision = update_features(&cluster.image, &downgrade, &SupportedLevels::default());
    cluster.commit(decision.unwrap());
    for record in Snapshot::from_image(&cluster.image).records {
        assert!(
            record.metadata_version() <= MetadataVersion::V10,
            "{record:?}"
        );
    }
}

#[test]
fn only_an_operator_binds_a_standby_to_another_history() {
    use trimaran_metadata::record::SourceHistory;
    let at = |began_at, term, index, is_replaced| SourceHistory {
        entry_time: None,
        began_at: Timestamp(began_at),
        term,
        index,
        is_replaced,
    };
    let mut cluster = with_mirror();
    for (proposed, is_recorded) in [
        (Some(at(1, 2, 10, true)), false),
        (Some(at(1, 2, 10, false)), true),
        (Some(at(1, 3, 20, false)), true),
        (Some(at(1, 3, 19, false)), false),
        (Some(at(1, 2, 30, false)), false),
        (Some(at(2, 3, 30, false)), false),
        (Some(at(1, 1_000_003, 30, false)), false),
        (Some(at(1, 3, 20, true)), true),
        (Some(at(1, 3, 30, false)), false),
        (None, true),
        (Some(at(2, 1, 5, false)), true),
    ] {
        commit(&mut cluster, MirrorChange::SetSourceHistory(proposed));
        let recorded = cluster.image.mirrors.get("old").unwrap().source_history;
        assert_eq!(recorded == proposed, is_recorded, "{proposed:?}");
    }
}

fn add_side_topic(cluster: &mut TestCluster, purpose: SideTopic, name: &str) {
    let topic = CreateTopicRequest {
        name: name.to_owned(),
        partitions: Some(2),
        replication_factor: None,
        assignments: None,
        configs: Vec::new(),
        validate_only: false,
    };
    commit(cluster, MirrorChange::AddSideTopic(id(900), purpose, topic));
}

const SECOND_COPY: &str = "orders.replacement-1799040356";

/// Takes partition 0 to the stage in which only its side topic has records.
fn empty_for_second_copy(cluster: &mut TestCluster) {
    report(cluster, 0, 0, MirrorEvent::CopyAgain);
    add_side_topic(cluster, SideTopic::Replacement, SECOND_COPY);
    report(cluster, 0, 0, MirrorEvent::Replaceable(Offset(9)));
    assert_eq!(phase_and_state(cluster, 0).1.cut, None);
    let caught_up = MirrorLeaderReport {
        partition: cluster.partition_id(SECOND_COPY, 0),
        leader_epoch: LeaderEpoch(0),
        event: MirrorEvent::CaughtUp(Offset(8)),
    };
    commit(cluster, MirrorChange::Report(vec![caught_up]));
    report(cluster, 0, 0, MirrorEvent::Replaceable(Offset(9)));
    let state = phase_and_state(cluster, 0).1;
    assert_eq!(
        (state.cut.unwrap().offset, state.replacement),
        (Offset::ZERO, Some(Replacement::Filling(Offset(9))))
    );
}

fn side_phase(cluster: &TestCluster) -> Option<MirrorPhase> {
    let side = cluster.image.mirrors.second_copies().next()?;
    let is_live = cluster.image.topics.get(side.link.topic_id).is_some();
    is_live.then_some(side.link.phase)
}

fn seal_side_topic(cluster: &mut TestCluster) {
    for partition in 0..2 {
        assert_eq!(side_phase(cluster), Some(MirrorPhase::FailingOver));
        let sealed = MirrorLeaderReport {
            partition: cluster.partition_id(SECOND_COPY, partition),
            leader_epoch: LeaderEpoch(0),
            event: MirrorEvent::Sealed(end_at(9)),
        };
        commit(cluster, MirrorChange::Report(vec![sealed]));
    }
    assert_eq!(side_phase(cluster), Some(MirrorPhase::FailedOver));
}

#[test]
fn a_second_copy_is_removed_when_it_has_replaced_the_first() {
    let mut cluster = with_topic();
    empty_for_second_copy(&mut cluster);
    report(&mut cluster, 0, 1, MirrorEvent::Replaced);
    assert_eq!(side_phase(&cluster), None);
}

#[test]
fn the_second_copy_of_a_stopped_partition_stays_until_the_operator_decides() {
    let end = |phase| MirrorChange::End {
        topics: vec![id(900)],
        phase,
        is_final: true,
    };
    let resume = MirrorChange::Resume {
        topics: vec![id(900)],
        accept_loss: false,
    };
    let failover = MirrorPhase::FailingOver;
    for (change, expected) in [
        (resume, None),
        (end(MirrorPhase::Promoting), None),
        (end(failover), Some(failover)),
    ] {
        let mut cluster = with_topic();
        report(&mut cluster, 0, 0, MirrorEvent::CopyAgain);
        add_side_topic(&mut cluster, SideTopic::Replacement, SECOND_COPY);
        let stop = MirrorStop {
            at: Offset(4),
            is_skippable: false,
            cause: "the source's log has been rewritten".to_owned(),
        };
        report(&mut cluster, 0, 0, MirrorEvent::Stopped(stop));
        assert_eq!(side_phase(&cluster), Some(MirrorPhase::Mirroring));
        commit(&mut cluster, change);
        assert_eq!(side_phase(&cluster), expected);
        if expected.is_some() {
            seal_side_topic(&mut cluster);
            assert!(cluster.image.second_copy_of(id(900)).is_none());
        }
    }
}

#[test]
fn a_failover_keeps_an_incomplete_second_copy_and_waits_for_a_complete_one() {
    let mut cluster = with_topic();
    empty_for_second_copy(&mut cluster);
    report(&mut cluster, 1, 0, MirrorEvent::CopyAgain);
    assert!(check_no_second_copies(&cluster.image).is_err());
    let phase = MirrorPhase::FailingOver;
    commit(
        &mut cluster,
        MirrorChange::End {
            topics: vec![id(900)],
            phase,
            is_final: true,
        },
    );
    report(&mut cluster, 1, 0, MirrorEvent::Sealed(end_at(4)));
    report(&mut cluster, 0, 1, MirrorEvent::Sealed(end_at(3)));
    assert_eq!(
        (
            phase_and_state(&cluster, 0).0,
            cluster.image.topics.iter().count()
        ),
        (phase, 2)
    );
    report(&mut cluster, 0, 1, MirrorEvent::Replaced);
    assert_eq!(side_phase(&cluster), Some(phase));
    assert!(check_no_second_copies(&cluster.image).is_err());
    seal_side_topic(&mut cluster);
    report(&mut cluster, 0, 1, MirrorEvent::Sealed(end_at(9)));
    assert_eq!(phase_and_state(&cluster, 0).0, MirrorPhase::FailedOver);
    assert_eq!(phase_and_state(&cluster, 0).1.end, Some(end_at(9)));
    assert_eq!(phase_and_state(&cluster, 1).1.cut, None);
    assert_eq!(check_no_second_copies(&cluster.image), Ok(()));
}

#[test]
fn diverged_records_never_go_to_a_topic_that_existed_before() {
    let mut cluster = with_mirror();
    cluster.create_topic("orders.diverged-1799040356", &[&[1]], &[]);
    cluster.create_topic("orders", &[&[1]], &[]);
    let topic_id = cluster.partition_id("orders", 0).topic_id;
    let reversal = MirrorChange::Reverse {
        topic_id,
        source_topic_id: id(7),
        ends: vec![end_at(5)],
        needs_new_copy: false,
        saved_tails: Vec::new(),
        source_epochs: None,
        source_rejoins: Vec::new(),
    };
    commit(&mut cluster, reversal);
    let topic = CreateTopicRequest {
        name: "orders.diverged-1799040356".to_owned(),
        partitions: Some(1),
        replication_factor: None,
        assignments: None,
        configs: Vec::new(),
        validate_only: false,
    };
    for _ in 0..2 {
        commit(
            &mut cluster,
            MirrorChange::AddSideTopic(topic_id, SideTopic::Diverged, topic.clone()),
        );
        let (_, name) = cluster
            .image
            .mirrors
            .topic(topic_id)
            .unwrap()
            .link
            .diverged
            .clone()
            .unwrap();
        assert_eq!(name.as_str(), "orders.diverged-1799040357");
    }
}

//! Tests every AlterPartition validation, in Kafka's order (KIP-497).

use trimaran_types::TopicId;

use super::*;
use crate::decide::test_cluster::{TestCluster, expect_error, id, ids};

fn test_cluster() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster.set_isr("t", 0, &[1, 2]);
    cluster.fence(4);
    cluster
}

fn alteration_error(
    cluster: &mut TestCluster,
    sender: u32,
    alteration: PartitionAlteration,
) -> KafkaError {
    let before = cluster.image.clone();
    let error = cluster
        .alter(sender, alteration)
        .error
        .expect("the alteration must be rejected");
    assert_eq!(
        cluster.image.topics, before.topics,
        "a rejected alteration changes nothing"
    );
    error
}

#[test]
fn stale_sender_registration_rejects_the_whole_request() {
    let cluster = test_cluster();
    for (broker, epoch, error) in [
        (1, cluster.epoch(2), KafkaError::StaleBrokerEpoch),
        (9, cluster.epoch(1), KafkaError::BrokerIdNotRegistered),
    ] {
        let request = AlterPartitionsRequest {
            broker_id: BrokerId(broker),
            broker_epoch: epoch,
            partitions: vec![cluster.alteration("t", 0, &[1, 2])],
        };
        assert_eq!(
            expect_error(alter_partitions(
                &cluster.image,
                &cluster.unresponsive,
                &request
            ))
            .error,
            error
        );
    }
}

#[test]
#[expect(clippy::too_many_lines, reason = "the function is a table of cases")]
fn each_invalid_alteration_returns_its_error() {
    type Change = fn(&mut PartitionAlteration);
    let rows: [(&str, u32, Change, KafkaError); 13] = [
        (
            "unknown topic",
            1,
            |request| request.partition.topic_id = id::<TopicId>(9),
            KafkaError::UnknownTopicId,
        ),
        (
            "unknown partition",
            1,
            |request| request.partition.partition.0 = 1,
            KafkaError::UnknownTopicOrPartition,
        ),
        (
            "leader epoch ahead",
            1,
            |request| request.leader_epoch.0 += 1,
            KafkaError::NotController,
        ),
        (
            "partition epoch ahead",
            1,
            |request| request.partition_epoch.0 += 1,
            KafkaError::NotController,
        ),
        (
            "a newer epoch is checked before an older one",
            1,
            |request| {
                request.leader_epoch.0 -= 1;
                request.partition_epoch.0 += 1;
            },
            KafkaError::NotController,
        ),
        (
            "leader epoch behind, sender no leader",
            2,
            |request| request.leader_epoch.0 -= 1,
            KafkaError::FencedLeaderEpoch,
        ),
        (
            "sender no leader, partition epoch behind",
            2,
            |request| request.partition_epoch.0 -= 1,
            KafkaError::InvalidRequest,
        ),
        (
            "partition epoch behind, ISR empty",
            1,
            |request| {
                request.partition_epoch.0 -= 1;
                request.new_isr.clear();
            },
            KafkaError::InvalidUpdateVersion,
        ),
        (
            "ISR empty",
            1,
            |request| request.new_isr.clear(),
            KafkaError::InvalidRequest,
        ),
        (
            "ISR without the leader",
            1,
            |request| {
                request
                    .new_isr
                    .retain(|member| member.broker_id != BrokerId(1))
            },
            KafkaError::InvalidRequest,
        ),
        (
            "ISR lists a broker twice",
            1,
            |request| request.new_isr.push(request.new_isr[0]),
            KafkaError::InvalidRequest,
        ),
        (
            "ISR lists a non-replica",
            1,
            |request| request.new_isr[1].broker_id = BrokerId(4),
            KafkaError::InvalidRequest,
        ),
        (
            "broker epoch of another incarnation",
            1,
            |request| request.new_isr[1].broker_epoch = Some(trimaran_types::BrokerEpoch(0)),
            KafkaError::IneligibleReplica,
        ),
    ];
    let mut cluster = test_cluster();
    // Move leadership away and back, so that both epochs are above zero.
    for (broker, isr) in [(1, [2, 1]), (2, [1, 2])] {
        cluster.fence(broker);
        cluster.unfence(broker);
        cluster.set_isr("t", 0, &isr);
    }
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(1)));
    for (row, sender, change, error) in rows {
        let mut alteration = cluster.alteration("t", 0, &[1, 2]);
        change(&mut alteration);
        assert_eq!(
            alteration_error(&mut cluster, sender, alteration),
            error,
            "{row}"
        );
    }
}

#[test]
fn fenced_or_stopping_broker_cannot_join_the_isr() {
    // KIP-841: the leader may not have seen the fencing yet.
    let mut cluster = test_cluster();
    cluster.fence(3);
    let fenced = cluster.alteration("t", 0, &[1, 2, 3]);
    assert_eq!(
        alteration_error(&mut cluster, 1, fenced),
        KafkaError::IneligibleReplica
    );
    cluster.unfence(3);
    let mut leaving = cluster.heartbeat_request(3);
    leaving.want_shutdown = true;
    cluster.create_topic("led-by-3", &[&[3, 1]], &[]);
    cluster.heartbeat_with_lowest_end(&leaving, Some(trimaran_types::MetadataOffset(0)));
    assert!(
        cluster
            .image
            .brokers
            .get(BrokerId(3))
            .unwrap()
            .in_controlled_shutdown
    );
    let leaving = cluster.alteration("t", 0, &[1, 2, 3]);
    assert_eq!(
        alteration_error(&mut cluster, 1, leaving),
        KafkaError::IneligibleReplica
    );
}

#[test]
fn stale_broker_epoch_cannot_admit_a_restarted_empty_broker() {
    // KIP-903: the leader sends the broker epoch of the last fetch that it saw.
    let mut cluster = test_cluster();
    let stale = cluster.alteration("t", 0, &[1, 2, 3]);
    let mut request = cluster.register_request(3);
    request.directories = vec![id(77)];
    cluster.register(&request);
    cluster.unfence(3);
    assert_eq!(
        alteration_error(&mut cluster, 1, stale),
        KafkaError::IneligibleReplica
    );
    let new = cluster.alteration("t", 0, &[1, 2, 3]);
    assert_eq!(cluster.alter(1, new).error, None);
    assert_eq!(cluster.state("t", 0).directories[2], id(77));
}

#[test]
fn missing_member_epoch_skips_the_epoch_check() {
    let mut cluster = test_cluster();
    let mut alteration = cluster.alteration("t", 0, &[1, 2, 3]);
    alteration.new_isr[2].broker_epoch = None;
    assert_eq!(cluster.alter(1, alteration).error, None);
    assert_eq!(cluster.state("t", 0).isr, ids(&[1, 2, 3]));
}

#[test]
fn isr_change_returns_new_state_with_the_same_leader_epoch() {
    let mut cluster = test_cluster();
    let before = cluster.state("t", 0).clone();
    let alteration = cluster.alteration("t", 0, &[3, 1]);
    let result = cluster.alter(1, alteration);
    assert_eq!(
        result,
        PartitionAlterationResult {
            partition: cluster.partition_id("t", 0),
            error: None,
            leader: Some(BrokerId(1)),
            leader_epoch: before.leader_epoch,
            isr: ids(&[3, 1]),
            partition_epoch: PartitionEpoch(before.partition_epoch.0 + 1),
        }
    );
    let state = cluster.state("t", 0);
    assert_eq!(state.last_change.reason, ChangeReason::IsrExpanded);
    assert_eq!(state.last_change.broker, Some(BrokerId(3)));
    cluster.set_isr("t", 0, &[1]);
    let state = cluster.state("t", 0);
    assert_eq!(state.last_change.reason, ChangeReason::IsrShrunkByLag);
    assert_eq!(state.eligible_leader_replicas, ids(&[3]));
}

#[test]
fn confirming_the_current_isr_invalidates_earlier_requests() {
    let mut cluster = test_cluster();
    let before = cluster.state("t", 0).clone();
    let delayed = cluster.alteration("t", 0, &[1, 2, 3]);
    let same = cluster.alteration("t", 0, &[1, 2]);
    assert_eq!(cluster.alter(1, same).error, None);
    let state = cluster.state("t", 0).clone();
    assert_eq!(
        (state.isr, state.leader_epoch, state.last_change.reason),
        (before.isr, before.leader_epoch, ChangeReason::IsrConfirmed)
    );
    let error = alteration_error(&mut cluster, 1, delayed);
    assert_eq!(error, KafkaError::InvalidUpdateVersion);
}

#[test]
fn alterations_are_validated_independently_and_in_order() {
    let mut cluster = test_cluster();
    cluster.create_topic("u", &[&[1, 2], &[2, 1]], &[]);
    let first = cluster.alteration("t", 0, &[1]);
    let not_led = cluster.alteration("u", 1, &[2]);
    let second = cluster.alteration("u", 0, &[1]);
    let request = AlterPartitionsRequest {
        broker_id: BrokerId(1),
        broker_epoch: cluster.epoch(1),
        partitions: vec![first.clone(), not_led, second, first],
    };
    let alter = |records| {
        let budget = RecordBudget::with_record_limit(records);
        alter_with_budget(&cluster.image, &cluster.unresponsive, &request, budget).unwrap()
    };
    let decision = alter(10);
    let errors = |decision: &Decision<AlterPartitionsResponse>| {
        decision
            .response
            .partitions
            .iter()
            .map(|result| result.error)
            .collect::<Vec<_>>()
    };
    let duplicate_error = Some(KafkaError::InvalidUpdateVersion);
    assert_eq!(
        errors(&decision),
        [
            None,
            Some(KafkaError::InvalidRequest),
            None,
            duplicate_error
        ]
    );
    assert_eq!(decision.records.len(), 2);
    let limited = alter(1);
    assert_eq!(errors(&limited)[2], Some(KafkaError::RequestTimedOut));
    assert_eq!(limited.records.len(), 1);
    cluster.commit(decision);
}

#[test]
fn failed_directory_fences_the_request_to_add_its_replica() {
    for is_moving in [false, true] {
        let mut cluster = TestCluster::with_brokers(2);
        let mut registration = cluster.register_request(3);
        registration.directories = vec![id(9_001), id(9_002)];
        cluster.register(&registration);
        cluster.unfence(3);
        cluster.create_topic("t", &[&[1, 2, 3]], &[]);
        cluster.set_isr("t", 0, &[1, 2]);
        if is_moving {
            let partition = cluster.partition_id("t", 0);
            let reason = ChangeReason::Reassigned;
            let change = PartitionChange {
                adding_replicas: Some(ids(&[3])),
                removing_replicas: Some(ids(&[2])),
                ..PartitionChange::new(partition.topic_id, partition.partition, reason)
            };
            cluster.commit(Decision {
                records: vec![change.into()],
                response: (),
            });
        }
        let delayed = cluster.alteration("t", 0, &[1, 2, 3]);

        let mut heartbeat = cluster.heartbeat_request(3);
        let directory = cluster.state("t", 0).directory_of(BrokerId(3));
        heartbeat.offline_directories.extend(directory);
        cluster.heartbeat(&heartbeat);

        let error = alteration_error(&mut cluster, 1, delayed);
        assert_eq!(error, KafkaError::FencedLeaderEpoch);
        assert_eq!(cluster.state("t", 0).is_reassigning(), is_moving);
    }
}

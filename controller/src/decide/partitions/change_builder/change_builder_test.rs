//! Tests the fields of the partition change record for each kind of ISR change.

use trimaran_metadata::record::PartitionChange;
use trimaran_metadata::{ChangeReason, LeaderRecovery, MetadataImage, PartitionRef};
use trimaran_types::{BrokerId, PartitionIndex, TopicName};

use super::ChangeBuilder;
use crate::decide::test_cluster::{TestCluster, id, ids, leader_and_isr};

const REASON: ChangeReason = ChangeReason::IsrShrunkByLag;

fn partition_ref(image: &MetadataImage) -> PartitionRef<'_> {
    let topic = image.topics.by_name(&TopicName::new("t").unwrap()).unwrap();
    let partition = PartitionIndex(0);
    PartitionRef {
        topic,
        partition,
        state: topic.partition(partition).unwrap(),
    }
}

fn empty_change(image: &MetadataImage) -> PartitionChange {
    PartitionChange::new(
        partition_ref(image).topic.topic_id,
        PartitionIndex(0),
        REASON,
    )
}

fn test_cluster() -> TestCluster {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster
}

fn build(cluster: &TestCluster, isr: &[u32]) -> Option<PartitionChange> {
    ChangeBuilder::new(&cluster.image, partition_ref(&cluster.image), REASON, None)
        .with_isr(ids(isr))
        .build()
}

#[test]
fn unchanged_isr_produces_no_record() {
    assert_eq!(build(&test_cluster(), &[1, 2, 3]), None);
}

#[test]
fn isr_change_alone_does_not_set_the_leader() {
    let cluster = test_cluster();
    let expected = PartitionChange {
        isr: Some(ids(&[1, 3])),
        ..empty_change(&cluster.image)
    };
    assert_eq!(
        build(&cluster, &[1, 3]),
        Some(expected),
        "no leader epoch bump: KAFKA-15021"
    );
}

#[test]
fn replica_leaving_below_min_isr_stays_eligible() {
    let mut cluster = test_cluster();
    let expected = PartitionChange {
        isr: Some(ids(&[1])),
        eligible_leader_replicas: Some(ids(&[2, 3])),
        ..empty_change(&cluster.image)
    };
    assert_eq!(build(&cluster, &[1]), Some(expected));
    cluster.set_isr("t", 0, &[1]);
    let expected = PartitionChange {
        isr: Some(ids(&[1, 3])),
        eligible_leader_replicas: Some(Vec::new()),
        ..empty_change(&cluster.image)
    };
    assert_eq!(
        build(&cluster, &[1, 3]),
        Some(expected),
        "an ISR at the minimum clears the eligible replicas"
    );
}

#[test]
fn replica_leaving_at_or_above_min_isr_is_not_eligible() {
    let mut cluster = test_cluster();
    cluster.set_isr("t", 0, &[1, 2]);
    let change = build(&cluster, &[1]).unwrap();
    assert_eq!(
        change.eligible_leader_replicas,
        Some(ids(&[2])),
        "3 may be missing records that 1 and 2 appended after it left"
    );
}

#[test]
fn inactive_leader_is_replaced_and_empty_isr_has_no_leader() {
    let mut cluster = test_cluster();
    cluster.fence(1);
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(2), vec![2, 3]));
    assert_eq!(state.leader_epoch.0, 1);
    cluster.fence(2);
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(3), vec![3]));
    assert_eq!(state.eligible_leader_replicas, ids(&[2]));
    cluster.fence(3);
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (None, vec![]));
    assert_eq!(state.eligible_leader_replicas, ids(&[2, 3]));
    assert_eq!(state.last_known_eligible, ids(&[3]));
    assert_eq!(state.leader_epoch.0, 3);
    assert_eq!(state.last_change.reason, ChangeReason::BrokerFenced);
    assert_eq!(state.last_change.broker, Some(BrokerId(3)));
}

#[test]
fn elected_eligible_replica_becomes_the_only_isr_member() {
    let mut cluster = test_cluster();
    for broker in [1, 2, 3] {
        cluster.fence(broker);
    }
    cluster.unfence(1);
    assert_eq!(
        cluster.state("t", 0).leader,
        None,
        "broker 1 is not eligible: it left while the ISR was still at the minimum size"
    );
    cluster.unfence(2);
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(2), vec![2]));
    assert_eq!(state.eligible_leader_replicas, ids(&[3]));
    assert_eq!(state.last_known_eligible, vec![]);
    assert_eq!(state.leader_recovery, LeaderRecovery::Recovered);
    assert_eq!(state.last_change.reason, ChangeReason::BrokerUnfenced);
}

#[test]
fn entering_the_isr_refreshes_the_recorded_directory() {
    let mut cluster = test_cluster();
    let mut request = cluster.register_request(2);
    request.directories = vec![id(77)];
    cluster.register(&request);
    cluster.unfence(2);
    let old_directories = cluster.state("t", 0).directories.clone();
    assert_eq!(
        old_directories[1],
        id(2),
        "the old directory stays recorded until the replica rejoins the ISR"
    );
    cluster.set_isr("t", 0, &[1, 3, 2]);
    assert_eq!(
        cluster.state("t", 0).directories,
        vec![old_directories[0], id(77), old_directories[2]]
    );
}

#[test]
fn unclean_leader_is_sole_isr_member_and_must_recover() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic(
        "t",
        &[&[1, 2, 3]],
        &[("unclean.leader.election.enable", "true")],
    );
    cluster.set_isr("t", 0, &[1]);
    cluster.fence(1);
    let state = cluster.state("t", 0);
    assert_eq!(
        state.leader,
        Some(BrokerId(2)),
        "2 is eligible, so the election is clean"
    );
    assert_eq!(state.leader_recovery, LeaderRecovery::Recovered);
    cluster.fence(2);
    cluster.fence(3);
    cluster.unfence(1);
    let state = cluster.state("t", 0);
    assert_eq!(state.last_change.reason, ChangeReason::BrokerUnfenced);

    let mut cluster = TestCluster::with_brokers(2);
    let settings = [
        ("unclean.leader.election.enable", "true"),
        ("min.insync.replicas", "1"),
    ];
    cluster.create_topic("t", &[&[1, 2]], &settings);
    cluster.set_isr("t", 0, &[1]);
    cluster.fence(1);
    cluster.elect_after_waiting();
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(2), vec![2]));
    assert_eq!(state.leader_recovery, LeaderRecovery::Recovering);
    assert_eq!(state.eligible_leader_replicas, vec![]);
    assert_eq!(state.last_change.reason, ChangeReason::ElectedUncleanly);
    let request = cluster.alteration("t", 0, &[2]);
    assert_eq!(cluster.alter(2, request).error, None);
    assert_eq!(
        cluster.state("t", 0).leader_recovery,
        LeaderRecovery::Recovered
    );
}

//! Tests fencing in one entry, in several entries, and with stale registrations.

use super::*;
use crate::decide::test_cluster::{TestCluster, expect_error, ids};

#[test]
fn fence_writes_partition_changes_then_broker_in_one_entry() {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_topic("t", &[&[1, 2, 3], &[2, 3, 4]], &[]);
    let reason = FenceReason::ConnectionRefused;
    let decision = fence(&cluster.image, BrokerId(1), cluster.epoch(1), reason).unwrap();
    let [
        MetadataRecord::PartitionChange(moved),
        MetadataRecord::BrokerRegistrationChange(fenced),
    ] = decision.records.as_slice()
    else {
        panic!("{:?}", decision.records)
    };
    assert_eq!(moved.isr, Some(ids(&[2, 3])));
    assert_eq!(moved.leader, Some(Some(BrokerId(2))));
    assert_eq!(
        (moved.reason, moved.reason_broker),
        (ChangeReason::BrokerFenced, Some(BrokerId(1)))
    );
    assert_eq!((fenced.fenced, fenced.reason), (Some(true), reason));
    assert_eq!(cluster.commit(decision), FollowUp::Nothing);
    let again = fence(&cluster.image, BrokerId(1), cluster.epoch(1), reason).unwrap();
    assert_eq!(again.records, vec![], "fencing is idempotent");
}

#[test]
fn oversized_fence_is_split_with_the_broker_record_last() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2][..]; 5], &[]);
    let epoch = cluster.epoch(1);
    let mut sizes = Vec::new();
    loop {
        let budget = RecordBudget::with_record_limit(3);
        let decision = fence_with_budget(
            &cluster.image,
            BrokerId(1),
            epoch,
            FenceReason::SessionTimeout,
            budget,
        )
        .unwrap();
        sizes.push(decision.records.len());
        if cluster.commit(decision) == FollowUp::Nothing {
            break;
        }
        assert!(!cluster.image.brokers.get(BrokerId(1)).unwrap().fenced);
    }
    assert_eq!(sizes, [2, 2, 2]);
    assert!(cluster.image.brokers.get(BrokerId(1)).unwrap().fenced);
    assert_eq!(cluster.image.partitions_in_sync_on(BrokerId(1)).count(), 0);
}

/// The broker is cut off from the controllers but still reaches the partition leaders.
#[test]
fn split_fence_completes_while_the_broker_keeps_replicating() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[2, 1][..]; 5], &[]);
    cluster.unresponsive.insert(BrokerId(1));
    let epoch = cluster.epoch(1);
    for _ in 0..3 {
        let (reason, budget) = (
            FenceReason::SessionTimeout,
            RecordBudget::with_record_limit(3),
        );
        let part = fence_with_budget(&cluster.image, BrokerId(1), epoch, reason, budget);
        cluster.commit(part.unwrap());
        for partition in 0..5 {
            // The follower never lagged, so its leader immediately requests to add it back.
            let expansion = cluster.alteration("t", partition, &[2, 1]);
            cluster.alter(2, expansion);
        }
    }
    assert!(cluster.image.brokers.get(BrokerId(1)).unwrap().fenced);
}

#[test]
fn leaderships_move_first_for_a_broker_with_many_replicas() {
    let reason = FenceReason::ConnectionRefused;
    let fence_urgent = |cluster: &TestCluster| {
        let epoch = cluster.epoch(1);
        let urgent = fence_urgent_partitions(&cluster.image, BrokerId(1), epoch, reason, None);
        urgent.unwrap()
    };
    let mut cluster = TestCluster::with_brokers(3);
    let leader_count = SINGLE_ENTRY_REPLICAS_MAX - 1;
    cluster.create_topic("led", &vec![&[1, 2][..]; leader_count], &[]);
    assert_eq!(
        fence_urgent(&cluster).records,
        vec![],
        "a single entry suffices"
    );
    cluster.create_topic("followed", &[&[2, 1], &[3, 1]], &[]);
    let urgent = fence_urgent(&cluster);
    assert_eq!(urgent.records.len(), leader_count);
    cluster.commit(urgent);
    assert_eq!(cluster.image.partitions_led_by(BrokerId(1)).count(), 0);
    assert_eq!(cluster.image.partitions_in_sync_on(BrokerId(1)).count(), 2);
    let rest = fence(&cluster.image, BrokerId(1), cluster.epoch(1), reason).unwrap();
    assert_eq!(rest.records.len(), 3, "two ISRs and the broker");
    cluster.commit(rest);
    assert_eq!(fence_urgent(&cluster).records, vec![], "nothing is left");
}

#[test]
fn fence_moves_written_partitions_first() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("many", &vec![&[1, 2][..]; SINGLE_ENTRY_REPLICAS_MAX], &[]);
    cluster.create_topic("written", &[&[1, 3], &[2, 1], &[1, 2]], &[]);
    let written = [0, 1].map(|partition| cluster.partition_id("written", partition));
    let epoch = cluster.epoch(1);
    let reason = FenceReason::ConnectionRefused;
    let urgent =
        fence_urgent_partitions(&cluster.image, BrokerId(1), epoch, reason, Some(&written))
            .unwrap();
    assert_eq!(urgent.records.len(), 2);
    cluster.commit(urgent);
    assert_eq!(cluster.state("written", 0).leader, Some(BrokerId(3)));
    assert_eq!(cluster.state("written", 1).isr, ids(&[2]));
    let leader_count = cluster.image.partitions_led_by(BrokerId(1)).count();
    assert_eq!(leader_count, SINGLE_ENTRY_REPLICAS_MAX + 1);
}

#[test]
fn fence_rejects_stale_epoch_and_unknown_broker() {
    let cluster = TestCluster::with_brokers(1);
    let reason = FenceReason::SessionTimeout;
    let stale = fence(&cluster.image, BrokerId(1), BrokerEpoch(99), reason);
    assert_eq!(expect_error(stale).error, KafkaError::StaleBrokerEpoch);
    let unknown = fence(&cluster.image, BrokerId(2), BrokerEpoch(0), reason);
    assert_eq!(
        expect_error(unknown).error,
        KafkaError::BrokerIdNotRegistered
    );
}

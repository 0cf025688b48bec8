//! Tests damage reports for each role that a replica can have.

use trimaran_api::controller::{DamageCause, DamagedReplica};
use trimaran_metadata::{LeaderRecovery, PartitionState};
use trimaran_types::{KafkaError, LeaderEpoch};

use super::*;
use crate::decide::test_cluster::{TestCluster, id, ids, leader_and_isr};

fn report(cluster: &TestCluster, broker: u32, partitions: &[u32]) -> HeartbeatRequest {
    let damaged = |partition: &u32| DamagedReplica {
        partition: cluster.partition_id("t", *partition),
        cause: DamageCause::Corrupt,
        served_up_to: Some(cluster.state("t", *partition).leader_epoch),
    };
    HeartbeatRequest {
        damaged_replicas: partitions.iter().map(damaged).collect(),
        ..cluster.heartbeat_request(broker)
    }
}

fn damage(cluster: &mut TestCluster, broker: u32) {
    let request = report(cluster, broker, &[0]);
    cluster.heartbeat(&request);
}

fn restore(cluster: &mut TestCluster, broker: u32) {
    let request = HeartbeatRequest {
        restored_replicas: vec![cluster.partition_id("t", 0)],
        ..cluster.heartbeat_request(broker)
    };
    cluster.heartbeat(&request);
}

/// The leader, ISR, eligible replicas, last known leader, lost replicas and number of leader epoch
/// bumps.
type PartitionSummary<'a> = (Option<u32>, &'a [u32], &'a [u32], &'a [u32], &'a [u32], i32);

fn assert_summary(
    state: &PartitionState,
    before: LeaderEpoch,
    expected: PartitionSummary<'_>,
    name: &str,
) {
    let numbers = |list: &[BrokerId]| -> Vec<u32> { list.iter().map(|id| id.0).collect() };
    let replicas = state.replicas.iter().copied();
    let lost: Vec<_> = replicas.filter(|id| is_marked_lost(state, *id)).collect();
    let actual: PartitionSummary<'_> = (
        state.leader.map(|leader| leader.0),
        &numbers(&state.isr),
        &numbers(&state.eligible_leader_replicas),
        &numbers(&state.last_known_eligible),
        &numbers(&lost),
        state.leader_epoch.0 - before.0,
    );
    assert_eq!(actual, expected, "{name}");
}

/// A case with replicas 1, 2 and 3, leader 1 and a minimum ISR of 2. The `fenced` brokers are
/// fenced in order, then broker `damaged` reports its replica.
struct Row {
    name: &'static str,
    fenced: &'static [u32],
    settings: &'static [(&'static str, &'static str)],
    damaged: u32,
    expected: PartitionSummary<'static>,
}

const ROWS: [Row; 6] = [
    Row {
        name: "a follower in sync: the leader stays, under a new epoch",
        fenced: &[],
        settings: &[],
        damaged: 2,
        expected: (Some(1), &[1, 3], &[], &[], &[2], 1),
    },
    Row {
        name: "the leader: another member leads",
        fenced: &[],
        settings: &[],
        damaged: 1,
        expected: (Some(2), &[2, 3], &[], &[], &[1], 1),
    },
    Row {
        name: "the last ISR member: the previous member stays eligible",
        fenced: &[1, 2],
        settings: &[],
        damaged: 3,
        expected: (None, &[], &[2], &[3], &[3], 1),
    },
    Row {
        name: "the last ISR member, with no eligible replica",
        fenced: &[1, 2],
        settings: &[("min.insync.replicas", "1")],
        damaged: 3,
        expected: (None, &[], &[], &[3], &[3], 1),
    },
    Row {
        name: "an unclean election never picks the damaged replica",
        fenced: &[1, 2],
        settings: &[
            ("min.insync.replicas", "1"),
            ("unclean.leader.election.enable", "true"),
        ],
        damaged: 3,
        expected: (None, &[], &[], &[3], &[3], 1),
    },
    Row {
        name: "eligible and fenced: not eligible any more",
        fenced: &[1, 2],
        settings: &[],
        damaged: 2,
        expected: (Some(3), &[3], &[], &[], &[2], 1),
    },
];

#[test]
fn damage_report_updates_the_partition_for_each_replica_role() {
    for row in ROWS {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_topic("t", &[&[1, 2, 3]], row.settings);
        row.fenced.iter().for_each(|broker| cluster.fence(*broker));
        let before = cluster.state("t", 0).leader_epoch;
        let mut request = report(&cluster, row.damaged, &[0]);
        // A fenced broker reports damage before it requests unfencing.
        request.want_fence = row.fenced.contains(&row.damaged);
        cluster.heartbeat(&request);
        let state = cluster.state("t", 0);
        assert_summary(state, before, row.expected, row.name);
        let change = &state.last_change;
        assert_eq!(change.reason, ChangeReason::ReplicaDamaged, "{}", row.name);
        assert_eq!(change.broker, Some(BrokerId(row.damaged)), "{}", row.name);
    }
}

#[test]
fn repeated_damage_report_is_idempotent() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    damage(&mut cluster, 2);
    // The broker repeats the report until it sees the change in the metadata.
    let request = HeartbeatRequest {
        damaged_replicas: vec![DamagedReplica {
            partition: cluster.partition_id("t", 0),
            cause: DamageCause::Corrupt,
            served_up_to: Some(LeaderEpoch(0)),
        }],
        ..cluster.heartbeat_request(2)
    };
    let (position, state) = (cluster.image.position, cluster.state("t", 0).clone());
    let mut budget = RecordBudget::half_entry();
    let repeated = replica_report_changes(&cluster.image, &request, &mut budget);
    assert_eq!(repeated, vec![]);
    cluster.heartbeat(&request);
    assert_eq!(cluster.state("t", 0), &state);
    assert_eq!(cluster.image.position.next_offset, position.next_offset);
}

#[test]
fn each_loss_of_a_served_log_bumps_the_leader_epoch() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    damage(&mut cluster, 2);
    // The replica has been reset and has fetched, but has not rejoined the ISR yet.
    damage(&mut cluster, 2);
    let state = cluster.state("t", 0);
    assert_eq!(state.leader_epoch, LeaderEpoch(2));
    assert_eq!(leader_and_isr(state), (Some(1), vec![1, 3]));
}

#[test]
fn loss_of_a_log_that_never_served_keeps_the_leader_epoch() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    let mut request = report(&cluster, 2, &[0]);
    request.damaged_replicas[0].served_up_to = None;
    cluster.heartbeat(&request);
    let state = cluster.state("t", 0);
    assert_eq!(state.leader_epoch, LeaderEpoch(0), "KAFKA-15021");
    assert_eq!(state.isr, ids(&[1, 3]));
    assert!(is_marked_lost(state, BrokerId(2)));
}

#[test]
fn report_for_a_partition_not_hosted_is_ignored() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    let before = cluster.state("t", 0).clone();
    damage(&mut cluster, 3);
    assert_eq!(cluster.state("t", 0), &before);
}

#[test]
fn damage_reports_are_applied_before_unfencing() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_topic("t", &[&[1][..]; 3], &[]);
    cluster.fence(1);
    let request = report(&cluster, 1, &[0, 2]);
    assert!(!cluster.heartbeat(&request).is_fenced);
    let leaders = [0, 1, 2].map(|partition| cluster.state("t", partition).leader);
    assert_eq!(leaders, [None, Some(BrokerId(1)), None]);
}

#[test]
fn reports_over_budget_are_applied_in_batches() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2][..]; 4], &[]);
    let request = report(&cluster, 2, &[0, 1, 2, 3]);
    let mut budget = RecordBudget::with_record_limit(3);
    assert_eq!(
        replica_report_changes(&cluster.image, &request, &mut budget).len(),
        3
    );
    cluster.heartbeat(&request);
    for partition in 0..4 {
        assert_eq!(cluster.state("t", partition).isr, ids(&[1]));
    }
}

#[test]
fn isr_expansion_from_before_the_report_is_rejected() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster.set_isr("t", 0, &[1, 3]);
    // The leader has seen broker 2 catch up; then broker 2 detects the corruption.
    let stale = cluster.alteration("t", 0, &[1, 2, 3]);
    damage(&mut cluster, 2);
    let result = cluster.alter(1, stale);
    assert_eq!(result.error, Some(KafkaError::FencedLeaderEpoch));
    assert_eq!(cluster.state("t", 0).isr, ids(&[1, 3]));
    // In the new epoch, only a log that was replicated again can catch up.
    cluster.set_isr("t", 0, &[1, 2, 3]);
    let state = cluster.state("t", 0);
    assert_eq!(state.isr, ids(&[1, 2, 3]));
    assert_eq!(state.directory_of(BrokerId(2)), Some(id(2)), "not lost");
}

#[test]
fn lost_replica_is_never_elected() {
    let mut cluster = TestCluster::with_brokers(2);
    let settings = [
        ("min.insync.replicas", "1"),
        ("unclean.leader.election.enable", "true"),
    ];
    cluster.create_topic("t", &[&[1]], &settings);
    damage(&mut cluster, 1);
    for _ in 0..2 {
        cluster.elect_leaderless();
        assert_eq!(cluster.state("t", 0).leader, None);
        cluster.fence(1);
        cluster.unfence(1);
        assert_eq!(cluster.state("t", 0).leader, None);
        // A new incarnation that has not checked its logs yet.
        cluster.start(1);
        assert_eq!(cluster.state("t", 0).leader, None);
    }
}

#[test]
fn last_leader_is_reelected_once_its_log_is_restored() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1]], &[]);
    damage(&mut cluster, 1);
    restore(&mut cluster, 2);
    assert_eq!(
        cluster.state("t", 0).leader,
        None,
        "2 has nothing to restore"
    );
    restore(&mut cluster, 1);
    let state = cluster.state("t", 0);
    assert_eq!(state.leader, Some(BrokerId(1)));
    assert_eq!(state.isr, ids(&[1]));
    assert_eq!(state.directory_of(BrokerId(1)), Some(id(1)));
    assert_eq!(state.leader_recovery, LeaderRecovery::Recovering);
    assert_eq!(state.last_change.reason, ChangeReason::ElectedLastKnown);
}

#[test]
fn replica_restored_while_fenced_is_elected_on_unfencing() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_topic("t", &[&[1]], &[]);
    damage(&mut cluster, 1);
    let request = cluster.register_request(1);
    cluster.register(&request);
    let mut heartbeat = HeartbeatRequest {
        restored_replicas: vec![cluster.partition_id("t", 0)],
        ..cluster.heartbeat_request(1)
    };
    heartbeat.want_fence = true;
    cluster.heartbeat(&heartbeat);
    let state = cluster.state("t", 0);
    assert_eq!(
        (state.leader, is_marked_lost(state, BrokerId(1))),
        (None, false)
    );
    assert_eq!(state.last_change.reason, ChangeReason::ReplicaRestored);
    cluster.unfence(1);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(1)));
}

#[test]
fn restore_report_is_ignored_if_the_partition_has_a_leader() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    damage(&mut cluster, 2);
    let before = cluster.state("t", 0).clone();
    restore(&mut cluster, 2);
    assert_eq!(cluster.state("t", 0), &before);
}

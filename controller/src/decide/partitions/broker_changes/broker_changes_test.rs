//! Tests how clean and unclean broker restarts affect leader eligibility.

use trimaran_metadata::{ChangeReason, LeaderRecovery};
use trimaran_types::BrokerId;

use crate::decide::test_cluster::{TestCluster, id, ids, leader_and_isr};

/// Registers a new incarnation of `broker`, after a clean shutdown or a crash.
fn restart(cluster: &mut TestCluster, broker: u32, clean: bool) {
    let epoch = cluster.epoch(broker);
    let mut request = cluster.register_request(broker);
    request.previous_broker_epoch = clean.then_some(epoch);
    cluster.register(&request);
}

/// Returns a cluster whose only partition has replicas 1 and 2 and a minimum ISR of 2, with broker
/// 1 fenced before broker 2.
fn both_fenced(settings: &[(&str, &str)]) -> TestCluster {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], settings);
    cluster.fence(1);
    cluster.fence(2);
    assert_eq!(cluster.state("t", 0).eligible_leader_replicas, ids(&[1, 2]));
    assert_eq!(cluster.state("t", 0).last_known_eligible, ids(&[2]));
    cluster
}

const UNSYNCED: &[(&str, &str)] = &[("flush.messages", "1000")];

#[test]
fn clean_restart_preserves_eligibility() {
    let mut cluster = both_fenced(UNSYNCED);
    restart(&mut cluster, 1, true);
    assert_eq!(cluster.state("t", 0).eligible_leader_replicas, ids(&[1, 2]));
    cluster.unfence(1);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(1)));
}

#[test]
fn stale_previous_epoch_counts_as_unclean_restart() {
    let mut cluster = both_fenced(UNSYNCED);
    let older = cluster.epoch(1);
    restart(&mut cluster, 1, true);
    let mut request = cluster.register_request(1);
    request.previous_broker_epoch = Some(older);
    cluster.register(&request);
    assert_eq!(cluster.state("t", 0).eligible_leader_replicas, ids(&[2]));
}

#[test]
fn unclean_restart_ends_eligibility_if_acks_are_not_synced() {
    // KIP-966: the last ISR member restarts without the contents of its page cache.
    let mut cluster = both_fenced(UNSYNCED);
    restart(&mut cluster, 2, false);
    let state = cluster.state("t", 0);
    assert_eq!(state.eligible_leader_replicas, ids(&[1]));
    assert_eq!(
        state.last_change.reason,
        ChangeReason::ReplicaUncleanRestart
    );
    cluster.unfence(2);
    assert_eq!(
        cluster.state("t", 0).leader,
        None,
        "broker 1 may have records that broker 2 lacks"
    );
    restart(&mut cluster, 1, true);
    cluster.unfence(1);
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(1), vec![1]));
}

#[test]
fn last_known_leader_is_elected_last_and_marked_recovering() {
    let mut cluster = both_fenced(UNSYNCED);
    restart(&mut cluster, 2, false);
    restart(&mut cluster, 1, false);
    assert_eq!(cluster.state("t", 0).eligible_leader_replicas, vec![]);
    cluster.unfence(1);
    assert_eq!(cluster.state("t", 0).leader, None, "2 led last");
    cluster.unfence(2);
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(2), vec![2]));
    assert_eq!(state.leader_recovery, LeaderRecovery::Recovering);
    assert_eq!(state.last_change.reason, ChangeReason::ElectedLastKnown);
}

#[test]
fn crash_preserves_eligibility_if_acks_are_synced() {
    let mut cluster = both_fenced(&[]);
    restart(&mut cluster, 1, false);
    restart(&mut cluster, 2, false);
    assert_eq!(cluster.state("t", 0).eligible_leader_replicas, ids(&[1, 2]));
    cluster.unfence(1);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(1)));
}

#[test]
fn restarted_broker_leaves_the_isr_without_being_fenced_first() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    restart(&mut cluster, 1, false);
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(2), vec![2, 3]));
    assert_eq!(
        state.last_change.reason,
        ChangeReason::ReplicaUncleanRestart
    );
    cluster.unfence(1);
    assert_eq!(
        cluster.state("t", 0).isr,
        ids(&[2, 3]),
        "it rejoins when it has caught up"
    );
}

#[test]
fn replaced_disk_is_ineligible_even_after_a_clean_shutdown() {
    let mut cluster = both_fenced(&[]);
    let mut request = cluster.register_request(2);
    request.previous_broker_epoch = Some(cluster.epoch(2));
    request.directories = vec![id(77)];
    cluster.register(&request);
    let state = cluster.state("t", 0);
    assert_eq!(state.eligible_leader_replicas, ids(&[1]));
    assert_eq!(state.last_change.reason, ChangeReason::DiskReplaced);
    cluster.unfence(2);
    assert_eq!(cluster.state("t", 0).leader, None);
    cluster.unfence(1);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(1)));
}

#[test]
fn sole_replica_stays_leaderless_until_its_disk_returns() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_topic("t", &[&[1]], &[]);
    let mut request = cluster.register_request(1);
    request.directories = vec![id(77)];
    cluster.register(&request);
    cluster.unfence(1);
    let state = cluster.state("t", 0);
    assert_eq!(
        (state.leader, state.last_known_eligible.clone()),
        (None, ids(&[1]))
    );
    cluster.start(1);
    assert_eq!(
        cluster.state("t", 0).leader,
        Some(BrokerId(1)),
        "the old disk is back"
    );
}

#[test]
fn unfenced_broker_does_not_displace_the_leader() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster.fence(1);
    let before = cluster.state("t", 0).clone();
    cluster.unfence(1);
    assert_eq!(cluster.state("t", 0), &before);
}

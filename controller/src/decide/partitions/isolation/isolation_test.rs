//! Elections and ISR changes while links between brokers are cut.

use super::*;
use crate::decide::partitions::elect_preferred;
use crate::decide::test_cluster::{TestCluster, ids, leader_and_isr};

fn test_cluster(brokers: u32, min_isr: &str) -> TestCluster {
    let mut cluster = TestCluster::with_brokers(brokers);
    let replicas: Vec<u32> = (1..=brokers).collect();
    cluster.create_topic("t", &[&replicas], &[("min.insync.replicas", min_isr)]);
    cluster
}

/// Has every broker report which others it can connect to; `is_cut(from, to)` is directed.
fn report(cluster: &mut TestCluster, is_cut: impl Fn(u32, u32) -> bool) {
    let brokers = u32::try_from(cluster.image.brokers.len()).unwrap();
    for from in 1..=brokers {
        let others = (1..=brokers).filter(|to| *to != from);
        let (unreachable, reachable) = others
            .map(|to| (BrokerId(to), cluster.epoch(to)))
            .partition(|(to, _)| is_cut(from, to.0));
        let peers = PeerReachability {
            unreachable,
            reachable,
        };
        cluster.connectivity.report(BrokerId(from), &peers);
    }
}

fn isolates_broker_1(from: u32, to: u32) -> bool {
    from == 1 || to == 1
}

fn heartbeat(cluster: &mut TestCluster, broker: u32) {
    let request = cluster.heartbeat_request(broker);
    cluster.heartbeat(&request);
}

#[test]
fn an_isolated_leader_is_replaced_and_leaves_the_isr_only_after_it_has_replayed_the_election() {
    let mut cluster = test_cluster(3, "2");
    report(&mut cluster, isolates_broker_1);
    let before_election = cluster.heartbeat_request(1);
    for _ in 0..2 {
        cluster.heartbeat(&before_election);
        assert_eq!(
            leader_and_isr(cluster.state("t", 0)),
            (Some(2), vec![1, 2, 3])
        );
    }
    heartbeat(&mut cluster, 1);
    assert_eq!(leader_and_isr(cluster.state("t", 0)), (Some(2), vec![2, 3]));
}

#[test]
fn after_the_isr_has_shrunk_only_an_eligible_replica_takes_over() {
    let mut cluster = test_cluster(3, "2");
    // Records may have been acknowledged without broker 2.
    cluster.set_isr("t", 0, &[1, 3]);
    cluster.set_isr("t", 0, &[1]);
    report(&mut cluster, isolates_broker_1);
    heartbeat(&mut cluster, 1);
    assert_eq!(leader_and_isr(cluster.state("t", 0)), (Some(3), vec![1, 3]));
    heartbeat(&mut cluster, 1);
    assert_eq!(leader_and_isr(cluster.state("t", 0)), (Some(3), vec![3]));
    assert_eq!(cluster.state("t", 0).eligible_leader_replicas, ids(&[1]));
}

#[test]
fn a_leader_that_may_have_acknowledged_records_alone_stays() {
    let mut cluster = test_cluster(3, "1");
    cluster.set_isr("t", 0, &[1]);
    report(&mut cluster, isolates_broker_1);
    heartbeat(&mut cluster, 1);
    assert_eq!(leader_and_isr(cluster.state("t", 0)), (Some(1), vec![1]));
}

#[test]
fn nothing_changes_unless_a_larger_group_can_form_an_isr() {
    type Cut = fn(u32, u32) -> bool;
    let cases: [(&str, u32, &str, Cut); 4] = [
        ("every link", 3, "2", |_, _| true),
        ("one link", 3, "2", |from, to| from + to == 3),
        ("too few for the minimum", 3, "3", isolates_broker_1),
        ("groups of equal size", 2, "1", isolates_broker_1),
    ];
    for (name, brokers, min_isr, is_cut) in cases {
        let mut cluster = test_cluster(brokers, min_isr);
        let before = cluster.state("t", 0).clone();
        report(&mut cluster, is_cut);
        (1..=brokers).for_each(|broker| heartbeat(&mut cluster, broker));
        assert_eq!(*cluster.state("t", 0), before, "{name}");
    }
}

#[test]
fn a_replica_that_all_can_reach_takes_over_from_a_leader_below_the_minimum() {
    let mut cluster = test_cluster(3, "3");
    report(&mut cluster, |from, to| from + to == 3);
    (1..=3).for_each(|broker| heartbeat(&mut cluster, broker));
    assert_eq!(
        leader_and_isr(cluster.state("t", 0)),
        (Some(3), vec![1, 2, 3])
    );
}

#[test]
fn reports_of_fenced_brokers_and_about_earlier_registrations_do_not_count() {
    let mut fenced = test_cluster(3, "2");
    report(&mut fenced, isolates_broker_1);
    fenced.fence(3);
    heartbeat(&mut fenced, 1);
    assert_eq!(leader_and_isr(fenced.state("t", 0)), (Some(1), vec![1, 2]));

    let mut restarted = TestCluster::with_brokers(3);
    report(&mut restarted, isolates_broker_1);
    restarted.start(1);
    restarted.create_topic("t", &[&[1, 2, 3]], &[]);
    heartbeat(&mut restarted, 1);
    assert_eq!(
        leader_and_isr(restarted.state("t", 0)),
        (Some(1), vec![1, 2, 3])
    );
}

#[test]
fn a_broker_that_only_accepts_no_connections_follows_and_is_not_elected_as_preferred() {
    let mut cluster = test_cluster(3, "2");
    report(&mut cluster, |_, to| to == 1);
    for _ in 0..2 {
        heartbeat(&mut cluster, 1);
    }
    assert_eq!(
        leader_and_isr(cluster.state("t", 0)),
        (Some(2), vec![1, 2, 3])
    );
    let elections = |cluster: &TestCluster| {
        let (lacking, connectivity) = (&cluster.full_replicas, &cluster.connectivity);
        elect_preferred(&cluster.image, lacking, connectivity, |_| true)
            .records
            .len()
    };
    assert_eq!(elections(&cluster), 0);
    report(&mut cluster, |_, _| false);
    assert_eq!(elections(&cluster), 1);
}

/// Covers every set of directed cuts between four brokers.
#[test]
fn leadership_never_returns_to_a_broker_while_the_cuts_stay() {
    let mut cluster = test_cluster(4, "2");
    let initial = cluster.image.clone();
    for cuts in 0..1_u32 << 12 {
        cluster.image = initial.clone();
        report(&mut cluster, |from, to| {
            let link = (from - 1) * 3 + (to - 1) - u32::from(to > from);
            cuts & (1 << link) != 0
        });
        let mut leaders = vec![BrokerId(1)];
        loop {
            let before = *leaders.last().unwrap();
            heartbeat(&mut cluster, before.0);
            let leader = cluster.state("t", 0).leader.unwrap();
            if leader == before {
                break;
            }
            assert!(!leaders.contains(&leader), "{cuts:#b}: {leaders:?}");
            leaders.push(leader);
        }
    }
}

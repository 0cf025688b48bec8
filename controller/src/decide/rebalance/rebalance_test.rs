//! Tests that plans balance clusters of various shapes with few moves.

use std::collections::BTreeSet;

use proptest::prelude::*;
use trimaran_api::controller::{LoadReport, PartitionSize, ReassignRequest, Reassignment};

use super::*;
use crate::decide::partitions::reassign;
use crate::decide::test_cluster::TestCluster;

fn moves(plan: &RebalancePlan) -> Vec<(u32, Vec<u32>, Vec<u32>)> {
    let numbers = |list: &Option<Vec<BrokerId>>| {
        let list = list.as_ref().unwrap().iter();
        list.map(|broker| broker.0).collect()
    };
    let moves = plan.plan.data.iter();
    moves
        .map(|planned_move| {
            (
                planned_move.partition_id.0,
                numbers(&planned_move.from),
                numbers(&planned_move.replicas),
            )
        })
        .collect()
}

fn balance_request() -> RebalanceRequest {
    RebalanceRequest::default()
}

fn drain_request(broker: u32) -> RebalanceRequest {
    RebalanceRequest {
        without: Some(BrokerId(broker)),
        ..balance_request()
    }
}

/// Counts the new replicas that the plan creates.
fn new_replica_count(plan: &RebalancePlan) -> usize {
    let moves = moves(plan);
    let new = moves
        .iter()
        .map(|(_, from, to)| to.iter().filter(|broker| !from.contains(broker)).count());
    new.sum()
}

impl TestCluster {
    /// Returns an empty report from each broker.
    pub(super) fn observations(&self) -> Observations {
        let brokers = self.image.brokers.iter();
        Observations {
            loads: brokers
                .map(|broker| (broker.broker_id, LoadReport::default()))
                .collect(),
            full_replicas: self.full_replicas.clone(),
            ..Observations::default()
        }
    }

    /// Creates brokers from id 1 up, in the given racks.
    pub(super) fn in_racks(racks: &[&str]) -> Self {
        let mut cluster = Self::with_brokers(0);
        for (broker, rack) in (1..).zip(racks) {
            let mut request = cluster.register_request(broker);
            request.rack = Some((*rack).to_owned());
            cluster.register(&request);
            cluster.unfence(broker);
        }
        cluster
    }

    /// Starts and completes every reassignment of a plan.
    fn execute_plan(&mut self, plan: &RebalancePlan) {
        let planned = plan.plan.data.iter().cloned();
        let request = ReassignRequest {
            reassignments: planned
                .map(|planned_move| Reassignment {
                    topic: planned_move.topic_name,
                    partition: planned_move.partition_id,
                    from: planned_move.from,
                    to: planned_move.replicas,
                })
                .collect(),
            planned_for: plan.plan.planned_for.clone(),
            validate_only: false,
        };
        let decision = reassign(&self.image, &self.full_replicas, &request).unwrap();
        self.commit(decision);
        for planned_move in &plan.plan.data {
            let (name, partition) = (
                planned_move.topic_name.as_str(),
                planned_move.partition_id.0,
            );
            let all: Vec<u32> = self
                .state(name, partition)
                .replicas
                .iter()
                .map(|broker| broker.0)
                .collect();
            if self.state(name, partition).is_reassigning() {
                let leader = self.state(name, partition).leader.unwrap();
                let alteration = self.alteration(name, partition, &all);
                self.alter(leader.0, alteration);
            }
            assert!(!self.state(name, partition).is_reassigning());
        }
    }
}

#[test]
fn balanced_cluster_needs_no_moves() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]], &[]);
    let plan = plan(&cluster.image, &cluster.observations(), &balance_request()).unwrap();
    assert_eq!(moves(&plan), []);
    assert!(!plan.has_more);
}

#[test]
fn new_broker_gets_its_share_with_minimal_moves() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2], &[1, 3, 2]], &[]);
    cluster.start(4);
    let plan = plan(&cluster.image, &cluster.observations(), &balance_request()).unwrap();
    assert_eq!(new_replica_count(&plan), 3, "{:?}", moves(&plan));
    for broker in &plan.brokers {
        assert_eq!((broker.replicas_after, broker.preferred_after), (3, 1));
    }
    cluster.execute_plan(&plan);
    assert_eq!(
        moves(&super::plan(&cluster.image, &cluster.observations(), &balance_request()).unwrap()),
        []
    );
}

#[test]
fn bytes_are_balanced_with_few_moves() {
    let mut cluster = TestCluster::with_brokers(2);
    let mut large = balance_request();
    // Broker 1 has 9 GiB in three partitions, broker 2 three empty ones.
    for partition in 0..6 {
        let name = format!("t{partition}");
        cluster.create_topic(
            &name,
            &[&[partition % 2 + 1]],
            &[("min.insync.replicas", "1")],
        );
        large.sizes.push(PartitionSize {
            partition: cluster.partition_id(&name, 0),
            bytes: if partition % 2 == 0 { 3 << 30 } else { 0 },
        });
    }
    let plan = plan(&cluster.image, &cluster.observations(), &large).unwrap();
    assert_eq!(new_replica_count(&plan), 2, "{:?}", plan.plan.data);
    let bytes: Vec<u64> = plan
        .brokers
        .iter()
        .map(|broker| broker.bytes_after >> 30)
        .collect();
    assert_eq!(bytes, [6, 3]);
    assert!(plan.brokers.iter().all(|broker| broker.replicas_after == 3));
    cluster.execute_plan(&plan);
    let second_plan = super::plan(&cluster.image, &cluster.observations(), &large).unwrap();
    assert_eq!(moves(&second_plan), []);
}

#[test]
fn leaders_are_balanced_by_reordering_replicas() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3], &[1, 2, 3], &[1, 2, 3]], &[]);
    let plan = plan(&cluster.image, &cluster.observations(), &balance_request()).unwrap();
    assert_eq!(new_replica_count(&plan), 0);
    assert!(
        plan.brokers
            .iter()
            .all(|broker| broker.preferred_after == 1)
    );
}

#[test]
fn each_rack_gets_a_replica() {
    let mut cluster = TestCluster::in_racks(&["a", "a", "b", "c"]);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    let plan = plan(&cluster.image, &cluster.observations(), &balance_request()).unwrap();
    let (_, _, to) = moves(&plan).remove(0);
    let to: BTreeSet<u32> = to.into_iter().collect();
    assert!(to.contains(&3) && to.contains(&4), "{to:?}");
}

#[test]
fn drain_reports_replicas_that_no_broker_can_accept() {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_topic("t", &[&[1, 2, 3], &[4, 3, 1], &[2, 3, 4]], &[]);
    let drained = plan(&cluster.image, &cluster.observations(), &drain_request(4)).unwrap();
    let load = drained.brokers.last().unwrap();
    assert_eq!((load.replicas, load.replicas_after), (2, 0));
    assert_eq!(drained.stuck, Vec::<String>::new());
    cluster.execute_plan(&drained);

    let three_targets = plan(&cluster.image, &cluster.observations(), &drain_request(3)).unwrap();
    cluster.fence(4);
    let two_targets = plan(&cluster.image, &cluster.observations(), &drain_request(3)).unwrap();
    assert!(three_targets.stuck.is_empty());
    assert_eq!(two_targets.stuck.len(), 3, "{two_targets:?}");
    assert!(
        two_targets.stuck[0].contains("already has a replica"),
        "{two_targets:?}"
    );
    assert!(plan(&cluster.image, &cluster.observations(), &drain_request(9)).is_err());
}

#[test]
fn brokers_that_are_cordoned_or_full_get_nothing() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2], &[2, 3], &[3, 1], &[1, 2]], &[]);
    for broker in [4, 5, 6] {
        cluster.start(broker);
    }
    cluster.cordon(4);
    cluster.create_topic("large", &[&[5]], &[]);
    let large = cluster.partition_id("large", 0);
    cluster.full_replicas.update(BrokerId(5), &[large]);
    let plan = plan(&cluster.image, &cluster.observations(), &balance_request()).unwrap();
    let after = |broker: usize| plan.brokers[broker - 1].replicas_after;
    assert_eq!((after(4), after(5), after(6)), (0, 1, 2), "{plan:?}");
}

#[test]
fn partitions_on_a_fenced_broker_move_only_to_drain_it() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2], &[1, 2], &[1, 2], &[1, 3]], &[]);
    cluster.start(4);
    cluster.fence(3);
    let plan = plan(&cluster.image, &cluster.observations(), &balance_request()).unwrap();
    let moved: Vec<u32> = moves(&plan)
        .into_iter()
        .map(|(partition, ..)| partition)
        .collect();
    assert!(!moved.is_empty() && !moved.contains(&3), "{moved:?}");
    // The fenced broker itself can be drained.
    let drained = super::plan(&cluster.image, &cluster.observations(), &drain_request(3)).unwrap();
    assert_eq!(drained.stuck, Vec::<String>::new());
    assert!(
        moves(&drained)
            .iter()
            .any(|(partition, ..)| *partition == 3)
    );
}

#[test]
fn large_rebalance_is_split_into_several_plans() {
    let mut cluster = TestCluster::with_brokers(3);
    let all: &[u32] = &[1, 2, 3];
    cluster.create_topic("t", &[all; 20], &[]);
    cluster.start(4);
    let mut parts = 0;
    loop {
        let part = plan_with_limit(
            &cluster.image,
            &cluster.observations(),
            &balance_request(),
            4,
        )
        .unwrap();
        if part.plan.data.is_empty() {
            break;
        }
        assert!(part.plan.data.len() <= 4 + 3, "{part:?}");
        cluster.execute_plan(&part);
        parts += 1;
        assert!(parts < 20, "rebalancing does not converge");
    }
    let end = plan(&cluster.image, &cluster.observations(), &balance_request()).unwrap();
    assert!(
        end.brokers
            .iter()
            .all(|broker| broker.replicas == 15 && broker.preferred == 5),
        "{end:?}"
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// For any cluster without racks, a plan preserves the replication factor, places replicas on
    /// distinct brokers and balances the replica counts.
    #[test]
    fn every_plan_preserves_replication_factor_and_balances_replicas(
        brokers in 2_u32..7,
        partitions in prop::collection::vec((any::<u32>(), 1_usize..4), 1..30),
    ) {
        let mut cluster = TestCluster::with_brokers(brokers);
        for (number, (first, count)) in partitions.iter().enumerate() {
            let count = u32::try_from(*count).unwrap().min(brokers);
            let replicas: Vec<u32> =
                (0..count).map(|step| (first % brokers + step) % brokers + 1).collect();
            cluster.create_topic(&format!("t{number}"), &[&replicas], &[("min.insync.replicas", "1")]);
        }
        let mut request = balance_request();
        for (number, (seed, _)) in partitions.iter().enumerate() {
            let partition = cluster.partition_id(&format!("t{number}"), 0);
            request.sizes.push(PartitionSize { partition, bytes: u64::from(*seed) * 8 });
        }
        let plan = plan(&cluster.image, &cluster.observations(), &request).unwrap();
        for (_, from, to) in moves(&plan) {
            let distinct: BTreeSet<u32> = to.iter().copied().collect();
            prop_assert_eq!((to.len(), distinct.len()), (from.len(), from.len()));
        }
        let counts = plan.brokers.iter().map(|broker| broker.replicas_after);
        let (least, most) = (counts.clone().min().unwrap(), counts.max().unwrap());
        prop_assert!(most <= least + 1, "{:?}", plan.brokers);
        cluster.execute_plan(&plan);
    }
}

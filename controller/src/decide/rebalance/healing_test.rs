//! Tests what self-healing moves, and when it holds back.

use proptest::prelude::*;
use trimaran_api::controller::{LoadReport, PartitionSize};
use trimaran_types::heartbeat::SpaceLevel;
use trimaran_types::{BrokerId, MonotonicTime};

use super::healing::{Healer, HealingPlan, Observations, start_moves};
use crate::decide::test_cluster::{TestCluster, id, ids};

const MIB: u64 = 1 << 20;

struct Fixture {
    cluster: TestCluster,
    healer: Healer,
    observed: Observations,
    minutes: u64,
}

impl Fixture {
    fn new(mut cluster: TestCluster, replicas: &[&[u32]]) -> Self {
        cluster.configure("", "self.healing.mode", "auto");
        cluster.create_topic("t", replicas, &[]);
        let loads = cluster
            .image
            .brokers
            .iter()
            .map(|it| (it.broker_id, LoadReport::default()))
            .collect();
        Self {
            cluster,
            healer: Healer::default(),
            observed: Observations {
                loads,
                ..Observations::default()
            },
            minutes: 0,
        }
    }

    fn lose(&mut self, broker: u32) {
        self.cluster.fence(broker);
        self.observed.loads.remove(&BrokerId(broker));
        self.observed.lost.insert(BrokerId(broker));
    }

    fn load(&mut self, broker: u32) -> &mut LoadReport {
        self.observed.loads.get_mut(&BrokerId(broker)).unwrap()
    }

    fn set_traffic(&mut self, rates: &[u64]) {
        self.load(1).traffic = (0..)
            .zip(rates)
            .map(|(index, rate)| (self.cluster.partition_id("t", index), rate * MIB))
            .collect();
    }

    fn plan(&mut self) -> HealingPlan {
        self.minutes += 1;
        self.healer.plan(
            &self.cluster.image,
            &self.observed,
            MonotonicTime(self.minutes * 60_000),
        )
    }

    /// Starts the moves of a plan, checks that no ISR shrinks, and returns how many have started.
    fn start(&mut self, plan: HealingPlan) -> usize {
        let (before, cluster) = (self.cluster.image.clone(), &mut self.cluster);
        let started = cluster.commit(
            start_moves(
                &before,
                &cluster.full_replicas,
                &cluster.connectivity,
                plan.moves,
            )
            .unwrap(),
        );
        for (old, new) in before.partitions().zip(cluster.image.partitions()) {
            assert!(new.state.isr.len() >= old.state.isr.len(), "{new:?}");
        }
        self.healer.record_started(
            started.iter().copied(),
            MonotonicTime(self.minutes * 60_000),
        );
        started.len()
    }

    /// Runs a round each minute, completes its moves, and returns their number.
    fn run(&mut self, minutes: u64) -> usize {
        let mut moves = 0;
        for _ in 0..minutes {
            let plan = self.plan();
            if !plan.moves.is_empty() {
                moves += self.start(plan);
            }
            let image = self.cluster.image.clone();
            for it in image.partitions().filter(|it| it.state.is_reassigning()) {
                let active = it
                    .state
                    .replicas
                    .iter()
                    .filter(|broker| image.brokers.is_active(**broker));
                let isr: Vec<_> = active.map(|broker| broker.0).collect();
                let alteration = self.cluster.alteration("t", it.partition.0, &isr);
                self.cluster.alter(it.state.leader.unwrap().0, alteration);
                assert!(!self.cluster.state("t", it.partition.0).is_reassigning());
            }
        }
        moves
    }

    fn replicas(&self, partition: u32) -> Vec<BrokerId> {
        let mut replicas = self.cluster.state("t", partition).replicas.clone();
        replicas.sort();
        replicas
    }
}

#[test]
fn replica_of_a_lost_broker_is_restored_in_its_rack() {
    let mut it = Fixture::new(
        TestCluster::in_racks(&["a", "b", "c", "a", "c"]),
        &[&[1, 2, 3]],
    );
    it.lose(3);
    assert!(
        it.plan().moves[0]
            .explanation
            .ends_with("because broker 3 has sent no heartbeat for more than 900 s")
    );
    assert_eq!(it.run(60), 1);
    assert_eq!(it.replicas(0), ids(&[1, 2, 5]));
}

#[test]
fn broker_that_is_only_restarting_keeps_its_replicas() {
    let mut it = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2, 3][..]; 8]);
    it.lose(3);
    it.observed.lost.clear();
    assert_eq!(it.run(10), 0);
}

#[test]
fn suggest_mode_describes_the_moves_and_starts_none() {
    let mut it = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2, 3]]);
    it.lose(3);
    let planned_in_auto_mode = it.plan();
    it.cluster.configure("", "self.healing.mode", "suggest");
    assert_eq!(it.start(planned_in_auto_mode), 0);
    let plan = it.plan();
    assert_eq!(plan.moves, []);
    assert_eq!(
        plan.notes[0].summary,
        "self-healing suggests moving t-0 from brokers 1,2,3 to 1,2,4"
    );
}

#[test]
fn plan_is_dropped_if_its_partition_has_changed() {
    let mut it = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2, 3]]);
    it.lose(3);
    let plan = it.plan();
    it.cluster.unfence(3);
    it.cluster.set_isr("t", 0, &[1, 2, 3]);
    assert_eq!(it.start(plan), 0);
}

#[test]
fn healing_pauses_while_a_third_of_the_brokers_is_missing_and_for_a_timeout_afterwards() {
    let mut it = Fixture::new(TestCluster::with_brokers(6), &[&[1, 2, 3], &[4, 5, 6]]);
    it.lose(3);
    it.lose(6);
    assert_eq!(it.run(60), 0);
    assert_eq!(it.plan().notes[0].summary, "self-healing is paused");
    it.cluster.unfence(6);
    assert_eq!((it.run(14), it.run(1)), (0, 1));
}

#[test]
fn only_copy_of_a_partition_stays_assigned_to_its_lost_broker() {
    let mut it = Fixture::new(TestCluster::with_brokers(4), &[&[3]]);
    it.lose(3);
    assert_eq!(it.run(5), 0);
}

#[test]
fn lack_of_a_replacement_is_reported() {
    let mut it = Fixture::new(TestCluster::with_brokers(5), &[&[1, 2, 3]]);
    it.cluster.cordon(4);
    it.cluster.report_space(5, SpaceLevel::Low);
    it.lose(3);
    assert_eq!(it.run(5), 0);
    assert_eq!(
        it.plan().notes[0].summary,
        "self-healing cannot restore all replicas of broker 3"
    );
}

#[test]
fn large_repair_proceeds_in_batches() {
    let mut it = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2, 3][..]; 70]);
    it.lose(3);
    let plan = it.plan();
    assert_eq!(it.start(plan), 50);
    assert_eq!((it.run(1), it.run(1)), (0, 20));
}

#[test]
fn new_broker_receives_its_share() {
    let mut it = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2, 3][..]; 8]);
    it.run(1);
    assert_eq!(
        it.cluster.image.partitions_hosted_on(BrokerId(4)).count(),
        6
    );
    assert_eq!(it.run(90), 0);
}

#[test]
fn filling_disk_loses_a_replica_to_the_broker_that_has_space_for_it() {
    let mut it = Fixture::new(
        TestCluster::with_brokers(3),
        &[&[1], &[1], &[2], &[3], &[3]],
    );
    it.cluster.report_space(1, SpaceLevel::Low);
    let size = |partition, bytes| PartitionSize {
        partition: it.cluster.partition_id("t", partition),
        bytes,
    };
    it.load(1).sizes = vec![size(0, 10), size(1, 500)];
    for (broker, spare) in [(1, -400), (2, 499), (3, 600)] {
        it.load(broker).spare_bytes = vec![(id(broker), spare)];
    }
    assert_eq!(it.run(1), 1);
    assert_eq!(it.replicas(1), ids(&[3]));
}

#[test]
fn leaders_change_only_after_the_traffic_has_stayed_uneven() {
    let mut it = Fixture::new(
        TestCluster::with_brokers(2),
        &[&[1, 2], &[1, 2], &[2, 1], &[2, 1]],
    );
    for rates in [[9, 9, 0, 0], [1, 1, 1, 1], [9, 9, 0, 0]] {
        it.set_traffic(&rates);
        assert_eq!(it.run(3), 0);
    }
    assert_eq!(it.run(1), 1);
    assert_ne!(
        it.cluster.state("t", 0).leader,
        it.cluster.state("t", 1).leader
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn steady_cluster_stops_moving(
        racks in prop::collection::vec(prop::sample::select(&["a", "b", "c"][..]), 4..7),
        partitions in prop::collection::vec((Just(vec![1, 2, 3, 4]).prop_shuffle(), 0..20_u64), 1..16),
    ) {
        let replicas: Vec<&[u32]> = partitions.iter().map(|it| &it.0[..2]).collect();
        let mut it = Fixture::new(TestCluster::in_racks(&racks), &replicas);
        it.set_traffic(&partitions.iter().map(|it| it.1).collect::<Vec<_>>());
        it.run(180);
        prop_assert_eq!(it.run(70), 0);
    }
}

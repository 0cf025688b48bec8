//! Tests what self-healing moves, and when it holds back.

use proptest::prelude::*;
use trimaran_api::controller::{LoadReport, PartitionSize, RebalancePlan, RebalanceRequest};
use trimaran_metadata::ChangeReason;
use trimaran_metadata::record::PartitionChange;
use trimaran_types::heartbeat::SpaceLevel;
use trimaran_types::{BrokerId, MonotonicTime};

use super::healing::{Healer, HealingPlan, Observations, start_moves};
use crate::decide::Decision;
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
        Self {
            observed: cluster.observations(),
            cluster,
            healer: Healer::default(),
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

    /// Makes the in-sync replicas report these sizes, by partition index.
    fn set_sizes(&mut self, sizes: &[u64]) {
        for (broker, load) in &mut self.observed.loads {
            let replicas = self.cluster.image.partitions_in_sync_on(*broker);
            load.sizes = replicas
                .map(|replica| PartitionSize {
                    partition: replica.id(),
                    bytes: sizes[replica.partition.0 as usize],
                })
                .collect();
        }
    }

    fn set_spare(&mut self, broker: u32, bytes: i64) {
        self.load(broker).spare_bytes = vec![(id(broker), bytes)];
    }

    /// Runs a round whose moves make no progress, and returns their number.
    fn start_round(&mut self) -> usize {
        let plan = self.plan();
        if plan.moves.is_empty() {
            0
        } else {
            self.start(plan)
        }
    }

    fn rebalance(&self, drained: Option<u32>) -> RebalancePlan {
        let request = RebalanceRequest {
            without: drained.map(BrokerId),
            sizes: Vec::new(),
        };
        super::plan(&self.cluster.image, &self.observed, &request).unwrap()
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
fn lost_replica_that_keeps_committed_records_is_not_replaced() {
    let mut it = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2, 3]]);
    it.lose(3);
    assert_eq!(it.plan().moves.len(), 1);
    let id = it.cluster.partition_id("t", 0);
    let report = PartitionChange {
        reason_broker: Some(BrokerId(3)),
        ..PartitionChange::new(id.topic_id, id.partition, ChangeReason::RecordsKept)
    };
    let (records, response) = (vec![report.into()], ());
    it.cluster.commit(Decision { records, response });
    assert_eq!(it.plan().moves, []);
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

#[test]
fn slow_copies_keep_their_space_in_later_rounds() {
    let mut fixture = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2, 3][..]; 4]);
    fixture.lose(3);
    fixture.set_sizes(&[100; 4]);
    fixture.set_spare(4, 250);
    assert_eq!(fixture.start_round(), 2);
    assert_eq!(fixture.start_round(), 0);
    assert!(
        fixture.plan().notes[0]
            .cause
            .contains("broker 4 has no space for 100 bytes")
    );
    fixture.set_spare(4, 400);
    assert_eq!(fixture.start_round(), 2);
}

#[test]
fn slow_moves_do_not_delay_the_relief_of_a_disk_which_happens_once() {
    let replicas = [&[&[1, 2, 3][..]; 60][..], &[&[5, 1, 2][..]; 3]].concat();
    let mut fixture = Fixture::new(TestCluster::with_brokers(5), &replicas);
    fixture.lose(3);
    fixture.set_sizes(&[100; 63]);
    fixture.set_spare(4, 10_000);
    assert_eq!(fixture.start_round(), 50);
    fixture.cluster.report_space(5, SpaceLevel::Critical);
    fixture.set_spare(5, -150);
    assert_eq!(fixture.start_round(), 2);
    assert_eq!(fixture.start_round(), 0);
}

#[test]
fn replica_that_its_broker_cannot_create_moves_to_another() {
    let mut fixture = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2, 3]]);
    fixture.cluster.set_isr("t", 0, &[1, 2]);
    assert_eq!(fixture.run(1), 0);
    fixture.load(3).waiting = vec![fixture.cluster.partition_id("t", 0)];
    assert_eq!(fixture.run(1), 1);
    assert_eq!(fixture.replicas(0), ids(&[1, 2, 4]));
}

#[test]
fn restoration_whose_receiver_cannot_create_the_replica_gets_another() {
    let mut fixture = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2]]);
    fixture.lose(2);
    assert_eq!(fixture.start_round(), 1);
    let receiver = fixture.cluster.state("t", 0).adding_replicas[0].0;
    fixture.load(receiver).waiting = vec![fixture.cluster.partition_id("t", 0)];
    assert_eq!(fixture.run(1), 1);
    let other = if receiver == 3 { 4 } else { 3 };
    assert_eq!(fixture.replicas(0), ids(&[1, other]));
}

#[test]
fn copy_whose_destination_fills_gets_another() {
    let mut fixture = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2]]);
    fixture.lose(2);
    assert_eq!(fixture.start_round(), 1);
    let receiver = fixture.cluster.state("t", 0).adding_replicas[0].0;
    fixture.cluster.report_space(receiver, SpaceLevel::Critical);
    fixture.set_spare(receiver, -150);
    assert_eq!(fixture.run(1), 1);
    let other = if receiver == 3 { 4 } else { 3 };
    assert_eq!(fixture.replicas(0), ids(&[1, other]));
}

#[test]
fn relief_that_waits_for_a_stopped_broker_is_reported() {
    let mut fixture = Fixture::new(TestCluster::with_brokers(4), &[&[1, 2, 3]]);
    fixture.cluster.fence(3);
    fixture.set_sizes(&[500]);
    fixture.cluster.report_space(1, SpaceLevel::Low);
    fixture.set_spare(1, -150);
    let notes = fixture.plan().notes;
    assert!(
        notes.iter().any(|note| note.remedy.ends_with("drain 3")),
        "{notes:?}"
    );
}

#[test]
fn all_partitions_return_to_a_rack_without_a_cooldown() {
    let mut fixture = Fixture::new(
        TestCluster::in_racks(&["a", "a", "b", "c"]),
        &[&[1, 3, 4][..]; 80],
    );
    fixture.lose(4);
    assert_eq!(fixture.run(2), 80);
    fixture.cluster.unfence(4);
    fixture.observed = fixture.cluster.observations();
    assert_eq!(fixture.run(2), 80);
    assert!((0..80).all(|partition| fixture.replicas(partition)[1..] == ids(&[3, 4])));
}

#[test]
fn drain_waits_for_space_in_the_rack_and_uses_the_narrow_margin() {
    let mut fixture = Fixture::new(TestCluster::in_racks(&["a", "b", "a", "b"]), &[&[1, 2]]);
    fixture.set_sizes(&[100]);
    fixture.set_spare(3, 1_000);
    fixture.set_spare(4, -1_000);
    assert!(fixture.rebalance(Some(2)).stuck[0].starts_with("t-0: broker 4 has no space"));
    fixture.load(4).usable_bytes = vec![(id(4), 100)];
    assert_eq!(
        fixture.rebalance(Some(2)).plan.data[0].replicas,
        Some(ids(&[1, 4]))
    );
}

#[test]
fn rebalance_names_the_moves_that_do_not_fit() {
    let mut fixture = Fixture::new(TestCluster::with_brokers(2), &[&[1][..]; 6]);
    fixture.set_sizes(&[100; 6]);
    fixture.set_spare(2, 150);
    let plan = fixture.rebalance(None);
    assert_eq!((plan.plan.data.len(), plan.waiting.len()), (1, 2));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn running_and_planned_moves_never_exceed_a_disk(
        racks in prop::collection::vec(prop::sample::select(&["a", "b", "c"][..]), 5),
        spare in prop::collection::vec(-200..600_i64, 5),
        partitions in prop::collection::vec((Just(vec![1, 2, 3, 4]).prop_shuffle(), 0..200_u64), 1..16),
        loses_broker: bool,
        drained in prop::option::of(2..5_u32),
    ) {
        let replicas: Vec<&[u32]> = partitions.iter().map(|(brokers, _)| &brokers[..2]).collect();
        let sizes: Vec<u64> = partitions.iter().map(|(_, bytes)| *bytes).collect();
        let mut fixture = Fixture::new(TestCluster::in_racks(&racks), &replicas);
        fixture.set_sizes(&sizes);
        for (broker, bytes) in (1..).zip(&spare) {
            fixture.set_spare(broker, *bytes);
            if *bytes < 0 {
                fixture.cluster.report_space(broker, SpaceLevel::Low);
            }
        }
        if loses_broker {
            fixture.lose(1);
        }
        for _ in 0..3 {
            fixture.start_round();
        }
        let plan = fixture.rebalance(drained).plan;
        for (broker, spare) in (1..).zip(spare) {
            let running = fixture.cluster.image.partitions_hosted_on(BrokerId(broker));
            let planned = plan.data.iter().filter(|planned| {
                planned.replicas.as_ref().unwrap().contains(&BrokerId(broker))
            });
            let received: u64 = running
                .map(|partition| partition.partition.0 as usize)
                .chain(planned.map(|planned| planned.partition_id.0 as usize))
                .filter(|index| !replicas[*index].contains(&broker))
                .map(|index| sizes[index])
                .sum();
            prop_assert!(received <= spare.max(0).unsigned_abs(), "broker {broker} gets {received}");
        }
    }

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
        for partition in it.cluster.image.partitions() {
            let rack = |index: usize| racks[partition.state.replicas[index].0 as usize - 1];
            prop_assert!(rack(0) != rack(1) || racks.iter().all(|other| *other == rack(0)));
        }
    }
}

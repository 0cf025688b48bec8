//! Tests the placement check against images that the controller's decisions produce.

use trimaran_metadata::ChangeReason;
use trimaran_metadata::placement::{
    Headroom, MEASURED_REPLICAS_MAX, Margin, Measurements, Obstacle, Placement,
    brokers_for_new_partitions,
};
use trimaran_metadata::record::PartitionChange;
use trimaran_types::BrokerId;
use trimaran_types::heartbeat::{DirectoryAssignment, SpaceLevel};

use super::healing::Observations;
use super::round::Round;
use crate::decide::test_cluster::{TestCluster, id};

#[test]
fn narrow_margin_ignores_the_space_of_other_files() {
    let dedicated = Headroom::new(100_000, 3_000, 97_000, 10);
    assert_eq!((dedicated.wide, dedicated.narrow), (-12_000, -7_000));
    let laptop = Headroom::new(100_000, 3_000, 0, 10);
    assert_eq!((laptop.wide, laptop.narrow), (-12_000, 2_700));
    assert_eq!(Headroom::new(100_000, 300, 2_700, 10).narrow, 0);
}

#[test]
fn copy_in_flight_counts_with_the_bytes_that_it_lacks() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    cluster.set_isr("t", 0, &[1]);
    let partition = cluster.partition_id("t", 0);
    let mut measured = Measurements::default();
    measured.add_replicas(BrokerId(1), &[(partition, 100)]);
    measured.add_replicas(BrokerId(2), &[(partition, 30)]);
    measured.add_directory(
        BrokerId(2),
        id(2),
        Headroom {
            wide: 80,
            narrow: 90,
        },
    );
    let placement = Placement::new(&cluster.image, &measured);
    let choose =
        |broker, bytes, margin| placement.choose_directory(BrokerId(broker), bytes, margin);
    assert_eq!(choose(2, 20, Margin::Narrow), Ok(id(2)));
    assert_eq!(
        choose(2, 20, Margin::Wide),
        Err(Obstacle::NoSpace {
            needed: 20,
            available: 10
        })
    );
    assert_eq!(choose(1, 1, Margin::Narrow), Err(Obstacle::UnknownSpace));
    assert_eq!(choose(1, 0, Margin::Wide), Ok(id(1)));

    measured.add_waiting(BrokerId(2), partition);
    let placement = Placement::new(&cluster.image, &measured);
    assert_eq!(
        placement.choose_directory(BrokerId(2), 80, Margin::Wide),
        Ok(id(2))
    );
}

#[test]
fn move_that_waits_for_space_does_not_count_as_running() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    let partition = cluster.partition_id("t", 0);
    let moving = PartitionChange {
        isr: Some(vec![BrokerId(1)]),
        adding_replicas: Some(vec![BrokerId(2)]),
        ..PartitionChange::new(
            partition.topic_id,
            partition.partition,
            ChangeReason::Reassigned,
        )
    };
    let image = cluster.image.replay_pending(&[moving.into()]).unwrap();
    let mut observed = Observations::default();
    assert!(!Round::new(&image, &observed).is_idle());
    observed.loads.entry(BrokerId(2)).or_default().waiting = vec![partition];
    assert!(Round::new(&image, &observed).is_idle());
}

#[test]
fn size_comes_from_the_isr_and_is_bounded_by_a_truncated_report() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    cluster.set_isr("t", 0, &[1]);
    let partition = cluster.image.partitions().next().unwrap();
    let mut measured = Measurements::default();
    measured.add_replicas(BrokerId(2), &[(partition.id(), 3)]);
    assert_eq!(measured.needed_bytes(partition), Err(Obstacle::UnknownSize));
    measured.add_replicas(BrokerId(1), &[]);
    assert!(!measured.is_measured_by_leader(partition));
    let larger = (1..).map(|index| (cluster.partition_id("t", index), 40 + u64::from(index)));
    measured.add_replicas(
        BrokerId(1),
        &larger.take(MEASURED_REPLICAS_MAX).collect::<Vec<_>>(),
    );
    assert_eq!(measured.needed_bytes(partition), Ok(41));
    assert!(measured.is_measured_by_leader(partition));
}

#[test]
fn new_partitions_use_short_disks_only_for_their_replicas_or_racks() {
    use SpaceLevel::{Critical, Low, Sufficient};
    for (levels, expected) in [
        ([Low, Sufficient, Sufficient], &[2, 3][..]),
        ([Sufficient, Sufficient, Low], &[1, 2, 3]),
        ([Sufficient, Sufficient, Critical], &[1, 2]),
        ([Critical, Low, Sufficient], &[2, 3]),
        ([Critical, Critical, Critical], &[1, 2, 3]),
    ] {
        let mut cluster = TestCluster::in_racks(&["a", "a", "b"]);
        for (broker, level) in (1..).zip(levels) {
            cluster.report_space(broker, level);
        }
        let brokers = brokers_for_new_partitions(&cluster.image, 2);
        let brokers: Vec<u32> = brokers.iter().map(|broker| broker.broker_id.0).collect();
        assert_eq!(brokers, expected, "{levels:?}");
    }
}

#[test]
fn lost_replica_gets_another_directory_only_if_it_can_be_copied() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    cluster.create_topic("single", &[&[2]], &[]);
    cluster.fence(2);
    let mut registration = cluster.register_request(2);
    registration.directories = vec![id(20), id(21)];
    cluster.register(&registration);
    cluster.unfence(2);
    for (topic, is_granted) in [("t", true), ("single", false)] {
        let mut heartbeat = cluster.heartbeat_request(2);
        heartbeat.log_dirs.assignments = vec![DirectoryAssignment {
            partition: cluster.partition_id(topic, 0),
            partition_epoch: cluster.state(topic, 0).partition_epoch,
            directory: id(21),
        }];
        cluster.heartbeat(&heartbeat);
        let state = cluster.state(topic, 0);
        assert_eq!(state.directory_of(BrokerId(2)) == Some(id(21)), is_granted);
        assert!(!state.isr.contains(&BrokerId(2)));
    }
}

//! Tests leadership changes when brokers report full disks.

use trimaran_types::{LeaderEpoch, TopicId};

use super::*;
use crate::decide::test_cluster::{TestCluster, id, ids};

impl TestCluster {
    /// Records the broker's report of full replicas and processes its heartbeat.
    fn report_full(&mut self, broker: u32, partitions: &[TopicIdPartition]) {
        let request = HeartbeatRequest {
            replicas_lacking_space: partitions.to_vec(),
            ..self.heartbeat_request(broker)
        };
        self.full_replicas.update(BrokerId(broker), partitions);
        self.heartbeat(&request);
    }
}

/// A case with replicas 1, 2 and 3 and leader 1. After the ISR is set and the `fenced` brokers are
/// fenced, each broker in `reporters` reports a full disk in turn.
struct Row {
    name: &'static str,
    isr: &'static [u32],
    fenced: &'static [u32],
    reporters: &'static [u32],
    leader: u32,
    epochs: i32,
}

const ROWS: [Row; 8] = [
    Row {
        name: "no broker reports a full disk",
        isr: &[1, 2, 3],
        fenced: &[],
        reporters: &[],
        leader: 1,
        epochs: 0,
    },
    Row {
        name: "the leader: the next member leads",
        isr: &[1, 2, 3],
        fenced: &[],
        reporters: &[1],
        leader: 2,
        epochs: 1,
    },
    Row {
        name: "a follower: nothing happens",
        isr: &[1, 2, 3],
        fenced: &[],
        reporters: &[2, 3],
        leader: 1,
        epochs: 0,
    },
    Row {
        name: "the next member is also full",
        isr: &[1, 2, 3],
        fenced: &[],
        reporters: &[2, 1],
        leader: 3,
        epochs: 1,
    },
    Row {
        name: "all members are full: the leader stays",
        isr: &[1, 2, 3],
        fenced: &[],
        reporters: &[2, 3, 1, 1],
        leader: 1,
        epochs: 0,
    },
    Row {
        name: "leadership moves along the replicas and never returns to a full one",
        isr: &[1, 2, 3],
        fenced: &[],
        reporters: &[1, 1, 2, 1, 2, 3, 1, 2, 3],
        leader: 3,
        epochs: 2,
    },
    Row {
        name: "a dead member is not chosen",
        isr: &[1, 2, 3],
        fenced: &[2],
        reporters: &[1],
        leader: 3,
        epochs: 1,
    },
    Row {
        name: "no replica outside the ISR is chosen",
        isr: &[1, 2],
        fenced: &[],
        reporters: &[2, 1],
        leader: 1,
        epochs: 0,
    },
];

#[test]
fn leadership_moves_to_an_isr_member_with_free_space() {
    for row in ROWS {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_topic("t", &[&[1, 2, 3]], &[]);
        if row.isr.len() < 3 {
            cluster.set_isr("t", 0, row.isr);
        }
        row.fenced.iter().for_each(|broker| cluster.fence(*broker));
        let (before, partition) = (cluster.state("t", 0).clone(), cluster.partition_id("t", 0));
        for broker in row.reporters {
            cluster.report_full(*broker, &[partition]);
        }
        let state = cluster.state("t", 0);
        assert_eq!(state.leader, Some(BrokerId(row.leader)), "{}", row.name);
        let epochs = state.leader_epoch.0 - before.leader_epoch.0;
        assert_eq!(epochs, row.epochs, "{}", row.name);
        assert_eq!(state.isr, before.isr, "{}", row.name);
        assert_eq!(state.directories, before.directories, "{}", row.name);
    }
}

#[test]
fn a_replica_that_has_free_space_again_is_chosen_again() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    let partition = cluster.partition_id("t", 0);
    cluster.report_full(1, &[partition]);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(2)));
    assert_eq!(cluster.state("t", 0).last_change.broker, Some(BrokerId(1)));
    cluster.report_full(2, &[partition]);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(2)));
    cluster.report_full(1, &[]);
    cluster.report_full(2, &[partition]);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(1)));
}

#[test]
fn reports_from_non_leaders_or_for_unknown_partitions_move_nothing() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    let before = cluster.state("t", 0).clone();
    let unknown_topic = TopicIdPartition {
        topic_id: id::<TopicId>(77),
        ..cluster.partition_id("t", 0)
    };
    let unknown_partition = TopicIdPartition {
        partition: trimaran_types::PartitionIndex(9),
        ..cluster.partition_id("t", 0)
    };
    let partition = cluster.partition_id("t", 0);
    cluster.report_full(3, &[unknown_topic, unknown_partition, partition]);
    cluster.report_full(2, &[unknown_topic, unknown_partition, partition]);
    assert_eq!(cluster.state("t", 0), &before);
}

#[test]
fn report_of_maximum_length_covers_all_replicas_of_the_broker() {
    let mut full_replicas = FullReplicas::default();
    let numbered = |number: u32| TopicIdPartition {
        topic_id: id::<TopicId>(5),
        partition: trimaran_types::PartitionIndex(number),
    };
    let many: Vec<_> = (0..)
        .take(REPLICAS_REPORTED_MAX + 1)
        .map(numbered)
        .collect();
    full_replicas.update(BrokerId(1), &many[1..REPLICAS_REPORTED_MAX]);
    assert!(
        full_replicas.contains(BrokerId(1), numbered(1))
            && !full_replicas.contains(BrokerId(1), numbered(0))
    );
    full_replicas.update(BrokerId(1), &many);
    assert!(full_replicas.contains(BrokerId(1), numbered(77_777)));
    assert!(!full_replicas.contains(BrokerId(2), numbered(1)));
    full_replicas.update(BrokerId(1), &[]);
    assert!(!full_replicas.contains(BrokerId(1), numbered(1)));
}

#[test]
fn leadership_moves_over_budget_are_applied_in_batches() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2][..]; 4], &[]);
    let all: Vec<_> = (0..4)
        .map(|index| cluster.partition_id("t", index))
        .collect();
    let request = HeartbeatRequest {
        replicas_lacking_space: all.clone(),
        ..cluster.heartbeat_request(1)
    };
    let mut budget = RecordBudget::with_record_limit(3);
    let full_replicas = FullReplicas::default();
    let changes = full_disk_changes(&cluster.image, &request, &full_replicas, &mut budget);
    assert_eq!(changes.len(), 3);
    cluster.report_full(1, &all);
    for partition in 0..4 {
        let state = cluster.state("t", partition);
        assert_eq!(state.leader, Some(BrokerId(2)));
        assert_eq!(state.isr, ids(&[1, 2]));
        assert_eq!(state.leader_epoch, LeaderEpoch(1));
    }
}

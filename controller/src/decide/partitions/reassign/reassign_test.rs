//! Tests starting, completing, cancelling and rejecting reassignments.

use trimaran_api::controller::Reassignment;
use trimaran_metadata::PartitionState;
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, TopicName};

use super::*;
use crate::decide::test_cluster::{TestCluster, expect_error, id, ids};

fn reassignment(name: &str, partition: u32, to: Option<&[u32]>) -> Reassignment {
    Reassignment {
        topic: TopicName::new(name).unwrap(),
        partition: PartitionIndex(partition),
        from: None,
        to: to.map(ids),
    }
}

fn request(reassignments: Vec<Reassignment>) -> ReassignRequest {
    ReassignRequest {
        reassignments,
        planned_for: None,
        validate_only: false,
    }
}

impl TestCluster {
    fn reassign(&mut self, name: &str, to: &[u32]) {
        let request = request(vec![reassignment(name, 0, Some(to))]);
        let decision = reassign(&self.image, &self.full_replicas, &request).unwrap();
        let reassigned = self.commit(decision).partitions[0];
        assert_eq!(
            reassigned.partition_epoch,
            self.state(name, 0).partition_epoch
        );
    }

    fn cancel_reassignment(&mut self, name: &str) -> Result<(), DecisionError> {
        let decision = reassign(
            &self.image,
            &self.full_replicas,
            &request(vec![reassignment(name, 0, None)]),
        )?;
        self.commit(decision);
        Ok(())
    }
}

fn replica_lists(state: &PartitionState) -> [Vec<u32>; 4] {
    let numbers = |list: &[BrokerId]| list.iter().map(|broker| broker.0).collect();
    [
        numbers(&state.replicas),
        numbers(&state.adding_replicas),
        numbers(&state.removing_replicas),
        numbers(&state.isr),
    ]
}

#[test]
fn old_replica_is_removed_once_all_target_replicas_are_in_sync() {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster.reassign("t", &[4, 2, 3]);
    let started = cluster.state("t", 0).clone();
    assert_eq!(
        replica_lists(&started),
        [vec![4, 2, 3, 1], vec![4], vec![1], vec![1, 2, 3]]
    );
    assert_eq!(started.leader, Some(BrokerId(1)));
    assert!(
        !started.is_under_replicated(),
        "a replica that is being added does not count as missing"
    );

    // Broker 3 falls out of sync, so the reassignment waits for it too.
    cluster.set_isr("t", 0, &[1, 2]);
    assert!(cluster.state("t", 0).is_under_replicated());
    cluster.set_isr("t", 0, &[1, 2, 4]);
    assert!(cluster.state("t", 0).is_reassigning());
    let last = cluster.alteration("t", 0, &[1, 2, 3, 4]);
    let response = cluster.alter(1, last);
    assert_eq!(response.error, Some(KafkaError::NewLeaderElected));
    let completed = cluster.state("t", 0);
    assert_eq!(
        replica_lists(completed),
        [vec![4, 2, 3], vec![], vec![], vec![2, 3, 4]]
    );
    assert_eq!(completed.leader, Some(BrokerId(4)));
    assert_eq!(completed.leader_epoch.0, started.leader_epoch.0 + 1);
    assert_eq!(completed.last_change.reason, ChangeReason::Reassigned);
}

#[test]
fn in_sync_replica_is_removed_only_on_the_leaders_request() {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_topic("t", &[&[1, 2, 3, 4]], &[("min.insync.replicas", "1")]);
    cluster.reassign("t", &[2, 3]);
    let started = [vec![2, 3, 1, 4], vec![], vec![1, 4], vec![1, 2, 3, 4]];
    assert_eq!(replica_lists(cluster.state("t", 0)), started);
    // A change that the leader did not request does not complete the reassignment.
    cluster.fence(4);
    let state = cluster.state("t", 0);
    assert_eq!(replica_lists(state)[2..], [vec![1, 4], vec![1, 2, 3]]);
    assert_eq!(state.leader, Some(BrokerId(1)));
    let leader_request = cluster.alteration("t", 0, &[1, 2, 3]);
    let response = cluster.alter(1, leader_request);
    assert_eq!(response.error, Some(KafkaError::NewLeaderElected));
    let completed = cluster.state("t", 0);
    assert_eq!(
        replica_lists(completed),
        [vec![2, 3], vec![], vec![], vec![2, 3]]
    );
    // A fenced replica is removed without a request from the leader.
    cluster.reassign("t", &[3]);
    cluster.fence(2);
    assert_eq!(replica_lists(cluster.state("t", 0))[0], [3]);
}

#[test]
fn removing_a_replica_bumps_the_leader_epoch() {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    let before = cluster.state("t", 0).leader_epoch.0;
    cluster.reassign("t", &[1, 2]);
    cluster.set_isr("t", 0, &[1, 2, 3]);
    let shrunk = cluster.state("t", 0);
    assert_eq!(
        replica_lists(shrunk),
        [vec![1, 2], vec![], vec![], vec![1, 2]]
    );
    assert_eq!(shrunk.leader, Some(BrokerId(1)));
    assert_eq!(shrunk.leader_epoch.0, before + 1);

    cluster.reassign("t", &[1, 2, 4]);
    cluster.cancel_reassignment("t").unwrap();
    let cancelled = cluster.state("t", 0);
    assert_eq!(
        replica_lists(cancelled),
        [vec![1, 2], vec![], vec![], vec![1, 2]]
    );
    assert_eq!(cancelled.leader_epoch.0, before + 2);
}

#[test]
fn reordering_replicas_does_not_change_the_leader() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    let before = cluster.state("t", 0).clone();
    cluster.reassign("t", &[3, 1, 2]);
    let after = cluster.state("t", 0);
    assert_eq!(replica_lists(after)[0], [3, 1, 2]);
    assert!(!after.is_reassigning());
    assert_eq!(
        (after.leader, after.leader_epoch),
        (before.leader, before.leader_epoch)
    );
}

#[test]
fn running_reassignment_does_not_raise_min_isr() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("one", &[&[1]], &[]);
    cluster.reassign("one", &[2]);
    let minimum = |cluster: &TestCluster| {
        let name = TopicName::new("one").unwrap();
        cluster
            .image
            .min_insync_replicas(&name, cluster.state("one", 0))
    };
    assert_eq!(minimum(&cluster), 1);
    cluster.set_isr("one", 0, &[1]);
    let last = cluster.alteration("one", 0, &[1, 2]);
    cluster.alter(1, last);
    assert_eq!(cluster.state("one", 0).leader, Some(BrokerId(2)));
    cluster.reassign("one", &[2, 3, 1]);
    assert_eq!(minimum(&cluster), 1);
    cluster.set_isr("one", 0, &[1, 2, 3]);
    assert_eq!(minimum(&cluster), 2);
}

#[test]
fn reassignment_survives_broker_failures() {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster.reassign("t", &[2, 3, 4]);
    cluster.fence(4);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(1)));
    cluster.fence(1);
    let state = cluster.state("t", 0);
    assert_eq!(replica_lists(state)[3], [2, 3]);
    assert_eq!(state.leader, Some(BrokerId(2)));
    cluster.unfence(4);
    cluster.set_isr("t", 0, &[2, 3, 4]);
    assert_eq!(replica_lists(cluster.state("t", 0))[0], [2, 3, 4]);
}

#[test]
fn cancel_is_rejected_if_the_isr_would_fall_below_the_minimum() {
    let mut cluster = TestCluster::with_brokers(4);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster.fence(3);
    cluster.reassign("t", &[1, 3, 4]);
    cluster.set_isr("t", 0, &[1, 4]);
    let rejection = cluster.cancel_reassignment("t").unwrap_err();
    assert_eq!(rejection.error, KafkaError::NotEnoughReplicas);
    cluster.set_isr("t", 0, &[1, 2, 4]);
    cluster.cancel_reassignment("t").unwrap();
    assert_eq!(replica_lists(cluster.state("t", 0))[3], [1, 2]);
}

#[test]
fn no_op_reassignment_writes_nothing_and_blocks_no_other() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2], &[1, 2]], &[]);
    // A fenced broker does not block a reassignment that moves no replica.
    cluster.fence(2);
    let before = cluster.state("t", 0).partition_epoch;
    let both = request(vec![
        reassignment("t", 0, Some(&[1, 2])),
        reassignment("t", 1, Some(&[1, 3])),
    ]);
    let decision = reassign(&cluster.image, &cluster.full_replicas, &both).unwrap();
    assert_eq!(decision.records.len(), 1);
    let reassigned = cluster.commit(decision).partitions;
    assert_eq!(reassigned[0].partition_epoch, before);
    assert_eq!(cluster.state("t", 0).partition_epoch, before);
    assert!(cluster.state("t", 1).is_reassigning());
}

#[test]
fn cancel_is_rejected_if_it_would_remove_the_only_eligible_replica() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1]], &[]);
    cluster.reassign("t", &[1, 2, 3]);
    cluster.set_isr("t", 0, &[1, 2]);
    cluster.fence(1);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(2)));
    cluster.fence(2);
    let state = cluster.state("t", 0);
    assert_eq!(state.isr, vec![]);
    assert_eq!(state.eligible_leader_replicas, ids(&[2]));
    let rejection = cluster.cancel_reassignment("t").unwrap_err();
    assert_eq!(rejection.error, KafkaError::NotEnoughReplicas);
    assert!(rejection.message.contains("start broker 2"), "{rejection}");
    cluster.unfence(2);
    cluster.unfence(1);
    cluster.set_isr("t", 0, &[1, 2]);
    cluster.cancel_reassignment("t").unwrap();
    assert_eq!(replica_lists(cluster.state("t", 0))[3], [1]);
}

#[test]
fn new_target_replaces_a_running_reassignment() {
    let mut cluster = TestCluster::with_brokers(5);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster.reassign("t", &[1, 2, 4]);
    cluster.set_isr("t", 0, &[1, 2, 4]);
    cluster.reassign("t", &[2, 3, 4]);
    let before = cluster.state("t", 0).clone();
    // The reassignment to broker 4 had completed, so broker 3 is a new replica.
    assert_eq!(
        replica_lists(&before),
        [vec![2, 3, 4, 1], vec![3], vec![1], vec![1, 2, 4]]
    );

    cluster.reassign("t", &[2, 5, 4]);
    let after = cluster.state("t", 0).clone();
    assert_eq!(
        replica_lists(&after),
        [vec![2, 5, 4, 1], vec![5], vec![1], vec![1, 2, 4]]
    );
    // The epoch bump discards the leader's fetch position for broker 3.
    assert_eq!(after.leader, Some(BrokerId(1)));
    assert_eq!(after.leader_epoch.0, before.leader_epoch.0 + 1);

    // Broker 5 stays in the target, so its replication continues.
    cluster.reassign("t", &[5, 3]);
    assert_eq!(
        replica_lists(cluster.state("t", 0)),
        [
            vec![5, 3, 2, 4, 1],
            vec![5, 3],
            vec![2, 4, 1],
            vec![1, 2, 4]
        ]
    );
    cluster.cancel_reassignment("t").unwrap();
    assert_eq!(
        replica_lists(cluster.state("t", 0)),
        [vec![2, 4, 1], vec![], vec![], vec![1, 2, 4]]
    );
}

#[test]
fn new_target_cannot_drop_a_replica_needed_for_min_isr() {
    let mut cluster = TestCluster::with_brokers(6);
    cluster.create_topic("t", &[&[1, 2, 3]], &[]);
    cluster.reassign("t", &[1, 4, 5]);
    // A new replica becomes leader while the original ones are out of sync.
    cluster.set_isr("t", 0, &[1, 4]);
    cluster.fence(1);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(4)));
    let other = request(vec![reassignment("t", 0, Some(&[1, 2, 6]))]);
    let rejection = expect_error(reassign(&cluster.image, &cluster.full_replicas, &other));
    assert_eq!(
        rejection.error,
        KafkaError::NotEnoughReplicas,
        "{rejection}"
    );

    cluster.unfence(1);
    cluster.set_isr("t", 0, &[1, 2, 4]);
    cluster.reassign("t", &[1, 2, 6]);
    let state = cluster.state("t", 0);
    assert_eq!(
        replica_lists(state),
        [vec![1, 2, 6, 3], vec![6], vec![3], vec![1, 2]]
    );
    assert_eq!(state.leader, Some(BrokerId(1)));
}

/// Returns invalid reassignments with their expected errors. Topic `t` has three partitions, and
/// partition 1 is being reassigned. Broker 5 is fenced, 7 is cordoned and 8 is full.
fn invalid_reassignments() -> [(Reassignment, KafkaError, &'static str); 11] {
    [
        (
            reassignment("u", 0, Some(&[1])),
            KafkaError::UnknownTopicOrPartition,
            "topic 'u' does not exist",
        ),
        (
            reassignment("t", 9, Some(&[1])),
            KafkaError::UnknownTopicOrPartition,
            "has 3 partitions",
        ),
        (
            reassignment("t", 0, Some(&[1, 2, 9])),
            KafkaError::InvalidReplicaAssignment,
            "broker 9 does not exist",
        ),
        (
            reassignment("t", 0, Some(&[1, 2, 7])),
            KafkaError::InvalidReplicaAssignment,
            "broker 7, which is cordoned",
        ),
        (
            reassignment("t", 0, Some(&[1, 2, 8])),
            KafkaError::InvalidReplicaAssignment,
            "broker 8, which has no free space",
        ),
        (
            reassignment("t", 0, Some(&[1, 4, 4])),
            KafkaError::InvalidReplicaAssignment,
            "broker 4 is listed twice",
        ),
        (
            reassignment("t", 0, Some(&[])),
            KafkaError::InvalidReplicaAssignment,
            "0 replicas",
        ),
        (
            reassignment("t", 0, Some(&[4])),
            KafkaError::InvalidReplicaAssignment,
            "min.insync.replicas is 2",
        ),
        (
            Reassignment {
                from: Some(ids(&[1, 2, 4, 3])),
                ..reassignment("t", 1, Some(&[1, 2, 6]))
            },
            KafkaError::ReassignmentInProgress,
            "being reassigned to brokers 1,2,4",
        ),
        (
            reassignment("t", 0, None),
            KafkaError::NoReassignmentInProgress,
            "t-0 is not being moved",
        ),
        (
            Reassignment {
                from: Some(ids(&[3, 2, 1])),
                ..reassignment("t", 0, Some(&[1, 2, 4]))
            },
            KafkaError::InvalidUpdateVersion,
            "make a new plan",
        ),
    ]
}

#[test]
fn invalid_reassignment_rejects_the_whole_request_with_its_cause() {
    let mut cluster = TestCluster::with_brokers(8);
    cluster.create_topic("t", &[&[1, 2, 3], &[1, 2, 3], &[2, 3, 4]], &[]);
    cluster.create_topic("large", &[&[8]], &[]);
    cluster.fence(5);
    cluster.cordon(7);
    let large = cluster.partition_id("large", 0);
    cluster.full_replicas.update(BrokerId(8), &[large]);
    let start_request = request(vec![reassignment("t", 1, Some(&[1, 2, 4]))]);
    let decision = reassign(&cluster.image, &cluster.full_replicas, &start_request).unwrap();
    cluster.commit(decision);
    // Repeating a running reassignment changes nothing.
    assert_eq!(
        reassign(&cluster.image, &cluster.full_replicas, &start_request)
            .unwrap()
            .records,
        []
    );
    for (invalid, error, fragment) in invalid_reassignments() {
        // The first reassignment in the request is valid.
        let both = request(vec![reassignment("t", 2, Some(&[2, 3, 6])), invalid]);
        let rejection = expect_error(reassign(&cluster.image, &cluster.full_replicas, &both));
        assert_eq!(rejection.error, error, "{rejection}");
        assert!(rejection.message.contains(fragment), "{rejection}");
    }
    let to_fenced = request(vec![reassignment("t", 0, Some(&[1, 2, 5]))]);
    assert!(reassign(&cluster.image, &cluster.full_replicas, &to_fenced).is_ok());
    let twice = request(vec![reassignment("t", 2, Some(&[2, 3, 6])); 2]);
    assert!(
        expect_error(reassign(&cluster.image, &cluster.full_replicas, &twice))
            .message
            .contains("twice")
    );
    let outdated = ReassignRequest {
        planned_for: Some(ids(&[1, 2, 3, 4, 5, 6, 7, 8])),
        ..request(Vec::new())
    };
    let rejection = expect_error(reassign(&cluster.image, &cluster.full_replicas, &outdated));
    assert_eq!(rejection.error, KafkaError::InvalidUpdateVersion);
    assert!(
        rejection.message.contains("now there are 1,2,3,4,6,7,8"),
        "{rejection}"
    );
}

#[test]
fn move_ends_with_a_leader_although_the_new_replica_has_changed_its_directory() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1]], &[]);
    cluster.reassign("t", &[2]);
    cluster.fence(2);
    let mut request = cluster.register_request(2);
    request.directories = vec![id(77)];
    cluster.register(&request);
    cluster.unfence(2);
    let alteration = cluster.alteration("t", 0, &[1, 2]);
    let error = cluster.alter(1, alteration).error;
    assert_eq!(error, Some(KafkaError::NewLeaderElected));
    let state = cluster.state("t", 0);
    assert_eq!(
        (state.leader, &state.replicas),
        (Some(BrokerId(2)), &ids(&[2]))
    );
}

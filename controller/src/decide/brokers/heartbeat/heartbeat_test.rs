//! Tests the effects of heartbeats on registrations, partitions and responses.

use trimaran_metadata::MetadataRecord;
use trimaran_types::{BrokerId, KafkaError};

use super::super::transition::SINGLE_ENTRY_REPLICAS_MAX;
use super::*;
use crate::decide::test_cluster::{TestCluster, expect_error, id, ids, leader_and_isr};

fn decide(cluster: &TestCluster, request: &HeartbeatRequest) -> Decision<HeartbeatOutcome> {
    let context = HeartbeatContext {
        lowest_active_metadata_end: Some(cluster.image.position.next_offset),
        ..HeartbeatContext::default()
    };
    heartbeat(&cluster.image, request, context).unwrap()
}

fn response_flags(decision: &Decision<HeartbeatOutcome>) -> (bool, bool, bool) {
    let response = &decision.response.response;
    (
        response.is_caught_up,
        response.is_fenced,
        response.should_shut_down,
    )
}

#[test]
fn broker_is_unfenced_after_applying_its_own_registration() {
    let mut cluster = TestCluster::with_brokers(0);
    let request = cluster.register_request(1);
    let epoch = cluster.register(&request);
    let mut heartbeat_request = cluster.heartbeat_request(1);
    heartbeat_request.metadata_end = MetadataOffset(epoch.0);
    assert_eq!(
        response_flags(&decide(&cluster, &heartbeat_request)),
        (false, true, false)
    );
    heartbeat_request.metadata_end = MetadataOffset(epoch.0 + 1);
    heartbeat_request.want_fence = true;
    assert_eq!(
        response_flags(&decide(&cluster, &heartbeat_request)),
        (true, true, false),
        "the broker stays fenced while it recovers its logs"
    );
    heartbeat_request.want_fence = false;
    let decision = decide(&cluster, &heartbeat_request);
    assert_eq!(response_flags(&decision), (true, false, false));
    assert_eq!(decision.records.len(), 1);
    cluster.commit(decision);
    assert_eq!(
        decide(&cluster, &heartbeat_request).records,
        vec![],
        "a heartbeat writes nothing by itself"
    );
}

#[test]
fn unfence_record_precedes_the_elections() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1], &[2]], &[]);
    cluster.fence(1);
    let decision = decide(&cluster, &cluster.heartbeat_request(1));
    let [
        MetadataRecord::BrokerRegistrationChange(_),
        MetadataRecord::PartitionChange(election),
    ] = decision.records.as_slice()
    else {
        panic!("{:?}", decision.records)
    };
    assert_eq!(election.leader, Some(Some(BrokerId(1))));
}

#[test]
fn elections_over_budget_request_a_follow_up() {
    let mut cluster = TestCluster::with_brokers(1);
    cluster.create_topic("t", &[&[1][..]; 4], &[]);
    cluster.fence(1);
    let context = HeartbeatContext::default();
    let budget = RecordBudget::with_record_limit(3);
    let decision = heartbeat_with_budget(
        &cluster.image,
        &cluster.heartbeat_request(1),
        context,
        budget,
    )
    .unwrap();
    assert_eq!(decision.records.len(), 3);
    assert_eq!(decision.response.follow_up, FollowUp::ElectLeaderless);
    assert!(!decision.response.response.is_fenced);
    cluster.commit(decision);
    cluster.elect_leaderless();
    assert_eq!(cluster.image.leaderless_partitions().count(), 0);
}

#[test]
fn shutdown_transfers_written_partitions_first() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("many", &vec![&[1, 2][..]; SINGLE_ENTRY_REPLICAS_MAX], &[]);
    cluster.create_topic("written", &[&[1, 3], &[2, 1]], &[]);
    let mut shutdown_request = cluster.heartbeat_request(1);
    shutdown_request.want_shutdown = true;
    let context = HeartbeatContext {
        written_partitions: vec![
            cluster.partition_id("written", 0),
            cluster.partition_id("written", 1),
        ],
        ..HeartbeatContext::default()
    };
    let first = heartbeat(&cluster.image, &shutdown_request, context.clone()).unwrap();
    assert_eq!(
        first.records.len(),
        1,
        "the broker is only a follower of the other partition"
    );
    assert_eq!(first.response.follow_up, FollowUp::DecideAgain);
    cluster.commit(first);
    assert_eq!(cluster.state("written", 0).leader, Some(BrokerId(3)));
    // The other leaderships move next, and then the last ISR changes with the broker's own record.
    for (records, follow_up) in [(500, FollowUp::DecideAgain), (2, FollowUp::Nothing)] {
        let next = heartbeat(&cluster.image, &shutdown_request, context.clone()).unwrap();
        assert_eq!(
            (next.records.len(), next.response.follow_up),
            (records, follow_up)
        );
        cluster.commit(next);
    }
    assert_eq!(cluster.image.partitions_led_by(BrokerId(1)).count(), 0);
}

#[test]
fn shutdown_waits_for_propagation_after_transferring_all_leaderships() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("many", &vec![&[2, 1][..]; SINGLE_ENTRY_REPLICAS_MAX], &[]);
    cluster.create_topic("written", &[&[1, 3]], &[]);
    let mut shutdown_request = cluster.heartbeat_request(1);
    shutdown_request.want_shutdown = true;
    let context = HeartbeatContext {
        lowest_active_metadata_end: Some(cluster.image.position.next_offset),
        written_partitions: vec![cluster.partition_id("written", 0)],
        ..HeartbeatContext::default()
    };
    let first = heartbeat(&cluster.image, &shutdown_request, context.clone()).unwrap();
    assert_eq!(first.response.follow_up, FollowUp::DecideAgain);
    cluster.commit(first);
    assert_eq!(cluster.image.partitions_led_by(BrokerId(1)).count(), 0);
    for _ in 0..2 {
        let next = heartbeat(&cluster.image, &shutdown_request, context.clone()).unwrap();
        assert_eq!(response_flags(&next), (true, false, false));
        cluster.commit(next);
    }
    assert!(cluster.heartbeat(&shutdown_request).should_shut_down);

    // Leaderships that an earlier incarnation transferred do not delay this shutdown.
    cluster.start(1);
    let mut shutdown_request = cluster.heartbeat_request(1);
    shutdown_request.want_shutdown = true;
    let unreported_end = Some(MetadataOffset(0));
    let response = cluster.heartbeat_with_lowest_end(&shutdown_request, unreported_end);
    assert!(response.should_shut_down);
}

#[test]
fn controlled_shutdown_moves_leaders_and_waits_for_propagation() {
    let mut cluster = TestCluster::with_brokers(3);
    cluster.create_topic("t", &[&[1, 2], &[2, 1]], &[]);
    let mut shutdown_request = cluster.heartbeat_request(1);
    shutdown_request.want_shutdown = true;
    let before = cluster.image.position.next_offset;
    let response = cluster.heartbeat_with_lowest_end(&shutdown_request, Some(before));
    assert_eq!(
        (response.is_fenced, response.should_shut_down),
        (false, false)
    );
    let registration = cluster.image.brokers.get(BrokerId(1)).unwrap();
    assert!(registration.in_controlled_shutdown && !registration.fenced);
    assert_eq!(
        registration.last_change.reason,
        FenceReason::ControlledShutdown
    );
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(2)));
    assert_eq!(cluster.state("t", 1).isr, ids(&[2]));
    assert_eq!(
        cluster.state("t", 0).last_change.reason,
        ChangeReason::ControlledShutdown
    );
    let shutdown_offset = registration.last_change.origin.offset;
    let pending = cluster.heartbeat_with_lowest_end(&shutdown_request, Some(shutdown_offset));
    assert!(
        !pending.should_shut_down,
        "another broker has not applied the record at this offset"
    );
    let done = cluster.heartbeat_with_lowest_end(
        &shutdown_request,
        Some(MetadataOffset(shutdown_offset.0 + 1)),
    );
    assert_eq!((done.is_fenced, done.should_shut_down), (true, true));
    let registration = cluster.image.brokers.get(BrokerId(1)).unwrap();
    assert!(registration.fenced);
    assert_eq!(registration.last_change.reason, FenceReason::ShutDown);
    let again = cluster.heartbeat_with_lowest_end(&shutdown_request, None);
    assert!(again.should_shut_down, "the response may have been lost");
    let mut resume_request = cluster.heartbeat_request(1);
    resume_request.want_shutdown = false;
    assert!(
        cluster.heartbeat(&resume_request).is_fenced,
        "only a new registration brings it back"
    );
}

#[test]
fn non_leader_or_last_broker_stops_without_waiting() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    let mut shutdown_request = cluster.heartbeat_request(2);
    shutdown_request.want_shutdown = true;
    let unreported_end = Some(MetadataOffset(0));
    let response = cluster.heartbeat_with_lowest_end(&shutdown_request, unreported_end);
    assert_eq!(
        (response.is_fenced, response.should_shut_down),
        (true, true)
    );
    assert_eq!(cluster.state("t", 0).isr, ids(&[1]));
    let mut last = cluster.heartbeat_request(1);
    last.want_shutdown = true;
    cluster.heartbeat_with_lowest_end(&last, None);
    let response = cluster.heartbeat_with_lowest_end(&last, None);
    assert!(response.should_shut_down);
    assert_eq!(cluster.state("t", 0).eligible_leader_replicas, ids(&[1, 2]));
}

#[test]
fn want_fence_fences_the_broker() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2]], &[]);
    let mut heartbeat_request = cluster.heartbeat_request(1);
    heartbeat_request.want_fence = true;
    assert!(cluster.heartbeat(&heartbeat_request).is_fenced);
    assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(2)));
    let registration = cluster.image.brokers.get(BrokerId(1)).unwrap();
    assert_eq!(registration.last_change.reason, FenceReason::Requested);
}

#[test]
fn response_reports_old_state_until_all_partitions_are_moved() {
    let mut cluster = TestCluster::with_brokers(2);
    cluster.create_topic("t", &[&[1, 2][..]; 3], &[]);
    let mut heartbeat_request = cluster.heartbeat_request(1);
    heartbeat_request.want_fence = true;
    let context = HeartbeatContext::default();
    let budget = RecordBudget::with_record_limit(2);
    let decision =
        heartbeat_with_budget(&cluster.image, &heartbeat_request, context, budget).unwrap();
    assert_eq!(decision.response.follow_up, FollowUp::DecideAgain);
    assert!(!decision.response.response.is_fenced);
    cluster.commit(decision);
    assert!(cluster.heartbeat(&heartbeat_request).is_fenced);
}

#[test]
fn failed_directory_removes_its_replicas_from_the_isr() {
    let mut cluster = TestCluster::with_brokers(2);
    let mut request = cluster.register_request(3);
    request.directories = vec![id(31), id(32)];
    cluster.register(&request);
    cluster.unfence(3);
    cluster.create_topic("t", &[&[3, 1]], &[]);
    assert_eq!(cluster.state("t", 0).directories, vec![id(31), id(1)]);
    let mut heartbeat_request = cluster.heartbeat_request(3);
    heartbeat_request.offline_directories = vec![id(31)];
    let response = cluster.heartbeat(&heartbeat_request);
    assert!(!response.is_fenced, "the other directory is still online");
    assert_eq!(
        cluster.image.brokers.get(BrokerId(3)).unwrap().directories,
        vec![id(32)]
    );
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(1), vec![1]));
    assert_eq!(
        state.eligible_leader_replicas,
        vec![],
        "a replica on a failed disk is not an eligible leader"
    );
    assert_eq!(state.last_change.reason, ChangeReason::DirectoryFailed);
    assert_eq!(
        decide(&cluster, &heartbeat_request).records,
        vec![],
        "reporting it again changes nothing"
    );
}

#[test]
fn failed_directory_of_a_follower_starts_a_leader_epoch() {
    let mut cluster = TestCluster::with_brokers(2);
    let mut request = cluster.register_request(3);
    request.directories = vec![id(31), id(32)];
    cluster.register(&request);
    cluster.unfence(3);
    cluster.create_topic("t", &[&[1, 3]], &[]);
    let before = cluster.state("t", 0).clone();
    let mut heartbeat_request = cluster.heartbeat_request(3);
    heartbeat_request.offline_directories = vec![before.directories[1]];
    cluster.heartbeat(&heartbeat_request);
    let state = cluster.state("t", 0);
    assert_eq!(leader_and_isr(state), (Some(1), vec![1]));
    assert!(state.leader_epoch > before.leader_epoch);
}

#[test]
fn heartbeats_of_earlier_incarnations_are_rejected() {
    let mut cluster = TestCluster::with_brokers(1);
    let old = cluster.heartbeat_request(1);
    cluster.start(1);
    let context = HeartbeatContext::default();
    let error = expect_error(heartbeat(&cluster.image, &old, context.clone()));
    assert_eq!(error.error, KafkaError::StaleBrokerEpoch);
    let unregistered = HeartbeatRequest {
        broker_id: BrokerId(7),
        ..old
    };
    let error = expect_error(heartbeat(&cluster.image, &unregistered, context));
    assert_eq!(error.error, KafkaError::BrokerIdNotRegistered);
}

//! Tests the causes, effects and commands reported for an unhealthy cluster.

use trimaran_metadata::{ChangeReason, FenceReason};
use trimaran_types::{BrokerId, PartitionIndex};

use crate::broker::explain_broker;
use crate::quorum::explain_quorum;
use crate::test_facts::{facts, orders_0};
use crate::*;

const RECENT_CONTACTS: [Option<u64>; 2] = [Some(50), Some(60)];

fn explain_orders(facts: &ClusterFacts) -> Explanation {
    explain(facts, &Subject::Partition(orders_0()), None).unwrap()
}

#[test]
fn exited_broker_is_reported_as_the_cause_of_an_out_of_sync_replica() {
    let dead = [(1, FenceReason::ConnectionRefused)];
    let state = (Some(2), &[2, 3][..], ChangeReason::BrokerFenced);
    let facts = facts(&dead, state, RECENT_CONTACTS);
    let explanation = explain_orders(&facts);
    assert!(
        explanation
            .state
            .contains("led by broker 2, 2 of 3 replicas in sync")
    );
    let cause = "broker 1 is out of service: its process has ended: nothing is listening at \
         127.0.0.1:9001";
    assert_eq!(explanation.causes, [cause]);
    assert!(
        explanation.effects[0].contains("with one more failure"),
        "{explanation:?}"
    );
    assert_eq!(explanation.commands, ["trimaran dev start broker-1"]);

    let explanation = explain_broker(&facts, BrokerId(1)).unwrap();
    assert_eq!(explanation.state, "broker 1 went out of service 14.0s ago");
    assert!(explanation.effects[0].contains("1 partition under-replicated; other brokers lead"));
    assert_eq!(explanation.commands[0], "trimaran dev start broker-1");
    assert!(explain_broker(&facts, BrokerId(7)).is_none());
}

#[test]
fn leaderless_partition_lists_election_candidates() {
    let dead = [1, 2, 3].map(|id| (id, FenceReason::SessionTimeout));
    let facts = facts(
        &dead,
        (None, &[], ChangeReason::BrokerFenced),
        RECENT_CONTACTS,
    );
    let explanation = explain_orders(&facts);
    assert!(explanation.state.contains("NO LEADER, 0 of 3"));
    let text = explanation.text();
    assert!(
        text.contains("broker 1 was the last leader, and will lead again"),
        "{text}"
    );
    assert!(
        text.contains("AFFECTS\n  the partition cannot be read or written"),
        "{text}"
    );
    let dry_run_command = "trimaran elect orders-0 --unclean --dry-run";
    assert!(!text.contains(dry_run_command), "no replica runs: {text}");
    let state = (None, &[][..], ChangeReason::BrokerFenced);
    let text = explain_orders(&self::facts(&dead[..2], state, RECENT_CONTACTS)).text();
    assert!(
        text.contains(dry_run_command) && text.contains("would be LOST"),
        "{text}"
    );
}

#[test]
fn isr_below_minimum_is_reported_as_blocking_writes() {
    let dead = [2, 3].map(|id| (id, FenceReason::ShutDown));
    let facts = facts(
        &dead,
        (Some(1), &[1], ChangeReason::BrokerFenced),
        RECENT_CONTACTS,
    );
    let explanation = explain_orders(&facts);
    assert!(
        explanation
            .causes
            .iter()
            .any(|cause| cause.contains("min.insync.replicas is 2"))
    );
    assert!(explanation.effects[0].starts_with("writes with acks=all are rejected"));
    let explanation = explain(&facts, &Subject::Reassignment(orders_0()), None).unwrap();
    assert!(explanation.state.contains("is not being moved"));
}

#[test]
fn quorum_explanation_reports_fault_tolerance() {
    let healthy = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    let explanation = explain_quorum(&facts(&[], healthy, RECENT_CONTACTS));
    assert_eq!(explanation.effects, ["one more controller may fail"]);
    assert!(explanation.causes.is_empty());
    let explanation = explain_quorum(&facts(&[], healthy, [Some(50), Some(9_000)]));
    assert!(explanation.causes[0].contains("controller 3 at 127.0.0.1:9093 is not responding"));
    assert_eq!(explanation.commands[0], "trimaran dev start controller-3");
    assert!(explanation.commands[1].starts_with("trimaran quorum remove 3 "));
    let mut lost = facts(&[], healthy, [None, None]);
    lost.quorum.as_mut().unwrap().leader_id = None;
    lost.process_manager = ProcessManager::Systemd;
    let explanation = explain_quorum(&lost);
    assert!(explanation.state.starts_with("there is NO QUORUM"));
    assert!(explanation.commands[0].starts_with("systemctl start trimaran-controller@2"));
}

#[test]
fn commands_for_containers_name_the_pod_if_its_address_does() {
    let healthy = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    let pod = "t-controller-3.t-controller.prod.svc.cluster.local:9093";
    for (manager, address, expected) in [
        ("docker", "c3:9093", "docker start CONTAINER "),
        ("kubernetes", "10.0.0.3:9093", "kubectl describe pod POD "),
        (
            "kubernetes",
            pod,
            "kubectl describe pod t-controller-3 -n prod ",
        ),
    ] {
        let mut facts = facts(&[], healthy, [Some(50), Some(9_000)]);
        facts.process_manager = ProcessManager::from_name(manager).unwrap();
        facts.quorum.as_mut().unwrap().voters[2].address = address.to_owned();
        let commands = explain_quorum(&facts).commands;
        assert!(commands[0].starts_with(expected), "{commands:?}");
    }
}

#[test]
fn unknown_subjects_are_rejected() {
    let facts = facts(&[], (Some(1), &[1], ChangeReason::Created), RECENT_CONTACTS);
    let mut partition = orders_0();
    partition.partition = PartitionIndex(1);
    for (subject, message) in [
        (Subject::Broker(BrokerId(7)), "no broker 7 is registered"),
        (
            Subject::Partition(partition.clone()),
            "there is no partition orders-1",
        ),
        (
            Subject::Reassignment(partition),
            "there is no partition orders-1",
        ),
    ] {
        assert_eq!(
            explain(&facts, &subject, None).unwrap_err().to_string(),
            message
        );
    }
}

//! Tests which stops are safe in a cluster of three brokers and three controllers.

use serde_json::json;
use trimaran_metadata::{ChangeReason, FenceReason};

use super::StopState::{Safe, Unavoidable, Unsafe};
use super::*;
use crate::test_facts;

/// A change that makes one node unreliable.
type Fault = fn(&mut StopFacts);

fn cluster(isr: &[u32], fenced: &[(u32, FenceReason)]) -> StopFacts {
    let facts = test_facts::facts(fenced, (Some(1), isr, ChangeReason::Created), [Some(10); 2]);
    let ready = NodeReadiness {
        ready: true,
        runs_broker: Some(false),
        ..NodeReadiness::default()
    };
    let names = (1..=3).flat_map(|id| [format!("broker-{id}"), format!("controller-{id}")]);
    let status =
        |name: String| serde_json::from_value(json!({ "node": name, "version": "1" })).unwrap();
    StopFacts {
        sick_directories: BTreeSet::new(),
        broken_links: Vec::new(),
        image: facts.image,
        quorum: facts.quorum.unwrap(),
        committed_end: 7,
        statuses: names.map(status).collect(),
        brokers: (1..=3).map(|id| (BrokerId(id), ready.clone())).collect(),
        controllers: (1..=3)
            .map(|id| (ControllerId(id), ready.clone()))
            .collect(),
        heartbeat_ages_ms: (1..=3).map(|id| (BrokerId(id), 10)).collect(),
    }
}

fn healthy() -> StopFacts {
    cluster(&[1, 2, 3], &[])
}

fn broker_3(facts: &mut StopFacts) -> &mut NodeReadiness {
    facts.brokers.get_mut(&BrokerId(3)).unwrap()
}

fn controller_3(facts: &mut StopFacts) -> &mut NodeReadiness {
    facts.controllers.get_mut(&ControllerId(3)).unwrap()
}

fn check(facts: &StopFacts, query: &str) -> Result<StopReport, ApiError> {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let pairs: Vec<_> = pairs
        .map(|(name, ids)| (name.to_owned(), ids.to_owned()))
        .collect();
    check_stop(facts, StoppingNodes::from_query(&pairs)?)
}

#[test]
fn harm_in_a_healthy_cluster_is_unavoidable_and_passes_the_probe() {
    for (query, state, ending) in [
        (
            "brokers=1&controllers=2",
            Safe,
            "broker 1 and controller 2 can stop",
        ),
        (
            "brokers=1,2",
            Unavoidable,
            "1 partition would be below min.insync.replicas",
        ),
        (
            "brokers=1,2&brokers=3",
            Unavoidable,
            "brokers 1,2,3, 1 partition would go offline",
        ),
        ("controllers=1,2", Unavoidable, "the quorum would be lost"),
    ] {
        let report = check(&healthy(), query).unwrap();
        assert_eq!(report.state, state, "{query}");
        assert!(report.summary.ends_with(ending), "{report:?}");
        assert!(report.into_probe_reasons().is_empty());
    }
}

#[test]
fn a_replica_counts_only_with_evidence_that_it_works() {
    let faults: [Fault; 11] = [
        |facts| facts.broken_links = vec![(BrokerId(3), BrokerId(2))],
        |facts| {
            let state = facts.image.partitions().next().unwrap().state;
            facts.sick_directories = [state.directory_of(BrokerId(3)).unwrap()].into();
        },
        |facts| *facts = cluster(&[1, 2], &[]),
        |facts| *facts = cluster(&[1, 2], &[(3, FenceReason::ConnectionRefused)]),
        |facts| facts.brokers.retain(|id, _| id.0 != 3),
        |facts| facts.statuses[4].version = None,
        |facts| facts.heartbeat_ages_ms.retain(|id, _| id.0 != 3),
        |facts| facts.heartbeat_ages_ms.extend([(BrokerId(3), 3_000)]),
        |facts| broker_3(facts).ready = false,
        |facts| broker_3(facts).replicas_out_of_space = ["orders-0".to_owned()].into(),
        |facts| broker_3(facts).replicas_out_of_service = ["orders-0".to_owned()].into(),
    ];
    for (row, fault) in faults.iter().enumerate() {
        let mut facts = healthy();
        fault(&mut facts);
        let report = check(&facts, "brokers=1").unwrap();
        assert_eq!(report.state, Unsafe, "row {row}");
        assert_eq!(report.partitions[0].waiting_for, [BrokerId(3)]);
        assert!(!report.into_probe_reasons()[0].contains("orders"));
        let harmless = check(&facts, "brokers=3&controllers=1").unwrap();
        assert_eq!(harmless.state, Safe, "row {row}");
    }
}

#[test]
fn a_voter_counts_only_with_evidence_that_it_works() {
    let faults: [Fault; 7] = [
        |facts| facts.quorum.voters[2].disk_fault = Some("its syncs hang".to_owned()),
        |facts| facts.controllers.retain(|id, _| id.0 != 3),
        |facts| facts.statuses[5].version = None,
        |facts| controller_3(facts).ready = false,
        |facts| facts.quorum.voters[2].log_end = Some(6),
        |facts| facts.quorum.voters[2].log_end = None,
        |facts| facts.quorum.voters[2].last_contact_ms = Some(2_000),
    ];
    for (row, fault) in faults.iter().enumerate() {
        let mut facts = healthy();
        fault(&mut facts);
        let report = check(&facts, "controllers=1").unwrap();
        assert_eq!(report.state, Unsafe, "row {row}");
        assert_eq!(report.quorum.unwrap().waiting_for, [ControllerId(3)]);
        for query in ["controllers=3", "brokers=1"] {
            assert_eq!(check(&facts, query).unwrap().state, Safe, "row {row}");
        }
    }
}

#[test]
fn no_broker_can_stop_while_the_quorum_cannot_commit() {
    let mut facts = healthy();
    for voter in &mut facts.quorum.voters[1..] {
        voter.disk_fault = Some("its syncs hang".to_owned());
    }
    assert_eq!(
        check(&facts, "brokers=1").unwrap().state,
        StopState::Unknown
    );
}

#[test]
fn a_broker_outside_the_isr_of_a_degraded_partition_can_stop() {
    let facts = cluster(&[1], &[]);
    assert_eq!(check(&facts, "brokers=2").unwrap().state, Safe);
    assert_eq!(check(&facts, "brokers=1").unwrap().partitions_offline, 1);
}

#[test]
fn equal_ids_are_one_node_unless_the_controller_denies_it() {
    for (runs_broker, state) in [
        (Some(false), Safe),
        (Some(true), Unavoidable),
        (None, Unavoidable),
    ] {
        let mut facts = healthy();
        controller_3(&mut facts).runs_broker = runs_broker;
        for query in ["brokers=3&controllers=1", "brokers=1&controllers=3"] {
            let report = check(&facts, query).unwrap();
            assert_eq!(report.state, state, "{query}");
            assert_eq!(report.notes.is_empty(), runs_broker.is_some());
        }
    }
}

#[test]
fn unknown_nodes_and_invalid_queries_are_rejected() {
    for query in [
        "",
        "brokers=",
        "brokers=-1",
        "brokers=1,4",
        "controllers=4",
        "brokers=1&controller=2",
    ] {
        assert_eq!(check(&healthy(), query).unwrap_err().status, 400, "{query}");
    }
}

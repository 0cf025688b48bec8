//! Tests the health verdict for various cluster failures.

use trimaran_api::controller::BrokerStatus;
use trimaran_api::problems::{
    BrokerProblems, Problem, RECOVER_FROM_BROKERS, RESTART_AFTER_RECOVERY, Severity, kinds,
};
use trimaran_metadata::{ChangeReason, FenceReason};
use trimaran_types::BrokerId;

use crate::test_facts::facts;
use crate::*;

const RECENT_CONTACTS: [Option<u64>; 2] = [Some(50), Some(60)];

#[test]
fn state_reflects_controller_broker_and_partition_failures() {
    let full_isr = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    let healthy = Verdict::from_facts(&facts(&[], full_isr, RECENT_CONTACTS));
    assert_eq!(healthy.state, HealthState::Healthy);
    assert_eq!(
        healthy.text(),
        "HEALTHY  1 of 1 partitions can be written, 0 under-replicated; 3 brokers in service; 3 of 3 \
         controllers, 1 more may fail"
    );
    let silent = Verdict::from_facts(&facts(&[], full_isr, [Some(50), None]));
    assert_eq!(silent.state, HealthState::Degraded);
    assert!(
        silent
            .text()
            .contains("try: trimaran dev start controller-3")
    );

    let dead = [(1, FenceReason::ConnectionRefused)];
    let two_in_sync = (Some(2), &[2, 3][..], ChangeReason::BrokerFenced);
    let under_replicated = Verdict::from_facts(&facts(&dead, two_in_sync, RECENT_CONTACTS));
    assert_eq!(under_replicated.state, HealthState::Degraded);
    let text = under_replicated.text();
    assert!(
        text.contains("1 under-replicated; 2 brokers in service, 1 missing"),
        "{text}"
    );
    assert!(text.contains("why: its process has ended"), "{text}");

    let dead = [1, 2].map(|id| (id, FenceReason::ShutDown));
    let one_in_sync = (Some(3), &[3][..], ChangeReason::BrokerFenced);
    let stuck = Verdict::from_facts(&facts(&dead, one_in_sync, RECENT_CONTACTS));
    assert_eq!(stuck.state, HealthState::Critical);
    assert!(
        stuck
            .text()
            .starts_with("CRITICAL  0 of 1 partitions can be written")
    );
    let mut lost = facts(&[], full_isr, RECENT_CONTACTS);
    lost.quorum.as_mut().unwrap().leader_id = None;
    assert_eq!(Verdict::from_facts(&lost).state, HealthState::Critical);
}

#[test]
fn cluster_without_topics_is_healthy_only_if_a_new_topic_could_be_written() {
    let full_isr = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    for (dead, expected) in [(1, HealthState::Healthy), (2, HealthState::Degraded)] {
        let dead: Vec<_> = (1..=dead)
            .map(|id| (id, FenceReason::ConnectionRefused))
            .collect();
        let mut empty = facts(&[], full_isr, RECENT_CONTACTS);
        let records = crate::test_facts::brokers(&dead);
        empty.image = trimaran_metadata::MetadataImage::default()
            .replay_pending(&records)
            .unwrap();
        let verdict = Verdict::from_facts(&empty);
        assert_eq!(verdict.state, expected, "{}", verdict.text());
        let names_remedy = verdict.text().contains("try: trimaran dev start broker-2");
        assert_eq!(
            names_remedy,
            expected == HealthState::Degraded,
            "{}",
            verdict.text()
        );
    }
}

/// Returns the active controller's status of brokers 1 to 3, with the fields in `overrides`
/// applied.
fn broker_statuses(overrides: [serde_json::Value; 3]) -> Vec<BrokerStatus> {
    let status = |(id, overrides): (u32, serde_json::Value)| {
        let mut status = serde_json::json!({
            "broker_id": id, "broker_epoch": id, "state": "active", "reason": "caught-up",
            "client_address": "h:1", "inter_node_address": "h:2", "rack": null, "leaders": 0,
            "replicas": 0, "in_sync": 0, "last_contact_ms": 40, "metadata_end": 1,
        });
        let fields = overrides.as_object().unwrap().clone();
        status.as_object_mut().unwrap().extend(fields);
        serde_json::from_value(status).unwrap()
    };
    (1..).zip(overrides).map(status).collect()
}

#[test]
fn broker_with_stale_metadata_is_reported_with_a_remedy() {
    let full_isr = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    let healthy = serde_json::json!({ "metadata_lag_ms": 100 });
    let lagging = serde_json::json!({ "metadata_lag_ms": 61_000 });
    let diverged = serde_json::json!({ "metadata_problem": "another metadata history" });
    let mut cluster = facts(&[], full_isr, RECENT_CONTACTS);
    cluster.brokers = broker_statuses([healthy.clone(), healthy.clone(), healthy.clone()]);
    assert_eq!(Verdict::from_facts(&cluster).state, HealthState::Healthy);
    cluster.brokers = broker_statuses([healthy, lagging.clone(), diverged.clone()]);
    let verdict = Verdict::from_facts(&cluster);
    assert_eq!(verdict.state, HealthState::Degraded);
    let text = verdict.text();
    for part in [
        "3 brokers in service, 2 not following the controllers",
        "has lagged for 1m",
        "why: it does not follow the controllers: another metadata history",
        "try: trimaran dev stop broker-3 && trimaran dev start broker-3",
    ] {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
    cluster.brokers = broker_statuses([lagging, diverged.clone(), diverged]);
    assert_eq!(Verdict::from_facts(&cluster).state, HealthState::Critical);
}

#[test]
fn stopped_controller_with_lost_metadata_is_critical_and_is_not_to_be_removed() {
    let state = (Some(1), &[1, 2, 3][..], ChangeReason::BrokerFenced);
    let mut cluster = facts(&[], state, [Some(50), Some(600_000)]);
    assert!(
        Verdict::from_facts(&cluster)
            .text()
            .contains("quorum remove")
    );
    let problem = serde_json::json!({
        "kind": kinds::MISSING_VOTER, "severity": "critical", "summary": "", "cause": "", "remedy": "",
    });
    cluster.quorum.as_mut().unwrap().problems = vec![serde_json::from_value(problem).unwrap()];
    let verdict = Verdict::from_facts(&cluster);
    assert_eq!(verdict.state, HealthState::Critical);
    assert!(!verdict.text().contains("quorum remove"), "{verdict:?}");
}

#[test]
fn stopped_broker_is_replaced_instead_of_drained_without_a_spare_broker() {
    let stopped = [(3, FenceReason::SessionTimeout)];
    let state = (Some(1), &[1, 2][..], ChangeReason::BrokerFenced);
    let text = Verdict::from_facts(&facts(&stopped, state, RECENT_CONTACTS)).text();
    let advice = "try: trimaran dev start broker-3\n  try: start a new broker with node.id=3";
    assert!(text.contains(advice) && !text.contains("drain"), "{text}");
}

#[test]
fn advice_for_a_running_broker_out_of_service_follows_from_its_report() {
    let stopped = [(3, FenceReason::SessionTimeout)];
    let state = (Some(1), &[1, 2][..], ChangeReason::BrokerFenced);
    for (kind, cause, expected, command) in [
        ("starting", "opening logs", HealthState::Degraded, None),
        (
            "metadata-feed",
            RESTART_AFTER_RECOVERY,
            HealthState::Degraded,
            Some("trimaran dev stop broker-3"),
        ),
        (
            "metadata-feed",
            RECOVER_FROM_BROKERS,
            HealthState::Critical,
            Some(RECOVER_FROM_BROKERS),
        ),
    ] {
        let mut cluster = facts(&stopped, state, RECENT_CONTACTS);
        let problem = serde_json::json!({
            "kind": kind, "severity": "note", "summary": "", "cause": cause, "remedy": "",
        });
        let report = serde_json::json!({ "broker_id": 3, "problems": [problem] });
        cluster.problems = vec![serde_json::from_value(report).unwrap()];
        let verdict = Verdict::from_facts(&cluster);
        assert_eq!(verdict.state, expected);
        let [problem] = &verdict.problems[..] else {
            panic!("expected one problem: {verdict:?}");
        };
        assert!(problem.causes[0].ends_with(&format!("is not ready: {cause}")));
        match (command, &problem.commands[..]) {
            (None, []) => {}
            (Some(expected), [actual]) if actual.starts_with(expected) => {}
            unexpected => panic!("{unexpected:?}"),
        }
    }
}

#[test]
fn full_or_failed_disk_is_reported_with_a_remedy() {
    let full_isr = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    let mut cluster = facts(&[], full_isr, RECENT_CONTACTS);
    let full = serde_json::json!({
        "warnings": ["/data is full"],
        "log_dirs": [{ "path": "/data", "state": "lacks-room", "failure": null }],
    });
    let failed = serde_json::json!({
        "warnings": [],
        "log_dirs": [{ "path": "/b", "state": "failed", "failure": "/b has failed" }],
    });
    let healthy =
        serde_json::json!({ "log_dirs": [{ "path": "/c", "state": "ok", "failure": null }] });
    let reports = [(1, healthy), (2, full), (3, failed)];
    let report = |(id, json)| (BrokerId(id), serde_json::from_value(json).unwrap());
    cluster.disks = reports.into_iter().map(report).collect();
    let verdict = Verdict::from_facts(&cluster);
    assert_eq!(verdict.state, HealthState::Degraded);
    let text = verdict.text();
    for part in [
        "3 brokers in service, 2 with a full or failed disk",
        "why: /data is full\n  try: trimaran topic alter TOPIC --set retention.ms=1d",
        "du -s /data/logs/*",
        "why: /b has failed\n  try: trimaran dev stop broker-3",
    ] {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}

#[test]
fn mixed_releases_produce_a_note_and_stay_healthy() {
    let full_isr = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    let node = |node: &str, max_version: Option<u16>| {
        let version = max_version.map(|max_version| format!("0.{max_version}.0"));
        serde_json::json!({ "node": node, "version": version, "metadata_version_max": max_version })
    };
    let mut cluster = facts(&[], full_isr, RECENT_CONTACTS);
    let mut verdict_text = |possible: Option<u16>, nodes: [serde_json::Value; 2]| {
        let features = serde_json::json!({
            "metadata_version": 1, "metadata_version_possible": possible, "nodes": nodes,
        });
        cluster.features = Some(serde_json::from_value(features).unwrap());
        let verdict = Verdict::from_facts(&cluster);
        assert_eq!(
            verdict.state,
            HealthState::Healthy,
            "a rolling upgrade waits for the healthy state"
        );
        verdict.text()
    };
    let mixed = verdict_text(
        Some(1),
        [node("controller-1", Some(3)), node("broker-2", Some(1))],
    );
    assert!(
        mixed.contains("why: broker-2 runs release 0.1.0"),
        "{mixed}"
    );
    let ready = verdict_text(
        Some(3),
        [node("controller-1", Some(3)), node("broker-2", Some(3))],
    );
    assert!(ready.contains("try: trimaran features upgrade"), "{ready}");
    let unresponsive = verdict_text(
        None,
        [node("controller-1", Some(1)), node("broker-2", None)],
    );
    assert!(
        unresponsive.contains("note: broker-2 is alive"),
        "{unresponsive}"
    );
    let dead = verdict_text(
        None,
        [node("controller-1", Some(1)), node("broker-9", None)],
    );
    assert!(!dead.contains("note"), "{dead}");
}

#[test]
fn cluster_without_a_responding_controller_is_critical() {
    let mut facts = facts(
        &[],
        (Some(1), &[1, 2, 3], ChangeReason::Created),
        RECENT_CONTACTS,
    );
    facts.quorum = Err("connection refused".to_owned());
    assert_eq!(
        Verdict::from_facts(&facts).text(),
        "CRITICAL  1 of 1 partitions can be written, 0 under-replicated; 3 brokers in service; NO QUORUM\n\n\
         there is NO QUORUM, or it cannot be reached: no controller reports its status\n  \
         why: connection refused\n  try: trimaran dev start controller-N\n  \
         try: stop all nodes and run: trimaran quorum recover CONTROLLER_DIR --image BROKER_LOG_DIR   \
         (only if the disks of all controllers are permanently lost)"
    );
}

#[test]
fn diagnosis_adds_one_field_to_the_json_of_its_report() {
    let facts = facts(&[], (Some(1), &[1], ChangeReason::Created), RECENT_CONTACTS);
    let diagnosis = Diagnosis {
        report: Verdict::from_facts(&facts),
        is_partial: false,
    };
    let mut expected = serde_json::to_value(&diagnosis.report).unwrap();
    expected["is_partial"] = false.into();
    assert_eq!(serde_json::to_value(&diagnosis).unwrap(), expected);
    assert_eq!(
        serde_json::from_value::<Diagnosis<Verdict>>(expected).unwrap(),
        diagnosis
    );
}

#[test]
fn the_severity_of_a_reported_problem_decides_the_state() {
    let verdict = |kind: &str, severity| {
        let mut facts = facts(
            &[],
            (Some(1), &[1, 2, 3], ChangeReason::Created),
            RECENT_CONTACTS,
        );
        let problem = Problem {
            kind: kind.to_owned(),
            severity,
            summary: "the summary".to_owned(),
            cause: "the cause".to_owned(),
            remedy: "the remedy".to_owned(),
            partitions: 1,
        };
        facts.problems = vec![BrokerProblems {
            broker_id: BrokerId(2),
            problems: vec![problem],
        }];
        Verdict::from_facts(&facts)
    };
    for (kind, severity, state) in [
        (
            kinds::INTERNAL_TOPIC_REPLICAS,
            Severity::Note,
            HealthState::Healthy,
        ),
        (
            "of-a-later-release",
            Severity::Degraded,
            HealthState::Degraded,
        ),
        (
            kinds::DAMAGED_LOG,
            Severity::Critical,
            HealthState::Critical,
        ),
    ] {
        let verdict = verdict(kind, severity);
        assert_eq!(verdict.state, state);
        let explanation = "broker 2: the summary\n  why: the cause\n  try: the remedy";
        assert!(verdict.text().ends_with(explanation), "{}", verdict.text());
    }
    let summary = verdict(kinds::WRITES_TIMING_OUT, Severity::Critical).summary;
    assert!(summary.starts_with("0 of 1 partitions can be written"));
    assert!(summary.contains("3 brokers in service, 1 with problems"));
}

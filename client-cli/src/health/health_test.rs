//! The verdict goes by what can still be done.

use trimaran_api::controller::BrokerStatus;
use trimaran_api::problems::{BrokerProblems, Problem, Severity, kinds};
use trimaran_metadata::{ChangeReason, FenceReason};
use trimaran_types::BrokerId;

use super::*;
use crate::explain::test_facts::facts;

const HEARD: [Option<u64>; 2] = [Some(50), Some(60)];

#[test]
fn each_state_has_its_cause() {
    let all = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    let well = Verdict::of(&facts(&[], all, HEARD));
    assert_eq!(well.state, State::Healthy);
    assert_eq!(
        well.text(),
        "HEALTHY  1 of 1 partitions can be written, 0 under-replicated; 3 brokers in service; 3 of 3 \
         controllers, 1 more may fail"
    );
    let silent = Verdict::of(&facts(&[], all, [Some(50), None]));
    assert_eq!(silent.state, State::Degraded);
    assert!(
        silent
            .text()
            .contains("try: trimaran dev start controller-3")
    );

    let dead = [(1, FenceReason::ConnectionRefused)];
    let two = (Some(2), &[2, 3][..], ChangeReason::BrokerFenced);
    let lacking = Verdict::of(&facts(&dead, two, HEARD));
    assert_eq!(lacking.state, State::Degraded);
    let text = lacking.text();
    assert!(
        text.contains("1 under-replicated; 2 brokers in service, 1 missing"),
        "{text}"
    );
    assert!(text.contains("why: its process has ended"), "{text}");

    let dead = [1, 2].map(|id| (id, FenceReason::ShutDown));
    let one = (Some(3), &[3][..], ChangeReason::BrokerFenced);
    let stuck = Verdict::of(&facts(&dead, one, HEARD));
    assert_eq!(stuck.state, State::Critical);
    assert!(
        stuck
            .text()
            .starts_with("CRITICAL  0 of 1 partitions can be written")
    );
    let mut lost = facts(&[], all, HEARD);
    lost.quorum.leader_id = None;
    assert_eq!(Verdict::of(&lost).state, State::Critical);
}

/// What the active controller hears of the brokers 1 to 3.
fn heard(told: [serde_json::Value; 3]) -> Vec<BrokerStatus> {
    let status = |(id, told): (u32, serde_json::Value)| {
        let mut status = serde_json::json!({
            "broker_id": id, "broker_epoch": id, "state": "active", "reason": "caught-up",
            "client_address": "h:1", "inter_node_address": "h:2", "rack": null, "leaders": 0,
            "replicas": 0, "in_sync": 0, "last_contact_ms": 40, "metadata_end": 1,
        });
        let fields = told.as_object().unwrap().clone();
        status.as_object_mut().unwrap().extend(fields);
        serde_json::from_value(status).unwrap()
    };
    (1..).zip(told).map(status).collect()
}

#[test]
fn a_broker_that_lives_and_does_not_follow_is_named_with_what_helps() {
    let all = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    let well = serde_json::json!({ "metadata_lag_ms": 100 });
    let late = serde_json::json!({ "metadata_lag_ms": 61_000 });
    let apart = serde_json::json!({ "metadata_problem": "another metadata history" });
    let mut cluster = facts(&[], all, HEARD);
    cluster.brokers = heard([well.clone(), well.clone(), well.clone()]);
    assert_eq!(Verdict::of(&cluster).state, State::Healthy);
    cluster.brokers = heard([well, late.clone(), apart.clone()]);
    let verdict = Verdict::of(&cluster);
    assert_eq!(verdict.state, State::Degraded);
    let text = verdict.text();
    for part in [
        "3 brokers in service, 2 not following the controllers",
        "the first of them for 1m",
        "why: it does not follow the controllers: another metadata history",
        "try: trimaran dev stop broker-3 && trimaran dev start broker-3",
    ] {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
    cluster.brokers = heard([late, apart.clone(), apart]);
    assert_eq!(Verdict::of(&cluster).state, State::Critical);
}

#[test]
fn a_full_or_failed_disk_is_named_with_what_helps() {
    let all = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    let mut cluster = facts(&[], all, HEARD);
    let full = serde_json::json!({
        "warnings": ["/data is full"],
        "log_dirs": [{ "path": "/data", "state": "lacks-room", "failure": null }],
    });
    let failed = serde_json::json!({
        "warnings": [],
        "log_dirs": [{ "path": "/b", "state": "failed", "failure": "/b has failed" }],
    });
    let well =
        serde_json::json!({ "log_dirs": [{ "path": "/c", "state": "ok", "failure": null }] });
    let told = [(1, well), (2, full), (3, failed)];
    let report = |(id, told)| (BrokerId(id), serde_json::from_value(told).unwrap());
    cluster.disks = told.into_iter().map(report).collect();
    let verdict = Verdict::of(&cluster);
    assert_eq!(verdict.state, State::Degraded);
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
fn nodes_of_another_release_are_a_note_and_no_fault() {
    let all = (Some(1), &[1, 2, 3][..], ChangeReason::Created);
    let node = |node: &str, known: Option<u16>| {
        let version = known.map(|known| format!("0.{known}.0"));
        serde_json::json!({ "node": node, "version": version, "metadata_version_max": known })
    };
    let mut cluster = facts(&[], all, HEARD);
    let mut told = |possible: Option<u16>, nodes: [serde_json::Value; 2]| {
        let features = serde_json::json!({
            "metadata_version": 1, "metadata_version_possible": possible, "nodes": nodes,
        });
        cluster.features = Some(serde_json::from_value(features).unwrap());
        let verdict = Verdict::of(&cluster);
        assert_eq!(verdict.state, State::Healthy, "an upgrade waits for this");
        verdict.text()
    };
    let mixed = told(
        Some(1),
        [node("controller-1", Some(3)), node("broker-2", Some(1))],
    );
    assert!(
        mixed.contains("why: broker-2 runs release 0.1.0"),
        "{mixed}"
    );
    let ready = told(
        Some(3),
        [node("controller-1", Some(3)), node("broker-2", Some(3))],
    );
    assert!(ready.contains("try: trimaran features upgrade"), "{ready}");
    let mute = told(
        None,
        [node("controller-1", Some(1)), node("broker-2", None)],
    );
    assert!(
        mute.contains("note: broker-2 sends signs of life"),
        "{mute}"
    );
    let dead = told(
        None,
        [node("controller-1", Some(1)), node("broker-9", None)],
    );
    assert!(!dead.contains("note"), "{dead}");
}

#[tokio::test]
async fn nobody_there_is_unknown() {
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = free.local_addr().unwrap().to_string();
    drop(free);
    let connection = Connection::open(vec![address]).unwrap();
    let printer = Printer::to_stdout(crate::output::OutputFormat::Json);
    let failure = HealthArguments { wait: None }
        .run(&connection, printer)
        .await;
    let code = failure.unwrap_err().exit_code();
    assert_eq!(code, std::process::ExitCode::from(UNKNOWN));
}

#[test]
fn the_severity_of_a_reported_problem_decides_the_state() {
    let verdict = |kind: &str, severity| {
        let mut facts = facts(&[], (Some(1), &[1, 2, 3], ChangeReason::Created), HEARD);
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
        Verdict::of(&facts)
    };
    for (kind, severity, state) in [
        (
            kinds::INTERNAL_TOPIC_REPLICAS,
            Severity::Note,
            State::Healthy,
        ),
        ("of-a-later-release", Severity::Degraded, State::Degraded),
        (kinds::DAMAGED_LOG, Severity::Critical, State::Critical),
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

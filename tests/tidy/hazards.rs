//! Failures known from real clusters, each with the tests that guard against it.
//!
//! When you rename one of these tests, update the list. The check fails if a listed test no longer
//! exists.

use super::sources::{Source, sources};

/// Each hazard, with its KIP or Kafka issue if there is one, and its tests.
const HAZARDS: &[(&str, &[&str])] = &[
    (
        "KIP-903: a rebooted broker with an empty disk is put back into the ISR by an old request",
        &["stale_broker_epoch_cannot_admit_a_restarted_empty_broker"],
    ),
    (
        "KIP-841: a leader with stale metadata adds a fenced or shutting-down replica to the ISR",
        &[
            "fenced_or_stopping_broker_cannot_join_the_isr",
            "only_an_active_broker_of_the_registered_epoch_joins",
        ],
    ),
    (
        "KIP-279: after two quick failovers a follower keeps records that the leader never had",
        &[
            "the_log_is_truncated_by_epochs",
            "acknowledged_records_survive_crashes_elections_and_message_loss",
        ],
    ),
    (
        "KIP-966: the last ISR member loses unflushed records, becomes leader and makes the \
         others truncate",
        &[
            "unclean_restart_ends_eligibility_if_acks_are_not_synced",
            "replica_with_missing_directory_never_leads_and_is_rebuilt",
        ],
    ),
    (
        "KAFKA-15021: a new leader epoch for each change of the ISR stops producers",
        &["isr_change_alone_does_not_set_the_leader"],
    ),
    (
        "KAFKA-14392: a broker is fenced while it waits for a heartbeat response",
        &["hanging_heartbeat_is_retried_within_the_session_timeout"],
    ),
    (
        "KAFKA-10471: a crash during startup is mistaken for a clean shutdown",
        &["clean_shutdown_marker_is_consumed_by_the_next_start"],
    ),
    (
        "KAFKA-19522: a dead replica is elected because it led last",
        &["active_last_known_leader_is_elected_if_no_replica_is_eligible"],
    ),
    (
        "the end offset reported to consumers decreases after an election",
        &[
            "recreated_empty_log_never_reports_a_lower_end",
            "resumed_leader_never_reports_a_stale_end_offset",
        ],
    ),
    (
        "a recreated topic receives operations meant for the deleted one",
        &[
            "deleted_topic_can_be_recreated_with_the_same_name",
            "topic_deleted_during_downtime_is_removed_at_startup",
        ],
    ),
    (
        "an ISR change response arrives after newer metadata and reverts it",
        &["an_older_state_is_ignored_and_a_newer_one_ends_a_proposal"],
    ),
    (
        "a re-elected leader uses follower positions from its previous epoch",
        &["follower_progress_is_reset_in_a_new_epoch"],
    ),
    (
        "a timestamp in the future keeps a segment for ever",
        &["future_timestamp_falls_back_to_the_modification_time"],
    ),
    (
        "records are deleted up to the middle of a batch, and a follower rejects the batch",
        &["new_replica_adopts_a_log_start_offset_inside_a_batch"],
    ),
    (
        "compaction removes a producer's last batch, or records that an open transaction may \
         still abort",
        &[
            "last_batch_of_an_active_producer_is_retained_empty",
            "open_transaction_does_not_block_compaction_of_other_logs",
        ],
    ),
    (
        "a busy controller processes heartbeats late and fences all brokers at once",
        &["oldest_expired_returns_unfenced_broker_with_oldest_contact"],
    ),
    (
        "a broker is unfenced, or loses its registration, while it is still recovering its logs",
        &["broker_is_unfenced_after_applying_its_own_registration"],
    ),
    (
        "a change too large for the metadata log is detected only when it is appended",
        &["largest_topic_fits_one_entry_and_larger_is_rejected"],
    ),
    (
        "file descriptors limit the number of partitions on a broker",
        &[
            "dirty_logs_hold_one_descriptor_each_until_their_checkpoint",
            "replay_bounds_its_open_files",
        ],
    ),
];

#[test]
fn every_hazard_has_its_tests() {
    let sources = sources();
    let exists = |test: &str| sources.iter().any(|source| has_test(source, test));
    let mut missing = Vec::new();
    for (hazard, tests) in HAZARDS {
        assert!(!tests.is_empty(), "no test guards against: {hazard}");
        let absent = tests.iter().filter(|test| !exists(test));
        missing.extend(absent.map(|test| format!("{test}, which guards against: {hazard}")));
    }
    assert!(missing.is_empty(), "no such test:\n{}", missing.join("\n"));
}

/// Returns whether `source` defines a test function called `name`.
fn has_test(source: &Source, name: &str) -> bool {
    let head = format!("fn {name}(");
    let lines: Vec<&str> = source.text.lines().collect();
    let mut definitions = (0..lines.len()).filter(|at| lines[*at].contains(&head));
    definitions.any(|at| {
        let above = lines[..at].iter().rev();
        let mut attributes = above.take_while(|line| line.trim().starts_with("#["));
        attributes.any(|line| line.contains("test]") || line.contains("::test("))
    })
}

#[test]
fn has_test_matches_only_test_functions() {
    let source = |text: &str| Source {
        path: "x.rs".into(),
        text: text.to_owned(),
    };
    for test_source in [
        "#[test]\nfn it() {}",
        "#[tokio::test]\n#[ignore]\nasync fn it() {}",
    ] {
        assert!(has_test(&source(test_source), "it"), "{test_source}");
    }
    for other_source in [
        "fn it() {}",
        "#[test]\nfn its() {}",
        "#[test]\nfn a() {}\nfn it() {}",
    ] {
        assert!(!has_test(&source(other_source), "it"), "{other_source}");
    }
}

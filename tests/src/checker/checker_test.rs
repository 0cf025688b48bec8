//! Tests the checker on constructed histories, with at least one violation of each guarantee.

use std::time::Duration;

use trimaran_types::{Offset, PartitionIndex};

use super::{Anomaly, check};
use crate::history::{
    Attempt, AttemptOutcome, FinalRead, History, ObservedRecord, Read, RejectedPosition, ValueId,
};

const P: PartitionIndex = PartitionIndex(0);

fn value(sequence: u64) -> ValueId {
    ValueId {
        producer: 1,
        sequence,
    }
}

/// Returns an attempt that lasts from `from` to `to` seconds.
fn attempt(sequence: u64, from: u64, to: u64, outcome: AttemptOutcome) -> Attempt {
    Attempt {
        value: value(sequence),
        partition: P,
        invoked: Duration::from_secs(from),
        completed: Duration::from_secs(to),
        outcome,
    }
}

/// Returns an attempt acknowledged at `offset`, timed by its sequence number.
fn acked(sequence: u64, offset: i64) -> Attempt {
    attempt(
        sequence,
        sequence * 10,
        sequence * 10 + 1,
        AttemptOutcome::Acked(Offset(offset)),
    )
}

fn observed_records(from: i64, values: &[u64]) -> Vec<ObservedRecord> {
    (from..)
        .zip(values)
        .map(|(offset, sequence)| ObservedRecord {
            offset: Offset(offset),
            value: Some(value(*sequence)),
        })
        .collect()
}

fn read(from: i64, values: &[u64]) -> Read {
    Read {
        consumer: 9,
        partition: P,
        from: Offset(from),
        completed: Duration::ZERO,
        records: observed_records(from, values),
    }
}

fn final_read(values: &[u64]) -> FinalRead {
    FinalRead {
        through: "broker".to_owned(),
        partition: P,
        start: Offset::ZERO,
        end: Offset(i64::try_from(values.len()).unwrap()),
        records: observed_records(0, values),
    }
}

/// Returns a valid history: values 0 to 2 are acknowledged, 3 is rejected, and 4 has an unknown
/// outcome but is stored.
fn valid_history() -> History {
    History {
        attempts: vec![
            acked(0, 0),
            acked(1, 1),
            acked(2, 2),
            attempt(3, 30, 31, AttemptOutcome::Rejected("no leader".to_owned())),
            attempt(4, 40, 41, AttemptOutcome::Unknown("time-out".to_owned())),
        ],
        reads: vec![read(0, &[0, 1]), read(2, &[]), read(2, &[2, 4])],
        rejected_positions: vec![],
        final_reads: vec![final_read(&[0, 1, 2, 4]), final_read(&[0, 1, 2, 4])],
    }
}

/// Asserts that the history has exactly the anomaly kinds in `expected`.
#[track_caller]
fn assert_anomalies(history: &History, expected: &[&str]) {
    let verdict = check(history);
    let mut kinds: Vec<&str> = verdict.anomalies.iter().map(kind_name).collect();
    kinds.dedup();
    assert_eq!(kinds, expected, "{:#?}", verdict.anomalies);
    assert!(verdict.into_result().is_err());
}

fn kind_name(anomaly: &Anomaly) -> &'static str {
    match anomaly {
        Anomaly::Lost { .. } => "lost",
        Anomaly::TwoValues { .. } => "two values",
        Anomaly::OutOfOrder { .. } => "out of order",
        Anomaly::Skipped { .. } => "skipped",
        Anomaly::Vanished { .. } => "vanished",
        Anomaly::PositionRejected { .. } => "position rejected",
        Anomaly::NeverWritten { .. } => "never written",
        Anomaly::Duplicated { .. } => "duplicated",
        Anomaly::Unproven { .. } => "unproven",
    }
}

#[test]
fn valid_history_passes_with_correct_counts() {
    let verdict = check(&valid_history()).into_result().unwrap();
    assert_eq!(
        (verdict.acked, verdict.rejected, verdict.unknown),
        (3, 1, 1)
    );
    assert_eq!(
        (verdict.unknown_and_stored, verdict.duplicates_allowed),
        (1, 0)
    );
    assert_eq!(verdict.read, 4);
}

#[test]
fn write_with_unknown_outcome_may_be_absent() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 1, 2])];
    let verdict = check(&history).into_result().unwrap();
    assert_eq!(verdict.unknown_and_stored, 0);
}

#[test]
fn detects_truncated_acknowledged_value() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 1])];
    assert_anomalies(&history, &["lost"]);
}

#[test]
fn detects_value_missing_from_one_of_two_final_reads() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads[1] = final_read(&[0, 1]);
    assert_anomalies(&history, &["lost"]);
}

#[test]
fn detects_replaced_acknowledged_value() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 4, 2])];
    assert_anomalies(&history, &["two values", "lost"]);
}

#[test]
fn detects_moved_acknowledged_value() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 4, 1, 2])];
    let anomalies = check(&history).anomalies;
    let moved = Anomaly::Lost {
        partition: P,
        offset: Offset(1),
        value: value(1),
        found_at: Some(Offset(2)),
    };
    assert!(anomalies.contains(&moved), "{anomalies:#?}");
}

#[test]
fn detects_two_writes_acknowledged_at_one_offset() {
    let mut history = valid_history();
    // The two writes are concurrent, so they cause no ordering violation.
    history
        .attempts
        .push(attempt(5, 20, 21, AttemptOutcome::Acked(Offset(2))));
    assert_anomalies(&history, &["two values", "lost"]);
}

#[test]
fn detects_reads_that_disagree() {
    let mut history = valid_history();
    history.reads.push(read(3, &[3]));
    history.attempts[3].outcome = AttemptOutcome::Unknown("reset".to_owned());
    assert_anomalies(&history, &["two values"]);
}

#[test]
fn detects_later_write_at_lower_offset() {
    let mut history = valid_history();
    history.attempts[0] = acked(0, 1);
    history.attempts[1] = acked(1, 0);
    history.reads.clear();
    history.final_reads = vec![final_read(&[1, 0, 2, 4])];
    assert_anomalies(&history, &["out of order"]);
}

#[test]
fn overlapping_writes_may_take_either_order() {
    let mut history = valid_history();
    history.attempts[0] = attempt(0, 0, 15, AttemptOutcome::Acked(Offset(1)));
    history.attempts[1] = attempt(1, 10, 11, AttemptOutcome::Acked(Offset(0)));
    history.reads.clear();
    history.final_reads = vec![final_read(&[1, 0, 2, 4])];
    assert_eq!(check(&history).anomalies, []);
}

#[test]
fn retried_write_is_ordered_by_its_first_attempt() {
    let mut history = valid_history();
    let broken = AttemptOutcome::Unknown("connection broke".to_owned());
    history.attempts[0] = attempt(0, 0, 5, broken);
    history
        .attempts
        .push(attempt(0, 50, 51, AttemptOutcome::Acked(Offset(0))));
    assert_eq!(check(&history).anomalies, []);
    // A rejected attempt wrote nothing that a later response could refer to.
    history.attempts[0].outcome = AttemptOutcome::Rejected("no leader".to_owned());
    assert_anomalies(&history, &["out of order"]);
}

#[test]
fn detects_skipped_offset() {
    let mut history = valid_history();
    history.reads[0].records[1].offset = Offset(2);
    history.reads[0].records[1].value = Some(value(2));
    assert_anomalies(&history, &["skipped"]);
}

#[test]
fn detects_read_starting_after_requested_offset() {
    let mut history = valid_history();
    history.reads[2].from = Offset(1);
    assert_anomalies(&history, &["skipped"]);
}

#[test]
fn detects_vanished_record() {
    let mut history = valid_history();
    history.final_reads = vec![final_read(&[0, 1, 2])];
    assert_anomalies(&history, &["vanished"]);
}

#[test]
fn detects_rejected_consumer_position() {
    let mut history = valid_history();
    history.rejected_positions.push(RejectedPosition {
        consumer: 9,
        partition: P,
        position: Offset(4),
        completed: Duration::ZERO,
        message: "offset 4 is out of range".to_owned(),
    });
    assert_anomalies(&history, &["position rejected"]);
}

#[test]
fn detects_stored_rejected_write() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 1, 2, 3])];
    assert_anomalies(&history, &["never written"]);
}

#[test]
fn detects_value_from_no_producer() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 1, 2, 77])];
    assert_anomalies(&history, &["never written"]);
    history.final_reads[0].records[3].value = None;
    assert_anomalies(&history, &["never written"]);
}

#[test]
fn duplicate_requires_its_own_attempt() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 1, 2, 2])];
    assert_anomalies(&history, &["duplicated"]);
    history.attempts.push(attempt(
        2,
        18,
        19,
        AttemptOutcome::Rejected("no leader".to_owned()),
    ));
    assert_anomalies(&history, &["duplicated"]);
    history.attempts.push(attempt(
        2,
        18,
        19,
        AttemptOutcome::Unknown("time-out".to_owned()),
    ));
    let verdict = check(&history).into_result().unwrap();
    assert_eq!(verdict.duplicates_allowed, 1);
}

#[test]
fn one_unknown_attempt_allows_only_one_copy() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 1, 2, 4, 4])];
    assert_anomalies(&history, &["duplicated"]);
}

#[test]
fn missing_or_incomplete_final_read_is_unproven() {
    let mut history = valid_history();
    history.final_reads.clear();
    assert_anomalies(&history, &["unproven"]);

    let mut history = valid_history();
    history.final_reads[0].end = Offset(9);
    assert_anomalies(&history, &["unproven"]);

    let mut history = valid_history();
    history.final_reads[0].start = Offset(1);
    assert_anomalies(&history, &["unproven"]);
}

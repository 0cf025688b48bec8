//! Tests the checker on constructed histories of a plain log, and builds histories for other tests.

use std::time::Duration;

use trimaran_types::{Offset, PartitionIndex};

use super::report::ANOMALIES_PER_CHECK_MAX;
use super::{Check, check};
use crate::history::{
    Attempt, AttemptOutcome, EndOffset, Event, FinalRead, History, Idempotence, ObservedRecord,
    Outcome, Read, RejectedPosition, TopicSettings, ValueId,
};

pub(super) const TOPIC: &str = "orders";
pub(super) const P: PartitionIndex = PartitionIndex(0);

pub(super) const fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(super) fn timeout() -> Outcome {
    Outcome::Unknown("timeout".to_owned())
}

pub(super) fn rejection() -> Outcome {
    Outcome::Rejected("invalid".to_owned())
}

pub(super) fn settings() -> TopicSettings {
    TopicSettings {
        topic: TOPIC.to_owned(),
        ..TopicSettings::default()
    }
}

pub(super) fn value(sequence: u64) -> ValueId {
    ValueId {
        producer: 1,
        sequence,
    }
}

/// Returns an attempt that lasts from `from` to `to` seconds.
pub(super) fn attempt(sequence: u64, from: u64, to: u64, outcome: AttemptOutcome) -> Attempt {
    Attempt {
        topic: TOPIC.to_owned(),
        value: value(sequence),
        partition: P,
        invoked: Duration::from_secs(from),
        completed: Duration::from_secs(to),
        outcome,
        ..Attempt::default()
    }
}

/// Returns an attempt acknowledged at `offset`, timed by its sequence number.
pub(super) fn acked(sequence: u64, offset: i64) -> Attempt {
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
            ..ObservedRecord::default()
        })
        .collect()
}

pub(super) fn read(from: i64, values: &[u64]) -> Read {
    Read {
        topic: TOPIC.to_owned(),
        consumer: 9,
        partition: P,
        from: Offset(from),
        completed: at(500),
        records: observed_records(from, values),
        ..Read::default()
    }
}

pub(super) fn final_read(values: &[u64]) -> FinalRead {
    FinalRead {
        topic: TOPIC.to_owned(),
        through: "broker".to_owned(),
        partition: P,
        start: Offset::ZERO,
        end: Offset(i64::try_from(values.len()).unwrap()),
        stable_end: None,
        completed: at(1000),
        records: observed_records(0, values),
    }
}

/// Returns records from pairs of offset and sequence number.
pub(super) fn sparse(records: &[(i64, u64)]) -> Vec<ObservedRecord> {
    let records = records.iter();
    records
        .flat_map(|&(offset, sequence)| observed_records(offset, &[sequence]))
        .collect()
}

/// Returns a final read of `start..end` from pairs of offset and sequence number.
pub(super) fn sparse_final_read(start: i64, end: i64, records: &[(i64, u64)]) -> FinalRead {
    FinalRead {
        start: Offset(start),
        end: Offset(end),
        records: sparse(records),
        ..final_read(&[])
    }
}

/// Returns a valid history: values 0 to 2 are acknowledged, 3 is rejected, and 4 has an unknown
/// outcome but is stored.
pub(super) fn valid_history() -> History {
    History {
        attempts: vec![
            acked(0, 0),
            acked(1, 1),
            acked(2, 2),
            attempt(3, 30, 31, AttemptOutcome::Rejected("no leader".to_owned())),
            attempt(4, 40, 41, AttemptOutcome::Unknown("time-out".to_owned())),
        ],
        reads: vec![read(0, &[0, 1]), read(2, &[]), read(2, &[2, 4])],
        final_reads: vec![final_read(&[0, 1, 2, 4]), final_read(&[0, 1, 2, 4])],
        ..History::default()
    }
}

/// Asserts that exactly the checks in `expected` fail, and that each anomaly shows its operations.
#[track_caller]
pub(super) fn assert_anomalies(history: &History, expected: &[Check]) {
    let verdict = check(history);
    let mut checks: Vec<Check> = verdict.anomalies.iter().map(|it| it.check).collect();
    checks.dedup();
    assert_eq!(checks, expected, "{:#?}", verdict.anomalies);
    for anomaly in &verdict.anomalies {
        assert!(anomaly.check == Check::Unproven || !anomaly.operations.is_empty());
    }
    assert_eq!(verdict.into_result().is_ok(), expected.is_empty());
}

#[track_caller]
pub(super) fn assert_legal(history: &History) {
    assert_anomalies(history, &[]);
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
    assert_anomalies(&history, &[Check::LostWrite]);
}

#[test]
fn detects_value_missing_from_one_of_two_final_reads() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads[1] = final_read(&[0, 1]);
    assert_anomalies(&history, &[Check::LostWrite]);
}

#[test]
fn detects_replaced_acknowledged_value() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 4, 2])];
    assert_anomalies(&history, &[Check::TwoValues, Check::LostWrite]);
}

#[test]
fn detects_moved_acknowledged_value() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 4, 1, 2])];
    assert_anomalies(
        &history,
        &[Check::TwoValues, Check::LostWrite, Check::Duplicated],
    );
}

#[test]
fn detects_two_writes_acknowledged_at_one_offset() {
    let mut history = valid_history();
    // The two writes are concurrent, so they cause no ordering violation.
    history
        .attempts
        .push(attempt(5, 20, 21, AttemptOutcome::Acked(Offset(2))));
    assert_anomalies(&history, &[Check::TwoValues, Check::LostWrite]);
}

#[test]
fn detects_reads_that_disagree() {
    let mut history = valid_history();
    history.reads.push(read(3, &[3]));
    history.attempts[3].outcome = AttemptOutcome::Unknown("reset".to_owned());
    assert_anomalies(&history, &[Check::TwoValues]);
}

#[test]
fn detects_later_write_at_lower_offset() {
    let mut history = valid_history();
    history.attempts[0] = acked(0, 1);
    history.attempts[1] = acked(1, 0);
    history.reads.clear();
    history.final_reads = vec![final_read(&[1, 0, 2, 4])];
    assert_anomalies(&history, &[Check::OutOfOrder]);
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
    assert_anomalies(&history, &[Check::OutOfOrder]);
}

#[test]
fn detects_skipped_offset() {
    let mut history = valid_history();
    history.reads[0].records[1].offset = Offset(2);
    history.reads[0].records[1].value = Some(value(2));
    assert_anomalies(&history, &[Check::Skipped]);
}

#[test]
fn detects_read_starting_after_requested_offset() {
    let mut history = valid_history();
    history.reads[2].from = Offset(1);
    assert_anomalies(&history, &[Check::Skipped]);
}

#[test]
fn detects_vanished_record() {
    let mut history = valid_history();
    history.final_reads = vec![final_read(&[0, 1, 2])];
    assert_anomalies(&history, &[Check::Vanished]);
}

#[test]
fn detects_rejected_consumer_position() {
    let mut history = valid_history();
    history.rejected_positions.push(RejectedPosition {
        topic: TOPIC.to_owned(),
        consumer: 9,
        partition: P,
        position: Offset(4),
        completed: Duration::ZERO,
        message: "offset 4 is out of range".to_owned(),
    });
    assert_anomalies(&history, &[Check::PositionRejected]);
}

#[test]
fn detects_stored_rejected_write() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 1, 2, 3])];
    assert_anomalies(&history, &[Check::RejectedWriteStored]);
}

#[test]
fn detects_value_from_no_producer() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 1, 2, 77])];
    assert_anomalies(&history, &[Check::NeverWritten]);
    history.final_reads[0].records[3].value = None;
    assert_anomalies(&history, &[Check::NeverWritten]);
}

#[test]
fn duplicate_requires_its_own_attempt() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 1, 2, 2])];
    assert_anomalies(&history, &[Check::Duplicated]);
    history.attempts.push(attempt(
        2,
        18,
        19,
        AttemptOutcome::Rejected("no leader".to_owned()),
    ));
    assert_anomalies(&history, &[Check::Duplicated]);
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
    assert_anomalies(&history, &[Check::Duplicated]);
}

#[test]
fn missing_or_incomplete_final_read_is_unproven() {
    let mut history = valid_history();
    history.final_reads.clear();
    assert_anomalies(&history, &[Check::Unproven]);

    let mut history = valid_history();
    history.final_reads[0].end = Offset(9);
    assert_anomalies(&history, &[Check::Unproven]);

    let mut history = valid_history();
    history.final_reads[0].records.swap(2, 3);
    assert_eq!(check(&history).anomalies[0].check, Check::Unproven);
}

#[test]
fn unknown_write_may_be_appended_between_final_reads() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads[0] = final_read(&[0, 1, 2]);
    assert_legal(&history);
}

#[test]
fn idempotent_retry_is_stored_once_at_its_original_offset() {
    let mut history = valid_history();
    history.push(attempt(4, 50, 51, AttemptOutcome::Acked(Offset(3))));
    for attempt in &mut history.attempts {
        attempt.idempotence = Idempotence::Keyed;
    }
    assert_legal(&history);
    history.attempts[5].outcome = AttemptOutcome::Acked(Offset(4));
    history.final_reads = vec![final_read(&[0, 1, 2, 4, 4])];
    assert_anomalies(&history, &[Check::Duplicated]);
    // The log forgets the producer when retention deletes its batches.
    history.push(TopicSettings {
        retention: Some(at(0)),
        ..settings()
    });
    history.final_reads = vec![sparse_final_read(4, 5, &[(4, 4)])];
    assert_legal(&history);
}

#[test]
fn only_sequenced_producers_keep_the_order_of_concurrent_writes() {
    let history = |idempotence| {
        let mut history = History::default();
        for (sequence, offset) in [(0, 1), (1, 0)] {
            let write = attempt(sequence, 1, 2, AttemptOutcome::Acked(Offset(offset)));
            history.push(Attempt {
                idempotence,
                ..write
            });
        }
        history.push(final_read(&[1, 0]));
        history
    };
    assert_legal(&history(Idempotence::Keyed));
    assert_anomalies(&history(Idempotence::Sequenced), &[Check::ProducerOrder]);
}

#[test]
fn end_offset_covers_all_earlier_responses() {
    let query = |end, invoked| EndOffset {
        topic: TOPIC.to_owned(),
        partition: P,
        end: Offset(end),
        invoked: at(invoked),
        completed: at(invoked + 5),
    };
    let mut history = valid_history();
    // Offset 2 is acknowledged at 21, the time at which this request is sent.
    history.end_offsets = vec![query(2, 21)];
    assert_legal(&history);
    history.end_offsets = vec![query(2, 22)];
    assert_anomalies(&history, &[Check::EndOffsetRewound]);
    history.end_offsets = vec![query(4, 50), query(3, 60)];
    assert_anomalies(&history, &[Check::EndOffsetRewound]);
}

#[test]
fn lossy_topic_may_lose_records_but_not_invent_them() {
    let mut history = valid_history();
    history.push(TopicSettings {
        lossy: true,
        ..settings()
    });
    history.final_reads = vec![final_read(&[0, 4])];
    assert_legal(&history);
    history.final_reads = vec![final_read(&[0, 77])];
    assert_anomalies(&history, &[Check::NeverWritten]);
}

#[test]
fn deleted_topic_needs_no_final_read() {
    let mut history = valid_history();
    history.final_reads.clear();
    history.push(TopicSettings {
        deleted: true,
        ..settings()
    });
    history.push(settings());
    assert_legal(&history);
}

#[test]
fn anomaly_names_its_promise_and_operations() {
    let mut history = valid_history();
    history.reads.clear();
    history.final_reads = vec![final_read(&[0, 1])];
    let verdict = check(&history);
    let anomaly = &verdict.anomalies[0];
    assert_eq!(
        anomaly.to_string().lines().next().unwrap(),
        "P-ACKED (lost-write): orders-0: value 1:2 was at offset 2, but the final read through \
         broker lacks it"
    );
    let bounds = sparse_final_read(0, 2, &[]);
    assert_eq!(
        anomaly.operations,
        [Event::from(acked(2, 2)), Event::from(bounds)]
    );
    let json = verdict.to_json();
    assert_eq!(json["passed"], false);
    assert_eq!(json["anomalies"][0]["operations"][0]["outcome"]["acked"], 2);
}

#[test]
fn every_promise_that_a_history_can_show_has_a_check() {
    let invariants = include_str!("../../../docs/internals/invariants.md");
    let table = invariants
        .lines()
        .take_while(|line| !line.starts_with("## "));
    let promises: Vec<&str> = table
        .filter_map(|line| line.strip_prefix("| ")?.split(' ').next())
        .filter(|name| name.starts_with("P-"))
        .collect();
    assert!(Check::ALL.iter().all(|it| promises.contains(&it.promise())));
    let is_checked = |promise: &str| Check::ALL.iter().any(|it| it.promise() == promise);
    let unchecked: Vec<&str> = promises.into_iter().filter(|it| !is_checked(it)).collect();
    // The simulator checks the totals, disasters, mirrors and the bucket, and other tests the evidence, the memory and the stored data.
    let elsewhere = [
        "P-ACCOUNTED",
        "P-EVIDENCE",
        "P-KEEP",
        "P-LOUD",
        "P-REMEDY",
        "P-MIRROR",
        "P-TIER",
        "P-SHARE",
        "P-STAYS",
    ];
    assert_eq!(unchecked, elsewhere);
}

/// A check that compared all pairs of operations would not finish this test.
#[test]
fn million_operations_are_checked_and_anomalies_are_limited() {
    let sequences: Vec<u64> = (0..500_000).collect();
    let mut history = History::default();
    for (offset, &sequence) in (0..).zip(&sequences) {
        history.push(acked(sequence, offset));
        history.push(read(offset, &[sequence]));
    }
    history.push(final_read(&sequences[..499_000]));
    let verdict = check(&history);
    assert_eq!(verdict.operations, 1_000_001);
    assert_eq!(verdict.anomalies.len(), ANOMALIES_PER_CHECK_MAX);
    assert!(
        verdict
            .anomalies
            .iter()
            .all(|it| it.check == Check::LostWrite)
    );
}

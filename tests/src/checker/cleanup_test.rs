//! Tests the checks of compaction, retention and `DeleteRecords`.

use trimaran_types::Offset;

use super::Check;
use super::checker_test::{
    P, TOPIC, acked, assert_anomalies, assert_legal, at, attempt, read, rejection, settings,
    sparse, sparse_final_read, timeout, valid_history,
};
use crate::history::{
    Attempt, AttemptOutcome, DeleteRecords, History, ObservedRecord, Outcome, Read,
    RejectedPosition, TopicSettings, Transaction, TransactionOutcome,
};

/// Returns a compacted log with key 1 at offset 0, key 2 at 1 and 3, and a tombstone for key 1 at
/// 2. Its final read has the given records.
fn compacted(served: &[(i64, u64)]) -> History {
    let mut history = History::default();
    history.push(TopicSettings {
        compacted: true,
        ..settings()
    });
    for (sequence, offset, key) in [(0, 0, 1), (1, 1, 2), (2, 2, 1), (3, 3, 2)] {
        let tombstone = sequence == 2;
        history.push(Attempt {
            key: Some(key),
            tombstone,
            ..acked(sequence, offset)
        });
    }
    history.push(sparse_final_read(0, 4, served));
    history
}

fn tombstone(offset: i64, key: u32) -> ObservedRecord {
    ObservedRecord {
        offset: Offset(offset),
        value: None,
        key: Some(key),
        tombstone: true,
    }
}

#[test]
fn compaction_removes_replaced_values_and_then_tombstones() {
    let mut history = compacted(&[(0, 0), (3, 3)]);
    history.final_reads[0].records.insert(1, tombstone(2, 1));
    history.push(sparse_final_read(0, 4, &[(3, 3)]));
    assert_legal(&history);
}

#[test]
fn detects_key_that_outlives_its_tombstone_on_one_replica() {
    let mut history = compacted(&[(3, 3)]);
    history.push(sparse_final_read(0, 4, &[(0, 0), (3, 3)]));
    assert_anomalies(&history, &[Check::ResurrectedKey]);
}

#[test]
fn aborted_tombstone_deletes_nothing() {
    let mut history = compacted(&[(0, 0), (3, 3)]);
    history.attempts[2].transaction = Some(1);
    let outcome = TransactionOutcome::Aborted;
    history.push(Transaction {
        id: 1,
        outcome,
        ..Transaction::default()
    });
    assert_legal(&history);
    history.final_reads[0].records.remove(0);
    assert_anomalies(&history, &[Check::LostWrite]);
}

#[test]
fn latest_value_survives_unless_an_unknown_tombstone_may_have_deleted_it() {
    let mut history = compacted(&[]);
    assert_anomalies(&history, &[Check::LostWrite]);
    let unknown = attempt(4, 1, 2, AttemptOutcome::Unknown("timeout".to_owned()));
    history.push(Attempt {
        key: Some(2),
        tombstone: true,
        ..unknown
    });
    assert_legal(&history);
}

#[test]
fn detects_tombstone_that_no_producer_sent() {
    let mut history = compacted(&[(3, 3)]);
    history.final_reads[0].end = Offset(5);
    history.final_reads[0].records.push(tombstone(4, 2));
    assert_anomalies(&history, &[Check::NeverWritten]);
}

#[test]
fn read_of_compacted_log_skips_only_replaced_records() {
    // The final read comes from a replica whose cleaner lags.
    let mut history = compacted(&[(1, 1), (3, 3), (4, 4)]);
    history.final_reads[0].end = Offset(5);
    history.push(Attempt {
        key: Some(3),
        ..acked(4, 4)
    });
    history.push(Read {
        records: sparse(&[(3, 3), (4, 4)]),
        ..read(0, &[])
    });
    assert_legal(&history);
    history.reads[0].records.remove(0);
    assert_anomalies(&history, &[Check::Skipped]);
}

/// Returns a history whose log starts at offset 2. Offset 1 was sent at 10, and the run ends at
/// 1000.
fn trimmed() -> History {
    History {
        final_reads: vec![sparse_final_read(2, 4, &[(2, 2), (3, 4)])],
        ..valid_history()
    }
}

fn deletion(before: i64, outcome: Outcome) -> DeleteRecords {
    DeleteRecords {
        topic: TOPIC.to_owned(),
        partition: P,
        before: Offset(before),
        invoked: at(600),
        completed: at(601),
        outcome,
    }
}

#[test]
fn retention_deletes_only_old_records() {
    let mut history = trimmed();
    assert_anomalies(&history, &[Check::PrematureDeletion]);
    history.push(TopicSettings {
        retention: Some(at(991)),
        ..settings()
    });
    assert_anomalies(&history, &[Check::PrematureDeletion]);
    history.push(TopicSettings {
        retention: Some(at(990)),
        ..settings()
    });
    assert_legal(&history);
}

#[test]
fn delete_records_covers_only_its_range_even_with_an_unknown_outcome() {
    let mut history = trimmed();
    history.deletions = vec![deletion(1, Outcome::Acked), deletion(2, rejection())];
    assert_anomalies(&history, &[Check::PrematureDeletion]);
    history.deletions[1].outcome = timeout();
    assert_legal(&history);
}

#[test]
fn only_an_acknowledged_deletion_must_last() {
    let mut history = trimmed();
    history.push(deletion(3, timeout()));
    assert_legal(&history);
    history.deletions[0].outcome = Outcome::Acked;
    assert_anomalies(&history, &[Check::DeletionUndone]);
}

#[test]
fn consumer_below_the_log_start_may_be_rejected_and_reset() {
    let mut history = trimmed();
    history.push(deletion(2, Outcome::Acked));
    history.push(Read {
        from: Offset(0),
        ..read(2, &[2])
    });
    history.push(RejectedPosition {
        topic: TOPIC.to_owned(),
        partition: P,
        consumer: 9,
        position: Offset(1),
        completed: at(700),
        message: "out of range".to_owned(),
    });
    assert_legal(&history);
    history.rejected_positions[0].position = Offset(2);
    history.push(Read {
        from: Offset(0),
        ..read(3, &[4])
    });
    assert_anomalies(&history, &[Check::Skipped, Check::PositionRejected]);
}

#[test]
fn deletion_that_a_new_leader_undid_explains_a_rejected_position() {
    let mut history = valid_history();
    history.push(deletion(2, timeout()));
    history.push(RejectedPosition {
        topic: TOPIC.to_owned(),
        partition: P,
        consumer: 9,
        position: Offset(1),
        completed: at(700),
        message: "out of range".to_owned(),
    });
    assert_legal(&history);
    history.deletions[0].outcome = rejection();
    assert_anomalies(&history, &[Check::PositionRejected]);
}

//! Tests the checks of transactions and exactly-once copying.

use trimaran_types::Offset;

use super::Check;
use super::checker_test::{
    P, TOPIC, acked, assert_anomalies, assert_legal, at, final_read, read, sparse,
    sparse_final_read,
};
use super::groups_test::{GROUP, commit, fetch};
use crate::history::TransactionOutcome::{self, Aborted, Committed, Unknown};
use crate::history::{
    Attempt, AttemptOutcome, CopySource, FinalRead, History, OffsetCommit, OffsetFetch, Outcome,
    ProducerInit, Read, Transaction,
};

const BOTH: &[(i64, u64)] = &[(0, 1), (1, 2)];

fn end(id: u64, invoked: u64, outcome: TransactionOutcome) -> Transaction {
    Transaction {
        id,
        instance: 1,
        invoked: at(invoked),
        completed: at(invoked + 1),
        outcome,
        ..Transaction::default()
    }
}

/// Returns a history in which transaction 1 writes two records at 10 and 20, and ends at 30. Its
/// final read has the given records.
fn transaction(outcome: TransactionOutcome, served: &[(i64, u64)]) -> History {
    let mut history = History::default();
    for (sequence, offset) in [(1, 0), (2, 1)] {
        history.push(Attempt {
            transaction: Some(1),
            ..acked(sequence, offset)
        });
    }
    history.push(end(1, 30, outcome));
    history.push(sparse_final_read(0, 3, served));
    history
}

#[test]
fn committed_transaction_is_entirely_visible() {
    assert_legal(&transaction(Committed, BOTH));
    assert_anomalies(&transaction(Committed, &[]), &[Check::TornTransaction]);
}

#[test]
fn known_outcome_overrides_an_unknown_one_in_any_order() {
    let mut history = transaction(Committed, &[]);
    history.push(end(1, 30, Unknown));
    assert_anomalies(&history, &[Check::TornTransaction]);
    history.transactions.reverse();
    assert_anomalies(&history, &[Check::TornTransaction]);
}

#[test]
fn unknown_transaction_is_all_or_nothing_across_topics() {
    assert_legal(&transaction(Unknown, &[]));
    let mut history = transaction(Unknown, BOTH);
    assert_legal(&history);
    let topic = "payments".to_owned();
    history.push(Attempt {
        topic: topic.clone(),
        transaction: Some(1),
        ..acked(0, 0)
    });
    history.push(FinalRead {
        topic,
        ..sparse_final_read(0, 2, &[])
    });
    assert_anomalies(&history, &[Check::TornTransaction]);
}

#[test]
fn aborted_records_are_visible_only_with_read_uncommitted() {
    let mut history = transaction(Aborted, &[]);
    history.push(read(0, &[1, 2]));
    assert_legal(&history);
    history.reads[0].read_committed = true;
    assert_anomalies(&history, &[Check::AbortedRead]);
    assert_anomalies(&transaction(Aborted, BOTH), &[Check::AbortedRead]);
}

#[test]
fn records_are_visible_from_the_commit_request_on() {
    let mut history = transaction(Committed, BOTH);
    history.push(Read {
        read_committed: true,
        completed: at(30),
        ..read(0, &[1])
    });
    assert_legal(&history);
    history.reads[0].completed = at(29);
    assert_anomalies(&history, &[Check::AbortedRead]);
}

#[test]
fn read_skips_markers_and_aborted_records_only() {
    let history = |outcome, served: &[(i64, u64)]| {
        let mut history = transaction(outcome, &[]);
        history.push(acked(4, 3));
        history.final_reads = vec![sparse_final_read(0, 4, served)];
        history.push(Read {
            read_committed: true,
            records: sparse(&[(3, 4)]),
            ..read(0, &[])
        });
        history
    };
    assert_legal(&history(Aborted, &[(3, 4)]));
    assert_anomalies(
        &history(Committed, &[(0, 1), (1, 2), (3, 4)]),
        &[Check::Skipped],
    );
}

#[test]
fn detects_hanging_transaction() {
    let mut history = transaction(Unknown, &[]);
    history.final_reads[0].stable_end = Some(Offset(3));
    assert_legal(&history);
    history.final_reads[0].stable_end = Some(Offset(0));
    assert_anomalies(&history, &[Check::HangingTransaction]);
}

#[test]
fn delayed_produce_joins_a_later_transaction_only_before_kip_890() {
    let mut history = transaction(Aborted, &[(1, 2)]);
    history.attempts[1].outcome = AttemptOutcome::Unknown("timeout".to_owned());
    history.push(end(2, 40, Committed));
    assert_anomalies(&history, &[Check::AbortedRead]);
    history.transactions[0].shared_epoch = true;
    assert_legal(&history);
    history.transactions[1].outcome = Aborted;
    assert_anomalies(&history, &[Check::AbortedRead]);
}

#[test]
fn transaction_after_a_delayed_end_may_be_torn() {
    let mut history = transaction(Committed, &[(1, 2)]);
    history.transactions[0].shared_epoch = true;
    assert_anomalies(&history, &[Check::TornTransaction]);
    history.transactions[0].after_delayed_end = true;
    assert_legal(&history);
}

/// Adds a commit of offset 2 to transaction 1, and a final fetch.
fn with_offset(mut history: History, fetched: Option<i64>) -> History {
    history.push(OffsetCommit {
        transaction: Some(1),
        ..commit(2, 25, Outcome::Acked)
    });
    history.push(OffsetFetch {
        is_final: true,
        ..fetch(fetched, 900)
    });
    history
}

#[test]
fn offsets_share_the_outcome_of_the_records() {
    for outcome in [Committed, Unknown] {
        assert_legal(&with_offset(transaction(outcome, BOTH), Some(2)));
        assert_anomalies(
            &with_offset(transaction(outcome, BOTH), None),
            &[Check::TornOffset],
        );
    }
    for outcome in [Aborted, Unknown] {
        assert_legal(&with_offset(transaction(outcome, &[]), None));
        assert_anomalies(
            &with_offset(transaction(outcome, &[]), Some(2)),
            &[Check::AbortedOffset],
        );
    }
}

#[test]
fn only_a_stable_fetch_waits_for_the_marker() {
    let mut history = with_offset(transaction(Committed, BOTH), Some(2));
    history.push(fetch(None, 40));
    assert_legal(&history);
    history.offset_fetches[1].stable = true;
    assert_anomalies(&history, &[Check::TornOffset]);
    history.offset_fetches[1] = fetch(Some(2), 27);
    assert_anomalies(&history, &[Check::AbortedOffset]);
}

/// Starts instance 1 from 1 to 2, and instance 2 from `invoked` to `completed`.
fn with_takeover(mut history: History, invoked: u64, completed: u64) -> History {
    for (instance, invoked, completed) in [(1, 1, 2), (2, invoked, completed)] {
        history.push(ProducerInit {
            transactional_id: "copier".to_owned(),
            instance,
            invoked: at(invoked),
            completed: at(completed),
        });
    }
    history
}

#[test]
fn zombie_neither_writes_nor_commits() {
    for outcome in [Committed, Unknown] {
        let history = with_takeover(transaction(outcome, BOTH), 25, 26);
        assert_anomalies(&history, &[Check::ZombieProducer]);
    }
    assert_anomalies(
        &with_takeover(transaction(Aborted, &[]), 15, 16),
        &[Check::ZombieProducer],
    );
    assert_legal(&with_takeover(transaction(Unknown, &[]), 25, 26));
}

#[test]
fn concurrent_takeover_may_lose_the_race() {
    assert_legal(&with_takeover(transaction(Committed, BOTH), 25, 30));
    assert_legal(&with_takeover(transaction(Committed, BOTH), 2, 5));
}

/// Returns a history in which a group copies from an input of two records. Each copy is a pair of
/// input offset and outcome, and has its own transaction. The group ends at `position`.
fn copied(copies: &[(i64, TransactionOutcome)], position: i64) -> History {
    let mut history = History::default();
    history.attempts.extend([acked(0, 0), acked(1, 1)]);
    history.push(final_read(&[0, 1]));
    let (topic, mut served) = ("copies".to_owned(), Vec::new());
    for ((id, offset), &(input, outcome)) in (2..).zip(0..).zip(copies) {
        let source = CopySource {
            group: GROUP.to_owned(),
            topic: TOPIC.to_owned(),
            partition: P,
            offset: Offset(input),
        };
        history.push(Attempt {
            topic: topic.clone(),
            transaction: Some(id),
            source: Some(source),
            ..acked(id, offset)
        });
        history.push(end(id, id * 10 + 5, outcome));
        if outcome == Committed {
            served.push((offset, id));
        }
    }
    history.push(FinalRead {
        topic,
        ..sparse_final_read(0, 10, &served)
    });
    history.push(commit(position, 800, Outcome::Acked));
    history.push(OffsetFetch {
        is_final: true,
        ..fetch(Some(position), 900)
    });
    history
}

#[test]
fn record_is_copied_again_only_after_an_abort() {
    assert_legal(&copied(&[(0, Aborted), (0, Unknown), (0, Committed)], 1));
    assert_anomalies(
        &copied(&[(0, Committed), (0, Committed)], 1),
        &[Check::CopiedTwice],
    );
}

#[test]
fn copies_match_the_committed_offset() {
    assert_legal(&copied(&[(0, Committed), (1, Committed)], 2));
    assert_anomalies(
        &copied(&[(0, Unknown), (1, Committed)], 2),
        &[Check::CopyMismatch],
    );
    assert_anomalies(
        &copied(&[(0, Committed), (1, Committed)], 1),
        &[Check::CopyMismatch],
    );
}

#[test]
fn copying_without_a_final_fetch_is_unproven() {
    let mut history = copied(&[(0, Committed)], 1);
    history.offset_fetches.clear();
    assert_anomalies(&history, &[Check::Unproven]);
}

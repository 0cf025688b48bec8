//! Tests the producer state rules that the randomised `producer_model` test does not reach.

use trimaran_records::{EndMarker, TransactionEnd};
use trimaran_types::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::Sequence;
use super::append_validator::AppendValidator;
use super::batch::{BatchKind, ProducerBatch};
use super::check::{AppendDecision, BatchAuthor, ProducerStateError};
use super::snapshot::{format, parse};
use super::states::ProducerStates;
use super::{Evictions, ProducerAccount};
use crate::segment::aborted::AbortedTransaction;

const ID: ProducerId = ProducerId(7);

fn data(epoch: i16, first: i32, count: u32, at: i64) -> ProducerBatch {
    ProducerBatch {
        producer: ID,
        epoch: ProducerEpoch(epoch),
        first_offset: Offset(at),
        last_offset: Offset(at + i64::from(count) - 1),
        timestamp: Timestamp(1000 + at),
        kind: BatchKind::Data {
            first: Sequence(first),
            transactional: false,
        },
    }
}

fn transactional(producer: i64, first: i32, at: i64) -> ProducerBatch {
    ProducerBatch {
        producer: ProducerId(producer),
        kind: BatchKind::Data {
            first: Sequence(first),
            transactional: true,
        },
        ..data(0, 0, 1, at)
    }
}

fn end(producer: i64, epoch: i16, outcome: TransactionEnd, at: i64) -> ProducerBatch {
    let marker = EndMarker {
        end: outcome,
        coordinator_epoch: 4,
        timestamp: Timestamp(5000 + at),
    };
    ProducerBatch {
        producer: ProducerId(producer),
        kind: BatchKind::End(marker),
        ..data(epoch, 0, 1, at)
    }
}

fn states_after(batches: &[ProducerBatch]) -> ProducerStates {
    let mut states = ProducerStates::default();
    for batch in batches {
        states.apply(batch, Some(Timestamp(0)));
    }
    states
}

fn validate(
    states: &ProducerStates,
    batch: ProducerBatch,
) -> Result<AppendDecision, ProducerStateError> {
    AppendValidator::new(states, BatchAuthor::Client).check(&batch)
}

fn duplicate_at(decision: Result<AppendDecision, ProducerStateError>) -> Option<(i64, i64)> {
    match decision {
        Ok(AppendDecision::Duplicate(duplicate)) => {
            Some((duplicate.first_offset().0, duplicate.last_offset.0))
        }
        _ => None,
    }
}

fn out_of_order(epoch: i16, actual: i32, last: i32) -> Result<AppendDecision, ProducerStateError> {
    Err(ProducerStateError::OutOfOrderSequence {
        producer: ID,
        epoch: ProducerEpoch(epoch),
        actual: Sequence(actual),
        last: Sequence(last),
    })
}

#[test]
fn unknown_producer_may_start_at_any_sequence() {
    let empty = ProducerStates::default();
    for first in [0, 1, 17, i32::MAX] {
        assert_eq!(
            validate(&empty, data(3, first, 5, 0)),
            Ok(AppendDecision::New)
        );
    }
    for (epoch, first) in [(3, -1), (-1, 0)] {
        let rejection = validate(&empty, data(epoch, first, 1, 0));
        assert_eq!(rejection, Err(ProducerStateError::InvalidClientBatch));
    }
}

#[test]
fn producer_that_a_marker_has_reset_may_start_at_any_sequence() {
    let states = states_after(&[data(0, 0, 3, 0), end(ID.0, -1, TransactionEnd::Abort, 3)]);
    for first in [0, 3, 17] {
        assert_eq!(
            validate(&states, data(0, first, 3, 4)),
            Ok(AppendDecision::New)
        );
    }
}

#[test]
fn only_the_next_sequence_is_accepted() {
    let states = states_after(&[data(0, 0, 10, 0), data(0, 10, 5, 20)]);
    assert_eq!(
        validate(&states, data(0, 15, 3, 30)),
        Ok(AppendDecision::New)
    );
    assert_eq!(
        validate(&states, data(0, 16, 3, 30)),
        out_of_order(0, 16, 14)
    );
    assert_eq!(
        validate(&states, data(0, 14, 3, 30)),
        out_of_order(0, 14, 14)
    );
    // A batch with the same first sequence but a different length is not a duplicate.
    assert_eq!(
        validate(&states, data(0, 10, 4, 30)),
        out_of_order(0, 10, 14)
    );
}

#[test]
fn sequences_wrap_to_zero() {
    let states = states_after(&[data(0, i32::MAX - 1, 4, 0)]);
    assert_eq!(states.last_sequence(ID), Some(Sequence(1)));
    assert_eq!(
        validate(&states, data(0, 2, 1, 30)),
        Ok(AppendDecision::New)
    );
    let retry = validate(&states, data(0, i32::MAX - 1, 4, 30));
    assert_eq!(duplicate_at(retry), Some((0, 3)));
    let states = states_after(&[data(0, i32::MAX, 1, 0)]);
    assert_eq!(
        validate(&states, data(0, 0, 1, 30)),
        Ok(AppendDecision::New)
    );
}

#[test]
fn transaction_is_unstable_until_its_marker_is_below_the_high_watermark() {
    let mut states = states_after(&[transactional(1, 0, 10), transactional(2, 0, 11)]);
    assert_eq!(states.first_unstable(), Some(Offset(10)));
    assert_eq!(
        states.apply(&end(1, 0, TransactionEnd::Commit, 12), None),
        None
    );
    assert_eq!(states.first_unstable(), Some(Offset(10)));
    states.prune_ended_before(Offset(12));
    assert_eq!(states.first_unstable(), Some(Offset(10)));
    states.prune_ended_before(Offset(13));
    assert_eq!(states.first_unstable(), Some(Offset(11)));
    states.apply(&transactional(1, 1, 13), None);
    let aborted = states.apply(&end(2, 0, TransactionEnd::Abort, 14), None);
    let expected = AbortedTransaction {
        producer: ProducerId(2),
        first: Offset(11),
        last: Offset(14),
        last_stable: Offset(13),
    };
    assert_eq!(aborted, Some(expected));
    let aborted = states.apply(&end(1, 0, TransactionEnd::Abort, 15), None);
    assert_eq!(aborted.map(|aborted| aborted.last_stable), Some(Offset(16)));
    // A marker for a producer without records aborts nothing.
    assert_eq!(
        states.apply(&end(9, 0, TransactionEnd::Abort, 16), None),
        None
    );
    states.prune_ended_before(Offset(17));
    assert_eq!(states.first_unstable(), None);
}

#[test]
fn only_the_latest_coordinator_may_write_markers() {
    let states = states_after(&[
        transactional(7, 0, 10),
        end(7, 1, TransactionEnd::Commit, 11),
    ]);
    let client = validate(&states, end(7, 1, TransactionEnd::Commit, 12));
    assert_eq!(client, Err(ProducerStateError::InvalidClientBatch));
    let by_coordinator =
        |batch| AppendValidator::new(&states, BatchAuthor::Coordinator).check(&batch);
    let marker = end(7, 1, TransactionEnd::Abort, 12);
    assert_eq!(by_coordinator(marker), Ok(AppendDecision::New));
    assert!(matches!(
        by_coordinator(end(7, 0, TransactionEnd::Abort, 12)),
        Err(ProducerStateError::FencedEpoch { .. })
    ));
    let BatchKind::End(content) = marker.kind else {
        panic!("it is a marker");
    };
    let older = ProducerBatch {
        kind: BatchKind::End(EndMarker {
            coordinator_epoch: 3,
            ..content
        }),
        ..marker
    };
    let fenced = ProducerStateError::FencedCoordinator {
        producer: ID,
        actual: 3,
        latest: 4,
    };
    assert_eq!(by_coordinator(older), Err(fenced));
    // The marker started a new epoch, so the next sequence is 0.
    assert_eq!(validate(&states, data(1, 1, 1, 12)), out_of_order(1, 1, -1));
    assert_eq!(
        validate(&states, data(1, 0, 1, 12)),
        Ok(AppendDecision::New)
    );
}

fn tracked(states: &ProducerStates) -> Vec<ProducerId> {
    states
        .positions()
        .iter()
        .map(|position| position.producer)
        .collect()
}

#[test]
fn new_producer_at_the_limit_evicts_the_oldest_one_without_an_open_transaction() {
    let mut states = ProducerStates::with_max(3);
    let batch_from = |producer: i64| ProducerBatch {
        producer: ProducerId(producer),
        ..data(0, 0, 1, producer)
    };
    states.apply(&transactional(1, 0, 0), Some(Timestamp(0)));
    for producer in [100, 101, 102] {
        assert_eq!(
            validate(&states, batch_from(producer)),
            Ok(AppendDecision::New)
        );
        states.apply(&batch_from(producer), Some(Timestamp(producer)));
    }
    assert_eq!(tracked(&states), [1, 101, 102].map(ProducerId));
    let expected = Evictions {
        count: 1,
        latest_activity: Timestamp(100),
    };
    assert_eq!(states.take_evictions(), Some(expected));
    assert_eq!(states.take_evictions(), None);
    for producer in [101, 102] {
        states.apply(
            &transactional(producer, 1, producer + 10),
            Some(Timestamp(200)),
        );
    }
    let rejection = Err(ProducerStateError::TooManyProducers);
    assert_eq!(validate(&states, batch_from(103)), rejection);
}

#[test]
fn flood_of_keys_evicts_only_the_producers_of_its_own_principal() {
    let key = |number: u64| ProducerId::from_key_digest(number << 2);
    let keyed = |principal: &str, number: u64| ProducerBatch {
        producer: key(number),
        epoch: ProducerAccount::from_principal(principal).key_epoch(),
        ..data(0, 5, 1, number.cast_signed())
    };
    let mut states = ProducerStates::with_max(20);
    states.apply(&data(0, 0, 1, 0), None);
    states.apply(&keyed("User:light", 1), None);
    // The accounts of keys survive a restart.
    let mut restored = parse(&format(&states)).expect("good");
    for number in 2..60 {
        states.apply(&keyed("User:heavy", number), None);
    }
    let heavy = (42..60).map(key);
    assert_eq!(
        tracked(&states),
        Vec::from_iter([ID, key(1)].into_iter().chain(heavy))
    );
    restored.evict(&[(Some(ProducerAccount::from_principal("User:light")), 1)].into());
    assert_eq!(tracked(&restored), [ID]);
}

#[test]
fn retry_of_a_key_is_a_duplicate_whatever_its_epoch() {
    let keyed = |epoch, offset| ProducerBatch {
        producer: ProducerId::from_key_digest(4),
        ..data(epoch, 5, 1, offset)
    };
    for (stored, retried) in [(0, 77), (77, 0)] {
        let states = states_after(&[keyed(stored, 3)]);
        assert_eq!(
            duplicate_at(validate(&states, keyed(retried, 9))),
            Some((3, 3))
        );
    }
}

#[test]
fn open_transactions_never_expire() {
    let mut states = states_after(&[transactional(1, 0, 10), data(0, 0, 1, 11)]);
    states.expire(Timestamp(i64::MAX), 1);
    let remaining: Vec<_> = states
        .positions()
        .iter()
        .map(|end| end.producer.0)
        .collect();
    assert_eq!(remaining, [1]);
}

#[test]
fn snapshot_stores_the_last_batch_and_older_ones_are_backfilled() {
    let before = states_after(&[
        data(0, 0, 2, 0),
        data(0, 2, 2, 2),
        transactional(1, 5, 4),
        end(3, 2, TransactionEnd::Commit, 5),
    ]);
    let bytes = format(&before);
    let mut read = parse(&bytes).expect("good");
    assert_eq!(format(&read), bytes);
    assert_eq!(read.positions(), before.positions());
    assert_eq!(read.first_unstable(), Some(Offset(4)));
    assert_eq!(
        duplicate_at(validate(&read, data(0, 2, 2, 9))),
        Some((2, 3))
    );
    let older = data(0, 0, 2, 9);
    assert_eq!(read.backfill_before(&older), Some(Offset(2)));
    assert_eq!(read.backfill_before(&data(0, 4, 2, 9)), None);
    read.backfill(ID, &[data(0, 0, 2, 0)]);
    assert_eq!(duplicate_at(validate(&read, older)), Some((0, 1)));
    assert_eq!(read.backfill_before(&data(0, 9, 2, 9)), None);
}

#[test]
fn corrupt_snapshots_are_rejected() {
    let bytes = format(&states_after(&[data(0, 0, 2, 0), transactional(1, 5, 4)]));
    for length in 0..bytes.len() {
        assert!(parse(&bytes[..length]).is_none(), "{length} bytes");
    }
    for at in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 4;
        assert!(parse(&damaged).is_none(), "byte {at}");
    }
}

#[test]
fn restored_producer_with_historical_timestamps_counts_as_active_at_the_restart() {
    let mut states = ProducerStates::default();
    states.apply(&data(0, 0, 1, 0), None);
    let last_activity = |expiration_ms| {
        let mut restored = parse(&format(&states)).expect("good");
        restored.expire(Timestamp(5_000), expiration_ms);
        restored.evictable().next().unwrap().last_activity
    };
    assert_eq!(last_activity(60_000), Timestamp(1_000));
    assert_eq!(last_activity(100), Timestamp(5_000));
}

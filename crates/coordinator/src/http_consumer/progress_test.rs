//! Tests of restarts and commits.

use trimaran_types::{Offset, Timestamp};

use super::*;
use crate::http_consumer::interleavings_test::partition;

#[test]
fn restarted_client_receives_what_follows_its_last_commit_or_seek() {
    let id = partition();
    for (is_manual, has_failed_over, expected) in
        [(true, false, 3), (true, true, 3), (false, false, 23)]
    {
        let mut progress = ConsumerProgress::new(is_manual);
        progress.assign(&[id].into(), |_| None);
        progress.seek(id, Offset(3));
        let mut token = DeliveryId::START;
        for first in [3, 13, 23] {
            let attempt = ReadAttempt {
                id: token.next(),
                kind: ReadKind::Token(token),
            };
            progress.start(attempt).unwrap();
            let range = OffsetRange::new(Offset(first), Offset(first + 10));
            let delivered = progress.deliver(attempt, attempt.id, [(id, range)].into());
            token = delivered.unwrap().unwrap();
        }
        if has_failed_over {
            progress = ConsumerProgress::restore(
                true,
                progress.take_checkpoint(CheckpointScope::AllPositions),
                Timestamp(1),
            );
            progress.assign(&[id].into(), |_| None);
        }
        let restarted = ReadAttempt {
            id: DeliveryId(9),
            kind: ReadKind::Token(DeliveryId::START),
        };
        progress.start(restarted).unwrap();
        let (_, start, _) = progress.read_bounds().next().unwrap();
        assert_eq!(start, Some(Offset(expected)));
    }
}

#[test]
fn delayed_poll_of_a_dead_process_acknowledges_nothing_for_its_successor() {
    let (mut progress, id) = (ConsumerProgress::new(true), partition());
    progress.assign(&[id].into(), |_| Some((Offset(0), Timestamp(0))));
    let mut poll = |number, token, end| {
        let attempt = ReadAttempt {
            id: DeliveryId(number),
            kind: ReadKind::Token(token),
        };
        progress.start(attempt).unwrap();
        let first = progress.read_bounds().next().unwrap().1.unwrap();
        let ranges = [(id, OffsetRange::new(first, Offset(end)))].into();
        progress.deliver(attempt, attempt.id, ranges).unwrap();
        first.0
    };
    poll(1, DeliveryId::START, 10);
    poll(2, DeliveryId::START, 3);
    assert_eq!(poll(3, DeliveryId(1), 20), 10);
    assert_eq!(poll(4, DeliveryId(2), 20), 0);
}

#[test]
fn commit_of_the_last_record_covers_the_markers_after_it() {
    let (mut progress, id) = (ConsumerProgress::new(true), partition());
    let range = |first, end| [(id, OffsetRange::new(Offset(first), Offset(end)))].into();
    progress.assign(&[id].into(), |_| Some((Offset(0), Timestamp(0))));
    let stream = ReadAttempt {
        id: DeliveryId(1),
        kind: ReadKind::Stream,
    };
    progress.start(stream).unwrap();
    progress.deliver(stream, stream.id, range(0, 2)).unwrap();
    progress.judge(stream.id, DeliveryVerdict::Written);
    progress.skip(&range(2, 3));
    progress.skip(&range(3, 4));
    progress.record_commit(id, Offset(1));
    assert!(progress.is_processing(id));
    progress.record_commit(id, Offset(2));
    assert!(!progress.is_processing(id));
}

#[test]
fn commit_sets_the_position_only_if_it_is_unknown() {
    let (mut progress, id) = (ConsumerProgress::new(true), partition());
    let attempt = ReadAttempt {
        id: DeliveryId(1),
        kind: ReadKind::Plain,
    };
    let poll = |progress: &mut ConsumerProgress| {
        progress.start(attempt).unwrap();
        progress.read_bounds().next().unwrap().1
    };
    progress.assign(&[id].into(), |_| None);
    assert_eq!(poll(&mut progress), None);
    progress.record_commit(id, Offset(5));
    assert_eq!(poll(&mut progress), Some(Offset(5)));
    progress
        .deliver(
            attempt,
            attempt.id,
            [(id, OffsetRange::new(Offset(5), Offset(9)))].into(),
        )
        .unwrap();
    progress.judge(attempt.id, DeliveryVerdict::Written);
    for committed in [7, 20] {
        progress.record_commit(id, Offset(committed));
        assert_eq!(poll(&mut progress), Some(Offset(9)));
    }
}

/// Returns a consumer that has been sent the offsets 0 to 5 in a response with the token 1.
fn polled_with_token() -> ConsumerProgress {
    let mut progress = ConsumerProgress::new(true);
    progress.assign(&[partition()].into(), |_| Some((Offset(0), Timestamp(0))));
    let attempt = ReadAttempt {
        id: DeliveryId(1),
        kind: ReadKind::Token(DeliveryId::START),
    };
    progress.start(attempt).unwrap();
    let ranges = [(partition(), OffsetRange::new(Offset(0), Offset(6)))].into();
    progress.deliver(attempt, attempt.id, ranges).unwrap();
    progress
}

#[test]
fn commit_of_the_last_record_finishes_a_delivery_that_ends_with_a_marker() {
    let mut progress = polled_with_token();
    progress.skip(&[(partition(), OffsetRange::new(Offset(5), Offset(6)))].into());
    progress.record_commit(partition(), Offset(4));
    assert!(progress.is_processing(partition()));
    progress.record_commit(partition(), Offset(5));
    assert!(!progress.is_processing(partition()));
}

#[test]
fn offset_of_a_deleted_topic_cannot_pass_records_of_its_successor() {
    let mut progress = polled_with_token();
    assert!(progress.may_commit(partition(), Offset(20)));
    progress.retain_existing(|_| false);
    let checkpoint = progress.take_checkpoint(CheckpointScope::AllPositions);
    let mut progress = ConsumerProgress::restore(true, checkpoint, Timestamp(1));
    progress.assign(&[partition()].into(), |_| None);
    assert!(!progress.may_commit(partition(), Offset(6)));
    progress.seek(partition(), Offset(6));
    assert!(progress.may_commit(partition(), Offset(6)));
}

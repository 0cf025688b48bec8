//! Table-driven tests that check the follower's actions for each kind of fetch response.

use trimaran_types::KafkaError;

use super::*;

const EPOCH: LeaderEpoch = LeaderEpoch(5);

fn positions(log_start: i64, log_end: i64) -> LogPositions {
    LogPositions {
        log_start: Offset(log_start),
        flushed_end: Offset(log_end),
        log_end: Offset(log_end),
    }
}

fn follower(log_start: i64, log_end: i64, high_watermark: i64) -> Follower {
    let last = (log_start < log_end).then_some(LeaderEpoch(4));
    Follower::start(
        EPOCH,
        positions(log_start, log_end),
        last,
        Offset(high_watermark),
    )
}

fn bounds(log_start: i64, high_watermark: i64) -> LeaderBounds {
    LeaderBounds {
        log_start: Offset(log_start),
        high_watermark: Offset(high_watermark),
    }
}

fn apply_response(follower: &mut Follower, apply_response: &LeaderResponse) -> Vec<Action> {
    let request = follower.next_fetch().expect("not parked");
    // In the local log, epoch 2 ends at offset 4 and epoch 4 ends at the log end offset.
    let end = follower.positions().log_end;
    follower.on_fetch_response(&request, apply_response, |epoch| match epoch.0 {
        i32::MIN..=1 => Some((epoch, Offset(0))),
        2 | 3 => Some((LeaderEpoch(2), Offset(4))),
        4 => Some((LeaderEpoch(4), end)),
        _ => None,
    })
}

fn records(base: i64, last_epoch: i32, bounds: LeaderBounds) -> LeaderResponse {
    let records = FetchedRecords {
        base_offset: Offset(base),
        last_epoch: LeaderEpoch(last_epoch),
    };
    LeaderResponse::Records {
        bounds,
        records: Some(records),
    }
}

fn unclean_election(epoch: i32) -> TruncationEvidence {
    TruncationEvidence {
        unclean_epoch: Some(LeaderEpoch(epoch)),
        ..TruncationEvidence::default()
    }
}

fn advance(to: i64) -> Action {
    Action::AdvanceHighWatermark { to: Offset(to) }
}

#[test]
fn records_are_appended_and_the_high_watermark_follows() {
    let mut follower = follower(0, 10, 6);
    // The leader's high watermark exceeds the local log end offset, so it is capped there.
    assert_eq!(
        apply_response(&mut follower, &records(10, 5, bounds(0, 12))),
        vec![Action::Append, advance(10)]
    );
    assert_eq!(
        follower.on_append(Offset(15), Some(EPOCH)),
        vec![advance(12)]
    );
    let fetch = follower.next_fetch().unwrap();
    assert_eq!(
        (
            fetch.fetch_offset,
            fetch.flushed_end,
            fetch.last_fetched_epoch
        ),
        (Offset(15), Offset(10), Some(EPOCH))
    );
    follower.on_flush(Offset(15));
    assert_eq!(follower.next_fetch().unwrap().flushed_end, Offset(15));
    // The high watermark never decreases.
    let empty_response = LeaderResponse::Records {
        bounds: bounds(0, 3),
        records: None,
    };
    assert_eq!(apply_response(&mut follower, &empty_response), vec![]);
    assert_eq!(follower.high_watermark(), Offset(12));
}

#[test]
fn records_that_do_not_continue_the_log_are_rejected() {
    let corrupt = vec![Action::BackOff {
        error: KafkaError::CorruptMessage,
    }];
    for (base, epoch) in [(9, 5), (10, 6), (11, 6)] {
        let mut follower = follower(0, 10, 6);
        assert_eq!(
            apply_response(&mut follower, &records(base, epoch, bounds(0, 20))),
            corrupt
        );
        assert_eq!(follower.high_watermark(), Offset(6));
    }
    // An empty log may begin inside the leader's first batch.
    let mut empty = follower(7, 7, 7);
    assert_eq!(
        apply_response(&mut empty, &records(5, 5, bounds(7, 7))),
        vec![Action::Append]
    );
}

#[test]
fn records_after_a_compaction_gap_are_appended() {
    // Covers a non-empty log, and an empty log that starts at the leader's log start offset.
    for (log_start, expected) in [
        (0, vec![Action::Append, advance(10)]),
        (10, vec![Action::Append]),
    ] {
        let mut follower = follower(log_start, 10, 6);
        let records = records(14, 5, bounds(log_start, 12));
        assert_eq!(apply_response(&mut follower, &records), expected);
        assert_eq!(
            follower.on_append(Offset(15), Some(EPOCH)),
            vec![advance(12)]
        );
        assert_eq!(follower.next_fetch().unwrap().fetch_offset, Offset(15));
    }
}

#[test]
fn stale_response_is_ignored() {
    let mut follower = follower(0, 10, 6);
    let request = follower.next_fetch().unwrap();
    for stale in [
        FetchPosition {
            leader_epoch: LeaderEpoch(4),
            ..request
        },
        FetchPosition {
            fetch_offset: Offset(9),
            ..request
        },
        FetchPosition {
            last_fetched_epoch: Some(LeaderEpoch(3)),
            ..request
        },
    ] {
        let response = records(10, 5, bounds(0, 20));
        assert_eq!(
            follower.on_fetch_response(&stale, &response, |_| None),
            vec![]
        );
    }
}

#[test]
fn the_log_is_truncated_by_epochs() {
    let truncation = |to, below| {
        vec![Action::TruncateTo {
            to: Offset(to),
            below_high_watermark: below,
        }]
    };
    let pause = vec![Action::BackOff {
        error: KafkaError::CorruptMessage,
    }];
    // The first and third rows fail if the follower truncates to the high watermark (6) instead.
    for (epoch, end, expected) in [
        // Both logs have epoch 4: truncate to the lower of its two end offsets.
        (4, 8, truncation(8, false)),
        (4, 5, truncation(5, true)),
        // The follower lacks epoch 3: it keeps its earlier epochs in full and fetches again.
        (3, 7, truncation(4, true)),
        (2, 3, truncation(3, true)),
        (2, 9, truncation(4, true)),
        (1, 1, truncation(0, true)),
        // The reported divergence is at or beyond the local log end offset.
        (4, 10, pause.clone()),
        (4, 12, pause),
    ] {
        let mut follower = follower(0, 10, 6);
        follower.set_evidence(unclean_election(5));
        let diverging = LeaderResponse::Diverging {
            epoch: LeaderEpoch(epoch),
            end: Offset(end),
            log_start: Offset::ZERO,
            records_end: None,
        };
        assert_eq!(
            apply_response(&mut follower, &diverging),
            expected,
            "epoch {epoch} end {end}"
        );
    }
    // The truncation offset is below the local log start offset, so the whole log is deleted.
    let mut trimmed_follower = follower(3, 10, 6);
    trimmed_follower.set_evidence(unclean_election(5));
    let diverging = LeaderResponse::Diverging {
        epoch: LeaderEpoch(1),
        end: Offset(1),
        log_start: Offset::ZERO,
        records_end: None,
    };
    assert_eq!(
        apply_response(&mut trimmed_follower, &diverging),
        vec![Action::TruncateFullyAndStartAt { at: Offset(0) }]
    );
}

#[test]
fn truncation_resets_the_leader_high_watermark() {
    let mut follower = follower(0, 10, 6);
    apply_response(
        &mut follower,
        &LeaderResponse::Records {
            bounds: bounds(0, 9),
            records: None,
        },
    );
    assert_eq!(follower.high_watermark(), Offset(9));
    follower.on_truncate(positions(0, 4), Some(LeaderEpoch(2)));
    assert_eq!(follower.high_watermark(), Offset(4));
    assert_eq!(follower.on_append(Offset(8), Some(EPOCH)), vec![]);
    assert_eq!(follower.next_fetch().unwrap().flushed_end, Offset(4));
}

#[test]
fn fetch_errors_back_off_park_or_restart_the_log() {
    let pause = |error| vec![Action::BackOff { error }];
    for (log, error, leader, expected) in [
        ((0, 10), KafkaError::UnknownLeaderEpoch, bounds(0, 0), None),
        ((0, 10), KafkaError::NotLeaderOrFollower, bounds(0, 0), None),
        ((0, 10), KafkaError::KafkaStorageError, bounds(0, 0), None),
        // Retention has overtaken this log.
        (
            (0, 10),
            KafkaError::OffsetOutOfRange,
            bounds(11, 20),
            Some(11),
        ),
        // An error never deletes records within the leader's range.
        ((0, 10), KafkaError::OffsetOutOfRange, bounds(10, 20), None),
        ((0, 10), KafkaError::OffsetOutOfRange, bounds(0, 5), None),
        // The log is empty and starts outside the leader's range.
        (
            (30, 30),
            KafkaError::OffsetOutOfRange,
            bounds(10, 20),
            Some(10),
        ),
        ((10, 10), KafkaError::OffsetOutOfRange, bounds(10, 20), None),
    ] {
        let mut follower = follower(log.0, log.1, 0);
        let rejected = LeaderResponse::Rejected {
            error,
            bounds: leader,
        };
        let expected = match expected {
            Some(at) => vec![Action::TruncateFullyAndStartAt { at: Offset(at) }],
            None => pause(error),
        };
        assert_eq!(
            apply_response(&mut follower, &rejected),
            expected,
            "{log:?} {error} {leader:?}"
        );
    }
    let mut fenced = follower(0, 10, 6);
    let error = KafkaError::FencedLeaderEpoch;
    let rejected = LeaderResponse::Rejected {
        error,
        bounds: bounds(0, 0),
    };
    assert_eq!(
        apply_response(&mut fenced, &rejected),
        vec![Action::Park { error }]
    );
    assert_eq!(fenced.next_fetch(), None);
}

#[test]
fn the_log_start_follows_the_leaders() {
    let mut follower = follower(0, 10, 6);
    let empty_response = LeaderResponse::Records {
        bounds: bounds(7, 8),
        records: None,
    };
    assert_eq!(
        apply_response(&mut follower, &empty_response),
        vec![Action::RaiseLogStart { to: Offset(7) }, advance(8)]
    );
    follower.on_log_start_raised(Offset(7));
    assert_eq!(follower.positions(), positions(7, 10));
}

#[test]
fn committed_records_are_truncated_only_with_evidence() {
    let none = TruncationEvidence::default();
    let compacted = TruncationEvidence {
        is_compacted: true,
        ..none
    };
    let recovering = TruncationEvidence {
        is_recovering: true,
        ..compacted
    };
    for (case, evidence, epoch, end, log_start, kept_from) in [
        ("uncommitted tail", none, 4, 6, 0, None),
        ("one record missing", none, 4, 5, 0, Some(5)),
        ("empty leader", none, 4, 0, 0, Some(0)),
        ("longer old epoch", none, 2, 9, 0, Some(4)),
        ("new election", unclean_election(5), 4, 0, 0, None),
        ("old election", unclean_election(4), 4, 0, 0, Some(0)),
        ("compacted epoch", compacted, 2, 9, 0, None),
        ("short compacted log", compacted, 2, 4, 0, Some(4)),
        ("recovered log", recovering, 2, 9, 9, Some(4)),
        ("partly expired epoch", none, 2, 9, 7, Some(4)),
        ("expired epoch", none, 2, 9, 9, None),
        ("reused offsets expired", none, 4, 0, 9, Some(0)),
    ] {
        let mut follower = follower(0, 10, 6);
        follower.set_evidence(evidence);
        let response = LeaderResponse::Diverging {
            epoch: LeaderEpoch(epoch),
            end: Offset(end),
            log_start: Offset(log_start),
            records_end: None,
        };
        let actual = match apply_response(&mut follower, &response)[..] {
            [Action::KeepCommitted { from }] => Some(from.0),
            [Action::TruncateTo { .. }] => None,
            ref other => panic!("{case}: {other:?}"),
        };
        assert_eq!(actual, kept_from, "{case}");
        assert_eq!(follower.next_fetch().is_none(), actual.is_some(), "{case}");
    }
}

#[test]
fn log_below_the_start_of_a_recovered_leader_is_saved_before_it_is_replaced() {
    for is_recovering in [false, true] {
        let mut follower = follower(0, 10, 6);
        follower.set_evidence(TruncationEvidence {
            empty_isr_epoch: Some(LeaderEpoch(5)),
            is_recovering,
            ..TruncationEvidence::default()
        });
        let response = LeaderResponse::Rejected {
            error: KafkaError::OffsetOutOfRange,
            bounds: LeaderBounds {
                log_start: Offset(20),
                high_watermark: Offset(30),
            },
        };
        let saving = is_recovering.then_some(Action::SaveTail {
            from: Offset::ZERO,
            is_committed: true,
            is_newer: true,
        });
        let restart = Action::TruncateFullyAndStartAt { at: Offset(20) };
        let expected: Vec<Action> = saving.into_iter().chain([restart]).collect();
        assert_eq!(apply_response(&mut follower, &response), expected);
    }
}

#[test]
fn tail_from_before_an_election_without_an_isr_is_saved_before_its_truncation() {
    let after_empty_isr = |epoch| TruncationEvidence {
        empty_isr_epoch: Some(LeaderEpoch(epoch)),
        ..TruncationEvidence::default()
    };
    let unclean = TruncationEvidence {
        unclean_epoch: Some(LeaderEpoch(5)),
        ..after_empty_isr(5)
    };
    // The local log ends at 10 in epoch 4, and its high watermark is 6.
    for (case, evidence, end, saved) in [
        ("ordinary failover", TruncationEvidence::default(), 7, None),
        ("records after the election", after_empty_isr(4), 7, None),
        ("uncommitted tail", after_empty_isr(5), 7, Some(false)),
        ("committed tail", unclean, 5, Some(true)),
    ] {
        let mut follower = follower(0, 10, 6);
        follower.set_evidence(evidence);
        let response = LeaderResponse::Diverging {
            epoch: LeaderEpoch(4),
            end: Offset(end),
            log_start: Offset::ZERO,
            records_end: None,
        };
        let saving = saved.map(|is_committed| Action::SaveTail {
            from: Offset(end),
            is_committed,
            is_newer: false,
        });
        let truncation = Action::TruncateTo {
            to: Offset(end),
            below_high_watermark: end < 6,
        };
        let expected: Vec<Action> = saving.into_iter().chain([truncation]).collect();
        assert_eq!(apply_response(&mut follower, &response), expected, "{case}");
    }
}

#[test]
fn compaction_explains_a_missing_epoch_only_if_the_leader_has_a_gap_there() {
    // The local log has epoch 4 from offset 4. The leader's epoch 2 ends at offset 9.
    for (records_end, is_kept) in [(4, false), (5, true), (9, true)] {
        let mut follower = follower(0, 10, 6);
        follower.set_evidence(TruncationEvidence {
            is_compacted: true,
            ..TruncationEvidence::default()
        });
        let response = LeaderResponse::Diverging {
            epoch: LeaderEpoch(2),
            end: Offset(9),
            log_start: Offset::ZERO,
            records_end: Some(Offset(records_end)),
        };
        let actions = apply_response(&mut follower, &response);
        let kept = [Action::KeepCommitted { from: Offset(4) }];
        assert_eq!(actions == kept, is_kept, "{actions:?}");
    }
}

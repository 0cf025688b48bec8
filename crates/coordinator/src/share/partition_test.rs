//! The rules for leasing, acknowledging and giving up records, with one test for each.

use std::ops::Range;

use trimaran_metadata::record::{ChangeReason, PartitionChange};
use trimaran_types::{Offset, PartitionIndex};

use super::AcknowledgeError::{
    Accepted, Finished, GivenUp, NotDelivered, NotLeased, RenewDisabled,
};
use super::Disposition::{Accept, Expired, Gap, Missing, Reject, Renew, Unsent};
use super::fixture_test::{
    A, B, BACKOFF, BACKOFF_MAX, DEAD_LETTER_TOPIC, DELIVERY_LIMIT, LEASE_MS, LEASED_RECORDS_MAX,
    Queue, RELEASE, bounds, range, release_after,
};
use super::{
    DELAY_MS_MAX, DeadLetter, DeadLetterCause, LogBounds, ShareTotals, UNFINISHED_RECORDS_MAX,
};
use crate::test_world::group;

fn dead_letters(queue: &Queue, records_max: u64) -> Vec<DeadLetter> {
    let groups = &queue.groups;
    groups.dead_letters(&group("g"), queue.partition, records_max)
}

fn letter(offsets: Range<i64>, delivery_count: u16, cause: DeadLetterCause) -> DeadLetter {
    DeadLetter {
        range: range(offsets),
        delivery_count,
        cause,
    }
}

#[test]
fn holders_lease_distinct_records_up_to_the_readable_end() {
    let mut queue = Queue::new(0..5, &[]);
    assert_eq!(queue.acquire(A, 2), [(0..2, 1)]);
    assert_eq!(queue.acquire(B, 9), [(2..5, 1)]);
    assert!(queue.acquire(A, 9).is_empty());
    queue.observe(0..6);
    assert_eq!(queue.acquire(A, 9), [(5..6, 1)]);
}

#[test]
fn accepted_records_are_not_delivered_again() {
    let mut queue = Queue::new(0..4, &[]);
    queue.acquire(A, 3);
    queue.apply(A, 1..3, Accept);
    assert_eq!(queue.state().start_offset, Offset(0));
    assert_eq!(queue.state().backlog(Offset(0), Offset(4)), 2);
    queue.apply(A, 0..1, Accept);
    assert_eq!(queue.state().start_offset, Offset(3));
    assert_eq!(queue.state().totals.accepted, 3);
    assert_eq!(queue.ms_until_deadline(), None);
    queue.advance(LEASE_MS);
    assert_eq!(queue.acquire(B, 9), [(3..4, 1)]);
}

#[test]
fn released_records_are_delivered_before_new_ones() {
    let mut queue = Queue::new(0..9, &[]);
    queue.acquire(A, 4);
    queue.apply(A, 2..3, RELEASE);
    queue.apply(A, 1..2, RELEASE);
    assert_eq!(queue.acquire(B, 3), [(1..3, 2), (4..5, 1)]);
    assert_eq!(queue.state().totals.redelivered, 2);
}

#[test]
fn explicit_delay_replaces_the_backoff_and_is_limited() {
    let mut queue = Queue::new(0..3, &[(BACKOFF, "100")]);
    queue.acquire(A, 3);
    queue.apply(A, 0..1, release_after(500));
    queue.apply(A, 1..2, release_after(0));
    queue.apply(A, 2..3, release_after(u32::MAX));
    assert_eq!(queue.state().delayed, 2);
    queue.advance(499);
    assert_eq!(queue.acquire(B, 9), [(1..2, 2)]);
    queue.advance(1);
    assert_eq!(queue.acquire(B, 9), [(0..1, 2)]);
    queue.apply(B, 0..2, Accept);
    let remaining_ms = u64::from(DELAY_MS_MAX - 500);
    assert_eq!(queue.ms_until_deadline(), Some(remaining_ms));
}

#[test]
fn backoff_doubles_up_to_its_maximum() {
    let settings = [
        (BACKOFF, "100"),
        (BACKOFF_MAX, "500"),
        (DELIVERY_LIMIT, "1000"),
    ];
    let mut queue = Queue::new(0..1, &settings);
    // The later delivery counts would overflow a factor of 32 bits.
    let delays = [100, 200, 400].into_iter().chain([500; 40]);
    for (count, delay_ms) in (1_u16..).zip(delays) {
        assert_eq!(queue.acquire(A, 1), [(0..1, count)]);
        queue.apply(A, 0..1, RELEASE);
        queue.advance(delay_ms - 1);
        assert!(queue.acquire(A, 1).is_empty(), "delivery {count}");
        queue.advance(1);
    }
}

#[test]
fn expired_lease_is_released_with_the_backoff() {
    let mut queue = Queue::new(0..1, &[(BACKOFF, "100")]);
    queue.acquire(A, 1);
    queue.advance(LEASE_MS - 1);
    assert_eq!(queue.state().leased, 1);
    queue.advance(1);
    assert_eq!(queue.ms_until_deadline(), Some(100));
    assert_eq!(queue.try_apply(A, 0..1, Accept), Err(NotLeased(Offset(0))));
    queue.advance(100);
    assert_eq!(queue.acquire(B, 1), [(0..1, 2)]);
}

#[test]
fn renewal_restarts_only_its_own_leases() {
    let mut queue = Queue::new(0..2, &[]);
    queue.acquire(A, 2);
    queue.advance(600);
    let lease_ms = Some(5_000);
    queue.apply(A, 1..2, Renew { lease_ms });
    queue.advance(400);
    assert_eq!(queue.acquire(B, 9), [(0..1, 2)]);
    queue.apply(B, 0..1, Accept);
    assert_eq!(queue.ms_until_deadline(), Some(4_600));
    queue.apply(A, 1..2, Renew { lease_ms: None });
    assert_eq!(queue.ms_until_deadline(), Some(5_000));
    queue.apply(A, 1..2, RELEASE);
    assert_eq!(queue.acquire(B, 9), [(1..2, 2)]);
}

#[test]
fn renewal_fails_if_the_group_disables_it() {
    let mut queue = Queue::new(0..1, &[("share.renew.acknowledge.enable", "false")]);
    queue.acquire(A, 1);
    let result = queue.try_apply(A, 0..1, Renew { lease_ms: None });
    assert_eq!(result, Err(RenewDisabled));
    queue.apply(A, 0..1, Accept);
}

#[test]
fn ended_session_releases_only_its_own_leases_without_backoff() {
    let mut queue = Queue::new(0..3, &[(BACKOFF, "100")]);
    for holder in [A, B, A] {
        queue.acquire(holder, 1);
    }
    queue.release_all(A);
    assert_eq!(queue.acquire(B, 9), [(0..1, 2), (2..3, 2)]);
}

#[test]
fn records_are_discarded_without_a_dead_letter_topic() {
    let mut queue = Queue::new(0..3, &[(DELIVERY_LIMIT, "2")]);
    queue.acquire(A, 3);
    queue.apply(A, 0..1, Reject);
    queue.apply(A, 1..3, RELEASE);
    assert_eq!(queue.acquire(A, 9), [(1..3, 2)]);
    queue.apply(A, 1..2, RELEASE);
    queue.advance(LEASE_MS);
    assert!(queue.acquire(A, 9).is_empty());
    assert!(dead_letters(&queue, 9).is_empty());
    let state = queue.state();
    assert_eq!((state.start_offset, state.totals.discarded), (Offset(3), 3));
}

#[test]
fn records_are_kept_until_their_dead_letters_are_stored() {
    let settings = [(DELIVERY_LIMIT, "2"), (DEAD_LETTER_TOPIC, "missing")];
    let mut queue = Queue::new(0..5, &settings);
    queue.acquire(A, 4);
    queue.apply(A, 0..2, Reject);
    queue.advance(LEASE_MS);
    queue.acquire(A, 2);
    queue.advance(LEASE_MS);
    assert_eq!(queue.acquire(A, 9), [(4..5, 1)]);
    let rejected = letter(0..2, 1, DeadLetterCause::Rejected);
    let exhausted = |offsets| letter(offsets, 2, DeadLetterCause::DeliveryLimit);
    assert_eq!(dead_letters(&queue, 9), [rejected, exhausted(2..4)]);
    assert_eq!(dead_letters(&queue, 3), [rejected, exhausted(2..3)]);
    assert_eq!(queue.state().start_offset, Offset(0));

    queue.finish_dead_letters(0..3, true);
    queue.finish_dead_letters(0..5, false);
    let state = queue.state();
    assert_eq!((state.totals.dead_lettered, state.totals.discarded), (3, 1));
    assert_eq!((state.start_offset, state.leased), (Offset(4), 1));
}

#[test]
fn own_dead_letter_topic_has_no_delivery_limit_and_no_dead_letters() {
    let mut queue = Queue::new(0..0, &[(DELIVERY_LIMIT, "1"), (DEAD_LETTER_TOPIC, "dead")]);
    queue.select("dead", 0);
    queue.observe(0..2);
    for count in 1..=3 {
        queue.advance(LEASE_MS);
        assert_eq!(queue.acquire(A, 9), [(0..2, count)]);
    }
    queue.apply(A, 0..2, Reject);
    assert!(dead_letters(&queue, 9).is_empty());
}

#[test]
fn last_delivery_is_made_alone() {
    let mut queue = Queue::new(0..9, &[(DELIVERY_LIMIT, "3")]);
    queue.acquire(A, 3);
    queue.apply(A, 1..3, RELEASE);
    assert_eq!(queue.acquire(A, 2), [(1..3, 2)]);
    queue.apply(A, 0..3, RELEASE);
    assert_eq!(queue.acquire(B, 9), [(0..1, 2)]);
    assert_eq!(queue.acquire(B, 9), [(1..2, 3)]);
    assert_eq!(queue.acquire(B, 9), [(2..3, 3)]);
    assert_eq!(queue.acquire(B, 9), [(3..9, 1)]);
}

#[test]
fn limit_bounds_the_leased_records() {
    let mut queue = Queue::new(0..9, &[(LEASED_RECORDS_MAX, "3")]);
    assert_eq!(queue.acquire(A, 9), [(0..3, 1)]);
    assert!(queue.acquire(B, 9).is_empty());
    queue.apply(A, 1..2, Accept);
    queue.apply(A, 2..3, release_after(100));
    assert_eq!(queue.acquire(B, 9), [(3..5, 1)]);
    queue.advance(100);
    assert!(queue.acquire(B, 9).is_empty());
}

#[test]
fn slow_record_does_not_stall_later_ones() {
    let mut queue = Queue::new(0..100_001, &[]);
    queue.acquire(A, 1);
    for first in (1..100_001_i64).step_by(1_000) {
        assert_eq!(queue.acquire(B, 1_000), [(first..first + 1_000, 1)]);
        queue.write();
        queue.apply(B, first..first + 1_000, Accept);
        queue.write();
    }
    let state = queue.state();
    assert_eq!(state.start_offset, Offset(0));
    assert_eq!(state.backlog(Offset(0), Offset(100_001)), 1);
    queue.compact();
    assert_eq!(queue.log.len(), 3, "the group, its progress and one slot");
    queue.fail_over();
    queue.apply(A, 0..1, Accept);
    assert_eq!(queue.state().start_offset, Offset(100_001));
}

#[test]
fn unfinished_limit_stops_new_records_but_not_redeliveries() {
    let mut queue = Queue::new(0..30_000, &[(LEASED_RECORDS_MAX, "10000")]);
    queue.acquire(A, 1);
    queue.apply(A, 0..1, Reject);
    for (offsets, delay_ms) in [(1..10_001, 100), (10_001..20_001, 200)] {
        queue.acquire(A, 10_000);
        queue.apply(A, offsets, release_after(delay_ms));
    }
    assert_eq!(queue.state().delayed, UNFINISHED_RECORDS_MAX);
    assert!(queue.acquire(A, 1).is_empty());
    assert!(!queue.requeue(0));
    queue.advance(100);
    assert_eq!(queue.acquire(A, 10_000), [(1..10_001, 2)]);
    queue.apply(A, 1..3, Accept);
    assert_eq!(queue.acquire(A, 9), [(20_001..20_003, 1)]);
}

#[test]
fn one_invalid_offset_fails_the_whole_acknowledgement() {
    let mut queue = Queue::new(0..20, &[(DEAD_LETTER_TOPIC, "dead")]);
    queue.acquire(A, 10);
    queue.apply(A, 2..3, Accept);
    queue.apply(A, 4..5, Reject);
    queue.apply(A, 6..7, RELEASE);
    queue.acquire(B, 1);
    queue.apply(A, 8..9, release_after(100));
    queue.write();
    let cases = [
        (1..4, Finished(Offset(2))),
        (2..3, Finished(Offset(2))),
        (3..6, Finished(Offset(4))),
        (5..8, NotLeased(Offset(6))),
        (7..10, NotLeased(Offset(8))),
        (9..11, NotDelivered(Offset(10))),
        (15..i64::MAX, NotDelivered(Offset(15))),
    ];
    for (offsets, error) in cases {
        for disposition in [Accept, RELEASE, Reject, Gap, Renew { lease_ms: None }] {
            let request =
                queue.acknowledgement(A, &[(0..1, Accept), (offsets.clone(), disposition)]);
            assert_eq!(queue.send(&request), Err(error), "{request:?}");
            assert!(queue.write().is_empty(), "{request:?}");
        }
    }
    let request = queue.acknowledgement(A, &[(0..2, Accept), (3..4, RELEASE), (5..6, Gap)]);
    assert_eq!(queue.send(&request), Ok(()));
    assert_eq!(queue.state().totals.accepted, 3);
    assert_eq!(queue.acquire(B, 2), [(3..4, 2), (10..11, 1)]);
}

#[test]
fn acknowledgement_fails_in_a_partition_that_the_group_has_not_read() {
    let mut queue = Queue::new(0..9, &[]);
    queue.acquire(A, 9);
    queue.select("t", 1);
    let result = queue.try_apply(A, 3..4, Accept);
    assert_eq!(result, Err(NotDelivered(Offset(3))));
}

#[test]
fn only_the_finished_prefix_is_ignored_on_request() {
    let mut queue = Queue::new(0..4, &[]);
    queue.acquire(A, 4);
    queue.apply(A, 0..1, Accept);
    queue.apply(A, 2..3, Accept);
    assert_eq!(queue.try_apply(A, 0..2, Accept), Err(Finished(Offset(0))));
    for (offsets, expected) in [(0..4, Err(Finished(Offset(2)))), (0..2, Ok(()))] {
        let mut request = queue.acknowledgement(A, &[(offsets, Accept)]);
        request.ignores_finished_prefix = true;
        assert_eq!(queue.send(&request), expected);
    }
    assert_eq!(queue.state().totals.accepted, 3);
}

#[test]
fn unsent_records_do_not_count_as_delivered() {
    let mut queue = Queue::new(0..3, &[(DELIVERY_LIMIT, "1"), (BACKOFF, "100")]);
    queue.acquire(A, 2);
    queue.acquire(B, 1);
    queue.apply(A, 0..9, Unsent);
    assert_eq!(queue.acquire(A, 9), [(0..2, 1)]);
    assert_eq!(queue.state().totals, ShareTotals::default());
    queue.apply(B, 2..3, Accept);
}

#[test]
fn missing_and_expired_offsets_are_skipped_beyond_the_own_leases() {
    for (disposition, expired) in [(Missing, 0), (Expired, 48)] {
        let mut queue = Queue::new(0..60, &[(DEAD_LETTER_TOPIC, "dead")]);
        queue.acquire(B, 1);
        queue.acquire(A, 4);
        queue.apply(A, 1..2, Reject);
        queue.apply(A, 2..3, RELEASE);
        queue.apply(A, 3..4, release_after(100));
        queue.apply(A, 0..50, disposition);
        let state = queue.state();
        assert_eq!((state.leased, state.dead, state.delayed), (1, 1, 0));
        assert_eq!((state.totals.expired, state.totals.accepted), (expired, 0));
        // A gap that does not touch the next offset must not skip the records before it.
        queue.apply(A, 51..55, disposition);
        assert_eq!(queue.acquire(A, 99), [(50..60, 1)]);
        queue.apply(B, 0..1, Accept);
    }
}

#[test]
fn retention_finishes_deleted_records_but_keeps_leases_and_dead_letters() {
    let mut queue = Queue::new(0..12, &[(DEAD_LETTER_TOPIC, "dead")]);
    queue.acquire(A, 5);
    queue.apply(A, 2..3, Reject);
    queue.apply(A, 3..4, RELEASE);
    queue.apply(A, 4..5, release_after(100));
    queue.observe(10..12);
    assert_eq!(queue.state().totals.expired, 7);
    assert_eq!(queue.acquire(B, 9), [(10..12, 1)]);
    queue.apply(A, 0..1, Accept);
    queue.apply(A, 1..2, RELEASE);
    queue.observe(10..12);
    assert_eq!((queue.state().totals.expired, queue.state().dead), (8, 1));
}

#[test]
fn only_a_confirmed_log_end_truncates_the_state() {
    let mut queue = Queue::new(0..9, &[]);
    queue.acquire(A, 9);
    queue.apply(A, 7..9, Accept);
    let lagging = LogBounds {
        log_end: None,
        ..bounds(0..4)
    };
    queue.run(|groups, context, (id, partition)| {
        groups.observe(context, id, partition, lagging, None)
    });
    assert_eq!(queue.state().leased, 7);
    queue.observe(0..4);
    let result = queue.try_apply(A, 0..5, Accept);
    assert_eq!(result, Err(NotDelivered(Offset(4))));
    queue.observe(0..9);
    assert_eq!(queue.acquire(B, 9), [(4..9, 1)]);
}

/// Reports a log that ends at `end`, with each leader epoch and its first offset. The last one is the leader's.
fn observe_epochs(queue: &mut Queue, end: i64, starts: &[(i32, i64)], is_compacted: bool) {
    let starts = starts
        .iter()
        .map(|(epoch, start)| (trimaran_types::LeaderEpoch(*epoch), Offset(*start)));
    let starts: Vec<_> = starts.collect();
    let epochs = super::LogEpochs {
        leader_epoch: starts.last().unwrap().0,
        log_end: Offset(end),
        starts,
        is_compacted,
    };
    let report = LogBounds {
        epochs: Some(epochs),
        ..bounds(0..end)
    };
    queue.run(|groups, context, (id, partition)| {
        groups.observe(context, id, partition, report, None)
    });
}

#[test]
fn records_that_reuse_finished_offsets_are_delivered_after_a_failover() {
    let cases: [(&[_], _, _); 6] = [
        (&[(0, 0), (2, 3), (3, 6)], false, 6),
        (&[(0, 0), (2, 3), (3, 4)], false, 4),
        (&[(0, 0), (2, 3), (3, 4)], true, 4),
        // The leader never had epoch 2, so its records of epoch 0 may be new too.
        (&[(0, 0), (3, 7)], false, 0),
        (&[(0, 0), (3, 7)], true, 6),
        (&[(3, 0)], false, 0),
    ];
    for (starts, is_compacted, first) in cases {
        let mut queue = Queue::new(0..0, &[]);
        observe_epochs(&mut queue, 6, &[(0, 0), (2, 3)], is_compacted);
        queue.acquire(A, 9);
        queue.apply(A, 0..6, Accept);
        queue.write();
        queue.fail_over();
        observe_epochs(&mut queue, 9, starts, is_compacted);
        assert_eq!(queue.acquire(B, 9), [(first..9, 1)], "{starts:?}");
        queue.apply(B, first..9, Accept);
        observe_epochs(&mut queue, 9, starts, is_compacted);
        assert_eq!(queue.acquire(B, 9), [], "{starts:?}");
    }
}

#[test]
fn requeue_resets_only_records_that_were_given_up() {
    let mut queue = Queue::new(0..5, &[(DEAD_LETTER_TOPIC, "dead")]);
    queue.acquire(A, 3);
    queue.apply(A, 0..2, Reject);
    queue.finish_dead_letters(0..1, true);
    // A stored letter, a pending one, a repetition, a leased record and an undelivered record.
    for offset in [0, 1, 0, 2, 4] {
        assert!(queue.requeue(offset));
    }
    assert_eq!(queue.state().totals.dead_lettered, 2);
    assert_eq!(queue.acquire(B, 9), [(0..2, 1), (3..5, 1)]);
    queue.select("t", 1);
    assert!(!queue.requeue(0));
}

#[test]
fn start_offset_is_set_once_and_not_before_the_log_start() {
    let mut queue = Queue::new(0..0, &[]);
    let partition = queue.select("t", 1);
    for (start, unread) in [(None, None), (Some(2), Some(5)), (Some(8), Some(5))] {
        let start = start.map(Offset);
        queue.run(|groups, context, (id, partition)| {
            groups.observe(context, id, partition, bounds(4..9), start)
        });
        assert_eq!(queue.groups.unread_count(&group("g"), partition), unread);
    }
    assert_eq!(queue.state().totals.expired, 0);
}

#[test]
fn requests_rotate_over_the_partitions_that_have_a_leader() {
    let mut queue = Queue::new(0..9, &[]);
    let both = [queue.select("t", 0), queue.select("t", 1)];
    queue.observe(0..9);
    let [first, second] = [A, B].map(|holder| queue.acquire_from(&both, holder, 1));
    assert_ne!(first[0].partition, second[0].partition);

    let reason = ChangeReason::BrokerFenced;
    let mut change = PartitionChange::new(both[1].topic_id, PartitionIndex(1), reason);
    change.leader = Some(None);
    queue.apply_metadata(change.into());
    assert!(queue.acquire(A, 99).is_empty());
    let leases = queue.acquire_from(&both, A, 99);
    assert_eq!((leases.len(), leases[0].partition), (1, both[0]));
}

#[test]
fn delayed_records_hold_up_new_ones_only_beyond_their_own_limit() {
    for (batch_bytes, limit) in [(9 << 20, 120_000), (1 << 20, 32_768)] {
        let mut queue = Queue::new(0..200_000, &[]);
        queue.groups.set_batch_bytes_max(batch_bytes);
        while let Some((offsets, _)) = queue.acquire(A, 2_000).pop() {
            queue.apply(A, offsets, release_after(1_000));
        }
        assert_eq!(
            (queue.state().delayed, queue.state().is_full),
            (limit, true)
        );
    }
}

#[test]
fn repeated_acceptance_succeeds_only_for_the_holder_that_accepted_even_after_a_failover() {
    let mut queue = Queue::new(0..1_000, &[]);
    queue.acquire(A, 3);
    queue.apply(A, 0..1, Accept);
    queue.apply(A, 1..2, Reject);
    queue.apply(A, 2..3, RELEASE);
    queue.acquire(B, 200);
    queue.apply(B, 2..3, Accept);
    queue.write();
    queue.fail_over();
    let accept = |queue: &mut Queue, holder, offset: i64| {
        let mut request = queue.acknowledgement(holder, &[(offset..offset + 1, Accept)]);
        request.is_repeatable = true;
        queue.send(&request)
    };
    assert_eq!(accept(&mut queue, A, 0), Ok(()));
    assert_eq!(accept(&mut queue, A, 1), Err(GivenUp(Offset(1))));
    assert_eq!(accept(&mut queue, A, 2), Err(Accepted(Offset(2))));
    assert_eq!(accept(&mut queue, B, 2), Ok(()));
    assert_eq!(queue.state().totals.accepted, 2);
    for offset in (4..200).step_by(2) {
        queue.apply(B, offset..offset + 1, Reject);
    }
    assert_eq!(accept(&mut queue, A, 1), Err(Finished(Offset(1))));
}

#[test]
fn seek_counts_the_offsets_that_it_finishes_and_reopens() {
    let mut queue = Queue::new(0..100, &[]);
    queue.acquire(A, 10);
    queue.apply(A, 5..8, Reject);
    assert_eq!(queue.state().losses.discarded.unwrap().first, Offset(5));
    for (offset, purged, requeued) in [(2, 2, 3), (100, 100, 3)] {
        queue.run(|groups, context, (id, partition)| {
            groups.seek(context, id, partition, Offset(offset))
        });
        let state = queue.state();
        assert_eq!(
            (
                state.totals.purged,
                state.totals.requeued,
                state.losses.discarded
            ),
            (purged, requeued, None)
        );
    }
}

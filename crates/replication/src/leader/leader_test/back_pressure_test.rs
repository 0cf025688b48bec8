//! Tests that appends without `acks=all` are throttled while an ISR member lags, but never for
//! longer than the lag time. Each append is 100 bytes, and the lag limit is 1,000 bytes.

use super::*;

const APPENDS_AT_LIMIT: i64 = 10;

/// Appends one record at each offset with `acks=1`.
fn append(leader: &mut Leader, now: u64, offsets: std::ops::Range<i64>) {
    for offset in offsets {
        let actions = apply(leader, now, Event::Append(offset, None));
        assert_eq!(actions, vec![ack(offset)]);
    }
}

/// Creates a leader with an empty log from which both followers have fetched.
fn leader_with_caught_up_followers() -> Leader {
    let mut leader = start_with(&[1, 2, 3], SYNCED, 0);
    for replica in [2, 3] {
        apply(&mut leader, 1, Event::Fetch(replica, 0, 0));
    }
    leader
}

#[test]
fn slowest_isr_member_throttles_appends_at_the_lag_limit() {
    let mut leader = leader_with_caught_up_followers();
    assert!(!leader.should_throttle(at(1), 999));
    assert!(
        leader.should_throttle(at(1), 1_000),
        "pending bytes count towards the limit"
    );
    append(&mut leader, 2, 0..APPENDS_AT_LIMIT - 1);
    assert!(!leader.should_throttle(at(2), 0));
    append(&mut leader, 2, APPENDS_AT_LIMIT - 1..APPENDS_AT_LIMIT);
    assert!(leader.should_throttle(at(2), 0));
    // Both followers must catch up, and unflushed records do not count.
    apply(&mut leader, 3, Event::Fetch(2, 10, 10));
    apply(&mut leader, 3, Event::Fetch(3, 10, 0));
    assert!(leader.should_throttle(at(3), 0));
    apply(&mut leader, 4, Event::Fetch(3, 10, 5));
    assert!(!leader.should_throttle(at(4), 0));
}

#[test]
fn only_committed_isr_members_throttle_appends() {
    let mut leader = leader_with_caught_up_followers();
    append(&mut leader, 2, 0..20);
    apply(&mut leader, 3, Event::Fetch(2, 20, 20));
    assert!(
        leader.should_throttle(at(3), 0),
        "replica 3 has not fetched"
    );
    apply(&mut leader, 4, Event::State(committed(&[1, 2], 8)));
    assert!(!leader.should_throttle(at(4), 0));
    assert_eq!(leader.throttled_until(at(4)), None);
}

#[test]
fn throttle_expires_after_the_lag_time_even_without_controllers() {
    let mut leader = leader_with_caught_up_followers();
    append(&mut leader, 5, 0..20);
    apply(&mut leader, 6, Event::Fetch(2, 20, 20));
    // Replica 3 was caught up until the first append and has not fetched since.
    let lag_deadline = 5 + LAG_MS + 1;
    assert_eq!(leader.throttled_until(at(6)), Some(at(lag_deadline)));
    assert!(leader.should_throttle(at(lag_deadline - 1), 0));
    assert!(!leader.should_throttle(at(lag_deadline), 0));
    // The leader proposes a shrink, but appends do not wait for the response.
    assert_eq!(apply(&mut leader, lag_deadline, Event::Tick).len(), 1);
    append(&mut leader, lag_deadline, 20..40);
    apply(&mut leader, lag_deadline, Event::Fetch(2, 40, 40));
    assert!(!leader.should_throttle(at(lag_deadline + 1), 0));
}

#[test]
fn sole_isr_member_never_throttles() {
    let settings = LeaderSettings {
        min_isr: 1,
        ..SYNCED
    };
    let mut leader = start_with(&[1], settings, 0);
    append(&mut leader, 1, 0..100);
    assert!(!leader.should_throttle(at(1), u64::MAX));
}

#[test]
fn follower_without_a_fetch_lags_by_the_bytes_of_this_epoch() {
    let mut leader = start_with(&[1, 2], SYNCED, 500);
    assert!(
        !leader.should_throttle(at(1), 0),
        "older records do not count"
    );
    append(&mut leader, 1, 500..500 + APPENDS_AT_LIMIT);
    assert!(leader.should_throttle(at(1), 0));
    assert!(!leader.should_throttle(at(LAG_MS + 1), 0));
}

/// A follower that is always ten appends behind stays in sync thanks to the limit, although it
/// never reaches the log end offset that the leader had at its previous fetch.
#[test]
fn follower_constantly_at_the_lag_limit_stays_in_the_isr() {
    let mut leader = leader_with_caught_up_followers();
    let two_replicas = CommittedState {
        replicas: ids(&[1, 2]),
        ..committed(&[1, 2], 8)
    };
    apply(&mut leader, 1, Event::State(two_replicas));
    let mut written: i64 = 0;
    for (now, step) in (2_u64..).step_by(1_000).zip(0_i64..200) {
        for _ in 0..APPENDS_AT_LIMIT {
            if !leader.should_throttle(at(now), 0) {
                append(&mut leader, now, written..written + 1);
                written += 1;
            }
        }
        assert_eq!(apply(&mut leader, now, Event::Flushed(written)).len(), 0);
        let tick = apply(&mut leader, now, Event::Tick);
        assert_eq!(tick, vec![], "{step}: the ISR must not shrink");
        // The follower fetches two of the ten records that it is missing.
        let fetch = fetch(2, step * 2, step * 2);
        let mut actions = Vec::new();
        leader.on_fetch(at(now + 1), &fetch, |_| None, &mut actions);
        assert!(written - step * 2 >= 8, "the follower must stay behind");
    }
    assert!(written > 390);
}

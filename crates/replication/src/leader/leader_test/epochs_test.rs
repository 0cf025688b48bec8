//! Tests leader epoch changes. Pending appends survive only if the same replica leads again, and
//! follower progress never does.

use super::*;

const LATER: LeaderEpoch = LeaderEpoch(EPOCH.0 + 1);

/// Returns the initial state for the same replica's next leader epoch.
fn start_later(leader: &Leader, isr: &[u32]) -> LeaderStart {
    LeaderStart {
        local_id: BrokerId(1),
        committed: CommittedState {
            leader_epoch: LATER,
            ..committed(isr, 9)
        },
        settings: leader.settings,
        peers: peers(),
        positions: leader.positions(),
        high_watermark: leader.high_watermark(),
    }
}

fn reelect(leader: Leader, now: u64, isr: &[u32]) -> (Leader, Vec<Action>) {
    let start = start_later(&leader, isr);
    leader.suspend().resume(at(now), start)
}

fn fetch_in_epoch(epoch: LeaderEpoch, replica: u32, end: i64) -> FollowerFetch {
    FollowerFetch {
        leader_epoch: epoch,
        ..fetch(replica, end, end)
    }
}

/// Applies a fetch and returns the decision and the actions.
fn apply_fetch(
    leader: &mut Leader,
    now: u64,
    fetch: &FollowerFetch,
) -> (FetchDecision, Vec<Action>) {
    let mut actions = Vec::new();
    let decision = leader.on_fetch(at(now), fetch, |_| None, &mut actions);
    assert_eq!(leader.validate(), Ok(()));
    (decision, actions)
}

#[test]
fn a_deposed_leader_acknowledges_nothing() {
    let mut leader = start_with(&[1, 2], SYNCED, 0);
    apply(&mut leader, 1, Event::Append(0, Some(1_000)));
    apply(&mut leader, 1, Event::Append(1, Some(2_000)));
    assert_eq!(leader.waiter_count(), 2);
    assert_eq!(leader.next_deadline(at(1)), Some(at(1_000)));
    let error = KafkaError::NotLeaderOrFollower;
    assert_eq!(leader.depose(), vec![reject(0, error), reject(1, error)]);
}

#[test]
fn reelected_leader_counts_only_fetches_of_the_new_epoch() {
    let mut leader = start_with(&[1, 2, 3], SYNCED, 0);
    apply(&mut leader, 1, Event::Append(0, Some(1_000)));
    apply(&mut leader, 1, Event::Append(1, Some(2_000)));
    apply(&mut leader, 2, Event::Flushed(2));
    apply(&mut leader, 2, Event::Fetch(2, 2, 2));
    let (mut leader, actions) = reelect(leader, 3, &[1, 2, 3]);
    assert_eq!((actions, leader.waiter_count()), (vec![], 2));
    // Replica 2's fetch from the previous epoch no longer counts.
    assert_eq!(
        apply_fetch(&mut leader, 4, &fetch_in_epoch(LATER, 3, 2)).1,
        vec![]
    );
    assert_eq!(
        apply_fetch(&mut leader, 5, &fetch_in_epoch(LATER, 2, 1)).1,
        vec![advance(1), ack(0)]
    );
    assert_eq!(apply(&mut leader, 2_000, Event::Tick).len(), 1);
    assert_eq!(leader.waiter_count(), 0);
}

#[test]
fn reelected_sole_isr_member_acknowledges_flushed_appends() {
    let settings = LeaderSettings {
        min_isr: 1,
        ..SYNCED
    };
    let mut leader = start_with(&[1, 2], settings, 0);
    apply(&mut leader, 1, Event::Append(0, Some(1_000)));
    apply(&mut leader, 1, Event::Append(1, Some(1_000)));
    apply(&mut leader, 2, Event::Flushed(1));
    let (mut leader, actions) = reelect(leader, 3, &[1]);
    assert_eq!(actions, vec![advance(1), ack(0)]);
    assert_eq!(
        apply(&mut leader, 4, Event::Flushed(2)),
        vec![advance(2), ack(1)]
    );
}

#[test]
fn follower_progress_is_reset_in_a_new_epoch() {
    let mut leader = start_with(&[1, 2, 3], SYNCED, 4);
    for replica in [2, 3] {
        apply(&mut leader, 1, Event::Fetch(replica, 4, 4));
    }
    assert_eq!(leader.high_watermark(), Offset(4));
    assert_eq!(leader.low_watermark(), Some(Offset(0)));
    apply(&mut leader, 2, Event::Append(4, Some(1_000)));
    apply(&mut leader, 2, Event::Flushed(5));
    apply(&mut leader, 3, Event::Fetch(2, 5, 5));
    // Replica 3 is corrupt and leaves the ISR. The same leader continues in a new epoch.
    let (mut leader, actions) = reelect(leader, 4, &[1, 2]);
    assert_eq!(actions, vec![], "replica 2 has not fetched in this epoch");
    for follower in leader.followers.iter().map(|entry| entry.1) {
        assert_eq!(follower.effective_end(Durability::Synced), None);
        assert_eq!(
            (follower.broker_epoch(), follower.log_start()),
            (None, None)
        );
    }
    assert_eq!(leader.low_watermark(), None);
    // A delayed fetch from the corrupt log is rejected, so its position is not attributed to the
    // empty replacement log, which has the same broker epoch.
    let before = leader.followers.clone();
    let old = apply_fetch(&mut leader, 5, &fetch_in_epoch(EPOCH, 3, 5));
    let fenced = FetchDecision::Rejected(KafkaError::FencedLeaderEpoch);
    assert_eq!(old, (fenced, vec![]));
    assert_eq!(leader.followers, before);
    let empty = apply_fetch(&mut leader, 6, &fetch_in_epoch(LATER, 3, 0));
    assert_eq!(empty.1, vec![], "an empty log must not join the ISR");
    let caught_up = apply_fetch(&mut leader, 7, &fetch_in_epoch(LATER, 2, 5));
    assert_eq!(caught_up.1, vec![advance(5), ack(4)]);
}

#[test]
fn stale_broker_epoch_is_rejected_after_reelection() {
    let (mut leader, _) = reelect(start_with(&[1, 2, 3], SYNCED, 4), 1, &[1, 2, 3]);
    apply_fetch(&mut leader, 2, &fetch_in_epoch(LATER, 2, 4));
    let before = leader.followers.clone();
    let old = FollowerFetch {
        broker_epoch: BrokerEpoch(199),
        ..fetch_in_epoch(LATER, 2, 0)
    };
    let rejected = FetchDecision::Rejected(KafkaError::StaleBrokerEpoch);
    assert_eq!(apply_fetch(&mut leader, 3, &old), (rejected, vec![]));
    assert_eq!(leader.followers, before);
}

#[test]
fn suspended_appends_time_out_but_are_not_acknowledged() {
    let mut leader = start_with(&[1, 2], SYNCED, 0);
    for (offset, deadline) in [(0, 5_000), (1, 1_000), (2, 3_000)] {
        apply(&mut leader, 1, Event::Append(offset, Some(deadline)));
    }
    apply(&mut leader, 2, Event::Flushed(3));
    let start = start_later(&leader, &[1, 2]);
    let mut suspended = leader.suspend();
    assert_eq!(
        (suspended.waiter_count(), suspended.next_deadline()),
        (3, Some(at(1_000)))
    );
    let mut actions = Vec::new();
    suspended.tick(at(999), &mut actions);
    assert_eq!(actions, vec![]);
    suspended.tick(at(1_000), &mut actions);
    assert_eq!(actions, vec![reject(1, KafkaError::RequestTimedOut)]);
    assert_eq!(suspended.next_deadline(), Some(at(3_000)));
    let (mut leader, actions) = suspended.resume(at(1_500), start);
    assert_eq!((actions, leader.waiter_count()), (vec![], 2));
    let caught_up = apply_fetch(&mut leader, 1_600, &fetch_in_epoch(LATER, 2, 3));
    assert_eq!(caught_up.1, vec![advance(3), ack(0), ack(2)]);
}

#[test]
fn suspended_appends_fail_with_unknown_outcome_on_leader_change() {
    let mut leader = start_with(&[1, 2], SYNCED, 0);
    apply(&mut leader, 1, Event::Append(0, Some(1_000)));
    let error = KafkaError::NotLeaderOrFollower;
    assert_eq!(leader.suspend().reject_all(error), vec![reject(0, error)]);
}

//! Which followers must copy the log again after a purge, and how far the cleaner may purge.

use super::*;

/// Whether the leader makes `replica` discard a log that ends at `log_end`.
fn must_copy_again(leader: &mut Leader, replica: u32, log_end: i64) -> bool {
    let fetch = FollowerFetch {
        last_fetched_epoch: (log_end > 0).then_some(EPOCH),
        ..fetch(replica, log_end, log_end)
    };
    let end = leader.positions().log_end;
    match leader.on_fetch(at(0), &fetch, |epoch| Some((epoch, end)), &mut Vec::new()) {
        FetchDecision::Read { .. } => false,
        response => {
            let (epoch, end) = (crate::RESYNC_EPOCH, Offset::ZERO);
            assert_eq!(response, FetchDecision::Diverging { epoch, end });
            true
        }
    }
}

#[test]
fn only_a_follower_below_the_purged_end_copies_again() {
    for (log_end, expected) in [(1, true), (49, true), (50, false), (0, false)] {
        let mut leader = start_with(&[1, 2], SYNCED, 100);
        leader.purged(Offset(50));
        assert_eq!(
            must_copy_again(&mut leader, 3, log_end),
            expected,
            "{log_end}"
        );
    }
}

#[test]
fn a_copy_from_an_empty_log_restarts_only_for_a_later_purge_ahead_of_it() {
    let mut leader = start_with(&[1, 2], SYNCED, 100);
    leader.purged(Offset(50));
    assert!(!must_copy_again(&mut leader, 3, 0));
    assert!(!must_copy_again(&mut leader, 3, 20));
    leader.purged(Offset(20));
    assert!(!must_copy_again(&mut leader, 3, 20));
    // A commit marker can expire long after tombstones at higher offsets, so a new purge may end below an
    // earlier one.
    leader.purged(Offset(30));
    assert!(must_copy_again(&mut leader, 3, 20));
}

#[test]
fn an_electable_replica_never_discards_its_log() {
    let mut leader = start_with(&[1, 2], SYNCED, 100);
    leader.purged(Offset(100));
    assert!(!must_copy_again(&mut leader, 2, 60));
    let shrunk = CommittedState {
        eligible: ids(&[2]),
        ..committed(&[1], 8)
    };
    apply(&mut leader, 0, Event::State(shrunk));
    assert!(!must_copy_again(&mut leader, 2, 60));
    assert!(must_copy_again(&mut leader, 3, 60));
}

#[test]
fn a_purged_end_beyond_the_log_end_does_not_restart_a_complete_follower() {
    let mut leader = start_with(&[1, 2], SYNCED, 100);
    leader.purged(Offset(500));
    assert!(!must_copy_again(&mut leader, 3, 100));
}

#[test]
fn a_copying_follower_limits_purges_until_it_is_fenced_or_idle() {
    let mut leader = start_with(&[1, 2], SYNCED, 100);
    assert_eq!(leader.purge_limit(at(0)), None);
    apply(&mut leader, 0, Event::Fetch(3, 20, 20));
    assert_eq!(leader.purge_limit(at(600_000)), Some(Offset(20)));
    assert_eq!(leader.purge_limit(at(600_001)), None);
    let mut fenced = peers();
    fenced.get_mut(&BrokerId(3)).unwrap().active = false;
    apply(&mut leader, 0, Event::Peers(fenced));
    assert_eq!(leader.purge_limit(at(0)), None);
}

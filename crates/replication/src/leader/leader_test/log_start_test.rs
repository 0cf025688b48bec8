//! Tests the log start offsets of in-sync replicas.

use super::*;

fn report_log_start(leader: &mut Leader, replica: u32, log_start: i64) -> Option<Offset> {
    let fetch = FollowerFetch {
        log_start: Offset(log_start),
        ..fetch(replica, 9, 9)
    };
    let decision = leader.on_fetch(at(1), &fetch, |_| None, &mut Vec::new());
    assert!(
        matches!(decision, FetchDecision::Read { .. }),
        "{decision:?}"
    );
    leader.low_watermark()
}

#[test]
fn low_watermark_is_the_lowest_log_start_in_the_isr() {
    let mut leader = start_with(&[1, 2], SYNCED, 9);
    assert_eq!(leader.low_watermark(), None, "broker 2 has not fetched");
    assert_eq!(report_log_start(&mut leader, 2, 0), Some(Offset(0)));
    leader.on_log_start_raised(Offset(5));
    assert_eq!(leader.low_watermark(), Some(Offset(0)));
    assert_eq!(report_log_start(&mut leader, 2, 4), Some(Offset(4)));
    assert_eq!(report_log_start(&mut leader, 2, 5), Some(Offset(5)));
    assert_eq!(
        report_log_start(&mut leader, 2, 7),
        Some(Offset(5)),
        "the leader's log start offset counts too"
    );
}

#[test]
fn replica_that_retains_deleted_records_cannot_join_the_isr() {
    let mut leader = start_with(&[1, 2], SYNCED, 9);
    assert_eq!(report_log_start(&mut leader, 2, 0), Some(Offset(0)));
    leader.on_log_start_raised(Offset(5));
    assert_eq!(
        report_log_start(&mut leader, 2, 5),
        Some(Offset(5)),
        "answered"
    );
    let mut try_join = |log_start| {
        let mut actions = Vec::new();
        let fetch = FollowerFetch {
            log_start: Offset(log_start),
            ..fetch(3, 9, 9)
        };
        leader.on_fetch(at(2), &fetch, |_| None, &mut actions);
        let is_proposal = |action: &Action| matches!(action, Action::ProposeIsr(_));
        (actions.iter().any(is_proposal), leader.low_watermark())
    };
    assert_eq!(try_join(4), (false, Some(Offset(5))));
    assert_eq!(try_join(5), (true, Some(Offset(5))));
    // From now on broker 3 counts towards the low watermark.
    assert_eq!(try_join(5), (false, Some(Offset(5))));
    leader.on_log_start_raised(Offset(6));
    assert_eq!(report_log_start(&mut leader, 2, 6), Some(Offset(5)));
}

#[test]
fn log_start_never_exceeds_the_high_watermark() {
    let mut leader = start_with(&[1, 2], SYNCED, 9);
    assert_eq!(leader.high_watermark(), Offset(0));
    leader.on_log_start_raised(Offset(3));
    assert_eq!(leader.positions().log_start, Offset(0));
    let _ = report_log_start(&mut leader, 2, 0);
    assert_eq!(leader.high_watermark(), Offset(9));
    leader.on_log_start_raised(Offset(3));
    leader.on_log_start_raised(Offset(2));
    assert_eq!(leader.positions().log_start, Offset(3));
}

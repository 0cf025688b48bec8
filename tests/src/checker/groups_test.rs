//! Tests the checks of offset commits and group consumers.

use trimaran_types::Offset;

use super::Check;
use super::checker_test::{
    TOPIC, assert_anomalies, assert_legal, at, read, rejection, timeout, valid_history,
};
use crate::history::{History, OffsetCommit, OffsetFetch, Outcome, Read};

pub(super) const GROUP: &str = "billing";

/// Returns a commit that takes one second.
pub(super) fn commit(offset: i64, invoked: u64, outcome: Outcome) -> OffsetCommit {
    OffsetCommit {
        group: GROUP.to_owned(),
        topic: TOPIC.to_owned(),
        offset: Offset(offset),
        invoked: at(invoked),
        completed: at(invoked + 1),
        outcome,
        ..OffsetCommit::default()
    }
}

/// Returns a fetch that takes one second.
pub(super) fn fetch(offset: Option<i64>, invoked: u64) -> OffsetFetch {
    OffsetFetch {
        group: GROUP.to_owned(),
        topic: TOPIC.to_owned(),
        offset: offset.map(Offset),
        invoked: at(invoked),
        completed: at(invoked + 1),
        ..OffsetFetch::default()
    }
}

fn group(offset_commits: Vec<OffsetCommit>, offset_fetches: Vec<OffsetFetch>) -> History {
    History {
        offset_commits,
        offset_fetches,
        ..History::default()
    }
}

#[test]
fn acknowledged_commit_is_visible_to_later_fetches() {
    let commits = vec![commit(5, 10, Outcome::Acked), commit(8, 20, Outcome::Acked)];
    let concurrent = vec![fetch(None, 11), fetch(Some(8), 19), fetch(Some(5), 20)];
    assert_legal(&group(commits.clone(), concurrent));
    assert_anomalies(
        &group(commits.clone(), vec![fetch(None, 12)]),
        &[Check::LostCommit],
    );
    assert_anomalies(
        &group(commits, vec![fetch(Some(5), 22)]),
        &[Check::LostCommit],
    );
}

#[test]
fn group_may_rewind_and_does_not_affect_other_groups() {
    let commits = vec![commit(8, 10, Outcome::Acked), commit(5, 20, Outcome::Acked)];
    let other = OffsetFetch {
        group: "audit".to_owned(),
        ..fetch(None, 30)
    };
    assert_legal(&group(commits, vec![fetch(Some(5), 30), other]));
}

#[test]
fn unknown_commit_may_take_effect_after_a_later_one() {
    let commits = vec![commit(5, 10, timeout()), commit(8, 20, Outcome::Acked)];
    assert_legal(&group(
        commits,
        vec![fetch(Some(8), 30), fetch(Some(5), 40)],
    ));
}

#[test]
fn unknown_commit_lasts_once_it_was_fetched() {
    let commits = vec![commit(5, 10, Outcome::Acked), commit(8, 20, timeout())];
    assert_legal(&group(
        commits.clone(),
        vec![fetch(Some(5), 30), fetch(Some(8), 40)],
    ));
    let rewound = group(commits, vec![fetch(Some(8), 30), fetch(Some(5), 40)]);
    assert_anomalies(&rewound, &[Check::LostCommit]);
}

#[test]
fn detects_offset_of_rejected_or_future_commit() {
    for commit in [commit(5, 10, rejection()), commit(5, 40, Outcome::Acked)] {
        let history = group(vec![commit], vec![fetch(Some(5), 30)]);
        assert_anomalies(&history, &[Check::PhantomCommit]);
    }
}

#[test]
fn commit_after_a_lost_poll_may_store_a_higher_offset_only() {
    let commits = vec![OffsetCommit {
        at_least: true,
        ..commit(5, 10, Outcome::Acked)
    }];
    assert_legal(&group(commits.clone(), vec![fetch(Some(7), 30)]));
    assert_anomalies(
        &group(commits, vec![fetch(Some(4), 30)]),
        &[Check::PhantomCommit],
    );
}

#[test]
fn old_generation_cannot_commit_after_a_newer_one() {
    let history = |generation, invoked| {
        let new = OffsetCommit {
            generation: Some(3),
            ..commit(8, 20, Outcome::Acked)
        };
        let generation = Some(generation);
        let old = OffsetCommit {
            generation,
            ..commit(5, invoked, Outcome::Acked)
        };
        group(vec![new, old], Vec::new())
    };
    assert_legal(&history(2, 21));
    assert_legal(&history(-1, 22));
    assert_anomalies(&history(2, 22), &[Check::ZombieMember]);
}

#[test]
fn group_may_repeat_records_but_not_skip_them() {
    let delivery = |consumer, from, values: &[u64]| Read {
        consumer,
        group: Some(GROUP.to_owned()),
        ..read(from, values)
    };
    let mut history = valid_history();
    history.reads = vec![delivery(1, 0, &[0, 1]), delivery(2, 1, &[1, 2])];
    assert_legal(&history);
    history.reads = vec![delivery(1, 0, &[0]), delivery(2, 2, &[2])];
    assert_anomalies(&history, &[Check::GroupSkipped]);
    // An automatic commit covers a record that no member received.
    history.reads.pop();
    history.push(OffsetCommit {
        at_least: true,
        ..commit(0, 1, timeout())
    });
    history.push(fetch(Some(2), 600));
    assert_anomalies(&history, &[Check::GroupSkipped]);
}

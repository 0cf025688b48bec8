//! Joins the histories of all generations into one that a single cluster could have produced.

use std::collections::BTreeSet;

use trimaran_tests::history::{Attempt, AttemptOutcome, History, Transaction, TransactionOutcome};

use super::logs::Cutover;

/// The transaction to which the records belong that a failover aborts. No client has this id.
const ABORTED_BY_FAILOVER: u64 = 0;

/// Returns the writes of `history` that the copy of a failover contains. A failover aborts a
/// transaction in those partitions in which its marker was not copied.
pub(super) fn surviving_failover(history: History, cutover: &Cutover) -> History {
    let values_at = |is_selected: &dyn Fn(&Attempt) -> bool| -> BTreeSet<_> {
        let selected = history.attempts.iter().filter(|it| is_selected(it));
        selected.map(|it| it.value).collect()
    };
    let omitted = values_at(&|attempt| cutover.omits(attempt));
    let aborted = values_at(&|attempt| cutover.aborts(attempt));
    let mut surviving = History {
        topics: history.topics,
        attempts: history.attempts,
        transactions: history.transactions,
        ..History::default()
    };
    surviving.attempts.retain(|it| !omitted.contains(&it.value));
    for attempt in &mut surviving.attempts {
        if aborted.contains(&attempt.value) {
            attempt.transaction = Some(ABORTED_BY_FAILOVER);
        }
        // The source may have compacted a value before it was copied, for a later one that was not.
        if attempt.key.is_some() && attempt.acked_offset().is_some() {
            attempt.outcome = AttemptOutcome::Unknown("a failover followed".to_owned());
        }
    }
    surviving.push(Transaction {
        id: ABORTED_BY_FAILOVER,
        outcome: TransactionOutcome::Aborted,
        ..Transaction::default()
    });
    surviving
}

/// Joins `histories` without the epochs and generations, which each cluster counts by itself. After a
/// failover, groups read records again, so their offsets and copies are left out too.
pub(super) fn merge(histories: &[History], has_failed_over: bool) -> History {
    let mut merged = History::default();
    for event in histories.iter().flat_map(History::events) {
        merged.push(event);
    }
    merged.leaderships.clear();
    merged
        .offset_commits
        .iter_mut()
        .for_each(|it| it.generation = None);
    if has_failed_over {
        merged.offset_commits.clear();
        merged.offset_fetches.clear();
        merged.reads.iter_mut().for_each(|it| it.group = None);
        merged.attempts.iter_mut().for_each(|it| it.source = None);
    }
    merged
}

//! Checks a history against the guarantees in `docs/internals/invariants.md`. [`Check`] lists the rules.
//!
//! The rules extend Jepsen's Kafka workload. An acknowledged write must be present, a rejected
//! write must be absent, and a write with an unknown outcome may be either. Ordering relies only on
//! the clock that all clients share. The checker sorts the history and scans it; it never searches
//! for an order of operations.
//!
//! P-STAYS has no rule of its own: a run that upgrades its nodes must pass all the others.

mod acked;
mod anomaly;
mod compaction;
mod copying;
mod decisions;
mod deletion;
mod duplicates;
mod final_log;
mod groups;
mod log;
mod metadata;
mod one_value;
mod queues;
mod real_time;
mod record;
mod register;
mod report;
mod responses;
mod schemas;
mod timeline;
mod transactions;
mod unsent;
mod verdict;
mod visible;

#[cfg(test)]
mod checker_test;
#[cfg(test)]
mod cleanup_test;
#[cfg(test)]
mod groups_test;
#[cfg(test)]
mod metadata_test;
#[cfg(test)]
mod queues_test;
#[cfg(test)]
mod transactions_test;

pub use anomaly::{Anomaly, Check};
pub use verdict::Verdict;

use self::decisions::Decisions;
use self::log::Log;
use self::report::Report;
use crate::history::History;

/// Checks `history`, which must include a final read of every partition used.
pub fn check(history: &History) -> Verdict {
    let mut report = Report::default();
    let mut logs = log::split(history);
    let decisions = Decisions::new(history, &logs);
    let mut duplicates_allowed = 0;
    for log in logs.values_mut() {
        compaction::classify(log, &decisions);
        final_log::incomplete(log, &mut report);
        unsent::never_written(log, &mut report);
        metadata::leaderships(log, &mut report);
        groups::committed_offsets(log, &decisions, &mut report);
        // A log that may lose records also reuses their offsets.
        if !log.settings.lossy {
            check_offsets(log, &decisions, &mut report);
            duplicates_allowed += duplicates::duplicates(log, &mut report);
        }
    }
    transactions::zombies(history, &logs, &decisions, &mut report);
    copying::exactly_once(&logs, &decisions, &mut report);
    queues::check(history, &logs, &mut report);
    metadata::admin_operations(history, &mut report);
    schemas::ids(history, &mut report);
    schemas::versions(history, &mut report);
    responses::unreadable_batches(history, &mut report);
    responses::accepted_invalid_requests(history, &mut report);
    responses::revealed_secrets(history, &mut report);
    Verdict::new(history, &logs, report.into_anomalies(), duplicates_allowed)
}

/// Runs the checks that assume that an offset always names the same record.
fn check_offsets(log: &Log<'_>, decisions: &Decisions<'_>, report: &mut Report) {
    one_value::two_values(log, report);
    real_time::out_of_order(log, report);
    real_time::overtaken(log, report);
    acked::lost(log, decisions, report);
    visible::skipped(log, report);
    visible::rejected_positions(log, report);
    visible::rewound_ends(log, report);
    transactions::aborted_reads(log, decisions, report);
    transactions::hanging(log, report);
    groups::skipped(log, report);
    deletion::premature(log, report);
    deletion::undone(log, report);
    compaction::resurrected(log, report);
}

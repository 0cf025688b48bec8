//! Detects records that no producer sent, or that the cluster rejected on every attempt.

use std::collections::{BTreeMap, BTreeSet};

use super::Check;
use super::log::Log;
use super::record::Content;
use super::report::Report;
use crate::history::AttemptOutcome;

pub(super) fn never_written(log: &Log<'_>, report: &mut Report) {
    let mut rejected = BTreeMap::new();
    let mut tombstones = BTreeSet::new();
    for &attempt in &log.attempts {
        if matches!(attempt.outcome, AttemptOutcome::Rejected(_)) {
            rejected.insert(Content::sent(attempt), attempt);
        } else if attempt.tombstone {
            tombstones.insert(Content::sent(attempt));
        }
    }
    for record in &log.records {
        if record.write.is_some() || tombstones.contains(&record.content) {
            continue;
        }
        let rejection = rejected.get(&record.content);
        let (check, reason) = match rejection {
            Some(_) => (Check::RejectedWriteStored, "the cluster rejected"),
            None => (Check::NeverWritten, "no producer sent"),
        };
        report.add(
            check,
            log,
            format_args!(
                "offset {} holds {}, which {reason}",
                record.offset, record.content
            ),
            &[&rejection, &record.first],
        );
    }
}

//! P-ACKED, P-VISIBLE and P-WHOLE: every final read contains the records that were acknowledged,
//! read or committed, except those that were deleted or compacted.

use trimaran_types::Offset;

use super::Check;
use super::decisions::Decisions;
use super::log::Log;
use super::record::{Content, KnownRecord, Observation};
use super::report::Report;
use crate::history::FinalRead;

pub(super) fn lost(log: &Log<'_>, decisions: &Decisions<'_>, report: &mut Report) {
    for &read in &log.final_reads {
        let mut served = read.records.iter().peekable();
        for record in log.range(read.start, Offset(i64::MAX)) {
            while served.next_if(|it| it.offset < record.offset).is_some() {}
            let found = served.peek().filter(|it| it.offset == record.offset);
            let found = found.map(|it| Content::observed(it));
            let Some(check) = failed_check(record, read, found) else {
                continue;
            };
            let decision = record.write.and_then(|write| decisions.of(write));
            let proof = decision.and_then(|decision| decision.proof.as_ref());
            report.add(
                check,
                log,
                format_args!(
                    "{} was at offset {}, but the final read through {} lacks it",
                    record.content, record.offset, read.through
                ),
                &[&record.first, &proof, &read],
            );
        }
    }
}

/// Returns the check that fails if `read` has `found` at the offset of `record`.
fn failed_check(
    record: &KnownRecord<'_>,
    read: &FinalRead,
    found: Option<Content>,
) -> Option<Check> {
    if found == Some(record.content) {
        return None;
    }
    if record.offset >= read.end {
        // A write with an unknown outcome may be appended between two final reads.
        return match (record.ack, record.first) {
            (Some(_), _) => Some(Check::LostWrite),
            (None, Observation::Final(..)) => None,
            (None, _) => Some(Check::Vanished),
        };
    }
    if !record.is_required || read.stable_end.is_some_and(|end| record.offset >= end) {
        return None;
    }
    match (record.ack, record.transaction()) {
        (Some(_), Some(_)) => Some(Check::TornTransaction),
        (Some(_), None) => Some(Check::LostWrite),
        // Another check reports reads that disagree about an offset.
        (None, _) => found.is_none().then_some(Check::Vanished),
    }
}

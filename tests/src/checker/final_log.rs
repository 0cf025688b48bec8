//! Checks that the final reads are complete.

use super::Check;
use super::log::Log;
use super::report::Report;
use crate::history::FinalRead;

/// Reports a used partition whose final read is missing or incomplete.
pub(super) fn incomplete(log: &Log<'_>, report: &mut Report) {
    let is_used = !log.attempts.is_empty() || !log.reads.is_empty();
    if is_used && log.final_reads.is_empty() && !log.settings.deleted {
        report.add(
            Check::Unproven,
            log,
            format_args!("the partition has no final read"),
            &[],
        );
    }
    for &read in &log.final_reads {
        if let Some(reason) = incomplete_reason(read, log.has_gaps()) {
            report.add(
                Check::Unproven,
                log,
                format_args!("the final read through {} {reason}", read.through),
                &[&read],
            );
        }
    }
}

/// Returns why a final read does not cover the whole log, if it does not.
fn incomplete_reason(read: &FinalRead, has_gaps: bool) -> Option<String> {
    let mut expected = read.start;
    for record in &read.records {
        let offset = record.offset;
        if offset < expected || (offset > expected && !has_gaps) {
            return Some(format!("returned offset {offset} instead of {expected}"));
        }
        expected = offset.next();
    }
    let end = read.end;
    (expected > end || (expected < end && !has_gaps))
        .then(|| format!("stopped at offset {expected} of {end}"))
}

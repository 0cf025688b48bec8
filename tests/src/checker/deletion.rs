//! P-TOMBSTONE: the log start offset advances only as retention and `DeleteRecords` allow, and an
//! acknowledged deletion lasts.

use super::Check;
use super::log::Log;
use super::record::KnownRecord;
use super::report::Report;
use crate::history::{FinalRead, Outcome};

pub(super) fn premature(log: &Log<'_>, report: &mut Report) {
    let requested = log.requested_start();
    for &read in &log.final_reads {
        let deleted = log.range(requested, read.start);
        if let Some(record) = deleted.iter().find(|it| must_be_retained(log, it, read)) {
            report.add(
                Check::PrematureDeletion,
                log,
                format_args!(
                    "the log starts at {}, but neither retention nor DeleteRecords covers \
                     offset {}",
                    read.start, record.offset
                ),
                &[&record.first, &read],
            );
        }
    }
}

fn must_be_retained(log: &Log<'_>, record: &KnownRecord<'_>, read: &FinalRead) -> bool {
    let is_young = log.settings.retention.is_none_or(|retention| {
        let age = record
            .write
            .map(|it| read.completed.saturating_sub(it.first.invoked));
        age.is_some_and(|age| age < retention)
    });
    record.is_required && is_young
}

pub(super) fn undone(log: &Log<'_>, report: &mut Report) {
    let acked = log
        .deletions
        .iter()
        .filter(|it| it.outcome == Outcome::Acked);
    let Some(deletion) = acked.max_by_key(|it| it.before) else {
        return;
    };
    for read in log
        .final_reads
        .iter()
        .filter(|it| it.start < deletion.before)
    {
        report.add(
            Check::DeletionUndone,
            log,
            format_args!(
                "the log starts at {} after the deletion of all records before {}",
                read.start, deletion.before
            ),
            &[deletion, read],
        );
    }
}

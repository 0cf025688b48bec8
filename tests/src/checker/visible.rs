//! P-VISIBLE: reads skip nothing, and no response makes a consumer rewind.

use trimaran_types::Offset;

use super::Check;
use super::log::Log;
use super::record::Observation;
use super::report::{Operation, Report};
use super::timeline::Timeline;

/// Reports the first record of each read that repeats an offset or follows an illegal gap.
pub(super) fn skipped(log: &Log<'_>, report: &mut Report) {
    let retained_from = log.retained_from();
    for &read in &log.reads {
        // A consumer whose position was deleted continues at the log start offset.
        let mut gap_start = read.from.max(retained_from);
        let mut expected = read.from;
        for record in &read.records {
            let offset = record.offset;
            let is_gap = gap_start < offset;
            let gap = if is_gap {
                log.range(gap_start, offset)
            } else {
                &[]
            };
            let missed = gap.iter().find(|it| it.is_required).map(|it| it.first);
            if offset < expected || missed.is_some() || (is_gap && !log.has_gaps()) {
                report.add(
                    Check::Skipped,
                    log,
                    format_args!(
                        "consumer {} was at {expected} and got {offset}",
                        read.consumer
                    ),
                    &[&Observation::Read(read, record), &missed],
                );
                break;
            }
            expected = offset.next();
            gap_start = expected;
        }
    }
}

/// Reports rejected positions that no deletion explains.
pub(super) fn rejected_positions(log: &Log<'_>, report: &mut Report) {
    // A change of leader can undo a deletion that was not acknowledged.
    let retained_from = log.retained_from().max(log.requested_start());
    for rejection in &log.rejected_positions {
        if rejection.position >= retained_from {
            report.add(
                Check::PositionRejected,
                log,
                format_args!(
                    "consumer {} was at {}, which was rejected as out of range",
                    rejection.consumer, rejection.position
                ),
                &[rejection],
            );
        }
    }
}

/// Compares each reported end offset with all responses that preceded its request.
pub(super) fn rewound_ends(log: &Log<'_>, report: &mut Report) {
    if log.end_offsets.is_empty() {
        return;
    }
    let records = log.records.iter().map(|it| {
        let evidence: &dyn Operation = &it.first;
        (it.first.time(), it.offset.next(), evidence)
    });
    let queries = log.end_offsets.iter().map(|it| {
        let evidence: &dyn Operation = it;
        (it.completed, it.end, evidence)
    });
    let ends: Timeline<Offset, &dyn Operation> = records.chain(queries).collect();
    for query in &log.end_offsets {
        if let Some((end, earlier)) = ends.highest_before(query.invoked)
            && query.end < end
        {
            report.add(
                Check::EndOffsetRewound,
                log,
                format_args!(
                    "the end offset was reported as {} after it was {end}",
                    query.end
                ),
                &[earlier, query],
            );
        }
    }
}

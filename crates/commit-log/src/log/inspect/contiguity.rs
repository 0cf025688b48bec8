//! Reports valid batches that are not contiguous with what follows them. Inspection must not report
//! a batch as valid if readers reject it or recovery truncates it. In each function, `last` is the
//! file position and base offset of the batch in question.

use std::io;

use trimaran_records::{BASE_OFFSET_BYTES, BatchHeader};
use trimaran_types::Offset;

use super::segment::InspectedSegment;
use super::{Finding, Problem, Severity};
use crate::segment::successor::Successor;

type LastBatch = Option<(u64, Offset)>;

/// Reports the batch before an offset gap, unless the log allows gaps.
pub(super) fn check_before_gap(
    segment: &InspectedSegment<'_>,
    last: LastBatch,
    end: Offset,
    next_offset: Offset,
) -> Option<Finding> {
    let last = last.filter(|_| !segment.gaps_allowed)?;
    Some(finding(segment, last, end, Some(next_offset)))
}

/// Reports the batch before a corrupt region, unless the next start truncates that region and so
/// makes it the last batch.
pub(super) fn check_before_damage(
    segment: &InspectedSegment<'_>,
    last: LastBatch,
    position: u64,
    end: Offset,
) -> io::Result<Option<Finding>> {
    let Some(last) = last.filter(|_| !segment.is_truncated_at(position, end)) else {
        return Ok(None);
    };
    let mut prefix = Vec::new();
    segment
        .file
        .read_at(position, BASE_OFFSET_BYTES, &mut prefix)?;
    let contiguous = Successor::from_bytes(&prefix).check_contiguous(end, segment.gaps_allowed);
    let next_offset = BatchHeader::peek_base_offset(&prefix);
    Ok(contiguous
        .err()
        .map(|_| finding(segment, last, end, next_offset)))
}

/// Reports the last batch of a segment if it does not end where the next segment starts, unless the
/// next start removes that segment.
pub(super) fn check_segment_end(
    segment: &InspectedSegment<'_>,
    last: LastBatch,
    end: Offset,
) -> Option<Finding> {
    let next_offset = segment.next.filter(|next| *next != end)?;
    let last = last.filter(|_| !segment.is_removed(next_offset, end))?;
    Some(finding(segment, last, end, Some(next_offset)))
}

fn finding(
    segment: &InspectedSegment<'_>,
    (position, base): (u64, Offset),
    end: Offset,
    next_offset: Option<Offset>,
) -> Finding {
    segment.finding(
        (position, base),
        Severity::Damage,
        Problem::NotContiguous {
            end,
            found: next_offset,
        },
    )
}

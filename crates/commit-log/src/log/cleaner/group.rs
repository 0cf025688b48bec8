//! Groups adjacent segments that are compacted into one segment. Performs no I/O.
//!
//! Segments form a group as long as their combined size before compaction would fit one segment: in
//! bytes, in index entries and in relative offsets.

use std::ops::Range;

use trimaran_types::Offset;

/// The offset range and size of a segment to be compacted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SegmentExtent {
    pub base: Offset,
    pub end: Offset,
    pub bytes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct GroupBounds {
    pub segment_bytes: u64,
    /// How many index entries a segment may have; each covers at least `interval_bytes`.
    pub entries_max: u64,
    pub interval_bytes: u64,
}

/// Splits `members` into consecutive, non-empty groups.
pub(super) fn groups(members: &[SegmentExtent], bounds: GroupBounds) -> Vec<Range<usize>> {
    let mut groups = Vec::new();
    let mut start = 0;
    let mut bytes = 0_u64;
    for (index, member) in members.iter().enumerate() {
        let combined_bytes = bytes.saturating_add(member.bytes);
        let entries = combined_bytes / bounds.interval_bytes.max(1) + 1;
        let offset_span = member.end.distance_from(members[start].base);
        let fits = combined_bytes <= bounds.segment_bytes
            && entries < bounds.entries_max
            && offset_span <= i64::from(i32::MAX);
        if index > start && !fits {
            groups.push(start..index);
            start = index;
            bytes = 0;
        }
        bytes = bytes.saturating_add(member.bytes);
    }
    if start < members.len() {
        groups.push(start..members.len());
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: GroupBounds = GroupBounds {
        segment_bytes: 100,
        entries_max: 1_000,
        interval_bytes: 10,
    };

    fn members(parts: &[(i64, i64, u64)]) -> Vec<SegmentExtent> {
        parts
            .iter()
            .map(|&(base, end, bytes)| SegmentExtent {
                base: Offset(base),
                end: Offset(end),
                bytes,
            })
            .collect()
    }

    #[test]
    fn groups_are_limited_by_bytes() {
        let parts = members(&[(0, 1, 40), (1, 2, 60), (2, 3, 1), (3, 4, 500), (4, 5, 1)]);
        assert_eq!(groups(&parts, BOUNDS), [0..2, 2..3, 3..4, 4..5]);
        assert_eq!(groups(&[], BOUNDS), []);
    }

    #[test]
    fn groups_are_limited_by_index_entries_and_relative_offsets() {
        let small_index = GroupBounds {
            entries_max: 7,
            ..BOUNDS
        };
        let parts = members(&[(0, 1, 40), (1, 2, 19), (2, 3, 1)]);
        assert_eq!(groups(&parts, small_index), [0..2, 2..3]);
        let offset_span = i64::from(i32::MAX);
        let wide = members(&[
            (7, 8, 1),
            (8, 7 + offset_span, 1),
            (7 + offset_span, 8 + offset_span, 1),
        ]);
        assert_eq!(groups(&wide, BOUNDS), [0..2, 2..3]);
    }
}

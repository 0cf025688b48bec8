//! Sets of offsets, as sorted lists of disjoint ranges.

use std::ops::Range;

use crate::Offset;

/// Returns whether one range of `set` contains all of `offsets`.
pub fn covers(set: &[Range<Offset>], offsets: &Range<Offset>) -> bool {
    set.iter()
        .any(|it| it.start <= offsets.start && offsets.end <= it.end)
}

/// Returns the union of `ranges`. If that has more than `count_max` ranges, the smallest gaps are included too.
pub fn merged(
    ranges: impl IntoIterator<Item = Range<Offset>>,
    count_max: usize,
) -> Vec<Range<Offset>> {
    let mut ranges: Vec<_> = ranges.into_iter().filter(|it| !it.is_empty()).collect();
    ranges.sort_by_key(|range| range.start);
    let set = close_gaps(ranges, 0);
    let mut gaps: Vec<u64> = set.windows(2).map(|it| gap(&it[0], &it[1])).collect();
    gaps.sort_unstable_by(|left, right| right.cmp(left));
    match gaps.get(count_max.saturating_sub(1)) {
        Some(gap_max) => close_gaps(set, *gap_max),
        None => set,
    }
}

fn gap(left: &Range<Offset>, right: &Range<Offset>) -> u64 {
    right.start.max(left.end).0.abs_diff(left.end.0)
}

fn close_gaps(sorted: Vec<Range<Offset>>, gap_max: u64) -> Vec<Range<Offset>> {
    let mut set: Vec<Range<Offset>> = Vec::new();
    for range in sorted {
        match set.last_mut() {
            Some(last) if gap(last, &range) <= gap_max => last.end = last.end.max(range.end),
            _ => set.push(range),
        }
    }
    set
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(pairs: &[(i64, i64)]) -> Vec<Range<Offset>> {
        pairs.iter().map(|it| Offset(it.0)..Offset(it.1)).collect()
    }

    #[test]
    fn union_closes_the_smallest_gaps_only_beyond_its_limit() {
        let input = ranges(&[(20, 21), (0, 3), (2, 5), (5, 6), (8, 9), (12, 12)]);
        for (count_max, expected) in [
            (3, ranges(&[(0, 6), (8, 9), (20, 21)])),
            (2, ranges(&[(0, 9), (20, 21)])),
            (1, ranges(&[(0, 21)])),
        ] {
            let set = merged(input.clone(), count_max);
            assert_eq!(set, expected);
            assert!(covers(&set, &input[2]) && !covers(&set, &(Offset(20)..Offset(22))));
        }
    }
}

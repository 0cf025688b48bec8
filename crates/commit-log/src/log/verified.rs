//! [`VerifiedOffsets`]: the offsets whose batches a reader has recently verified in the page cache.

use std::ops::Range;
use std::time::{Duration, Instant};

use trimaran_types::Offset;

/// The most separate ranges per log. Each consumer that reads elsewhere in the log has one.
const RANGES_MAX: usize = 16;

/// How long a verification remains valid. It bounds the effect of a page that is evicted and read from the
/// device again without any reader noticing a cache miss.
const VALID_FOR: Duration = Duration::from_secs(300);

/// The verified offsets of one log.
#[derive(Debug)]
pub(crate) struct VerifiedOffsets {
    /// The log's generation, and the time of the oldest verification.
    origin: Option<(u64, Instant)>,
    /// Disjoint and not adjacent, with the most recently extended last.
    ranges: Vec<Range<Offset>>,
}

impl VerifiedOffsets {
    pub(crate) const fn new() -> Self {
        Self {
            origin: None,
            ranges: Vec::new(),
        }
    }

    fn is_valid(&self, generation: u64, now: Instant) -> bool {
        self.origin.is_some_and(|(verified_in, since)| {
            verified_in == generation && now.duration_since(since) < VALID_FOR
        })
    }

    /// Records that the batches with `offsets` were read and verified in `generation`.
    pub(crate) fn insert(&mut self, mut offsets: Range<Offset>, generation: u64, now: Instant) {
        if !self.is_valid(generation, now) {
            self.ranges.clear();
            self.origin = Some((generation, now));
        }
        self.ranges.retain(|range| {
            let is_apart = range.end < offsets.start || offsets.end < range.start;
            if !is_apart {
                offsets = offsets.start.min(range.start)..offsets.end.max(range.end);
            }
            is_apart
        });
        if self.ranges.len() == RANGES_MAX {
            self.ranges.remove(0);
        }
        self.ranges.push(offsets);
    }

    /// Returns the end of the verified range that contains `offset`, if there is one.
    pub(crate) fn end_from(&self, offset: Offset, generation: u64, now: Instant) -> Option<Offset> {
        let range = self.ranges.iter().find(|range| range.contains(&offset))?;
        self.is_valid(generation, now).then_some(range.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verified(ranges: impl IntoIterator<Item = (i64, i64)>, now: Instant) -> VerifiedOffsets {
        let mut verified = VerifiedOffsets::new();
        for (start, end) in ranges {
            verified.insert(Offset(start)..Offset(end), 7, now);
        }
        verified
    }

    #[test]
    fn adjacent_and_overlapping_ranges_merge() {
        let now = Instant::now();
        let verified = verified([(0, 10), (20, 30), (41, 50), (10, 25), (30, 40)], now);
        let ends = [0, 39, 40, 41, 50].map(|at| verified.end_from(Offset(at), 7, now));
        let expected = [Some(40), Some(40), None, Some(50), None];
        assert_eq!(ends, expected.map(|end| end.map(Offset)));
    }

    #[test]
    fn verification_ends_with_its_generation_and_expires() {
        let now = Instant::now();
        let mut verified = verified([(0, 10)], now);
        assert_eq!(verified.end_from(Offset(0), 8, now), None);
        // Extending a range does not renew it.
        verified.insert(Offset(10)..Offset(20), 7, now + VALID_FOR / 2);
        let later = now + VALID_FOR;
        assert_eq!(verified.end_from(Offset(0), 7, later), None);
        verified.insert(Offset(20)..Offset(30), 7, later);
        assert_eq!(verified.end_from(Offset(19), 7, later), None);
        assert_eq!(verified.end_from(Offset(20), 7, later), Some(Offset(30)));
    }

    #[test]
    fn least_recently_extended_range_is_dropped_at_the_limit() {
        let now = Instant::now();
        let apart = (0..16).map(|number| (number * 10, number * 10 + 1));
        let verified = verified(apart.chain([(1, 2), (500, 501)]), now);
        let ends = [0, 10, 20].map(|at| verified.end_from(Offset(at), 7, now));
        assert_eq!(ends, [Some(Offset(2)), None, Some(Offset(21))]);
    }
}

//! [`LagClock`]: measures when a copy last had everything that its source had.

use trimaran_types::{Offset, Timestamp};

/// Follows one earlier end of the source at a time, so it also advances for a copy that is always a
/// little behind. It does not depend on the timestamps of records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LagClock {
    complete_at: Option<Timestamp>,
    /// An end of the source that the copy has yet to reach, and when it was seen.
    target: Option<(Offset, Timestamp)>,
}

impl LagClock {
    /// Records the ends of both sides at `now`.
    pub fn observe(&mut self, source_end: Offset, copied_end: Offset, now: Timestamp) {
        if let Some((_, seen_at)) = self.target.take_if(|(end, _)| *end <= copied_end) {
            self.complete_at = Some(seen_at);
        }
        match copied_end >= source_end {
            true => (self.complete_at, self.target) = (Some(now), None),
            false => self.target = self.target.or(Some((source_end, now))),
        }
    }

    /// Returns the latest time whose records are all copied, if there is one yet.
    pub const fn complete_at(&self) -> Option<Timestamp> {
        self.complete_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_advances_to_each_end_that_the_copy_reaches() {
        let mut clock = LagClock::default();
        for (now, source, copied, expected) in [
            (1, 10, 0, None),
            (2, 20, 5, None),
            (3, 30, 10, Some(1)),
            (4, 40, 35, Some(3)),
            (5, 40, 40, Some(5)),
            (9, 41, 40, Some(5)),
        ] {
            clock.observe(Offset(source), Offset(copied), Timestamp(now));
            assert_eq!(clock.complete_at(), expected.map(Timestamp), "at {now}");
        }
    }
}

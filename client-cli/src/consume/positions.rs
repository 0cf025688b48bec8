//! [`Position`]: how far `trimaran consume` has read a partition, and the gaps that it has met. It is pure.

use std::ops::Range;

use trimaran_api::rest::OffsetsOfEpochV2;
use trimaran_types::{LeaderEpoch, Offset};

/// The offsets from `start` to `next` are read or deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) start: Offset,
    pub(super) next: Offset,
    /// The offset before which to stop, unless the partition is followed.
    pub(super) end: Option<Offset>,
    /// The epoch of the leader that served the last read.
    pub(super) leader_epoch: Option<LeaderEpoch>,
    /// The offsets that were deleted before they could be read, in ascending order.
    deleted: Vec<Range<Offset>>,
}

/// Offsets of one partition that a request has examined completely.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) offsets: Range<Offset>,
    pub(super) leader_epoch: Option<LeaderEpoch>,
}

/// A reason why a partition cannot continue at its position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Gap {
    /// These offsets were deleted before they were read.
    Deleted(Range<Offset>),
    /// The log has lost these offsets after they were read, and may reuse them.
    Truncated(Range<Offset>),
}

impl Position {
    pub(super) const fn new(start: Offset, end: Option<Offset>) -> Self {
        Self {
            start,
            next: start,
            end,
            leader_epoch: None,
            deleted: Vec::new(),
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.end.is_some_and(|end| self.next >= end)
    }

    /// Returns whether `span` continues at this position, in the same leader's log. Otherwise the log must be checked first.
    pub(super) fn is_continued_by(&self, span: &Span) -> bool {
        let has_new_leader = self.leader_epoch.is_some() && span.leader_epoch > self.leader_epoch;
        span.offsets.start == self.next && !has_new_leader
    }

    pub(super) fn advance(&mut self, span: &Span) {
        assert!(self.is_continued_by(span), "a span skips offsets");
        self.next = self.next.max(self.limited(span.offsets.end));
        self.leader_epoch = self.leader_epoch.max(span.leader_epoch);
    }

    /// Compares this position with a log. Without the end of the epoch, only a rejected read shows that the log is shorter:
    /// a new leader's high watermark can lag.
    pub(super) fn find_gap(&self, log: &OffsetsOfEpochV2, is_rejected: bool) -> Option<Gap> {
        let log_start = log.bounds.beginning_offset;
        let common_end = log
            .epoch_end_offset
            .or(is_rejected.then_some(log.bounds.end_offset));
        if self.next < log_start {
            return Some(Gap::Deleted(self.next..self.limited(log_start)));
        }
        let common_end = common_end?.max(log_start);
        (common_end < self.next).then_some(Gap::Truncated(common_end..self.next))
    }

    /// Moves to the offset from which none of the log's records is missed.
    pub(super) fn pass(&mut self, gap: Gap) {
        match gap {
            Gap::Deleted(offsets) => {
                self.next = offsets.end;
                match self.deleted.last_mut() {
                    Some(last) if last.end == offsets.start => last.end = offsets.end,
                    _ => self.deleted.push(offsets),
                }
            }
            Gap::Truncated(offsets) => {
                (self.start, self.next) = (self.start.min(offsets.start), offsets.start);
                self.deleted.retain(|gap| gap.end <= offsets.start);
                self.leader_epoch = None;
            }
        }
    }

    fn limited(&self, offset: Offset) -> Offset {
        self.end.map_or(offset, |end| end.min(offset))
    }

    /// Describes what a search has scanned, what was deleted, and what is left.
    pub(super) fn describe(&self) -> Vec<String> {
        let mut parts = Vec::new();
        let mut add = |prefix: &str, start: Offset, end: Offset, suffix: &str| {
            if start < end {
                parts.push(format!("{prefix}offsets {start} to {}{suffix}", end.0 - 1));
            }
        };
        let mut start = self.start;
        for gap in &self.deleted {
            add("scanned ", start, gap.start, "");
            add(
                "",
                gap.start,
                gap.end,
                " were deleted before they could be scanned",
            );
            start = gap.end;
        }
        add("scanned ", start, self.next, "");
        add(
            "did not scan ",
            self.next,
            self.end.unwrap_or(self.next),
            "",
        );
        parts
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::rest::OffsetsV2;

    use super::*;

    fn span(offsets: Range<i64>, epoch: Option<i32>) -> Span {
        Span {
            offsets: Offset(offsets.start)..Offset(offsets.end),
            leader_epoch: epoch.map(LeaderEpoch),
        }
    }

    fn log(offsets: Range<i64>, epoch_end: Option<i64>) -> OffsetsOfEpochV2 {
        let bounds = OffsetsV2 {
            beginning_offset: Offset(offsets.start),
            end_offset: Offset(offsets.end),
        };
        OffsetsOfEpochV2 {
            bounds,
            epoch_end_offset: epoch_end.map(Offset),
            leader_epoch: None,
        }
    }

    #[test]
    fn deleted_offsets_are_reported_up_to_the_original_end() {
        let mut position = Position::new(Offset(0), Some(Offset(100)));
        for (read, log_start) in [(0..10, 40), (40..50, 150)] {
            position.advance(&span(read, None));
            position.pass(
                position
                    .find_gap(&log(log_start..150, None), false)
                    .unwrap(),
            );
        }
        let expected = [
            "scanned offsets 0 to 9",
            "offsets 10 to 39 were deleted before they could be scanned",
            "scanned offsets 40 to 49",
            "offsets 50 to 99 were deleted before they could be scanned",
        ];
        assert_eq!(position.describe(), expected);
        assert!(position.is_finished());
    }

    #[test]
    fn new_leader_is_checked_and_only_evidence_moves_the_position_back() {
        let mut position = Position::new(Offset(0), None);
        position.advance(&span(0..10, Some(1)));
        assert!(position.is_continued_by(&span(10..12, Some(1))));
        assert!(position.is_continued_by(&span(10..12, None)));
        assert!(!position.is_continued_by(&span(10..12, Some(2))));
        assert!(!position.is_continued_by(&span(11..12, Some(1))));
        let truncated = |start| Some(Gap::Truncated(Offset(start)..Offset(10)));
        for (log, is_rejected, expected) in [
            (log(0..20, Some(10)), false, None),
            (log(0..20, Some(6)), false, truncated(6)),
            (log(0..8, Some(10)), true, None),
            (log(0..8, None), false, None),
            (log(0..8, None), true, truncated(8)),
        ] {
            assert_eq!(position.find_gap(&log, is_rejected), expected, "{log:?}");
        }
    }
}

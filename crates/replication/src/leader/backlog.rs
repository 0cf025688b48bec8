//! [`Backlog`]: estimates how many bytes were appended after an offset in this leader epoch.

use trimaran_types::Offset;

/// The maximum number of marks. Marks are an eighth of the lag limit apart, so any offset before
/// the oldest mark is over the limit anyway.
const MARKS_MAX: usize = 16;
const MARKS_PER_LAG_LIMIT: u64 = 8;

/// An offset and the number of bytes appended below it in this leader epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Mark {
    at: Offset,
    bytes: u64,
}

/// An approximate index of appended bytes by offset. Estimates are never too low, and are too high
/// by at most an eighth of the lag limit plus one append.
#[derive(Debug)]
pub(super) struct Backlog {
    /// Sorted by offset. The last mark is at the log end offset.
    marks: Vec<Mark>,
    bytes: u64,
}

impl Backlog {
    /// Creates a backlog for a leader epoch that starts at `at`. Older records are not counted.
    pub(super) fn new(at: Offset) -> Self {
        Self {
            marks: vec![Mark { at, bytes: 0 }],
            bytes: 0,
        }
    }

    /// Records that `bytes` were appended, up to the offset `end`.
    pub(super) fn record_append(&mut self, end: Offset, bytes: u64, bytes_max: u64) {
        self.bytes = self.bytes.saturating_add(bytes);
        let mark = Mark {
            at: end,
            bytes: self.bytes,
        };
        let step = bytes_max / MARKS_PER_LAG_LIMIT;
        match self.marks.as_mut_slice() {
            [.., previous, last] if last.bytes - previous.bytes < step => *last = mark,
            _ => self.marks.push(mark),
        }
        if self.marks.len() > MARKS_MAX {
            self.marks.remove(0);
        }
    }

    /// Returns the bytes appended after `position`, or the total if the position is unknown.
    pub(super) fn bytes_after(&self, position: Option<Offset>) -> u64 {
        let below = |position| self.marks.iter().rfind(|mark| mark.at <= position);
        let reached = position.and_then(below);
        self.bytes - reached.map_or(0, |mark| mark.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimate_is_an_upper_bound_with_bounded_error() {
        const MAX: u64 = 8_000;
        let mut backlog = Backlog::new(Offset(100));
        let mut appended: Vec<(i64, u64)> = Vec::new();
        for number in 0..2_000_i64 {
            let bytes = u64::try_from(number % 7).unwrap() * 100;
            backlog.record_append(Offset(101 + number), bytes, MAX);
            appended.push((101 + number, bytes));
            assert!(backlog.marks.len() <= MARKS_MAX);
            for position in (100.max(number)..=101 + number).step_by(3) {
                let actual = appended.iter().filter(|(end, _)| *end > position);
                let actual: u64 = actual.map(|(_, bytes)| bytes).sum();
                let estimate = backlog.bytes_after(Some(Offset(position)));
                assert!(estimate >= actual, "{position}: {estimate} < {actual}");
                let is_within_tolerance = estimate <= actual + MAX / MARKS_PER_LAG_LIMIT + 600;
                assert!(
                    is_within_tolerance || actual > MAX,
                    "{position}: {estimate} > {actual}"
                );
            }
        }
        assert_eq!(backlog.bytes_after(Some(Offset(2_100))), 0);
        assert_eq!(backlog.bytes_after(None), backlog.bytes);
        assert_eq!(backlog.bytes_after(Some(Offset(99))), backlog.bytes);
    }
}

//! Time-based segment rolling: [`SegmentStartTime`] measures a segment's age, and [`AgeLimit`]
//! bounds it. Performs no I/O.
//!
//! As in Kafka (KIP-32, KIP-33), a segment is rolled for a batch whose timestamp is more than
//! `segment.ms` after that of its first batch, so a segment spans at most that time. A future
//! timestamp counts as the time of the append; otherwise one such record would roll a segment, and
//! the next segment would never roll by age. A segment is also rolled after `segment.ms` by the
//! owner's clock, regardless of its records, because the active segment is never compacted.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use trimaran_records::BatchHeader;
use trimaran_types::{Offset, Timestamp};

/// The time at which a segment was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SegmentStartTime {
    /// The owner's clock when the first batch was written.
    written_at: Timestamp,
    /// The effective timestamp of the first batch.
    first_timestamp: Timestamp,
}

impl SegmentStartTime {
    /// Creates the start time of a segment whose first batch is written now.
    pub(crate) fn new(first: &BatchHeader, now: Timestamp) -> Self {
        Self {
            written_at: now,
            first_timestamp: effective_timestamp(first, now),
        }
    }

    /// Creates the start time of a recovered segment, for which only the first batch's timestamp is
    /// available.
    pub(crate) fn recovered(first: &BatchHeader, now: Timestamp) -> Self {
        let first_timestamp = effective_timestamp(first, now);
        Self {
            written_at: first_timestamp,
            first_timestamp,
        }
    }

    /// Returns the segment's age at the append of `next`.
    pub(crate) fn age_ms(self, next: &BatchHeader, now: Timestamp) -> u64 {
        let by_clock = now.0.saturating_sub(self.written_at.0);
        let by_records = effective_timestamp(next, now)
            .0
            .saturating_sub(self.first_timestamp.0);
        u64::try_from(by_clock.max(by_records)).unwrap_or(0)
    }
}

/// The maximum segment age: `segment.ms` minus a jitter that is derived deterministically from the
/// log's name and the segment's base offset.
#[derive(Debug, Clone)]
pub(crate) struct AgeLimit {
    pub(crate) ms_max: u64,
    pub(crate) jitter_ms: u64,
    /// A hasher seeded with the log's directory name.
    pub(crate) hasher: DefaultHasher,
}

impl AgeLimit {
    /// Returns the maximum age of the segment at `base`.
    pub(crate) fn limit_ms(&self, base: Offset) -> u64 {
        if self.jitter_ms == 0 {
            return self.ms_max;
        }
        let mut hasher = self.hasher.clone();
        base.hash(&mut hasher);
        self.ms_max.saturating_sub(hasher.finish() % self.jitter_ms)
    }
}

/// Returns a batch's max timestamp, or `now` if it has none or it is in the future.
fn effective_timestamp(batch: &BatchHeader, now: Timestamp) -> Timestamp {
    if (0..=now.0).contains(&batch.max_timestamp.0) {
        batch.max_timestamp
    } else {
        now
    }
}

#[cfg(test)]
mod tests {
    use trimaran_records::{BatchBuilder, TimestampType};

    use super::*;

    fn batch(timestamp: i64) -> BatchHeader {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder
            .push(Timestamp(timestamp), None, Some(b"x"), &[])
            .expect("the record fits in the batch");
        *builder.build().expect("one record").header()
    }

    #[test]
    fn age_follows_both_record_timestamps_and_the_clock() {
        const NOW: i64 = 1_000_000;
        let age = |first: i64, next: i64, elapsed_ms: i64| {
            let start_time = SegmentStartTime::new(&batch(first), Timestamp(NOW));
            start_time.age_ms(&batch(next), Timestamp(NOW + elapsed_ms))
        };
        let table = [
            ("both timestamps equal the clock", (NOW, NOW, 0), 0),
            ("time passes", (NOW, NOW + 7, 7), 7),
            ("old records of different times", (100, 900, 0), 800),
            ("timestamps out of order", (900, 100, 0), 0),
            (
                "old records with equal timestamps, appended far apart",
                (100, 100, 500),
                500,
            ),
            (
                "the next timestamp is in the future",
                (NOW, NOW + 5000, 3),
                3,
            ),
            ("the next timestamp is i64::MAX", (NOW, i64::MAX, 3), 3),
            (
                "the first timestamp was in the future",
                (i64::MAX, NOW + 3, 3),
                3,
            ),
            ("both are in the future", (NOW + 50, NOW + 90, 3), 3),
            ("no timestamps", (-1, -1, 3), 3),
            ("no timestamp, then one", (-1, NOW - 80, 3), 3),
            ("the clock goes back", (NOW, NOW - 100, -100), 0),
        ];
        for (case, (first, next, elapsed_ms), expected) in table {
            assert_eq!(age(first, next, elapsed_ms), expected, "{case}");
        }
    }

    #[test]
    fn recovered_segment_is_as_old_as_its_first_batch() {
        let now = Timestamp(1_000_000);
        for (first, expected) in [(400_000, 600_000), (i64::MAX, 0), (-1, 0)] {
            let start_time = SegmentStartTime::recovered(&batch(first), now);
            assert_eq!(start_time.age_ms(&batch(now.0), now), expected, "{first}");
        }
    }
}

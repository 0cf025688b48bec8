//! [`FollowerPace`]: judges a following broker by all partitions that it replicates from this one.

use trimaran_types::{MonotonicTime, Probation};

/// How long a follower must keep being late.
const SLOW_MS: u64 = 3_000;
/// By how many the late appends must outnumber the others.
const SCORE_MIN: u32 = 3;
/// The score is capped, so that a few timely appends make up for a pause that delayed many partitions.
const SCORE_MAX: u32 = 6;
/// Late appends that are further apart are unrelated.
const GAP_MS_MAX: u64 = 5_000;

/// Finds a follower that its network or its processors slow down. Its own disks do not show that.
#[derive(Debug, Clone, Default)]
pub struct FollowerPace {
    score: u32,
    first_late: MonotonicTime,
    last_late: MonotonicTime,
    probation: Probation,
}

impl FollowerPace {
    /// Records whether the follower was late for a timed append.
    pub fn record(&mut self, now: MonotonicTime, is_late: bool) {
        if !is_late {
            self.score = self.score.saturating_sub(1);
            return;
        }
        if !self.is_suspect(now) {
            self.score = 0;
            self.first_late = now;
        }
        self.last_late = now;
        self.score = SCORE_MAX.min(self.score + 1);
        if self.score >= SCORE_MIN && now.ms_since(self.first_late) >= SLOW_MS {
            self.probation.renew(now);
        }
    }

    /// Returns whether a timely append would make a difference.
    pub const fn is_suspect(&self, now: MonotonicTime) -> bool {
        self.score > 0 && now.ms_since(self.last_late) <= GAP_MS_MAX
    }

    /// Returns whether leaders should bypass the follower.
    pub fn is_slow(&self, now: MonotonicTime) -> bool {
        self.probation.is_running(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follower_is_slow_if_most_appends_are_late_for_three_seconds() {
        for (interval_ms, pattern, expected) in [
            (50, &[true][..], Some(3_000)),
            (50, &[true, true, false], Some(3_000)),
            (50, &[true, false], None),
            (6_000, &[true], None),
        ] {
            let mut pace = FollowerPace::default();
            let mut appends = (0..60_000).step_by(interval_ms).zip(pattern.iter().cycle());
            let verdict = appends.find(|(now, is_late)| {
                pace.record(MonotonicTime(*now), **is_late);
                pace.is_slow(MonotonicTime(*now))
            });
            assert_eq!(verdict.map(|(now, _)| now), expected, "{pattern:?}");
        }
    }
}

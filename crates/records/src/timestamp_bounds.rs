//! [`TimestampBounds`] limits how far producer timestamps may differ from the broker's clock
//! (KIP-937).

use std::ops::RangeInclusive;

use trimaran_types::Timestamp;

const BEFORE_MAX_SETTING: &str = "message.timestamp.before.max.ms";
const AFTER_MAX_SETTING: &str = "message.timestamp.after.max.ms";

/// A topic's limits on producer timestamps. They do not apply to topics that use `LogAppendTime`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampBounds {
    /// `message.timestamp.before.max.ms`: how far a timestamp may be in the past.
    pub before_ms_max: u64,
    /// `message.timestamp.after.max.ms`: how far a timestamp may be in the future.
    pub after_ms_max: u64,
}

impl Default for TimestampBounds {
    /// Returns the defaults of Kafka 4.0 (KIP-1030): no limit in the past, and one hour in the
    /// future.
    fn default() -> Self {
        Self {
            before_ms_max: i64::MAX.unsigned_abs(),
            after_ms_max: 60 * 60 * 1000,
        }
    }
}

/// A timestamp is outside the topic's bounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "timestamp {} lies {distance_ms} ms {} the broker's clock, {setting} is {ms_max}",
    timestamp.0,
    if *setting == AFTER_MAX_SETTING { "after" } else { "before" }
)]
pub struct TimestampOutOfBounds {
    /// The timestamp.
    pub timestamp: Timestamp,
    /// The distance from the broker's clock.
    pub distance_ms: u64,
    /// The name of the setting that was exceeded.
    pub setting: &'static str,
    /// The value of that setting.
    pub ms_max: u64,
}

impl TimestampBounds {
    /// Bounds that accept every timestamp.
    pub const NONE: Self = Self {
        before_ms_max: u64::MAX,
        after_ms_max: u64::MAX,
    };

    /// The timestamps that [`Self::check`] accepts at `now`, apart from -1.
    pub(crate) const fn range(&self, now: Timestamp) -> RangeInclusive<i64> {
        let earliest = now.0.saturating_sub_unsigned(self.before_ms_max);
        earliest..=now.0.saturating_add_unsigned(self.after_ms_max)
    }

    /// Checks one timestamp against the wall clock. The value -1 means "no timestamp" and always
    /// passes.
    ///
    /// # Errors
    /// Fails if the timestamp is further from `now` than the bounds allow.
    #[inline]
    pub const fn check(
        &self,
        timestamp: Timestamp,
        now: Timestamp,
    ) -> Result<(), TimestampOutOfBounds> {
        let distance_ms = timestamp.0.abs_diff(now.0);
        let (setting, ms_max) = if timestamp.0 > now.0 {
            (AFTER_MAX_SETTING, self.after_ms_max)
        } else {
            (BEFORE_MAX_SETTING, self.before_ms_max)
        };
        if timestamp.0 == -1 || distance_ms <= ms_max {
            return Ok(());
        }
        Err(TimestampOutOfBounds {
            timestamp,
            distance_ms,
            setting,
            ms_max,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_range_agrees_with_the_check_at_the_extremes() {
        let limits = [0, 1, 10, i64::MAX.unsigned_abs(), u64::MAX - 1, u64::MAX];
        let times = [i64::MIN, i64::MIN + 1, -10, 0, 1, 9, 10, 11, 21, i64::MAX];
        for (before_ms_max, after_ms_max) in limits.into_iter().zip(limits.into_iter().rev()) {
            let bounds = TimestampBounds {
                before_ms_max,
                after_ms_max,
            };
            for now in times.map(Timestamp) {
                for time in times {
                    assert_eq!(
                        bounds.range(now).contains(&time),
                        bounds.check(Timestamp(time), now).is_ok(),
                        "{bounds:?} {now:?} {time}"
                    );
                }
            }
        }
    }

    #[test]
    fn bounds_are_inclusive_and_a_missing_timestamp_is_accepted() {
        let now = Timestamp(10_000);
        let bounds = TimestampBounds {
            before_ms_max: 100,
            after_ms_max: 10,
        };
        for (timestamp, expected_error) in [
            (9_900, None),
            (9_899, Some("message.timestamp.before.max.ms is 100")),
            (10_010, None),
            (10_011, Some("message.timestamp.after.max.ms is 10")),
            (i64::MAX, Some("message.timestamp.after.max.ms is 10")),
            (0, Some("message.timestamp.before.max.ms is 100")),
            (-1, None),
            (-2, Some("message.timestamp.before.max.ms is 100")),
        ] {
            let checked = bounds.check(Timestamp(timestamp), now);
            match (checked, expected_error) {
                (Ok(()), None) => {}
                (Err(error), Some(cause)) => {
                    assert!(error.to_string().ends_with(cause), "{error}");
                }
                (checked, _) => panic!("{timestamp}: {checked:?}"),
            }
            assert_eq!(
                TimestampBounds::NONE.check(Timestamp(timestamp), now),
                Ok(())
            );
        }
        let late = TimestampBounds::default().check(Timestamp(3_610_001), now);
        assert_eq!(
            late.unwrap_err().to_string(),
            "timestamp 3610001 lies 3600001 ms after the broker's clock, \
             message.timestamp.after.max.ms is 3600000"
        );
    }
}

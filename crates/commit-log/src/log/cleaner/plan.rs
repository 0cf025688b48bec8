//! [`CleanPlan`]: the cleanable range of a log, and whether cleaning is due. Performs no I/O.
//!
//! Only whole segments are cleaned, and only those that end at or below the caller's limit: the
//! minimum of the high watermark, the last stable offset and the flushed end offset.

use trimaran_types::{Offset, Timestamp};

use super::settings::CompactionSettings;

/// The properties of a sealed segment that planning needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SegmentInfo {
    pub end: Offset,
    pub bytes: u64,
    /// The timestamp of its first batch, if it was read.
    pub first_timestamp: Option<Timestamp>,
    /// Its largest timestamp, if it was read. `None` is treated as the current time.
    pub largest_timestamp: Option<Timestamp>,
}

/// The cleanable range of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanPlan {
    /// The first dirty offset. Below it, each key has at most one record.
    pub first_dirty: Offset,
    /// The exclusive end offset of the pass.
    pub end_offset: Offset,
    /// The total size of the segments below the first dirty offset.
    pub clean_bytes: u64,
    /// The total size of the cleanable segments that contain dirty records.
    pub dirty_bytes: u64,
    /// Whether a dirty record is older than `max.compaction.lag.ms`.
    pub is_overdue: bool,
    /// The log's truncation count when the plan was made.
    pub(super) truncations: u64,
}

impl CleanPlan {
    /// Returns the dirty fraction of the cleanable bytes, from 0 to 1.
    pub fn dirty_ratio(&self) -> f64 {
        let total_bytes = self.clean_bytes.saturating_add(self.dirty_bytes);
        if total_bytes == 0 {
            return 0.0;
        }
        self.dirty_bytes as f64 / total_bytes as f64
    }

    /// Returns whether the log should be cleaned now.
    pub fn is_due(&self, settings: &CompactionSettings) -> bool {
        self.dirty_bytes > 0 && (self.is_overdue || self.dirty_ratio() > settings.dirty_ratio_min)
    }
}

/// Returns the log with the highest dirty ratio among those that are due.
pub fn filthiest<T>(due: impl IntoIterator<Item = (T, CleanPlan)>) -> Option<(T, CleanPlan)> {
    due.into_iter()
        .max_by(|(_, a), (_, b)| a.dirty_ratio().total_cmp(&b.dirty_ratio()))
}

/// Returns the first dirty offset. A checkpoint outside the log's range is ignored.
pub(super) fn first_dirty(
    checkpoint: Option<Offset>,
    log_start: Offset,
    log_end: Offset,
) -> Offset {
    checkpoint
        .filter(|offset| *offset <= log_end)
        .map_or(log_start, |offset| offset.max(log_start))
}

/// Plans a pass over the sealed segments, given oldest first. Returns `None` if nothing is dirty.
pub(super) fn plan(
    sealed: &[SegmentInfo],
    first_dirty: Offset,
    limit: Offset,
    settings: &CompactionSettings,
    now: Timestamp,
) -> Option<CleanPlan> {
    let age_ms =
        |timestamp: Timestamp| u64::try_from(now.0.saturating_sub(timestamp.0)).unwrap_or(0);
    let mut result = CleanPlan {
        first_dirty,
        end_offset: first_dirty,
        clean_bytes: 0,
        dirty_bytes: 0,
        is_overdue: false,
        truncations: 0,
    };
    for segment in sealed.iter().take_while(|segment| segment.end <= limit) {
        if segment.end <= first_dirty {
            result.clean_bytes = result.clean_bytes.saturating_add(segment.bytes);
            continue;
        }
        let is_young = settings.lag_ms_min > 0
            && segment
                .largest_timestamp
                .is_none_or(|largest| age_ms(largest) < settings.lag_ms_min);
        if is_young {
            break;
        }
        result.dirty_bytes = result.dirty_bytes.saturating_add(segment.bytes);
        result.is_overdue |= segment
            .first_timestamp
            .is_some_and(|first| age_ms(first) > settings.lag_ms_max);
        result.end_offset = segment.end;
    }
    (result.dirty_bytes > 0).then_some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn segment(end: i64, bytes: u64, age_ms: i64) -> SegmentInfo {
        SegmentInfo {
            end: Offset(end),
            bytes,
            first_timestamp: Some(Timestamp(NOW.0 - age_ms - 50)),
            largest_timestamp: Some(Timestamp(NOW.0 - age_ms)),
        }
    }

    fn planned(first_dirty: i64, limit: i64, settings: CompactionSettings) -> Option<CleanPlan> {
        let sealed = [
            segment(10, 100, 900),
            segment(20, 200, 500),
            segment(30, 400, 100),
        ];
        plan(&sealed, Offset(first_dirty), Offset(limit), &settings, NOW)
    }

    #[test]
    fn whole_segments_below_the_limit_are_counted() {
        let settings = CompactionSettings::default();
        // Each row holds the first dirty offset, the limit, and the expected clean bytes, dirty
        // bytes and end offset.
        let table = [
            (0, 30, Some((0, 700, 30))),
            (0, 29, Some((0, 300, 20))),
            (10, 100, Some((100, 600, 30))),
            (15, 100, Some((100, 600, 30))),
            (20, 20, None),
            (30, 100, None),
            (0, 9, None),
        ];
        for (first_dirty, limit, expected) in table {
            let result = planned(first_dirty, limit, settings);
            let result = result.map(|p| (p.clean_bytes, p.dirty_bytes, p.end_offset.0));
            assert_eq!(result, expected, "{first_dirty} {limit}");
        }
    }

    #[test]
    fn min_lag_delays_and_max_lag_forces_cleaning() {
        let young = CompactionSettings {
            lag_ms_min: 500,
            ..CompactionSettings::default()
        };
        assert_eq!(
            planned(0, 30, young).map(|p| p.end_offset),
            Some(Offset(20))
        );
        let unknown = [SegmentInfo {
            largest_timestamp: None,
            ..segment(10, 100, 900)
        }];
        assert_eq!(plan(&unknown, Offset(0), Offset(10), &young, NOW), None);
        let old = CompactionSettings {
            lag_ms_max: 940,
            dirty_ratio_min: 1.0,
            ..CompactionSettings::default()
        };
        let overdue = planned(0, 30, old).expect("dirty");
        assert!(overdue.is_overdue && overdue.is_due(&old));
        let waiting = planned(10, 30, old).expect("dirty");
        assert!(!waiting.is_overdue && !waiting.is_due(&old));
    }

    #[test]
    fn dirty_ratio_decides_whether_and_which_log_is_cleaned() {
        let settings = CompactionSettings::default();
        let half = CleanPlan {
            first_dirty: Offset(0),
            end_offset: Offset(9),
            clean_bytes: 100,
            dirty_bytes: 100,
            is_overdue: false,
            truncations: 0,
        };
        let more = CleanPlan {
            dirty_bytes: 101,
            ..half
        };
        assert!(!half.is_due(&settings) && more.is_due(&settings));
        let plans = [("a", half), ("b", more), ("c", half)];
        assert_eq!(filthiest(plans).map(|(name, _)| name), Some("b"));
    }

    #[test]
    fn checkpoint_outside_the_log_is_ignored() {
        let result =
            |checkpoint: Option<i64>| first_dirty(checkpoint.map(Offset), Offset(10), Offset(20)).0;
        let table = [
            (None, 10),
            (Some(5), 10),
            (Some(15), 15),
            (Some(20), 20),
            (Some(21), 10),
        ];
        for (checkpoint, expected) in table {
            assert_eq!(result(checkpoint), expected, "{checkpoint:?}");
        }
    }
}

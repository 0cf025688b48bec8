//! [`plan`] computes the new log start offset that retention allows. Performs no I/O.

use trimaran_types::{Offset, Timestamp};

/// The properties of a segment that retention needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SegmentInfo {
    /// The first offset after the segment.
    pub end: Offset,
    /// The size of the segment, excluding indexes.
    pub bytes: u64,
    /// The largest timestamp of its records; `None` when they have none.
    pub largest_timestamp: Option<Timestamp>,
    /// The modification time, if available.
    pub modified_at: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RetentionLimits {
    /// The current log start offset. Segments that end at or below it can be deleted.
    pub log_start: Offset,
    /// No segment that ends above this offset is deleted.
    pub high_watermark: Offset,
    /// `retention.ms`.
    pub age_ms_max: Option<u64>,
    /// The total size of all segments.
    pub bytes: u64,
    /// `retention.bytes`.
    pub bytes_max: Option<u64>,
}

impl SegmentInfo {
    /// Returns the age of the segment's newest record.
    ///
    /// A producer's timestamp can be years in the future, which would pin the segment until then.
    /// In that case the modification time is used, so a segment lives at most `retention.ms` after
    /// its last write (compaction preserves that time). Kafka has no such bound; it only rejects
    /// new records with such timestamps (`message.timestamp.after.max.ms`, KIP-937).
    ///
    /// A plausible timestamp takes precedence over the modification time, because the broker's
    /// clock may have been slow during the write.
    fn age_ms(&self, now: Timestamp) -> Option<u64> {
        let record_time = self
            .largest_timestamp
            .filter(|record_time| record_time.0 >= 0);
        let newest = match (record_time, self.modified_at) {
            (Some(record_time), Some(modified_at)) if record_time > now => modified_at,
            (record_time, modified_at) => record_time.or(modified_at)?,
        };
        Some(u64::try_from(now.0.saturating_sub(newest.0)).unwrap_or(0))
    }

    /// Returns whether the segment is expired by its largest timestamp but not by its modification
    /// time, so that a wrong timestamp would delete it early.
    pub(crate) fn expires_by_timestamp_alone(&self, age_ms_max: u64, now: Timestamp) -> bool {
        let is_expired = |segment: &Self| segment.age_ms(now).is_some_and(|age| age > age_ms_max);
        let by_write_time = Self {
            largest_timestamp: None,
            ..*self
        };
        is_expired(self) && !is_expired(&by_write_time)
    }
}

/// Returns the end offset of the last segment to delete, or `None` if there is none.
///
/// Whole segments are deleted oldest first, as long as each is below the log start offset, too old,
/// or in excess of the size limit. `segments` is consumed lazily.
pub(crate) fn plan(
    segments: impl IntoIterator<Item = SegmentInfo>,
    limits: &RetentionLimits,
    now: Timestamp,
) -> Option<Offset> {
    let mut excess = limits
        .bytes_max
        .map_or(0, |bytes_max| limits.bytes.saturating_sub(bytes_max));
    let mut end = None;
    for segment in segments {
        // Only the active segment can be empty.
        if segment.bytes == 0 || segment.end > limits.high_watermark {
            break;
        }
        let is_below_start = segment.end <= limits.log_start;
        let is_excess = limits.bytes_max.is_some() && excess >= segment.bytes;
        let is_old = || {
            let age_ms = segment.age_ms(now);
            limits
                .age_ms_max
                .is_some_and(|age_ms_max| age_ms.is_some_and(|age_ms| age_ms > age_ms_max))
        };
        if !(is_below_start || is_excess || is_old()) {
            break;
        }
        excess = excess.saturating_sub(segment.bytes);
        end = Some(segment.end);
    }
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    /// Each row is the end offset, size, largest timestamp and modification time.
    fn segments(table: &[(i64, u64, i64, i64)]) -> Vec<SegmentInfo> {
        table
            .iter()
            .map(|(end, bytes, largest, modified_at)| SegmentInfo {
                end: Offset(*end),
                bytes: *bytes,
                largest_timestamp: Some(Timestamp(*largest)),
                modified_at: (*modified_at >= 0).then_some(Timestamp(*modified_at)),
            })
            .collect()
    }

    fn limits(
        log_start: i64,
        high_watermark: i64,
        age_ms_max: Option<u64>,
        bytes_max: Option<u64>,
    ) -> RetentionLimits {
        RetentionLimits {
            log_start: Offset(log_start),
            high_watermark: Offset(high_watermark),
            age_ms_max,
            bytes: 300,
            bytes_max,
        }
    }

    #[test]
    fn future_timestamp_falls_back_to_the_modification_time() {
        let long_ago_ms = 900_000;
        let far_future = i64::MAX;
        let age_limits = limits(0, 30, Some(500), None);
        let table = [
            ("written long ago", (far_future, NOW.0 - 501), true),
            ("written just now", (far_future, NOW.0 - 500), false),
            (
                "timestamp slightly in the future, written long ago",
                (NOW.0 + 5, NOW.0 - long_ago_ms),
                true,
            ),
            (
                "old records, fetched again today",
                (NOW.0 - long_ago_ms, NOW.0),
                true,
            ),
            (
                "fresh records, written while the clock was behind",
                (NOW.0 - 100, NOW.0 - long_ago_ms),
                false,
            ),
            (
                "timestamp and modification time both in the future",
                (far_future, NOW.0 + 1),
                false,
            ),
            ("no timestamp, written long ago", (-1, NOW.0 - 501), true),
            ("no timestamp, written just now", (-1, NOW.0), false),
            ("no timestamp and no modification time", (-1, -1), false),
        ];
        for (case, (largest, modified_at), is_deleted) in table {
            let planned = plan(
                segments(&[(10, 300, largest, modified_at)]),
                &age_limits,
                NOW,
            );
            assert_eq!(planned.is_some(), is_deleted, "{case}");
        }
    }
}

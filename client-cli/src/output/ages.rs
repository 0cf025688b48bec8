//! Formats times and durations for display.

use std::time::{Duration, UNIX_EPOCH};

use trimaran_types::Timestamp;

/// Formats a duration as `312 ms` or `2.41 s`.
pub(crate) fn milliseconds(duration: Duration) -> String {
    if duration < Duration::from_secs(1) {
        format!("{} ms", duration.as_millis())
    } else {
        format!("{:.2} s", duration.as_secs_f64())
    }
}

/// Formats a timestamp in UTC with millisecond precision, or `-` if it is absent or out of range.
pub(crate) fn timestamp(at: Option<Timestamp>) -> String {
    /// 9999-12-31T23:59:59.999Z, the latest time that RFC 3339 can represent.
    const LAST_MS: u64 = 253_402_300_799_999;
    at.and_then(|at| u64::try_from(at.0).ok())
        .filter(|ms| *ms <= LAST_MS)
        .map(|ms| UNIX_EPOCH + Duration::from_millis(ms))
        .map_or_else(
            || "-".to_owned(),
            |time| humantime::format_rfc3339_millis(time).to_string(),
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_range_timestamps_do_not_panic() {
        assert_eq!(timestamp(Some(Timestamp(0))), "1970-01-01T00:00:00.000Z");
        for at in [None, Some(Timestamp(-1)), Some(Timestamp(i64::MAX))] {
            assert_eq!(timestamp(at), "-");
        }
    }

    #[test]
    fn durations_are_formatted_in_milliseconds_or_seconds() {
        assert_eq!(milliseconds(Duration::from_micros(312_900)), "312 ms");
        assert_eq!(milliseconds(Duration::from_millis(2_414)), "2.41 s");
    }
}

//! Validity periods, and the conversion of their bounds.

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use time::OffsetDateTime;

/// A new certificate is valid from this long ago, so that a machine with a slow clock accepts it.
const BACKDATING: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);

/// Returns the period from an hour ago until `days` from now.
pub fn valid_for_days(days: u32) -> Range<SystemTime> {
    let now = SystemTime::now();
    now - BACKDATING..now + DAY * days
}

/// Formats a time for a message, as in `2030-01-31 08:00:00 UTC`.
pub fn format_utc(time: SystemTime) -> String {
    let Some(time) = to_date_time(time) else {
        return "a time outside the years 1970 to 9999".to_owned();
    };
    let (hour, minute, second) = time.to_hms();
    format!("{} {hour:02}:{minute:02}:{second:02} UTC", time.date())
}

/// Truncates `time` to seconds. Returns `None` outside the years 1970 to 9999.
pub(crate) fn to_date_time(time: SystemTime) -> Option<OffsetDateTime> {
    let seconds = time.duration_since(UNIX_EPOCH).ok()?.as_secs();
    OffsetDateTime::from_unix_timestamp(seconds.try_into().ok()?).ok()
}

/// Converts seconds since 1970. An earlier time becomes the start of 1970.
pub(crate) fn from_timestamp(seconds: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(seconds.try_into().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_formatted_in_utc() {
        let time = from_timestamp(1_000_000_000);
        assert_eq!(format_utc(time), "2001-09-09 01:46:40 UTC");
    }
}

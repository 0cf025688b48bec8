//! Reads this node's own clock, for credentials and diagnostics, and formats times.
//!
//! A time that is stored, or by which stored data expires, comes from [`trimaran_clock::ClusterClock`].

use std::time::{Duration, UNIX_EPOCH};

pub use trimaran_clock::local_time as now;
use trimaran_types::Timestamp;

/// The last millisecond of the year 9999, which is the latest time that RFC 3339 can represent.
const MAX_TIMESTAMP_MS: i64 = 253_402_300_799_999;

/// Formats a timestamp as RFC 3339 with milliseconds, clamped to the years 1970 to 9999.
pub fn to_rfc3339(timestamp: Timestamp) -> String {
    let ms = timestamp.0.clamp(0, MAX_TIMESTAMP_MS).unsigned_abs();
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(ms)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rfc3339_output_has_milliseconds_and_clamps_the_year() {
        assert_eq!(
            to_rfc3339(Timestamp(1_684_261_251_844)),
            "2023-05-16T18:20:51.844Z"
        );
        assert_eq!(to_rfc3339(Timestamp(-5)), "1970-01-01T00:00:00.000Z");
        assert_eq!(to_rfc3339(Timestamp(i64::MAX)), "9999-12-31T23:59:59.999Z");
        assert!(now().0 > 1_600_000_000_000);
    }
}

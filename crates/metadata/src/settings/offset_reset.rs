//! [`ShareOffsetReset`]: the values of `share.auto.offset.reset`.

const NANOS_PER_SECOND: i128 = 1_000_000_000;
const NANOS_PER_MILLISECOND: u128 = 1_000_000;
/// The number of decimal places in a nanosecond.
const FRACTION_DIGITS_MAX: usize = 9;

/// Where a share group starts in a partition for which it has no state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShareOffsetReset {
    /// At the start of the log.
    Earliest,
    /// At the end of the log.
    Latest,
    /// At the first record that is no older than a duration.
    ByDuration {
        /// The duration in milliseconds, at most `i64::MAX`.
        ms: u64,
    },
}

impl ShareOffsetReset {
    /// Parses `earliest`, `latest` or `by_duration:<duration>`.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "earliest" => Some(Self::Earliest),
            "latest" => Some(Self::Latest),
            _ => {
                let nanos = parse_duration(text.strip_prefix("by_duration:")?)?;
                let ms = u128::try_from(nanos).ok()? / NANOS_PER_MILLISECOND;
                let ms = i64::try_from(ms).ok()?.unsigned_abs();
                Some(Self::ByDuration { ms })
            }
        }
    }
}

/// Parses `PnDTnHnMn.nS` into nanoseconds like Java's `Duration.parse`: letters may have either
/// case, and the whole duration and each of its numbers may have a sign.
fn parse_duration(text: &str) -> Option<i128> {
    let upper_case = text.to_ascii_uppercase();
    let text = upper_case.as_str();
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let parts = unsigned.strip_prefix('P')?;
    if parts.is_empty() || parts.ends_with('T') {
        return None;
    }
    let (date, mut time) = parts.split_once('T').unwrap_or((parts, ""));
    let mut nanos = 0;
    if !date.is_empty() {
        nanos += parse_units(date.strip_suffix('D')?, 86_400)?;
    }
    for (letter, unit_seconds) in [('H', 3_600), ('M', 60)] {
        if let Some((number, rest)) = time.split_once(letter) {
            nanos += parse_units(number, unit_seconds)?;
            time = rest;
        }
    }
    if !time.is_empty() {
        nanos += parse_seconds(time.strip_suffix('S')?)?;
    }
    Some(if text.starts_with('-') { -nanos } else { nanos })
}

/// Parses a whole number of units into nanoseconds.
fn parse_units(number: &str, unit_seconds: i128) -> Option<i128> {
    let count: i64 = number.parse().ok()?;
    Some(i128::from(count) * unit_seconds * NANOS_PER_SECOND)
}

/// Parses seconds with an optional fraction into nanoseconds.
fn parse_seconds(number: &str) -> Option<i128> {
    let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, ""));
    if fraction.len() > FRACTION_DIGITS_MAX || !fraction.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let fraction: i128 = format!("{fraction:0<FRACTION_DIGITS_MAX$}").parse().ok()?;
    let sign = if whole.starts_with('-') { -1 } else { 1 };
    Some(parse_units(whole, 1)? + sign * fraction)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by_duration(duration: &str) -> Option<ShareOffsetReset> {
        ShareOffsetReset::parse(&format!("by_duration:{duration}"))
    }

    #[test]
    fn durations_are_parsed_like_in_java() {
        for (duration, ms) in [
            ("PT1H", 3_600_000),
            ("p2dt3h4m5.678s", 183_845_678),
            ("+P1D", 86_400_000),
            ("PT0S", 0),
            ("PT1,5S", 1_500),
            ("PT1.S", 1_000),
            ("PT0.000999999S", 0),
            ("PT1H-30M", 1_800_000),
            ("PT1M-0.5S", 59_500),
            ("-PT-6H+3M", 21_420_000),
        ] {
            let expected = ShareOffsetReset::ByDuration { ms };
            assert_eq!(by_duration(duration), Some(expected), "{duration}");
        }
    }

    #[test]
    fn malformed_negative_and_overflowing_durations_are_rejected() {
        let durations = "P PT P1DT 1H P1H P1M P1W PT1 PT1M1H PT1.5H PT.5S PT1.0000000001S PT1S1S \
                         -PT1H PT-0.0001S P9223372036854775807D";
        for duration in durations.split(' ').chain([""]) {
            assert_eq!(by_duration(duration), None, "{duration}");
        }
        for text in ["none", "by_duration", ""] {
            assert_eq!(ShareOffsetReset::parse(text), None, "{text}");
        }
    }
}

//! Parses timestamps written as milliseconds since 1970 or in any ISO 8601 format.
//!
//! Request bodies, queries and commands share this parser. It implements the grammar itself,
//! because no library covers all of it, and uses the `time` crate for the calendar.

use time::{Date, Month, Weekday};
use trimaran_types::Timestamp;

/// The last millisecond of the year 9999, the latest time that a four-digit ISO 8601 year can
/// express.
const TIMESTAMP_MS_MAX: i64 = 253_402_300_799_999;
const SECOND_MS: i64 = 1_000;
const MINUTE_MS: i64 = 60 * SECOND_MS;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;

/// The number of significant digits in a fraction. Even for a fraction of an hour, they resolve far
/// less than a millisecond.
const FRACTION_DIGITS_MAX: usize = 12;

/// The error for a string that is not a valid record timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ParseTimeError {
    /// The string is neither a number nor ISO 8601.
    #[error(
        "expected milliseconds since 1970, or ISO 8601 such as 2026-01-31T12:00:00.000Z, \
         2026-01-31T13:00+01:00 or 2026-01-31 (UTC where no offset is given)"
    )]
    InvalidFormat,
    /// The time is outside the years 1970 to 9999.
    #[error("it lies outside the years 1970 to 9999")]
    OutOfRange,
}

/// Parses a timestamp, truncating fractions of a millisecond.
///
/// A string of digits is always milliseconds, never a date. A time without an offset is UTC, and a
/// date without a time is midnight. A space may replace the `T`. It may also replace the `+` of the
/// offset, because an unescaped `+` in a query arrives as a space.
///
/// # Errors
/// Fails if the format is invalid or the time is outside the years 1970 to 9999.
pub fn parse(text: &str) -> Result<Timestamp, ParseTimeError> {
    let text = text.trim();
    let digits = text.strip_prefix('-').unwrap_or(text);
    let ms = if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
        text.parse().map_err(|_| ParseTimeError::OutOfRange)?
    } else {
        // ISO 8601 prefers the Unicode minus sign to the hyphen.
        let normalised = text.replace('\u{2212}', "-");
        parse_iso_8601(normalised.as_bytes()).ok_or(ParseTimeError::InvalidFormat)?
    };
    match ms {
        0..=TIMESTAMP_MS_MAX => Ok(Timestamp(ms)),
        _ => Err(ParseTimeError::OutOfRange),
    }
}

fn parse_iso_8601(text: &[u8]) -> Option<i64> {
    let mut parser = Parser(text);
    let date = parser.date()?;
    let midnight_ms = date.midnight().assume_utc().unix_timestamp() * SECOND_MS;
    if parser.0.is_empty() {
        return Some(midnight_ms);
    }
    parser.consume_one_of(b"Tt ")?;
    let time_ms = parser.time()?;
    let offset_ms = parser.offset()?;
    parser
        .0
        .is_empty()
        .then_some(midnight_ms + time_ms - offset_ms)
}

/// A parser that holds the unread input.
struct Parser<'a>(&'a [u8]);

impl Parser<'_> {
    /// Consumes and returns the next byte if it is one of `accepted`.
    fn consume_one_of(&mut self, accepted: &[u8]) -> Option<u8> {
        let (first, rest) = self.0.split_first()?;
        accepted.contains(first).then(|| {
            self.0 = rest;
            *first
        })
    }

    /// Returns the number of digits at the start of the input.
    fn leading_digits(&self) -> usize {
        self.0
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count()
    }

    /// Consumes a number of exactly `digits` digits. More digits may follow.
    fn number(&mut self, digits: usize) -> Option<u16> {
        let (number, rest) = self.0.split_at_checked(digits)?;
        let is_number = number.iter().all(u8::is_ascii_digit);
        let value = std::str::from_utf8(number).ok()?.parse().ok()?;
        self.0 = rest;
        is_number.then_some(value)
    }

    /// Parses `2026-11-01`, `2026-305` or `2026-W44-7`, each with or without hyphens.
    fn date(&mut self) -> Option<Date> {
        let year = i32::from(self.number(4)?);
        let is_extended = self.consume_one_of(b"-").is_some();
        if self.consume_one_of(b"Ww").is_some() {
            let week = self.number(2)?;
            self.consume_separator(b"-", is_extended)?;
            let day = self.number(1)?.checked_sub(1).filter(|day| *day < 7)?;
            let day = Weekday::Monday.nth_next(u8::try_from(day).ok()?);
            return Date::from_iso_week_date(year, u8::try_from(week).ok()?, day).ok();
        }
        if self.leading_digits() == 3 {
            return Date::from_ordinal_date(year, self.number(3)?).ok();
        }
        let month = Month::try_from(u8::try_from(self.number(2)?).ok()?).ok()?;
        self.consume_separator(b"-", is_extended)?;
        Date::from_calendar_date(year, month, u8::try_from(self.number(2)?).ok()?).ok()
    }

    /// Consumes `separator`, which the extended format requires and the basic format forbids.
    fn consume_separator(&mut self, separator: &[u8], is_extended: bool) -> Option<()> {
        (self.consume_one_of(separator).is_some() == is_extended).then_some(())
    }

    /// Parses `10:30:00` or `103000`. Seconds and minutes may be omitted, and the last field may
    /// have a fraction.
    fn time(&mut self) -> Option<i64> {
        let hour = i64::from(self.number(2)?);
        let (mut ms, mut unit_ms) = (hour * HOUR_MS, HOUR_MS);
        let is_extended = self.0.first() == Some(&b':');
        for (field_ms, field_max) in [(MINUTE_MS, 59), (SECOND_MS, 60)] {
            if self.0.first() != Some(&b':') && self.leading_digits() == 0 {
                break;
            }
            self.consume_separator(b":", is_extended)?;
            let number = i64::from(self.number(2)?);
            if number > field_max {
                return None;
            }
            ms += number * field_ms;
            unit_ms = field_ms;
        }
        if self.consume_one_of(b".,").is_some() {
            ms += self.fraction(unit_ms)?;
        }
        // 24:00 is the end of the day. A leap second counts as the first second of the next minute.
        (hour < 24 || ms == DAY_MS).then_some(ms)
    }

    /// Parses the digits of a fraction of `unit_ms`, and returns whole milliseconds.
    fn fraction(&mut self, unit_ms: i64) -> Option<i64> {
        let (digits, rest) = self.0.split_at_checked(self.leading_digits())?;
        self.0 = rest;
        let digits = digits.get(..FRACTION_DIGITS_MAX).unwrap_or(digits);
        let value: i64 = std::str::from_utf8(digits).ok()?.parse().ok()?;
        let scale = 10_i64.pow(u32::try_from(digits.len()).ok()?);
        Some(value * unit_ms / scale)
    }

    /// Parses `Z`, `+02:00`, `+0200` or `+02`. A missing offset means UTC.
    fn offset(&mut self) -> Option<i64> {
        if self.0.is_empty() || self.consume_one_of(b"Zz").is_some() {
            return Some(0);
        }
        let space = self.consume_one_of(b" ");
        let sign = match self.consume_one_of(b"+-").or(space)? {
            b'-' => -1,
            _ => 1,
        };
        let hours = i64::from(self.number(2)?);
        let has_minutes = self.consume_one_of(b":").is_some() || !self.0.is_empty();
        let minutes = if has_minutes {
            i64::from(self.number(2)?)
        } else {
            0
        };
        (hours < 24 && minutes < 60).then_some(sign * (hours * HOUR_MS + minutes * MINUTE_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-11-01T08:00:00Z, computed with `date -ud 2026-11-01T08:00:00Z +%s`.
    const AT_8: i64 = 1_793_520_000_000;
    const MIDNIGHT: i64 = AT_8 - 8 * HOUR_MS;

    #[test]
    fn parse_accepts_every_iso_8601_format_and_milliseconds() {
        for (text, ms) in [
            // With an offset, with and without a fraction.
            ("2026-11-01T10:00:00.5+02:00", AT_8 + 500),
            ("2026-11-01T10:00:00+02:00", AT_8),
            ("2026-11-01T10:00:00+0200", AT_8),
            ("2026-11-01T10:00:00+02", AT_8),
            ("2026-11-01T10:00+02:00", AT_8),
            ("2026-11-01T02:30:00.25-05:30", AT_8 + 250),
            ("2026-11-01T02:30:00\u{2212}05:30", AT_8),
            ("2026-11-01T08:00:00-00:00", AT_8),
            ("2026-10-31T22:00:00-10:00", AT_8),
            // Explicit and implicit UTC.
            ("2026-11-01T08:00:00Z", AT_8),
            ("2026-11-01t08:00:00z", AT_8),
            ("2026-11-01T08:00:00", AT_8),
            (" 2026-11-01 08:00:00 ", AT_8),
            ("2026-11-01T08Z", AT_8),
            ("2026-11-01", MIDNIGHT),
            ("2026-10-31T24:00:00Z", MIDNIGHT),
            ("2026-10-31T23:59:60Z", MIDNIGHT),
            // Fractions follow a comma or a point, have any length, and apply to the last field.
            ("2026-11-01T10:00:00,123456789+02:00", AT_8 + 123),
            ("2026-11-01T08:00:00.999999999999999999Z", AT_8 + 999),
            ("2026-11-01T08:00,35Z", AT_8 + 21_000),
            ("2026-11-01T07.9Z", AT_8 - 360_000),
            // The basic format.
            ("20261101T080000Z", AT_8),
            ("20261101T100000,5+0200", AT_8 + 500),
            ("20261101T0800Z", AT_8),
            ("20261101T08", AT_8),
            // Ordinal dates and week dates.
            ("2026-305T08:00:00Z", AT_8),
            ("2026305T080000Z", AT_8),
            ("2026-W44-7T08:00:00Z", AT_8),
            ("2026W447T080000Z", AT_8),
            ("2026-W44-7", MIDNIGHT),
            // The formats of `date --rfc-3339` and Ruby, and an unescaped plus in a query.
            ("2026-11-01 10:00:00+02:00", AT_8),
            ("2026-11-01 10:00:00 +0200", AT_8),
            ("2026-11-01T10:00:00.5 02:00", AT_8 + 500),
            // Digits alone are milliseconds.
            ("1793520000000", AT_8),
            ("20261101", 20_261_101),
            ("0", 0),
            ("9999-12-31T23:59:59.999Z", TIMESTAMP_MS_MAX),
            ("2028-02-29", 1_835_395_200_000),
        ] {
            assert_eq!(parse(text), Ok(Timestamp(ms)), "{text}");
        }
    }

    #[test]
    fn parse_rejects_invalid_and_out_of_range_times() {
        for text in [
            "",
            "now",
            "1.5",
            "2026-11",
            "2026-13-01",
            "2027-02-29",
            "2026-366",
            "2026-000",
            "2026-W54-1",
            "2026-W44-8",
            "2026-W44",
            "2026-1101",
            "202611-01",
            "2026-11-01T",
            "2026-11-01T25:00:00Z",
            "2026-11-01T24:00:01Z",
            "2026-11-01T08:60Z",
            "2026-11-01T08:00:61Z",
            "2026-11-01T08:0000Z",
            "2026-11-01T08:00:00.Z",
            "2026-11-01T08:00:00+2",
            "2026-11-01T08:00:00+02:",
            "2026-11-01T08:00:00+02:60",
            "2026-11-01T08:00:00+02:00Z",
            "2026-11-01T08:00:00 UTC",
            "2026-11-01Z",
            "01.11.2026",
            "é026-11-01",
            "2026-11-0é",
        ] {
            assert_eq!(parse(text), Err(ParseTimeError::InvalidFormat), "{text}");
        }
        for text in [
            "-1",
            "253402300800000",
            "99999999999999999999",
            "1969-12-31T23:59:59Z",
            "1970-01-01T00:30:00+01:00",
            "9999-12-31T23:59:59-01:00",
        ] {
            assert_eq!(parse(text), Err(ParseTimeError::OutOfRange), "{text}");
        }
    }
}

//! Dates, times and timestamps, which Avro stores as counts of days or of fractions of a second.

use std::ops::RangeInclusive;
use std::str::FromStr;

use time::{Date, Month};

use crate::avro::encode::parse_integer;
use crate::avro::nodes::Kind;

const DAY_SECONDS: i64 = 86_400;
/// The Julian day of 1970-01-01.
const EPOCH_DAY: i64 = 2_440_588;
/// The seconds since 1970 of the years 2001 to 2099.
const RECENT_SECONDS: RangeInclusive<i64> = 1_000_000_000..=4_100_000_000;
/// The serial numbers that spreadsheets give the dates from 1954 to 2119.
const SPREADSHEET_DAYS: std::ops::Range<i64> = 20_000..80_000;

/// An offset from UTC, parsed from `Z`, `UTC`, `+01`, `+0100` or `+01:00`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UtcOffset {
    seconds: i64,
}

impl FromStr for UtcOffset {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if ["Z", "UTC", "GMT"]
            .iter()
            .any(|it| it.eq_ignore_ascii_case(text))
        {
            return Ok(Self { seconds: 0 });
        }
        let seconds = || {
            let (hours, rest) = text.strip_prefix(['+', '-'])?.split_at_checked(2)?;
            let minutes = match rest {
                "" => 0,
                _ => number(rest.strip_prefix(':').unwrap_or(rest), 2..=2, 59)?,
            };
            let sign = if text.starts_with('-') { -60 } else { 60 };
            Some(sign * (60 * number(hours, 2..=2, 18)? + minutes))
        };
        seconds()
            .map(|seconds| Self { seconds })
            .ok_or("expected UTC, or an offset such as +01:00")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Meaning {
    Date,
    Time,
    Instant,
    LocalTimestamp,
}

#[derive(Debug, Clone, Copy)]
pub(in crate::avro) struct Temporal {
    meaning: Meaning,
    /// The decimal places of a second.
    places: u32,
}

impl Temporal {
    pub(super) fn of(name: &str, kind: &Kind) -> Option<Self> {
        let (meaning, places) = match (name, kind) {
            ("date", Kind::Int) => (Meaning::Date, 0),
            ("time-millis", Kind::Int) => (Meaning::Time, 3),
            ("time-micros", Kind::Long) => (Meaning::Time, 6),
            ("timestamp-millis", Kind::Long) => (Meaning::Instant, 3),
            ("timestamp-micros", Kind::Long) => (Meaning::Instant, 6),
            ("timestamp-nanos", Kind::Long) => (Meaning::Instant, 9),
            ("local-timestamp-millis", Kind::Long) => (Meaning::LocalTimestamp, 3),
            ("local-timestamp-micros", Kind::Long) => (Meaning::LocalTimestamp, 6),
            ("local-timestamp-nanos", Kind::Long) => (Meaning::LocalTimestamp, 9),
            _ => return None,
        };
        Some(Self { meaning, places })
    }

    const fn example(self) -> &'static str {
        match self.meaning {
            Meaning::Date => "a date such as 2026-01-31",
            Meaning::Time => "a time such as 13:30:00",
            Meaning::Instant => "a timestamp such as 2026-01-31T13:30:00Z",
            Meaning::LocalTimestamp => "a timestamp such as 2026-01-31T13:30:00",
        }
    }

    /// Returns the count that Avro stores. `default_offset` applies to an instant without an offset.
    pub(super) fn parse(
        self,
        text: &str,
        is_json_number: bool,
        default_offset: Option<UtcOffset>,
    ) -> Result<i64, String> {
        let invalid = || format!("is not {}", self.example());
        if let Some(count) = parse_integer(text) {
            return self.check_count(count, is_json_number);
        }
        let text = text.to_ascii_uppercase();
        let (date, rest) = match self.meaning {
            Meaning::Time => ("1970-01-01", text.as_str()),
            _ => text.split_once(['T', ' ']).unwrap_or((&text, "0:00")),
        };
        if matches!(date.find(['/', '-']), Some(1 | 2)) {
            return Err(format!(
                "could start with the day or the month; write {}",
                self.example()
            ));
        }
        let days = parse_date(date).ok_or_else(invalid)?;
        let (time, zone) =
            rest.split_at(rest.find(['+', '-', 'Z', 'U', 'G']).unwrap_or(rest.len()));
        let (seconds, fraction) = parse_time(time.trim()).ok_or_else(invalid)?;
        let offset = match (self.meaning, zone) {
            (Meaning::Date, "") if seconds == 0 && fraction.is_empty() => return Ok(days),
            (Meaning::Date, _) => return Err(invalid()),
            (Meaning::Instant, "") => default_offset.ok_or(
                "has no time zone; add Z or an offset such as +01:00, or pass --utc-offset",
            )?,
            (Meaning::Instant, _) => zone.parse().map_err(|_| invalid())?,
            (_, "") => UtcOffset { seconds: 0 },
            _ => return Err("has a time zone, which the field cannot store".to_owned()),
        };
        let places = self.places as usize;
        let fraction = number(&format!("{fraction:0<places$}"), places..=places, i64::MAX)
            .ok_or_else(|| format!("has more than {places} decimal places; round it"))?;
        let seconds = i128::from(days * DAY_SECONDS + seconds - offset.seconds);
        i64::try_from(seconds * 10_i128.pow(self.places) + i128::from(fraction))
            .map_err(|_| "is outside the range of the field".to_owned())
    }

    /// Accepts the stored count itself, unless it looks like a value in another unit or notation.
    fn check_count(self, count: i64, is_json_number: bool) -> Result<i64, String> {
        let is_recent_in = |places: u32| RECENT_SECONDS.contains(&(count / 10_i64.pow(places)));
        let digits = count.to_string();
        let is_compact_date = matches!(digits.len(), 8 | 14)
            && ("1900".."2100").contains(&&digits[..4])
            && parse_date(&[&digits[..4], &digits[4..6], &digits[6..8]].join("-")).is_some();
        let is_year = !is_json_number && (1900..2100).contains(&count);
        let is_in_calendar = self.format(count).is_some();
        // A spreadsheet exports an unformatted date as its days since 1900.
        let may_be_serial_number = match self.meaning {
            Meaning::Time => false,
            Meaning::Date => !is_json_number,
            _ => !is_json_number && SPREADSHEET_DAYS.contains(&count),
        };
        let is_ambiguous = match self.meaning {
            Meaning::Time => !is_in_calendar,
            Meaning::Date => is_year || is_compact_date || i32::try_from(count).is_err(),
            _ => {
                is_year
                    || is_compact_date
                    || [0, 3, 6, 9]
                        .into_iter()
                        .any(|it| it != self.places && is_recent_in(it))
            }
        };
        // Decoding prints a JSON number for a sentinel such as the highest long.
        if is_ambiguous || !is_in_calendar && !is_json_number {
            let unit =
                ["days", "milliseconds", "microseconds", "nanoseconds"][self.places as usize / 3];
            return Err(format!(
                "is unlikely to be a number of {unit}; write {}",
                self.example()
            ));
        }
        if may_be_serial_number {
            return Err(format!(
                "is ambiguous, because spreadsheets count days from 1900 and Avro counts from 1970; write {}",
                self.example()
            ));
        }
        Ok(count)
    }

    /// Returns ISO 8601, or `None` outside the years 1 to 9999 or the hours of a day.
    pub(super) fn format(self, count: i64) -> Option<String> {
        let unit = 10_i64.pow(self.places);
        let (days, rest) = (
            count.div_euclid(DAY_SECONDS * unit),
            count.rem_euclid(DAY_SECONDS * unit),
        );
        let (seconds, fraction, places) = (rest / unit, rest % unit, self.places as usize);
        let time = format!(
            "{:02}:{:02}:{:02}.{fraction:0places$}",
            seconds / 3600,
            seconds / 60 % 60,
            seconds % 60
        );
        match self.meaning {
            Meaning::Date => format_date(count),
            Meaning::Time => (days == 0).then_some(time),
            Meaning::Instant => Some(format!("{}T{time}Z", format_date(days)?)),
            Meaning::LocalTimestamp => Some(format!("{}T{time}", format_date(days)?)),
        }
    }
}

fn number(text: &str, lengths: RangeInclusive<usize>, max: i64) -> Option<i64> {
    let is_valid = lengths.contains(&text.len()) && text.bytes().all(|it| it.is_ascii_digit());
    text.parse().ok().filter(|it| is_valid && *it <= max)
}

/// Returns the days since 1970 of a date that starts with the year, or that is `DD.MM.YYYY`.
fn parse_date(text: &str) -> Option<i64> {
    let mut parts: [&str; 3] = text
        .split(['-', '/', '.'])
        .collect::<Vec<_>>()
        .try_into()
        .ok()?;
    if parts[0].len() < 4 {
        parts.reverse();
    }
    let month = Month::try_from(number(parts[1], 1..=2, 12)? as u8).ok()?;
    let (year, day) = (number(parts[0], 4..=4, 9999)?, number(parts[2], 1..=2, 31)?);
    let date = Date::from_calendar_date(year as i32, month, day as u8).ok()?;
    Some(i64::from(date.to_julian_day()) - EPOCH_DAY)
}

fn format_date(days: i64) -> Option<String> {
    let date = Date::from_julian_day(days.checked_add(EPOCH_DAY)?.try_into().ok()?).ok()?;
    (1..=9999).contains(&date.year()).then(|| date.to_string())
}

/// Returns the seconds since midnight, and the digits of the fraction without trailing zeros.
fn parse_time(text: &str) -> Option<(i64, &str)> {
    let twelve_hour = text.strip_suffix("AM").or(text.strip_suffix("PM"));
    let (hours, rest) = twelve_hour.unwrap_or(text).trim_end().split_once(':')?;
    let (minutes, rest) = rest.split_once(':').unwrap_or((rest, "00"));
    let (seconds, fraction) = rest.split_once(['.', ',']).unwrap_or((rest, ""));
    let hours = match twelve_hour {
        Some(_) => number(hours, 1..=2, 12)? % 12 + 12 * i64::from(text.ends_with("PM")),
        None => number(hours, 1..=2, 23)?,
    };
    let seconds = 3600 * hours + 60 * number(minutes, 2..=2, 59)? + number(seconds, 2..=2, 59)?;
    fraction
        .bytes()
        .all(|it| it.is_ascii_digit())
        .then(|| (seconds, fraction.trim_end_matches('0')))
}

//! [`StartPosition`]: the position in a partition at which to start consuming.

use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use trimaran_api::replica::Isolation;
use trimaran_api::rest::OffsetsV2;
use trimaran_api::time_text;
use trimaran_types::{Offset, PartitionIndex, Timestamp, TopicName};

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::notice;
use crate::partition_reader::{offsets, offsets_at_time};

/// The seconds from 1970 until September 2001.
const TIME_LIKE_MIN: i64 = 1_000_000_000;
/// How far ahead of this machine's clock a time may be without a warning.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(60);

/// A start position from the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartPosition {
    /// The log start offset.
    Earliest,
    /// The end offset.
    Latest,
    /// This offset, in each partition.
    At(Offset),
    /// This many offsets before the end of each partition, but not before the log start offset.
    BeforeEnd(u64),
    /// The first record at or after this time, or the end offset if there is none.
    Since(Timestamp),
}

impl StartPosition {
    /// Returns the offset bounds of a partition and the offset to start at.
    pub(crate) async fn resolve(
        self,
        connection: &Connection,
        topic: &TopicName,
        partition: PartitionIndex,
        isolation: Isolation,
    ) -> Result<(OffsetsV2, Offset)> {
        if let Self::Since(time) = self {
            let response = offsets_at_time(connection, topic, partition, isolation, time).await?;
            let first = response.offset.unwrap_or(response.bounds.end_offset);
            return Ok((response.bounds, first));
        }
        let bounds = offsets(connection, topic, partition, isolation).await?;
        let first = self.resolve_from_bounds(&bounds);
        Ok((bounds, first))
    }

    /// Resolves the position from the offset bounds alone. A timestamp resolves to the end offset.
    pub(super) fn resolve_from_bounds(self, bounds: &OffsetsV2) -> Offset {
        match self {
            Self::Earliest => bounds.beginning_offset,
            Self::Latest | Self::Since(_) => bounds.end_offset,
            Self::At(offset) => offset,
            Self::BeforeEnd(count) => {
                let before = bounds.end_offset.0.saturating_sub_unsigned(count);
                bounds.beginning_offset.max(Offset(before))
            }
        }
    }
}

impl FromStr for StartPosition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "earliest" | "beginning" | "start" => return Ok(Self::Earliest),
            "latest" | "end" => return Ok(Self::Latest),
            _ => {}
        }
        if let Some(Ok(count)) = text.strip_prefix('-').map(str::parse) {
            return Ok(Self::BeforeEnd(count));
        }
        if text.starts_with('+') {
            return Err(
                "an offset has no sign; to move a group forward, use 'group seek --shift'"
                    .to_owned(),
            );
        }
        if let Ok(offset) = text.parse() {
            return Ok(Self::At(Offset(offset)));
        }
        parse_time(text).map(Self::Since).map_err(|_| {
            "expected earliest, latest, an offset, -10 for ten offsets before the end, or a time such as \
             2026-11-21T10:00:00Z or -1h"
                .to_owned()
        })
    }
}

/// Parses a `--from-time` value. Relative times use this machine's clock.
pub(crate) fn parse_time(text: &str) -> Result<Timestamp, String> {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = since_1970.unwrap_or_default();
    let time = parse_time_at(text, now)
        .map_err(|cause| format!("{cause}; or use a relative time, such as -1h or -90s"))?;
    if let Some(doubt) = doubt_about(text.trim(), time, now) {
        notice(&format!("warning: the time '{text}' {doubt}"));
    }
    Ok(time)
}

/// Describes why a valid time may not be what the user means.
fn doubt_about(text: &str, time: Timestamp, now: Duration) -> Option<&'static str> {
    if text
        .parse()
        .is_ok_and(|year: u32| (1970..=2100).contains(&year))
    {
        return Some("counts milliseconds since 1970; write a year as in 2026-01-01");
    }
    let since_1970 = Duration::from_millis(u64::try_from(time.0).ok()?);
    if since_1970 > now + CLOCK_SKEW_MAX {
        return Some("is in the future");
    }
    let (_, time_of_day) = text
        .split_once(['T', 't', ' '])
        .filter(|_| !text.starts_with('-'))?;
    (!time_of_day.contains(['Z', 'z', '+', '-', '\u{2212}']))
        .then_some("has no zone, and is read as UTC; append Z or an offset such as +01:00")
}

/// Recognises the numbers that would otherwise pass for a time in early 1970.
fn likely_other_meaning(text: &str) -> Option<&'static str> {
    match text.parse::<i64>().ok()? {
        19_700_101..=21_001_231 => Some("a date, so write it as in 2026-11-21"),
        TIME_LIKE_MIN..10_000_000_000 => Some("seconds, so append 000"),
        197_001_010_000..=210_012_312_359 | 19_700_101_000_000..=21_001_231_235_959 => {
            Some("a date and a time, so write it as in 2026-11-21T10:00:00Z")
        }
        _ => None,
    }
}

/// Rejects an offset beyond `end` that is probably a time. Moving to the end instead would skip the backlog.
pub(crate) fn reject_time_as_offset(offset: Offset, end: Offset) -> Result {
    let (year, month, day) = (offset.0 / 10_000, offset.0 / 100 % 100, offset.0 % 100);
    let is_date = matches!((year, month, day), (1970..=2100, 1..=12, 1..=31));
    if offset > end && (offset.0 >= TIME_LIKE_MIN || is_date) {
        let message = format!(
            "{offset} is beyond the end offset {end}, and looks like a time; nothing was changed"
        );
        return Err(
            Failure::usage(message).try_next("for a time, --to-time; for the end, --to latest")
        );
    }
    Ok(())
}

fn parse_time_at(text: &str, now: Duration) -> Result<Timestamp, String> {
    if let Some(meaning) = likely_other_meaning(text.trim()) {
        return Err(format!(
            "a number counts milliseconds since 1970, but this looks like {meaning}"
        ));
    }
    let ago = text
        .strip_prefix('-')
        .and_then(|ago| crate::units::parse_duration(ago).ok());
    let Some(ago) = ago else {
        return time_text::parse(text).map_err(|error| error.to_string());
    };
    let ms = i64::try_from(now.saturating_sub(ago).as_millis());
    ms.map(Timestamp).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubtful_times_are_rejected_or_reported() {
        let now = Duration::from_secs(1_800_000_000);
        for compact in ["202701060600", "20270106060000"] {
            assert!(parse_time_at(compact, now).is_err(), "{compact}");
        }
        for (text, is_doubtful) in [
            ("2026", true),
            ("2999-01-01", true),
            ("2026-01-01", false),
            ("2026-01-01 10:00", true),
            ("2026-01-01T10:00Z", false),
            ("2026-01-01T10:00-05:00", false),
            ("-1h 30m", false),
            ("-1h", false),
            ("0", false),
        ] {
            let time = parse_time_at(text, now).unwrap();
            assert_eq!(
                doubt_about(text, time, now).is_some(),
                is_doubtful,
                "{text}"
            );
        }
    }

    #[test]
    fn only_a_time_beyond_the_end_is_rejected_as_an_offset() {
        for (offset, end, is_rejected) in [
            (1_795_252_558_605, 9, true),
            (20_261_121, 9, true),
            (20_261_121, 30_000_000, false),
            (20_000_000, 9, false),
        ] {
            assert_eq!(
                reject_time_as_offset(Offset(offset), Offset(end)).is_err(),
                is_rejected,
                "{offset}"
            );
        }
    }

    #[test]
    fn start_positions_parse_from_keywords_offsets_and_times() {
        let bounds = OffsetsV2 {
            beginning_offset: Offset(3),
            end_offset: Offset(9),
        };
        for (text, offset) in [
            ("earliest", 3),
            ("latest", 9),
            ("0", 0),
            ("7", 7),
            ("-0", 9),
            ("-1", 8),
            ("-6", 3),
            ("-7", 3),
            ("-18446744073709551615", 3),
        ] {
            assert_eq!(
                text.parse::<StartPosition>()
                    .unwrap()
                    .resolve_from_bounds(&bounds),
                Offset(offset)
            );
        }
        let at = |text: &str| text.parse::<StartPosition>();
        assert_eq!(
            at("2026-11-21T10:00:00Z"),
            Ok(StartPosition::Since(Timestamp(1_795_255_200_000)))
        );
        assert!(matches!(at("-1h"), Ok(StartPosition::Since(_))));
        for text in ["", "-", "--1", "-1.5", "1.5", "middle", "--dry-run", "+5"] {
            assert!(text.parse::<StartPosition>().is_err(), "{text}");
        }
    }

    #[test]
    fn absolute_and_relative_times_are_parsed() {
        let now = Duration::from_millis(1_795_255_200_123);
        for (text, ms) in [
            ("0", 0),
            ("1795252558605", 1_795_252_558_605),
            ("2026-11-21T10:00:00Z", 1_795_255_200_000),
            ("2026-11-21 10:00:00", 1_795_255_200_000),
            ("2026-11-21T10:00:00.123Z", 1_795_255_200_123),
            ("2026-11-21T11:00:00.5+01:00", 1_795_255_200_500),
            ("2026-11-21", 1_795_219_200_000),
            ("-1h", 1_795_251_600_123),
            ("-1h30m", 1_795_249_800_123),
            ("-250ms", 1_795_255_199_873),
            ("-0s", 1_795_255_200_123),
            ("-99999days", 0),
        ] {
            assert_eq!(parse_time_at(text, now), Ok(Timestamp(ms)), "{text}");
        }
        for text in [
            "",
            "-",
            "-1",
            "--1h",
            "1h",
            "soon",
            "1795252558",
            "20261121",
            "2026-13-01",
            "1969-12-31T23:59:59Z",
            "18446744073709551615",
            "é026-11-2",
        ] {
            assert!(parse_time_at(text, now).is_err(), "{text}");
        }
        assert!(parse_time("soon").unwrap_err().contains("-1h"));
    }
}

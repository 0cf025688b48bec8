//! The group ids and durations in the arguments of `trimaran queue`.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use trimaran_api::rest::queues::{LEASE_MS_MAX, LEASE_MS_MIN};

use crate::connection::escape_segment;
use crate::output::printable;

const WAIT_MS_MAX: u32 = 60_000;
const DELAY_MS_MAX: u32 = 86_400_000;

/// A group id that can be a segment of a URL's path.
#[derive(Debug, Clone)]
pub(crate) struct Group(String);

impl Group {
    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    /// Fills in one of the API's queue paths.
    pub(super) fn path(&self, template: &str) -> String {
        template.replace("{group}", &escape_segment(&self.0))
    }
}

impl FromStr for Group {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            // A URL would omit the segment, and so name another resource.
            "" | "." | ".." => Err("a group id must not be empty, '.' or '..'"),
            _ => Ok(Self(text.to_owned())),
        }
    }
}

impl fmt::Display for Group {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&printable(&self.0))
    }
}

/// Parses the duration of a lease into milliseconds.
pub(super) fn parse_lease(text: &str) -> Result<u32, String> {
    parse_milliseconds(text, LEASE_MS_MIN..=LEASE_MS_MAX)
}

/// Parses the wait of a long poll into milliseconds.
pub(super) fn parse_wait(text: &str) -> Result<u32, String> {
    parse_milliseconds(text, 0..=WAIT_MS_MAX)
}

/// Parses the delay of a redelivery into milliseconds.
pub(super) fn parse_delay(text: &str) -> Result<u32, String> {
    parse_milliseconds(text, 0..=DELAY_MS_MAX)
}

/// Parses a duration within `range` into milliseconds.
pub(crate) fn parse_milliseconds(text: &str, range: RangeInclusive<u32>) -> Result<u32, String> {
    let duration = crate::units::parse_duration(text).map_err(|error| error.to_string())?;
    let ms = u32::try_from(duration.as_millis()).ok();
    ms.filter(|ms| range.contains(ms)).ok_or_else(|| {
        let [min, max] = [*range.start(), *range.end()]
            .map(|ms| humantime::format_duration(Duration::from_millis(ms.into())));
        format!("expected a duration from {min} to {max}")
    })
}

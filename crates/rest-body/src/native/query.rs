//! [`StrictQuery`]: a query string without unknown, ambiguous or damaged parameters.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use serde::de::DeserializeOwned;
use serde::de::value::{Error, StrDeserializer};
use trimaran_api::{ApiError, time_text};
use trimaran_types::limits::TOPIC_PARTITIONS_MAX;
use trimaran_types::{Offset, PartitionIndex, Timestamp};

use super::invalid;

/// The decoded parameters. Every accessor fails with 400 for an invalid or repeated value.
#[derive(Debug)]
pub struct StrictQuery<'a>(Vec<(&'static str, Cow<'a, str>)>);

impl<'a> StrictQuery<'a> {
    /// Decodes a query string that may have the parameters in `known`.
    pub fn parse(query: Option<&'a str>, known: &[&'static str]) -> Result<Self, ApiError> {
        let mut parameters = Vec::new();
        for pair in query
            .unwrap_or_default()
            .split('&')
            .filter(|pair| !pair.is_empty())
        {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let Some(name) = known.iter().find(|known| **known == name) else {
                let accepted = if known.is_empty() {
                    "none".to_owned()
                } else {
                    known.join(", ")
                };
                return Err(invalid(format!(
                    "unknown parameter '{name:.24}'; this route accepts {accepted}"
                )));
            };
            let value = percent_decode(value, true);
            let value = value.ok_or_else(|| {
                invalid(format!(
                    "'{name}' is not percent-encoded UTF-8; write % as %25"
                ))
            })?;
            parameters.push((*name, value));
        }
        Ok(Self(parameters))
    }

    /// Returns the values of a parameter that may be repeated.
    pub fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        let matching = self.0.iter().filter(move |(given, _)| *given == name);
        matching.map(|(_, value)| value.as_ref())
    }

    /// Returns the only value of a parameter.
    pub fn text(&self, name: &'static str) -> Result<Option<&str>, ApiError> {
        let mut values = self.all(name);
        match (values.next(), values.next()) {
            (value, None) => Ok(value),
            _ => Err(invalid(format!(
                "the parameter '{name}' appears more than once"
            ))),
        }
    }

    fn convert<T>(
        &self,
        name: &'static str,
        convert: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, ApiError> {
        let converted = self.text(name)?.map(convert).transpose();
        converted.map_err(|cause| invalid(format!("invalid value for '{name}': {cause:.200}")))
    }

    /// Parses an integer within `range`.
    pub fn number(
        &self,
        name: &'static str,
        range: RangeInclusive<u64>,
    ) -> Result<Option<u64>, ApiError> {
        self.convert(name, |text| {
            let number = text.parse().ok().filter(|number| range.contains(number));
            number.ok_or_else(|| {
                format!(
                    "expected an integer from {} to {}",
                    range.start(),
                    range.end()
                )
            })
        })
    }

    /// Parses an offset.
    pub fn offset(&self, name: &'static str) -> Result<Option<Offset>, ApiError> {
        let number = self.number(name, 0..=i64::MAX.unsigned_abs())?;
        Ok(number.map(|number| Offset(number.cast_signed())))
    }

    /// Parses a time.
    pub fn time(&self, name: &'static str) -> Result<Option<Timestamp>, ApiError> {
        self.convert(name, |text| {
            time_text::parse(text).map_err(|error| error.to_string())
        })
    }

    /// Parses the name of an enum's variant.
    pub fn choice<T: DeserializeOwned>(&self, name: &'static str) -> Result<Option<T>, ApiError> {
        self.convert(name, |text| {
            T::deserialize(StrDeserializer::<Error>::new(text)).map_err(|error| error.to_string())
        })
    }

    /// Parses a parameter that is true without a value.
    pub fn flag(&self, name: &'static str) -> Result<bool, ApiError> {
        let flag = self.convert(name, |text| match text.to_ascii_lowercase().as_str() {
            "" | "true" | "1" => Ok(true),
            "false" | "0" => Ok(false),
            _ => Err("expected true or false".to_owned()),
        });
        Ok(flag?.unwrap_or_default())
    }

    /// Parses a list of partitions and ranges, such as `0,3,10-19`.
    pub fn partitions(
        &self,
        name: &'static str,
    ) -> Result<Option<BTreeSet<PartitionIndex>>, ApiError> {
        self.convert(name, |text| {
            parse_partitions(text)
                .ok_or_else(|| "expected distinct partitions, as in 0,3,10-19".to_owned())
        })
    }
}

fn parse_partitions(text: &str) -> Option<BTreeSet<PartitionIndex>> {
    let parse = |number: &str| {
        number
            .trim()
            .parse::<u32>()
            .ok()
            .filter(|index| *index < TOPIC_PARTITIONS_MAX)
    };
    let mut partitions = BTreeSet::new();
    for item in text.split(',') {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        let mut range = parse(first)?..=parse(last)?;
        if range.is_empty() || !range.all(|index| partitions.insert(PartitionIndex(index))) {
            return None;
        }
    }
    Some(partitions)
}

/// Splits `name=value`, whose value is optional.
pub fn split_assignment(text: &str) -> (&str, Option<&str>) {
    text.split_once('=')
        .map_or((text, None), |(name, value)| (name, Some(value)))
}

/// Returns `None` for an incomplete escape or invalid UTF-8, which a lenient decoder would store as another key.
pub(super) fn percent_decode(text: &str, is_plus_a_space: bool) -> Option<Cow<'_, str>> {
    if !text.contains(['%', '+']) {
        return Some(Cow::Borrowed(text));
    }
    let mut decoded = Vec::with_capacity(text.len());
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        decoded.push(match byte {
            b'+' if is_plus_a_space => b' ',
            b'%' => {
                let mut digit = || char::from(bytes.next()?).to_digit(16);
                u8::try_from(digit()? * 16 + digit()?).ok()?
            }
            byte => byte,
        });
    }
    String::from_utf8(decoded).ok().map(Cow::Owned)
}

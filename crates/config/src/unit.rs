//! Parses durations and sizes with units, and describes the expected format of invalid numbers.
//!
//! As in Kafka, a setting's name determines its unit: `.ms` or `.bytes`.

use std::any::Any;
use std::num::{IntErrorKind, ParseIntError};
use std::str::ParseBoolError;

/// The unit of a numeric setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unit {
    Milliseconds,
    Bytes,
}

impl Unit {
    fn from_key(key: &str) -> Option<Self> {
        if key.ends_with(".ms") {
            Some(Self::Milliseconds)
        } else if key.split('.').any(|part| part == "bytes") || key.ends_with(".buffer.size") {
            Some(Self::Bytes)
        } else {
            None
        }
    }

    const fn expected_format(self) -> &'static str {
        match self {
            Self::Milliseconds => {
                "expected milliseconds, such as 10000, or a time with its unit, such as 10s"
            }
            Self::Bytes => "expected bytes, such as 1048576, or a size with its unit, such as 1MiB",
        }
    }
}

/// Converts a value to the base unit of `key`: the duration `7d` becomes `604800000`. Plain numbers
/// and settings without a unit are unchanged.
///
/// # Errors
/// Returns the expected format if `key` is a duration or size and `text` is invalid.
pub fn without_unit(key: &str, text: &str) -> Result<String, &'static str> {
    match Unit::from_key(key) {
        Some(unit) if text.trim().parse::<i128>().is_err() => {
            normalise(key, text.trim()).ok_or(unit.expected_format())
        }
        _ => Ok(text.to_owned()),
    }
}

/// Normalises `text`: `10s` becomes `10000`, `64MiB` becomes `67108864` and `True` becomes `true`.
/// Returns `None` if the text needs no conversion or is not recognised.
pub(crate) fn normalise(key: &str, text: &str) -> Option<String> {
    let lower = text.to_ascii_lowercase();
    if lower != text && matches!(lower.as_str(), "true" | "false") {
        return Some(lower);
    }
    match Unit::from_key(key)? {
        Unit::Milliseconds => {
            let time = humantime::parse_duration(text).ok()?;
            let is_whole = time.subsec_nanos() % 1_000_000 == 0;
            is_whole.then(|| time.as_millis().to_string())
        }
        Unit::Bytes => {
            let unit_at = lower.find(|c: char| !c.is_ascii_digit())?;
            let (number, unit) = lower.split_at(unit_at);
            let factor: u128 = match unit.trim() {
                "b" => 1,
                "kb" => 1_000,
                "mb" => 1_000_000,
                "gb" => 1_000_000_000,
                "tb" => 1_000_000_000_000,
                "kib" => 1 << 10,
                "mib" => 1 << 20,
                "gib" => 1 << 30,
                "tib" => 1 << 40,
                _ => return None,
            };
            let bytes = number.parse::<u128>().ok()?.checked_mul(factor)?;
            Some(bytes.to_string())
        }
    }
}

/// Translates a parse error into a description of the expected format for `key`.
pub(crate) fn expected_format<E: std::fmt::Display + 'static>(key: &str, error: &E) -> String {
    let any: &dyn Any = error;
    if any.is::<ParseBoolError>() {
        return "expected true or false".to_owned();
    }
    let Some(number) = any.downcast_ref::<ParseIntError>() else {
        return error.to_string();
    };
    if matches!(
        number.kind(),
        IntErrorKind::PosOverflow | IntErrorKind::NegOverflow
    ) {
        return "the number is too large".to_owned();
    }
    Unit::from_key(key)
        .map_or("expected a whole number", Unit::expected_format)
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_parsed_according_to_the_key_name() {
        for (key, text, expected) in [
            ("a.ms", "10s", Some("10000")),
            ("a.ms", "1m 30s", Some("90000")),
            ("a.ms", "250ms", Some("250")),
            ("a.ms", "7days", Some("604800000")),
            ("a.ms", "10us", None),
            ("a.ms", "10", None),
            ("a.ms", "soon", None),
            ("a.bytes", "64MiB", Some("67108864")),
            ("a.bytes", "64 mib", Some("67108864")),
            ("a.bytes.per.second", "10MB", Some("10000000")),
            ("a.buffer.size", "1GiB", Some("1073741824")),
            // `M` is ambiguous between decimal and binary units, so it is rejected.
            ("a.bytes", "64M", None),
            ("a.bytes", "-1", None),
            ("num.partitions", "10s", None),
            ("a.enable", "True", Some("true")),
            ("a.enable", "yes", None),
        ] {
            assert_eq!(normalise(key, text).as_deref(), expected, "{key} = {text}");
        }
    }
    #[test]
    fn without_unit_converts_only_values_with_units() {
        for (key, text, expected) in [
            ("retention.ms", "7d", Ok("604800000")),
            ("retention.ms", " 10s ", Ok("10000")),
            ("retention.ms", "-1", Ok("-1")),
            ("log.segment.bytes", "1GiB", Ok("1073741824")),
            ("cleanup.policy", "compact, delete", Ok("compact, delete")),
            ("retention.ms", "soon", Err("10s")),
            ("retention.bytes", "64M", Err("1MiB")),
        ] {
            match (without_unit(key, text), expected) {
                (Ok(value), Ok(expected)) => assert_eq!(value, expected, "{key} = {text}"),
                (Err(message), Err(fragment)) => assert!(message.contains(fragment), "{message}"),
                (other, _) => panic!("{key} = {text}: {other:?}"),
            }
        }
    }
}

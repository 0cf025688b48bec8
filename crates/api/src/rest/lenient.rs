//! Lenient deserialisers for values that clients send with an undocumented JSON type: numbers and
//! booleans as strings and vice versa (as `kafka-bridge` clients do), or null for an optional
//! field. Confluent's proxy also accepts these.

use std::fmt;

use serde::de::{self, Deserialize, Deserializer, Visitor};
use trimaran_security::LiteralJson;
use trimaran_types::{Offset, PartitionIndex};

/// Deserialises any JSON value as it was written, and null as `None`.
pub(super) fn optional_json<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<serde_json::Value>, D::Error> {
    Ok(Option::<LiteralJson>::deserialize(deserializer)?.map(|json| json.0))
}

/// Deserialises an optional integer from a number or a string.
pub(super) fn optional_integer<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<i64>, D::Error> {
    #[derive(serde::Deserialize)]
    #[serde(untagged, expecting = "expected a whole number")]
    enum RawValue {
        Number(i64),
        Text(String),
    }
    match Option::<RawValue>::deserialize(deserializer)? {
        None => Ok(None),
        Some(RawValue::Number(number)) => Ok(Some(number)),
        Some(RawValue::Text(text)) => text
            .trim()
            .parse()
            .map(Some)
            .map_err(|_| de::Error::custom("expected a whole number")),
    }
}

/// Deserialises an integer from a number or a string.
pub(super) fn integer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    optional_integer(deserializer)?.ok_or_else(|| de::Error::custom("expected a whole number"))
}

/// Deserialises a partition index from a number or a string.
pub(super) fn partition<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<PartitionIndex, D::Error> {
    let number = integer(deserializer)?;
    u32::try_from(number)
        .map(PartitionIndex)
        .map_err(|_| de::Error::custom(format_args!("there is no partition {number}")))
}

/// Deserialises an offset from a number or a string.
pub(super) fn offset<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Offset, D::Error> {
    integer(deserializer).map(Offset)
}

/// Deserialises an optional non-negative integer from a number or a string.
pub(super) fn optional_count<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<u64>, D::Error> {
    let number = optional_integer(deserializer)?.map(u64::try_from);
    let count = number.transpose();
    count.map_err(|_| de::Error::custom("expected a whole number, 0 or more"))
}

/// Deserialises a boolean from a boolean or a string. Null is false, like an omitted field.
pub(super) fn flag<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    #[derive(serde::Deserialize)]
    #[serde(untagged, expecting = "expected true or false")]
    enum RawValue {
        Flag(bool),
        Text(String),
    }
    match Option::<RawValue>::deserialize(deserializer)? {
        None => Ok(false),
        Some(RawValue::Flag(flag)) => Ok(flag),
        Some(RawValue::Text(text)) => match text.trim().to_ascii_lowercase().as_str() {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(de::Error::custom("expected true or false")),
        },
    }
}

/// Deserialises null as the default value, like an omitted field.
pub(super) fn or_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Option::<T>::deserialize(deserializer)?.unwrap_or_default())
}

/// Deserialises a setting value as a string, converting numbers and booleans. Null becomes `None`.
pub(crate) fn setting_value<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    deserializer.deserialize_any(SettingValueVisitor)
}

/// Deserialises a setting value as a string, converting numbers and booleans. Null is rejected.
pub(super) fn required_setting_value<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<String, D::Error> {
    setting_value(deserializer)?
        .ok_or_else(|| de::Error::custom("a value is required; use DELETE to reset a setting"))
}

struct SettingValueVisitor;

impl Visitor<'_> for SettingValueVisitor {
    type Value = Option<String>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the value of a setting: text, a number, true or false")
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_none<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
        Ok(Some(text.to_owned()))
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Self::Value, E> {
        Ok(Some(flag.to_string()))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Self::Value, E> {
        Ok(Some(number.to_string()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Self::Value, E> {
        Ok(Some(number.to_string()))
    }

    /// Formats the number without a trailing `.0` or an exponent: `6.048e8` becomes 604800000.
    fn visit_f64<E>(self, number: f64) -> Result<Self::Value, E> {
        Ok(Some(number.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Default, serde::Deserialize)]
    #[serde(default)]
    struct Body {
        #[serde(deserialize_with = "optional_integer")]
        count: Option<i64>,
        #[serde(deserialize_with = "optional_count")]
        time: Option<u64>,
        #[serde(deserialize_with = "flag")]
        only: bool,
        #[serde(deserialize_with = "or_default")]
        list: Vec<u8>,
        #[serde(deserialize_with = "setting_value")]
        value: Option<String>,
    }

    fn parse(json: &str) -> Option<Body> {
        serde_json::from_str(json).ok()
    }

    #[test]
    fn integers_parse_only_from_whole_numbers_and_numeric_strings() {
        for (json, expected) in [
            (r#"{"count":3}"#, Some(Some(3))),
            (r#"{"count":" -3 "}"#, Some(Some(-3))),
            (r#"{"count":null}"#, Some(None)),
            ("{}", Some(None)),
            (r#"{"count":"many"}"#, None),
            (r#"{"count":1.5}"#, None),
            (r#"{"count":[1]}"#, None),
        ] {
            assert_eq!(parse(json).map(|body| body.count), expected, "{json}");
        }
        let time = |json| parse(json).map(|body| body.time);
        assert_eq!(time(r#"{"time":"7"}"#), Some(Some(7)));
        assert_eq!(time(r#"{"time":-1}"#), None);
    }

    #[test]
    fn null_is_treated_as_an_omitted_field() {
        let body = parse(r#"{"only":null,"list":null,"value":null}"#).unwrap();
        assert_eq!((body.only, body.list, body.value), (false, vec![], None));
        for (json, expected) in [
            (r#"{"only":true}"#, Some(true)),
            (r#"{"only":"True"}"#, Some(true)),
            (r#"{"only":"false"}"#, Some(false)),
            (r#"{"only":"yes"}"#, None),
            (r#"{"only":1}"#, None),
        ] {
            assert_eq!(parse(json).map(|body| body.only), expected, "{json}");
        }
    }

    #[test]
    fn setting_values_are_converted_to_strings() {
        for (json, expected) in [
            (r#"{"value":604800000}"#, Some("604800000")),
            (r#"{"value":-1}"#, Some("-1")),
            (r#"{"value":0.5}"#, Some("0.5")),
            (r#"{"value":6.048e8}"#, Some("604800000")),
            (
                r#"{"value":9223372036854775807}"#,
                Some("9223372036854775807"),
            ),
            (r#"{"value":true}"#, Some("true")),
            (r#"{"value":" a "}"#, Some(" a ")),
        ] {
            let value = parse(json).and_then(|body| body.value);
            assert_eq!(value.as_deref(), expected, "{json}");
        }
        assert!(parse(r#"{"value":["a"]}"#).is_none());
        assert!(parse(r#"{"value":{}}"#).is_none());
    }
}

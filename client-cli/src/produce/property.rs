//! [`Property`]: the `--property` options of Kafka's console producer.

use std::str::FromStr;

use super::arguments::parse_separator;

/// The supported property names, as in Kafka.
const NAMES: &str = "parse.key, key.separator, parse.headers, headers.delimiter, headers.separator, \
                     headers.key.separator, null.marker";

/// A parsed `--property` option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Property {
    ParseKey(bool),
    KeySeparator(String),
    ParseHeaders(bool),
    HeadersDelimiter(String),
    HeadersSeparator(String),
    HeadersKeySeparator(String),
    NullMarker(String),
}

impl FromStr for Property {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, value) = text
            .split_once('=')
            .ok_or_else(|| "expected NAME=VALUE".to_owned())?;
        let flag = || {
            value
                .to_ascii_lowercase()
                .parse()
                .map_err(|_| format!("{name} must be true or false"))
        };
        Ok(match name {
            "parse.key" => Self::ParseKey(flag()?),
            "key.separator" => Self::KeySeparator(parse_separator(value)?),
            "parse.headers" => Self::ParseHeaders(flag()?),
            "headers.delimiter" => Self::HeadersDelimiter(parse_separator(value)?),
            "headers.separator" => Self::HeadersSeparator(parse_separator(value)?),
            "headers.key.separator" => Self::HeadersKeySeparator(parse_separator(value)?),
            "null.marker" => Self::NullMarker(value.to_owned()),
            _ => return Err(format!("unknown property; expected one of {NAMES}")),
        })
    }
}

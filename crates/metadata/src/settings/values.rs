//! [`AllowedValues`]: validation and normalisation of setting values.

use trimaran_types::TopicName;

/// Maximum number of characters of an invalid value to include in an error.
const SHOWN_CHARACTERS_MAX: usize = 64;

/// The values that a setting accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AllowedValues {
    /// An integer within inclusive bounds.
    Integer {
        /// The minimum value.
        low: i64,
        /// The maximum value.
        high: i64,
    },
    /// A compression level within these bounds, or -1 for the codec's default.
    Level {
        /// The lowest level.
        low: i64,
        /// The highest level.
        high: i64,
    },
    /// A number from 0 to 1.
    Ratio,
    /// Bytes per second, a `double` in Kafka. The value is stored as an integer of at most `i64::MAX`.
    Rate {
        /// The lowest rate.
        low: i64,
    },
    /// `true` or `false`, in any case.
    Boolean,
    /// Exactly one of the listed values.
    OneOf(&'static [&'static str]),
    /// A comma-separated list of the listed values, which may be empty.
    ListOf(&'static [&'static str]),
    /// `*`, or a list of `partition:broker` pairs, which may be empty.
    Replicas,
    /// `*`, or a possibly empty list of absolute paths.
    LogDirs,
    /// A possibly empty list of `host:limit` pairs.
    HostLimits,
    /// A possibly empty list of topic names.
    TopicNames,
}

/// The error returned for a value that a setting does not accept.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{found}, expected {expected}")]
pub struct InvalidValue {
    /// The invalid value, truncated. It is quoted unless it is an out-of-range number.
    pub found: String,
    /// A description of the allowed values.
    pub expected: String,
}

impl InvalidValue {
    /// Creates an error that quotes the beginning of `text`.
    pub(super) fn quoting(text: &str, expected: String) -> Self {
        let found = format!("'{text:.SHOWN_CHARACTERS_MAX$}'");
        Self { found, expected }
    }
}

impl AllowedValues {
    /// Validates and normalises a value. As in Kafka, whitespace around the value and its list
    /// items is ignored, and booleans are case-insensitive.
    ///
    /// # Errors
    /// Fails if the value is not allowed.
    pub fn normalise(&self, text: &str) -> Result<String, InvalidValue> {
        let text = text.trim();
        let normalised = match self {
            Self::Integer { low, high } => match text.parse::<i64>() {
                Ok(number) if (*low..=*high).contains(&number) => Some(number.to_string()),
                Ok(number) => {
                    return Err(InvalidValue {
                        found: number.to_string(),
                        expected: format!("{low} to {high}"),
                    });
                }
                Err(_) => None,
            },
            Self::Level { low, high } => {
                let level = text.parse::<i64>().ok();
                let level = level.filter(|level| *level == -1 || (*low..=*high).contains(level));
                level.map(|level| level.to_string())
            }
            Self::Ratio => {
                let ratio = parse_double(text).filter(|ratio| (0.0..=1.0).contains(ratio));
                ratio.map(format_ratio)
            }
            Self::Rate { low } => {
                let rate = parse_rate(text).filter(|rate| rate >= low);
                rate.map(|rate| rate.to_string())
            }
            Self::Replicas => normalise_replica_list(text),
            Self::LogDirs => normalise_paths(text),
            Self::HostLimits => {
                let is_valid = |pair: &str| parse_host_limit(pair).is_some();
                (text.is_empty() || text.split(',').all(is_valid)).then(|| text.to_owned())
            }
            Self::TopicNames => {
                let names: Vec<&str> = text.split(',').map(str::trim).collect();
                let is_valid = |name: &&str| TopicName::new(name).is_ok();
                (text.is_empty() || names.iter().all(is_valid)).then(|| names.join(","))
            }
            Self::Boolean => {
                let text = text.to_ascii_lowercase();
                matches!(text.as_str(), "true" | "false").then_some(text)
            }
            Self::OneOf(values) => values.contains(&text).then(|| text.to_owned()),
            Self::ListOf(values) => normalise_list(values, text),
        };
        normalised.ok_or_else(|| InvalidValue::quoting(text, self.expected()))
    }

    fn expected(&self) -> String {
        match self {
            Self::Integer { .. } => "a whole number".to_owned(),
            Self::Level { low, high } => format!("{low} to {high}, or -1"),
            Self::Ratio => "0 to 1".to_owned(),
            Self::LogDirs => "'*', or a comma-separated list of absolute paths".to_owned(),
            Self::HostLimits => "host:limit pairs such as 10.0.0.7:500,[::1]:9".to_owned(),
            Self::TopicNames => "a comma-separated list of topic names".to_owned(),
            Self::Rate { low } => format!("a number of at least {low}"),
            Self::Replicas => "'*', or partition:broker pairs such as 0:1,0:2".to_owned(),
            Self::Boolean => "'true' or 'false'".to_owned(),
            Self::OneOf(values) => format!("'{}'", values.join("' or '")),
            Self::ListOf(values) => {
                format!("'{}', or a comma-separated list", values.join("' or '"))
            }
        }
    }
}

/// Parses one element of `max.connections.per.ip.overrides`: a host, a colon and a limit.
pub fn parse_host_limit(pair: &str) -> Option<(String, usize)> {
    let (host, limit) = pair.rsplit_once(':')?;
    let host = host.trim().trim_matches(['[', ']']);
    let limit = limit.trim().parse().ok()?;
    (!host.is_empty()).then(|| (host.to_owned(), limit))
}

/// Parses a decimal number like Java's `Double.parseDouble`, which allows a type suffix such as `0.5d`.
fn parse_double(text: &str) -> Option<f64> {
    let number = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    number.parse().ok().filter(|number: &f64| !number.is_nan())
}

/// Formats a number from 0 to 1 like Java's `Double.toString`: `1.0`, `0.001`, `1.0E-4`.
fn format_ratio(ratio: f64) -> String {
    if ratio == 0.0 || ratio >= 0.001 {
        return format!("{ratio:?}");
    }
    let scientific = format!("{ratio:E}");
    if scientific.contains('.') {
        scientific
    } else {
        scientific.replace('E', ".0E")
    }
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "the cast saturates, which turns Kafka's unlimited rate into i64::MAX"
)]
fn parse_rate(text: &str) -> Option<i64> {
    let integer = text.parse().ok();
    integer.or_else(|| parse_double(text).map(|rate| rate as i64))
}

/// Validates a replica list like Kafka's `ThrottledReplicaListValidator`, which allows empty elements.
fn normalise_replica_list(text: &str) -> Option<String> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    let is_replica = |element: &&str| match element.split_once(':') {
        Some((partition, broker)) => is_number(partition) && is_number(broker),
        None => element.is_empty(),
    };
    let elements: Vec<&str> = text.split(',').map(str::trim).collect();
    let is_valid = elements.iter().all(is_replica) || elements.concat() == "*";
    is_valid.then(|| elements.join(","))
}

/// Validates a comma-separated list against `values` and removes duplicates, preserving the order.
fn normalise_list(values: &[&str], text: &str) -> Option<String> {
    if text.is_empty() {
        return Some(String::new());
    }
    let mut parts: Vec<&str> = Vec::new();
    for part in text.split(',').map(str::trim) {
        if !values.contains(&part) {
            return None;
        }
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    Some(parts.join(","))
}

fn normalise_paths(text: &str) -> Option<String> {
    let paths: Vec<&str> = text.split(',').map(str::trim).collect();
    if text.is_empty() || paths.iter().all(|it| *it == "*") {
        return Some(paths[0].to_owned());
    }
    paths
        .iter()
        .all(|it| it.starts_with('/'))
        .then(|| paths.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICIES: AllowedValues = AllowedValues::ListOf(&["compact", "delete"]);
    const LEVELS: AllowedValues = AllowedValues::Level { low: 1, high: 9 };
    const RATE: AllowedValues = AllowedValues::Rate { low: 1024 };
    const SMALL: AllowedValues = AllowedValues::Integer { low: -1, high: 9 };

    #[test]
    fn equivalent_values_normalise_to_one_form() {
        for (values, input, normalised) in [
            (SMALL, " 7 ", "7"),
            (SMALL, "+7", "7"),
            (SMALL, "-1", "-1"),
            (AllowedValues::Ratio, " 0.5", "0.5"),
            (AllowedValues::Boolean, "True", "true"),
            (AllowedValues::Boolean, "FALSE ", "false"),
            (
                AllowedValues::OneOf(&["CreateTime"]),
                " CreateTime ",
                "CreateTime",
            ),
            (POLICIES, "compact, delete", "compact,delete"),
            (POLICIES, " delete ,compact ", "delete,compact"),
            (POLICIES, "delete,delete", "delete"),
            (POLICIES, " ", ""),
            (LEVELS, "+05", "5"),
            (LEVELS, "-1", "-1"),
            (AllowedValues::Ratio, "1", "1.0"),
            (AllowedValues::Ratio, "0", "0.0"),
            (AllowedValues::Ratio, ".25d", "0.25"),
            (AllowedValues::Ratio, "1e-3", "0.001"),
            (AllowedValues::Ratio, "0.0001", "1.0E-4"),
            (AllowedValues::Ratio, "0.00025", "2.5E-4"),
            (RATE, "1.0E7", "10000000"),
            (RATE, "1.7976931348623157E308", "9223372036854775807"),
            (AllowedValues::Replicas, "0:1, 12:3,", "0:1,12:3,"),
            (AllowedValues::Replicas, " * ", "*"),
            (AllowedValues::Replicas, "", ""),
        ] {
            assert_eq!(
                values.normalise(input).as_deref(),
                Ok(normalised),
                "{input}"
            );
        }
    }

    #[test]
    fn invalid_value_error_lists_allowed_values() {
        for (values, input, error) in [
            (SMALL, "10", "10, expected -1 to 9"),
            (SMALL, "7d", "'7d', expected a whole number"),
            (SMALL, "", "'', expected a whole number"),
            (SMALL, "1.0", "'1.0', expected a whole number"),
            (AllowedValues::Ratio, "1.01", "'1.01', expected 0 to 1"),
            (AllowedValues::Ratio, "NaN", "'NaN', expected 0 to 1"),
            (LEVELS, "0", "'0', expected 1 to 9, or -1"),
            (RATE, "1e3", "'1e3', expected a number of at least 1024"),
            (
                AllowedValues::Replicas,
                "*,0:1",
                "'*,0:1', expected '*', or partition:broker pairs such as 0:1,0:2",
            ),
            (
                AllowedValues::Boolean,
                "yes",
                "'yes', expected 'true' or 'false'",
            ),
            (
                AllowedValues::OneOf(&["a", "b"]),
                "A",
                "'A', expected 'a' or 'b'",
            ),
            (
                POLICIES,
                "delete,",
                "'delete,', expected 'compact' or 'delete', or a comma-separated list",
            ),
        ] {
            let invalid = values.normalise(input).unwrap_err();
            assert_eq!(invalid.to_string(), error);
        }
        let long = SMALL.normalise(&"x".repeat(1000)).unwrap_err();
        assert_eq!(long.found.len(), SHOWN_CHARACTERS_MAX + 2);
    }
}

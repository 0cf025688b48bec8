//! The settings of a subscription, which is a configuration resource of the type `CLIENT_METRICS`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use regex::{Regex, RegexBuilder};
use trimaran_types::KafkaError;

/// The prefixes of the requested metrics, or `*`.
pub const METRICS: &str = "metrics";
/// The time between two pushes.
pub const INTERVAL_MS: &str = "interval.ms";
/// The patterns that select clients, each as `attribute=pattern`.
pub const MATCH: &str = "match";

/// Every setting with its default, sorted by name.
pub const DEFAULTS: [(&str, &str); 3] = [(INTERVAL_MS, "300000"), (MATCH, ""), (METRICS, "")];
/// The default of [`INTERVAL_MS`].
pub const INTERVAL_MS_DEFAULT: u32 = 300_000;
/// The valid values of [`INTERVAL_MS`].
pub const INTERVAL_MS_RANGE: RangeInclusive<u32> = 100..=3_600_000;

const NAME_BYTES_MAX: usize = 255;
/// The memory for one compiled pattern.
const PATTERN_PROGRAM_BYTES_MAX: usize = 1024 * 1024;

/// A property of a client that a pattern can match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Attribute {
    InstanceId,
    ClientId,
    SoftwareName,
    SoftwareVersion,
    SourceAddress,
    SourcePort,
}

const ATTRIBUTES: [(&str, Attribute); 6] = [
    ("client_instance_id", Attribute::InstanceId),
    ("client_id", Attribute::ClientId),
    ("client_software_name", Attribute::SoftwareName),
    ("client_software_version", Attribute::SoftwareVersion),
    ("client_source_address", Attribute::SourceAddress),
    ("client_source_port", Attribute::SourcePort),
];

/// Why a subscription is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct InvalidSubscription {
    /// The error that Kafka returns for this mistake.
    pub code: KafkaError,
    /// The cause.
    pub message: String,
}

const fn invalid_request(message: String) -> InvalidSubscription {
    let code = KafkaError::InvalidRequest;
    InvalidSubscription { code, message }
}

const fn invalid_config(message: String) -> InvalidSubscription {
    let code = KafkaError::InvalidConfig;
    InvalidSubscription { code, message }
}

/// Returns whether a subscription has a setting of this name.
pub fn is_setting(name: &str) -> bool {
    DEFAULTS.iter().any(|(setting, _)| *setting == name)
}

/// Validates the name of a subscription.
///
/// # Errors
/// Fails if the name is empty or has more than 255 bytes.
pub fn validate_name(name: &str) -> Result<(), InvalidSubscription> {
    if (1..=NAME_BYTES_MAX).contains(&name.len()) {
        return Ok(());
    }
    Err(invalid_request(format!(
        "the name of a client metrics subscription must have 1 to {NAME_BYTES_MAX} bytes, not {}",
        name.len()
    )))
}

/// Validates a value, and returns the form in which it is stored and described.
///
/// # Errors
/// Fails if the setting is unknown or the value is invalid.
pub fn normalise(name: &str, value: &str) -> Result<String, InvalidSubscription> {
    match name {
        INTERVAL_MS => Ok(parse_interval(value)?.to_string()),
        METRICS => Ok(parse_list(name, value)?.join(",")),
        MATCH => {
            parse_patterns(value)?;
            Ok(parse_list(name, value)?.join(","))
        }
        _ => Err(invalid_request(format!(
            "unknown client metrics setting '{name:.64}'; the settings are {METRICS}, {INTERVAL_MS} \
             and {MATCH}"
        ))),
    }
}

pub(crate) fn parse_interval(value: &str) -> Result<u32, InvalidSubscription> {
    let Ok(interval) = value.trim().parse::<i32>() else {
        return Err(invalid_config(format!(
            "Invalid value {value:.64} for configuration {INTERVAL_MS}: Not a number of type INT"
        )));
    };
    let valid = u32::try_from(interval).ok();
    valid
        .filter(|interval| INTERVAL_MS_RANGE.contains(interval))
        .ok_or_else(|| {
            let (low, high) = INTERVAL_MS_RANGE.into_inner();
            invalid_request(format!(
                "{INTERVAL_MS} is {interval}, expected {low} to {high} milliseconds"
            ))
        })
}

/// Splits a list at its commas. As in Kafka, repeated elements are dropped.
pub(crate) fn parse_list<'a>(
    name: &str,
    value: &'a str,
) -> Result<Vec<&'a str>, InvalidSubscription> {
    if value.trim().is_empty() {
        return Ok(Vec::new());
    }
    let mut elements: Vec<&str> = value.split(',').map(str::trim).collect();
    if elements.contains(&"") {
        return Err(invalid_config(format!("{name} has an empty element")));
    }
    let mut seen = BTreeSet::new();
    elements.retain(|element| seen.insert(*element));
    Ok(elements)
}

/// Compiles the patterns of [`MATCH`]. As in Kafka, the last pattern for an attribute applies.
pub(crate) fn parse_patterns(
    value: &str,
) -> Result<BTreeMap<Attribute, Regex>, InvalidSubscription> {
    let illegal = |entry: &str, reason: &str| {
        invalid_config(format!(
            "illegal client matching pattern '{entry:.64}': {reason}"
        ))
    };
    let mut sources = BTreeMap::new();
    for entry in parse_list(MATCH, value)? {
        let pair = entry.split_once('=');
        let (name, source) = pair
            .filter(|(_, source)| !source.is_empty() && !source.contains('='))
            .ok_or_else(|| illegal(entry, "expected attribute=pattern"))?;
        let known = ATTRIBUTES.iter().find(|(known, _)| *known == name.trim());
        let Some((_, attribute)) = known else {
            let names = ATTRIBUTES.map(|(known, _)| known).join(", ");
            return Err(illegal(entry, &format!("the attributes are {names}")));
        };
        sources.insert(*attribute, (entry, source.trim()));
    }
    let mut patterns = BTreeMap::new();
    for (attribute, (entry, source)) in sources {
        let pattern = compile(source).map_err(|error| {
            // The crate's message quotes the pattern on several lines before it gives the reason.
            let message = error.to_string();
            illegal(entry, message.rsplit("error: ").next().unwrap_or_default())
        })?;
        patterns.insert(attribute, pattern);
    }
    Ok(patterns)
}

/// Compiles a pattern that must match a whole value.
fn compile(source: &str) -> Result<Regex, regex::Error> {
    let build = |source: &str| {
        RegexBuilder::new(source)
            .size_limit(PATTERN_PROGRAM_BYTES_MAX)
            .build()
    };
    // Without this check, an unbalanced parenthesis could close the group that is added below.
    build(source)?;
    build(&format!("^(?:{source})$"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_values_are_normalised() {
        for (name, value, expected) in [
            (INTERVAL_MS, " +100", "100"),
            (METRICS, " b. , a., b.", "b.,a."),
            (METRICS, " ", ""),
            (MATCH, r"client_id = app-\d+ ", r"client_id = app-\d+"),
            (MATCH, r"client_id=\w+-\w+", r"client_id=\w+-\w+"),
        ] {
            assert_eq!(normalise(name, value).unwrap(), expected);
        }
    }

    #[test]
    fn invalid_values_get_the_error_codes_of_kafka() {
        use KafkaError::{InvalidConfig, InvalidRequest};
        for (name, value, code, cause) in [
            ("interval", "100", InvalidRequest, "unknown"),
            (INTERVAL_MS, "99", InvalidRequest, "100 to 3600000"),
            (INTERVAL_MS, "3600001", InvalidRequest, "100 to 3600000"),
            (INTERVAL_MS, "soon", InvalidConfig, "Not a number"),
            (METRICS, "a,,b", InvalidConfig, "empty element"),
            (MATCH, "client_id", InvalidConfig, "attribute=pattern"),
            (MATCH, "client_id=a=b", InvalidConfig, "attribute=pattern"),
            (MATCH, "user=a", InvalidConfig, "client_source_port"),
            (MATCH, "client_id=a)|(b", InvalidConfig, "unopened group"),
            (MATCH, "client_id=(a{999}){999}", InvalidConfig, "limit"),
        ] {
            let error = normalise(name, value).unwrap_err();
            assert_eq!(error.code, code, "{value}");
            assert!(error.message.contains(cause), "{error}");
        }
    }
}

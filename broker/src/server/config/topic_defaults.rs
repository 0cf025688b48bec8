//! Reads the topic defaults of a broker's configuration, such as `log.retention.hours`.

use std::collections::BTreeMap;

use trimaran_config::{ConfigError, Settings, without_unit};
use trimaran_metadata::settings::{AllowedValues, MAINTENANCE_SETTINGS, TOPIC_SETTINGS};

/// The name of the default retention time in the cluster metadata.
pub(in crate::server) const RETENTION_MS: &str = "log.retention.ms";
/// The value of an unlimited retention time.
const UNLIMITED_RETENTION: &str = "-1";

const RETENTION_BYTES: &str = "log.retention.bytes";
const LAG_MIN: &str = "log.cleaner.min.compaction.lag.ms";
const LAG_MAX: &str = "log.cleaner.max.compaction.lag.ms";

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const INT_MAX: i64 = i32::MAX as i64;

/// Settings in hours, each with its lower bound and the setting in milliseconds that takes precedence.
const IN_HOURS: [(&str, i64, &str); 2] = [
    ("log.roll.hours", 1, "log.roll.ms"),
    ("log.roll.jitter.hours", 0, "log.roll.jitter.ms"),
];

/// Returns the configured topic defaults, with the names and normalised values of the cluster
/// metadata. A value that only turns a feature off, such as `log.local.retention.ms=-2`, is left out.
/// Unlimited retention is kept, so that another broker's limit cannot take its place.
pub(super) fn read(settings: &Settings) -> Result<BTreeMap<String, String>, ConfigError> {
    let mut defaults = BTreeMap::new();
    for (key, low, name) in IN_HOURS {
        if let Some(hours) = settings.optional_bounded(key, low, INT_MAX)? {
            defaults.insert(name.to_owned(), (hours * HOUR_MS).to_string());
        }
    }
    for setting in TOPIC_SETTINGS {
        let value = match setting.cluster_name {
            Some(RETENTION_MS) => retention_ms(settings)?,
            Some(name) if name == RETENTION_BYTES || !settings.turns_off(name) => {
                value(settings, name, setting.values)?
            }
            _ => None,
        };
        defaults.extend(setting.cluster_name.map(str::to_owned).zip(value));
    }
    for (setting, _) in MAINTENANCE_SETTINGS {
        let value = value(settings, setting.name, setting.values)?;
        defaults.extend(value.map(|value| (setting.name.to_owned(), value)));
    }
    check_compaction_lags(&defaults)?;
    Ok(defaults)
}

fn value(
    settings: &Settings,
    key: &str,
    allowed: AllowedValues,
) -> Result<Option<String>, ConfigError> {
    let Some(text) = settings.optional::<String>(key)? else {
        return Ok(None);
    };
    let plain =
        without_unit(key, &text).map_err(|cause| ConfigError::invalid(key, &text, cause))?;
    match allowed.normalise(&plain) {
        Ok(value) => Ok(Some(value)),
        Err(error) => {
            let cause = format!("expected {}", error.expected);
            Err(ConfigError::invalid(key, &text, cause))
        }
    }
}

/// Reads the retention time. As in Kafka, the setting with the smallest unit takes precedence, and a
/// negative time is unlimited. So is the largest value of each setting.
fn retention_ms(settings: &Settings) -> Result<Option<String>, ConfigError> {
    let mut times = Vec::new();
    for (key, unit_ms, largest) in [
        (RETENTION_MS, 1, i64::MAX),
        ("log.retention.minutes", MINUTE_MS, INT_MAX),
        ("log.retention.hours", HOUR_MS, INT_MAX),
    ] {
        let time = settings.optional_bounded(key, -largest - 1, largest)?;
        times.extend(time.map(|time| (key, time, unit_ms, largest)));
    }
    let Some(&(key, time, unit_ms, largest)) = times.first() else {
        return Ok(None);
    };
    if time == 0 {
        let cause = "records would expire at once; set at least 1, or -1 to keep them for ever";
        return Err(ConfigError::invalid(key, "0", cause));
    }
    if time < 0 || time == largest {
        return Ok(Some(UNLIMITED_RETENTION.to_owned()));
    }
    Ok(Some((time * unit_ms).to_string()))
}

/// The controllers check the lags only against existing topics, so a new cluster would accept them.
fn check_compaction_lags(defaults: &BTreeMap<String, String>) -> Result<(), ConfigError> {
    let lag = |key: &str| defaults.get(key)?.parse::<i64>().ok();
    match (lag(LAG_MIN), lag(LAG_MAX)) {
        (Some(min), Some(max)) if min > max => {
            let cause = format!("must not exceed {LAG_MAX}, which is {max}");
            Err(ConfigError::invalid(LAG_MIN, &min.to_string(), cause))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the defaults in `file`, whose settings are separated by spaces, in the same form.
    fn defaults(file: &str) -> Result<String, ConfigError> {
        let settings = Settings::parse(&file.replace(' ', "\n"), &[])?;
        let defaults = read(&settings)?;
        settings.finish()?;
        let pairs = defaults.iter().map(|(key, value)| format!("{key}={value}"));
        Ok(pairs.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn smallest_unit_takes_precedence() {
        for (file, expected) in [
            ("log.retention.hours=2", "7200000"),
            ("log.retention.hours=2 log.retention.minutes=3", "180000"),
            ("log.retention.minutes=3 log.retention.ms=5", "5"),
            ("log.retention.hours=-1 log.retention.ms=5", "5"),
            ("log.retention.hours=0 log.retention.ms=5", "5"),
            ("log.retention.hours=168 log.retention.ms=-1", "-1"),
            ("log.retention.hours=-2", "-1"),
            ("log.retention.minutes=2147483647", "-1"),
            ("log.retention.ms=2147483647", "2147483647"),
            ("log.retention.ms=1d", "86400000"),
        ] {
            let expected = format!("log.retention.ms={expected}");
            assert_eq!(defaults(file), Ok(expected), "{file}");
        }
        assert_eq!(
            defaults("log.roll.hours=1 log.roll.ms=9 log.roll.jitter.hours=2").unwrap(),
            "log.roll.jitter.ms=7200000 log.roll.ms=9"
        );
    }

    #[test]
    fn values_are_normalised_as_in_the_metadata() {
        for (file, expected) in [
            ("log.segment.bytes=1MiB", "log.segment.bytes=1048576"),
            ("log.preallocate=FALSE", "log.preallocate=false"),
            ("log.cleanup.policy=", "log.cleanup.policy="),
            (
                "log.cleaner.min.cleanable.ratio=1",
                "log.cleaner.min.cleanable.ratio=1.0",
            ),
            (
                "log.flush.interval.messages=9223372036854775807",
                "log.flush.interval.messages=9223372036854775807",
            ),
        ] {
            assert_eq!(defaults(file).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn values_that_turn_a_feature_off_are_left_out_except_retention() {
        let file = "log.retention.bytes=-1 log.flush.interval.ms=9223372036854775807 \
                    log.local.retention.ms=-2";
        assert_eq!(defaults(file).as_deref(), Ok("log.retention.bytes=-1"));
    }

    #[test]
    fn invalid_value_is_rejected_with_its_key() {
        for (file, cause) in [
            ("min.insync.replicas=0", "expected 1 to 2147483647"),
            ("log.cleanup.policy=shred", "'delete' or 'compact'"),
            ("log.segment.bytes=big", "such as 1MiB"),
            ("log.retention.hours=0", "-1 to keep them"),
            ("log.retention.hours=1.5", "whole number"),
            ("log.retention.hours=x log.retention.ms=5", "whole number"),
            ("log.retention.hours=2147483648", "must lie between"),
            ("log.roll.hours=0", "between 1 and"),
            ("log.retention.huors=1", "mean 'log.retention.hours'"),
            (
                "log.cleaner.min.compaction.lag.ms=9 log.cleaner.max.compaction.lag.ms=8",
                "must not exceed",
            ),
        ] {
            let error = defaults(file).unwrap_err().to_string();
            let (key, _) = file.split_once('=').unwrap();
            assert!(error.contains(key) && error.contains(cause), "{error}");
        }
    }
}

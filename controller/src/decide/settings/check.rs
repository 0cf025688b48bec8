//! Validates the name, scope and value of settings, and suggests a name for an unknown setting.

use trimaran_api::controller::ConfigEntry;
use trimaran_api::limits::Limit;
use trimaran_metadata::settings;
use trimaran_metadata::settings::{
    BrokerSetting, DELETION_PROTECTION, GROUP_SETTINGS, InvalidValue, ORIGIN_TOPICS,
    STATIC_BROKER_SETTINGS, SchemaValidation, SettingScope, TOPIC_SETTINGS, TopicSetting,
    broker_setting, broker_settings, group_setting, removed_setting, topic_setting,
    topic_setting_by_cluster_name,
};
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_types::{BrokerId, KafkaError};

use crate::decide::DecisionError;
use crate::decide::features::require_level;

/// The maximum length of a setting's value, which is the maximum string length in Kafka's protocol.
const VALUE_BYTES_MAX: usize = 32_767;

/// A validated setting change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::decide) struct Change {
    /// The setting.
    pub(in crate::decide) name: String,
    /// The normalised value; `None` resets the setting to its default.
    pub(in crate::decide) value: Option<String>,
}

/// Validates changes to a topic's settings, in order.
pub(in crate::decide) fn validate_topic_configs(
    entries: &[ConfigEntry],
) -> Result<Vec<Change>, DecisionError> {
    validate_entries(entries, |name, value| {
        if let Some(setting) = topic_setting(name) {
            let normalized = value.map(|value| setting.values.normalise(value));
            return normalized
                .transpose()
                .map_err(|error| invalid_value_error(name, &error));
        }
        let Some(setting) = removed_setting(name) else {
            return Err(unknown_topic_setting(name));
        };
        let Some(value) = value else { return Ok(None) };
        let normalized = setting.normalise(value).ok_or_else(|| {
            let (truncated_value, reason) = (shorten(value), setting.reason);
            invalid(format!(
                "{name} cannot be '{truncated_value}': {reason}; remove the setting"
            ))
        })?;
        Ok(Some(normalized))
    })
}

/// Rejects topic settings that brokers of an earlier release would silently ignore.
pub(in crate::decide) fn check_metadata_version(
    view: &MetadataImage,
    changes: &[Change],
) -> Result<(), DecisionError> {
    for (name, level, items) in [
        (DELETION_PROTECTION, MetadataVersion::V8, "protected topics"),
        (ORIGIN_TOPICS, MetadataVersion::V12, "the origins of topics"),
    ] {
        if changes
            .iter()
            .any(|it| it.value.is_some() && it.name == name)
        {
            require_level(view, level, items).map_err(|error| invalid(error.message))?;
        }
    }
    let is_new = |it: &Change| it.value.is_some() && SchemaValidation::is_setting(&it.name);
    if !changes.iter().any(is_new) {
        return Ok(());
    }
    require_level(view, MetadataVersion::V5, "settings for schema validation")
        .map_err(|error| invalid(error.message))
}

/// Validates changes to the settings of one broker or of all brokers.
pub(super) fn validate_broker_configs(
    entries: &[ConfigEntry],
    broker: Option<BrokerId>,
) -> Result<Vec<Change>, DecisionError> {
    validate_entries(entries, |name, value| {
        let setting = broker_setting(name).ok_or_else(|| {
            if settings::is_static_broker_setting(name) {
                let name = shorten(name);
                return invalid(format!(
                    "Cannot update these configs dynamically: [{name}]; set it in the broker's \
                     variables or configuration file and restart the broker"
                ));
            }
            if settings::CONTROLLER_SETTINGS.contains(&name) {
                return invalid(format!(
                    "{name} is a controller setting and cannot be changed at runtime: set it in \
                     the controllers' variables or configuration files and restart them one at a time"
                ));
            }
            unknown_broker_setting(name)
        })?;
        check_scope(&setting, broker)?;
        let normalized = value.map(|value| setting.values.normalise(value));
        normalized
            .transpose()
            .map_err(|error| invalid_value_error(name, &error))
    })
}

/// Validates changes to a group's settings, in order.
pub(super) fn validate_group_configs(
    entries: &[ConfigEntry],
) -> Result<Vec<Change>, DecisionError> {
    validate_entries(entries, |name, value| {
        let setting = group_setting(name).ok_or_else(|| unknown_group_setting(name))?;
        let normalized = value.map(|value| setting.normalise(value));
        normalized
            .transpose()
            .map_err(|error| invalid_value_error(name, &error))
    })
}

fn check_scope(setting: &BrokerSetting, broker: Option<BrokerId>) -> Result<(), DecisionError> {
    match (setting.reach, broker) {
        (SettingScope::WholeCluster, Some(broker)) => Err(invalid(format!(
            "{} has to be the same on every broker: set it for the whole cluster, not for broker \
             {broker}",
            setting.name
        ))),
        _ => Ok(()),
    }
}

/// Validates each entry with `validate`, which returns the normalised value.
pub(super) fn validate_entries(
    entries: &[ConfigEntry],
    validate: impl Fn(&str, Option<&str>) -> Result<Option<String>, DecisionError>,
) -> Result<Vec<Change>, DecisionError> {
    let mut changes: Vec<Change> = Vec::with_capacity(entries.len());
    for entry in entries {
        let name = entry.name.as_str();
        let value = validate(name, entry.value.as_deref())?;
        let bytes = entry.value.as_ref().map_or(0, String::len);
        if bytes > VALUE_BYTES_MAX {
            return Err(invalid(format!(
                "the value of {name} has {bytes} bytes; the limit is {VALUE_BYTES_MAX}"
            ))
            .with_limit(Limit::ValueSize));
        }
        if changes.iter().any(|earlier| earlier.name == name) {
            return Err(invalid(format!("setting '{name}' is given twice")));
        }
        changes.push(Change {
            name: name.to_owned(),
            value,
        });
    }
    Ok(changes)
}

/// Builds the error for an invalid value, naming the unit because it is easily mistaken.
fn invalid_value_error(name: &str, error: &InvalidValue) -> DecisionError {
    let unit = match name.rsplit('.').next() {
        _ if !error.expected.ends_with("whole number") => "",
        Some("ms") => " of milliseconds",
        Some("bytes") => " of bytes",
        _ => "",
    };
    invalid(format!("{name} is {error}{unit}"))
}

pub(super) fn invalid(message: String) -> DecisionError {
    DecisionError::new(KafkaError::InvalidConfig, message)
}

/// The maximum number of characters of an invalid name or value that an error quotes.
const SHOWN_CHARACTERS_MAX: usize = 64;

/// Suffixes of time units other than milliseconds. Kafka has broker settings in such units, so
/// users also try them on topics.
const TIME_UNIT_SUFFIXES: &[&str] = &[".days", ".hours", ".minutes", ".seconds"];

/// Returns the error for an unknown topic setting.
fn unknown_topic_setting(name: &str) -> DecisionError {
    let matching_setting =
        topic_setting_by_cluster_name(name).or_else(|| millisecond_equivalent(name));
    let suggestion = match matching_setting {
        Some(setting) => Some(setting.name),
        None => nearest(name, TOPIC_SETTINGS.iter().map(|setting| setting.name)),
    };
    unknown_setting_error("topic setting", name, suggestion)
}

/// Returns the error for an unknown broker setting.
fn unknown_broker_setting(name: &str) -> DecisionError {
    let matching_setting = topic_setting(name).or_else(|| millisecond_equivalent(name));
    let suggestion = match matching_setting {
        Some(setting) => setting.cluster_name,
        None => {
            let dynamic_names = broker_settings().map(|setting| setting.name);
            nearest(
                name,
                dynamic_names.chain(STATIC_BROKER_SETTINGS.iter().copied()),
            )
        }
    };
    unknown_setting_error("broker setting", name, suggestion)
}

/// Returns the error for a group setting that is unknown, or that only Kafka implements.
fn unknown_group_setting(name: &str) -> DecisionError {
    let reason = if name.starts_with("consumer.assign") {
        "the assignment of consumer groups cannot be configured"
    } else if name.starts_with("share.assign") {
        "the assignment of share groups cannot be configured"
    } else {
        let suggestion = nearest(name, GROUP_SETTINGS.iter().map(|setting| setting.name));
        return unknown_setting_error("group setting", name, suggestion);
    };
    let name = shorten(name);
    invalid(format!("group setting '{name}' is not supported: {reason}"))
}

/// Returns the millisecond setting that corresponds to a name in another time unit. For example,
/// `log.retention.hours` and `retention.hours` both map to `retention.ms`.
fn millisecond_equivalent(name: &str) -> Option<&'static TopicSetting> {
    let stem = TIME_UNIT_SUFFIXES
        .iter()
        .find_map(|unit| name.strip_suffix(unit))?;
    let in_ms = format!("{stem}.ms");
    topic_setting(&in_ms).or_else(|| topic_setting_by_cluster_name(&in_ms))
}

/// Returns the closest name, but only if it is similar enough: a wrong hint is worse than none.
fn nearest(name: &str, candidate: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    let name: String = shorten(name).to_lowercase().replace(['_', '-'], ".");
    let distances =
        candidate.map(|candidate| (strsim::damerau_levenshtein(candidate, &name), candidate));
    let (distance, closest) = distances.min()?;
    (distance * 3 <= closest.len()).then_some(closest)
}

fn unknown_setting_error(kind: &str, name: &str, suggestion: Option<&str>) -> DecisionError {
    let is_in_other_unit = millisecond_equivalent(name).is_some();
    let name = shorten(name);
    invalid(match suggestion {
        // Name the unit, because reusing the same number would delete records too early.
        Some(suggestion) if is_in_other_unit => {
            format!("unknown {kind} '{name}'; use '{suggestion}', in milliseconds")
        }
        Some(suggestion) => format!("unknown {kind} '{name}'; did you mean '{suggestion}'?"),
        None => format!("unknown {kind} '{name}'"),
    })
}

fn shorten(text: &str) -> String {
    text.chars().take(SHOWN_CHARACTERS_MAX).collect()
}

#[cfg(test)]
mod check_test;

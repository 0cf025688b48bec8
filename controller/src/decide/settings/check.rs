//! Whether a setting exists, for whom, and whether it may have the value that is asked for.

use trimaran_api::controller::ConfigEntry;
use trimaran_metadata::settings::{
    self, BrokerSetting, InvalidValue, Reach, broker_setting, foreign_setting, topic_setting,
};
use trimaran_types::{BrokerId, KafkaError};

use super::hint;
use crate::decide::Refusal;

/// The longest string of Kafka's protocol, and therefore the longest value.
const VALUE_BYTES_MAX: usize = 32_767;

/// A change that may be made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::decide) struct Change {
    /// The setting.
    pub(in crate::decide) name: String,
    /// Its value in the form that is kept; `None` takes it back to its default.
    pub(in crate::decide) value: Option<String>,
}

/// Judges changes of a topic's settings, in order.
pub(in crate::decide) fn check_of_topic(entries: &[ConfigEntry]) -> Result<Vec<Change>, Refusal> {
    check(entries, |name, value| {
        if let Some(setting) = topic_setting(name) {
            let kept = value.map(|value| setting.values.kept_form(value));
            return kept.transpose().map_err(|error| wrong(name, &error));
        }
        let Some(setting) = foreign_setting(name) else {
            return Err(hint::unknown_of_topic(name));
        };
        let Some(value) = value else { return Ok(None) };
        let kept = setting.kept_form(value).ok_or_else(|| {
            let (shown, reason) = (hint::shorten(value), setting.reason);
            invalid(format!(
                "{name} cannot be '{shown}': {reason}; leave it out"
            ))
        })?;
        Ok(Some(kept))
    })
}

/// Judges changes of what is set for all brokers, or for one.
pub(super) fn check_of_brokers(
    entries: &[ConfigEntry],
    broker: Option<BrokerId>,
) -> Result<Vec<Change>, Refusal> {
    check(entries, |name, value| {
        let setting = broker_setting(name).ok_or_else(|| {
            if settings::AT_START.contains(&name) {
                return invalid(format!(
                    "{name} cannot change while a broker runs: set it in the broker's \
                     configuration file and restart the broker"
                ));
            }
            if settings::OF_CONTROLLERS.contains(&name) {
                return invalid(format!(
                    "{name} is a setting of controllers, which cannot change while they run: set it in \
                     their configuration files and restart them, one at a time"
                ));
            }
            hint::unknown_of_brokers(name)
        })?;
        check_reach(&setting, broker)?;
        let kept = value.map(|value| setting.values.kept_form(value));
        kept.transpose().map_err(|error| wrong(name, &error))
    })
}

fn check_reach(setting: &BrokerSetting, broker: Option<BrokerId>) -> Result<(), Refusal> {
    match (setting.reach, broker) {
        (Reach::WholeCluster, Some(broker)) => Err(invalid(format!(
            "{} has to be the same on every broker: set it for the whole cluster, not for broker \
             {broker}",
            setting.name
        ))),
        _ => Ok(()),
    }
}

/// Judges each entry by `judge`, which gives the value to keep.
fn check(
    entries: &[ConfigEntry],
    judge: impl Fn(&str, Option<&str>) -> Result<Option<String>, Refusal>,
) -> Result<Vec<Change>, Refusal> {
    let mut changes: Vec<Change> = Vec::with_capacity(entries.len());
    for entry in entries {
        let name = entry.name.as_str();
        let value = judge(name, entry.value.as_deref())?;
        let bytes = entry.value.as_ref().map_or(0, String::len);
        if bytes > VALUE_BYTES_MAX {
            return Err(invalid(format!(
                "the value of {name} has {bytes} bytes; the limit is {VALUE_BYTES_MAX}"
            )));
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

/// What a number counts is in the name of its setting, and easily taken for something else.
fn wrong(name: &str, error: &InvalidValue) -> Refusal {
    let unit = match name.rsplit('.').next() {
        _ if !error.expected.ends_with("whole number") => "",
        Some("ms") => " of milliseconds",
        Some("bytes") => " of bytes",
        _ => "",
    };
    invalid(format!("{name} is {error}{unit}"))
}

pub(super) fn invalid(message: String) -> Refusal {
    Refusal::new(KafkaError::InvalidConfig, message)
}

#[cfg(test)]
mod check_test;

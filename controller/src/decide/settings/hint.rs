//! Builds errors for unknown settings, with a suggestion where possible.

use trimaran_metadata::settings::{
    STATIC_BROKER_SETTINGS, TOPIC_SETTINGS, TopicSetting, broker_settings, topic_setting,
    topic_setting_by_cluster_name,
};

use super::check::invalid;
use crate::decide::DecisionError;

/// The maximum number of characters of an invalid name or value that an error quotes.
const SHOWN_CHARACTERS_MAX: usize = 64;

/// Suffixes of time units other than milliseconds. Kafka has broker settings in such units, so
/// users also try them on topics.
const TIME_UNIT_SUFFIXES: &[&str] = &[".days", ".hours", ".minutes", ".seconds"];

/// Returns the error for an unknown topic setting.
pub(super) fn unknown_topic_setting(name: &str) -> DecisionError {
    let matching_setting =
        topic_setting_by_cluster_name(name).or_else(|| millisecond_equivalent(name));
    let suggestion = match matching_setting {
        Some(setting) => Some(setting.name),
        None => nearest(name, TOPIC_SETTINGS.iter().map(|setting| setting.name)),
    };
    unknown_setting_error("topic setting", name, suggestion)
}

/// Returns the error for an unknown broker setting.
pub(super) fn unknown_broker_setting(name: &str) -> DecisionError {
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

pub(super) fn shorten(text: &str) -> String {
    text.chars().take(SHOWN_CHARACTERS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_only_close_matches() {
        for (name, suggestion) in [
            ("retention.msec", Some("retention.ms")),
            ("retention_ms", Some("retention.ms")),
            ("RETENTION.MS", Some("retention.ms")),
            ("cleanup.polcy", Some("cleanup.policy")),
            ("log.retention.ms", Some("retention.ms")),
            ("message.max.bytes", Some("max.message.bytes")),
            ("x.ms", None),
            ("no.such.setting", None),
        ] {
            let expected = suggestion.map_or(String::new(), |name_hint| {
                format!("; did you mean '{name_hint}'?")
            });
            let message = unknown_topic_setting(name).message;
            assert_eq!(message, format!("unknown topic setting '{name}'{expected}"));
        }
        for (name, suggestion) in [
            ("retention.ms", "log.retention.ms"),
            ("max.message.bytes", "message.max.bytes"),
            ("num.partition", "num.partitions"),
            ("log.dir", "log.dirs"),
        ] {
            let message = unknown_broker_setting(name).message;
            assert!(
                message.ends_with(&format!("did you mean '{suggestion}'?")),
                "{message}"
            );
        }
        for (name, suggestion) in [
            ("log.retention.hours", "log.retention.ms"),
            ("log.roll.hours", "log.roll.ms"),
        ] {
            let message = unknown_broker_setting(name).message;
            let expected = format!("use '{suggestion}', in milliseconds");
            assert!(message.ends_with(&expected), "{message}");
        }
        let message = unknown_topic_setting("log.retention.hours").message;
        assert!(
            message.ends_with("'retention.ms', in milliseconds"),
            "{message}"
        );
    }
}

//! Builds errors for unknown settings, with a suggestion where possible.

use trimaran_metadata::settings::{
    STATIC_BROKER_SETTINGS, TOPIC_SETTINGS, TopicSetting, broker_settings, topic_setting,
    topic_setting_by_cluster_name,
};

use super::check::invalid;
use crate::decide::DecisionError;

/// How much of a wrong name or value an error repeats, in characters.
const SHOWN_CHARACTERS_MAX: usize = 64;

/// Kafka has these in other units for brokers, and people expect them on topics.
const UNITS: &[&str] = &[".days", ".hours", ".minutes", ".seconds"];

/// Returns the error for an unknown topic setting.
pub(super) fn unknown_topic_setting(name: &str) -> DecisionError {
    let of_cluster = topic_setting_by_cluster_name(name).or_else(|| in_other_unit(name));
    let suggestion = match of_cluster {
        Some(setting) => Some(setting.name),
        None => nearest(name, TOPIC_SETTINGS.iter().map(|setting| setting.name)),
    };
    unknown("topic setting", name, suggestion)
}

/// Returns the error for an unknown broker setting.
pub(super) fn unknown_broker_setting(name: &str) -> DecisionError {
    let of_topic = topic_setting(name).or_else(|| in_other_unit(name));
    let suggestion = match of_topic {
        Some(setting) => setting.cluster_name,
        None => {
            let running = broker_settings().map(|setting| setting.name);
            nearest(name, running.chain(STATIC_BROKER_SETTINGS.iter().copied()))
        }
    };
    unknown("setting of brokers", name, suggestion)
}

/// `log.retention.hours` and `retention.hours` are both `retention.ms`.
fn in_other_unit(name: &str) -> Option<&'static TopicSetting> {
    let stem = UNITS.iter().find_map(|unit| name.strip_suffix(unit))?;
    let in_ms = format!("{stem}.ms");
    topic_setting(&in_ms).or_else(|| topic_setting_by_cluster_name(&in_ms))
}

/// Returns the closest name, but only if it is similar enough: a wrong hint is worse than none.
fn nearest(name: &str, known: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    let name: String = shorten(name).to_lowercase().replace(['_', '-'], ".");
    let distances = known.map(|known| (strsim::damerau_levenshtein(known, &name), known));
    let (distance, known) = distances.min()?;
    (distance * 3 <= known.len()).then_some(known)
}

fn unknown(what: &str, name: &str, suggestion: Option<&str>) -> DecisionError {
    let is_in_other_unit = in_other_unit(name).is_some();
    let name = shorten(name);
    invalid(match suggestion {
        // Name the unit, because reusing the same number would delete records too early.
        Some(suggestion) if is_in_other_unit => {
            format!("unknown {what} '{name}'; here it is '{suggestion}', in milliseconds")
        }
        Some(suggestion) => format!("unknown {what} '{name}'; did you mean '{suggestion}'?"),
        None => format!("unknown {what} '{name}'"),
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
            let expected = suggestion.map_or(String::new(), |it| format!("; did you mean '{it}'?"));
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
            let expected = format!("here it is '{suggestion}', in milliseconds");
            assert!(message.ends_with(&expected), "{message}");
        }
        let message = unknown_topic_setting("log.retention.hours").message;
        assert!(
            message.ends_with("'retention.ms', in milliseconds"),
            "{message}"
        );
    }
}

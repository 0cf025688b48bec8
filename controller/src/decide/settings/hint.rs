//! What is said of a setting that does not exist: the one that was meant, where that can be told.

use trimaran_metadata::settings::{
    AT_START, TOPIC_SETTINGS, TopicSetting, broker_settings, topic_setting,
    topic_setting_of_cluster,
};

use super::check::invalid;
use crate::decide::Refusal;

/// How much of a wrong name or value an error repeats, in characters.
const SHOWN_CHARACTERS_MAX: usize = 64;

/// Kafka has these in other units for brokers, and people expect them on topics.
const UNITS: &[&str] = &[".days", ".hours", ".minutes", ".seconds"];

/// A topic has no such setting.
pub(super) fn unknown_of_topic(name: &str) -> Refusal {
    let of_cluster = topic_setting_of_cluster(name).or_else(|| in_other_unit(name));
    let meant = match of_cluster {
        Some(setting) => Some(setting.name),
        None => nearest(name, TOPIC_SETTINGS.iter().map(|setting| setting.name)),
    };
    unknown("topic setting", name, meant)
}

/// Brokers have no such setting.
pub(super) fn unknown_of_brokers(name: &str) -> Refusal {
    let of_topic = topic_setting(name).or_else(|| in_other_unit(name));
    let meant = match of_topic {
        Some(setting) => setting.cluster_name,
        None => {
            let running = broker_settings().map(|setting| setting.name);
            nearest(name, running.chain(AT_START.iter().copied()))
        }
    };
    unknown("setting of brokers", name, meant)
}

/// `log.retention.hours` and `retention.hours` are both `retention.ms`.
fn in_other_unit(name: &str) -> Option<&'static TopicSetting> {
    let stem = UNITS.iter().find_map(|unit| name.strip_suffix(unit))?;
    let in_ms = format!("{stem}.ms");
    topic_setting(&in_ms).or_else(|| topic_setting_of_cluster(&in_ms))
}

/// The name that differs least, where most of it is the same: a wrong hint is worse than none.
fn nearest(name: &str, known: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    let name: String = shorten(name).to_lowercase().replace(['_', '-'], ".");
    let distances = known.map(|known| (strsim::damerau_levenshtein(known, &name), known));
    let (distance, known) = distances.min()?;
    (distance * 3 <= known.len()).then_some(known)
}

fn unknown(what: &str, name: &str, meant: Option<&str>) -> Refusal {
    let is_in_other_unit = in_other_unit(name).is_some();
    let name = shorten(name);
    invalid(match meant {
        // The same number would be another time, and records would be deleted by it.
        Some(meant) if is_in_other_unit => {
            format!("unknown {what} '{name}'; here it is '{meant}', in milliseconds")
        }
        Some(meant) => format!("unknown {what} '{name}'; did you mean '{meant}'?"),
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
    fn a_hint_names_what_was_meant_or_nothing() {
        for (name, meant) in [
            ("retention.msec", Some("retention.ms")),
            ("retention_ms", Some("retention.ms")),
            ("RETENTION.MS", Some("retention.ms")),
            ("cleanup.polcy", Some("cleanup.policy")),
            ("log.retention.ms", Some("retention.ms")),
            ("message.max.bytes", Some("max.message.bytes")),
            ("x.ms", None),
            ("no.such.setting", None),
        ] {
            let expected = meant.map_or(String::new(), |it| format!("; did you mean '{it}'?"));
            let message = unknown_of_topic(name).message;
            assert_eq!(message, format!("unknown topic setting '{name}'{expected}"));
        }
        for (name, meant) in [
            ("retention.ms", "log.retention.ms"),
            ("max.message.bytes", "message.max.bytes"),
            ("num.partition", "num.partitions"),
            ("log.dir", "log.dirs"),
        ] {
            let message = unknown_of_brokers(name).message;
            assert!(
                message.ends_with(&format!("did you mean '{meant}'?")),
                "{message}"
            );
        }
        for (name, meant) in [
            ("log.retention.hours", "log.retention.ms"),
            ("log.roll.hours", "log.roll.ms"),
        ] {
            let message = unknown_of_brokers(name).message;
            let expected = format!("here it is '{meant}', in milliseconds");
            assert!(message.ends_with(&expected), "{message}");
        }
        let message = unknown_of_topic("log.retention.hours").message;
        assert!(
            message.ends_with("'retention.ms', in milliseconds"),
            "{message}"
        );
    }
}

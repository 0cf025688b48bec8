//! [`RemovedSetting`]: topic settings that Kafka 4 removed.
//!
//! Topics that are copied from Kafka 3 may still carry them. The values that describe this cluster's
//! behaviour are accepted, and all others are rejected.

/// A topic setting of Kafka 3 that has no effect here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemovedSetting {
    /// The setting's name in Kafka.
    pub name: &'static str,
    /// The accepted values.
    pub accepted: &'static [&'static str],
    /// Why other values are rejected, and what to use instead.
    pub reason: &'static str,
}

const REMOVED_SETTINGS: &[RemovedSetting] = &[
    RemovedSetting {
        name: "message.downconversion.enable",
        accepted: &["true", "false"],
        reason: "Trimaran has only one record format",
    },
    RemovedSetting {
        name: "message.timestamp.difference.max.ms",
        accepted: &["9223372036854775807"],
        reason: "use message.timestamp.before.max.ms and message.timestamp.after.max.ms instead",
    },
];

/// Returns the removed setting called `name`, if there is one.
pub fn removed_setting(name: &str) -> Option<&'static RemovedSetting> {
    REMOVED_SETTINGS.iter().find(|setting| setting.name == name)
}

impl RemovedSetting {
    /// Returns the normalised value, or `None` if the value is not accepted.
    pub fn normalise(&self, text: &str) -> Option<String> {
        let mut accepted = self.accepted.iter();
        let value = accepted.find(|value| value.eq_ignore_ascii_case(text.trim()))?;
        Some((*value).to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::topic_setting;

    #[test]
    fn removed_settings_accept_only_their_listed_values() {
        for setting in REMOVED_SETTINGS {
            assert_eq!(topic_setting(setting.name), None, "{}", setting.name);
            let value = setting.accepted[0];
            let unnormalised = format!(" {} ", value.to_uppercase());
            assert_eq!(setting.normalise(&unnormalised).as_deref(), Some(value));
            assert_eq!(setting.normalise("1000"), None);
        }
    }
}

//! Keys with a listener's prefix, and advice for those that a node does not support.

use crate::LISTENER_PREFIX;

/// The SASL mechanisms as Kafka writes them after a listener's prefix.
const MECHANISM_PREFIXES: &[&str] = &[
    "gssapi.",
    "oauthbearer.",
    "plain.",
    "scram-sha-256.",
    "scram-sha-512.",
];

/// Returns advice for the unknown `key` if it names a listener's SASL mechanism.
pub(crate) fn mechanism_advice(key: &str) -> Option<String> {
    without_mechanism(without_listener(key)?)?;
    let advice =
        "a setting applies to all mechanisms of a listener; remove the mechanism from the key";
    Some(advice.to_owned())
}

/// Returns advice for an unknown security setting that resembles no supported key.
pub(crate) fn general_advice(key: &str) -> Option<String> {
    let is_security_setting = ["sasl.", "security.", "ssl."]
        .iter()
        .any(|prefix| key.starts_with(prefix));
    if without_listener(key).is_some() {
        Some(
            "this node has no listener of this name, or the setting cannot be set for one listener"
                .to_owned(),
        )
    } else {
        is_security_setting.then(|| "this node does not support this setting; remove it".to_owned())
    }
}

/// Returns `key` without its prefix `listener.name.<name>.` and a SASL mechanism after that prefix.
pub fn general_setting(key: &str) -> &str {
    match without_listener(key) {
        Some(setting) => without_mechanism(setting).unwrap_or(setting),
        None => key,
    }
}

fn without_mechanism(key: &str) -> Option<&str> {
    let mut prefixes = MECHANISM_PREFIXES.iter();
    prefixes.find_map(|prefix| key.strip_prefix(prefix))
}

/// Returns what follows `listener.name.<name>.` in `key`.
fn without_listener(key: &str) -> Option<&str> {
    let (_, setting) = key.strip_prefix(LISTENER_PREFIX)?.split_once('.')?;
    Some(setting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_security_settings_get_advice() {
        let advice = mechanism_advice("listener.name.a.oauthbearer.connections.max.reauth.ms");
        assert!(advice.unwrap().contains("remove the mechanism"));
        // The caller suggests the correct spelling for this key.
        assert_eq!(
            mechanism_advice("listener.name.a.ssl.keystore.locaton"),
            None
        );
        assert!(general_advice("ssl.provider").is_some());
        assert_eq!(general_advice("log.dirz"), None);
    }
}

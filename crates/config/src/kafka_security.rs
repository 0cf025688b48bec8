//! Advice for the security settings that a node does not support.

use crate::LISTENER_PREFIX;

const BROKER_ONLY: &str = "this setting belongs in the broker configuration";
const BUILT_IN_MECHANISMS: &str = "Java classes cannot be loaded; PLAIN, SCRAM, OAUTHBEARER and \
     GSSAPI are built in, and sasl.enabled.mechanisms selects them";
const NODE_CERTIFICATES: &str = "nodes authenticate each other with certificates instead of SASL; \
     'trimaran certs create-node' creates one for ssl.keystore.location";
const CLIENT_SETTING: &str = "this setting belongs in a client's configuration";

/// Advice by setting name. A name ending in a dot is a prefix. The first match wins.
const ADVICE: &[(&str, &str)] = &[
    ("allow.everyone.if.no.acl.found", BROKER_ONLY),
    (
        "authentication.method",
        "http.authentication selects how HTTP clients log in",
    ),
    ("authorizer.mode", BROKER_ONLY),
    ("connections.max.reauth.ms", BROKER_ONLY),
    (
        "delegation.token.master.key",
        "Kafka has renamed this setting to delegation.token.secret.key",
    ),
    ("delegation.token.secret.key", BROKER_ONLY),
    ("listener.security.protocol.map", BROKER_ONLY),
    (
        "principal.builder.class",
        "Java classes cannot be loaded; ssl.principal.mapping.rules and \
         sasl.oauthbearer.sub.claim.name determine a client's principal",
    ),
    ("sasl.client.callback.handler.class", BUILT_IN_MECHANISMS),
    ("sasl.enabled.mechanisms", BROKER_ONLY),
    ("sasl.jaas.config", BROKER_ONLY),
    (
        "sasl.kerberos.",
        "Kerberos needs only sasl.kerberos.keytab, sasl.kerberos.principal and optionally \
         sasl.kerberos.principal.to.local.rules, in the broker configuration",
    ),
    ("sasl.login.", BUILT_IN_MECHANISMS),
    ("sasl.mechanism", CLIENT_SETTING),
    ("sasl.mechanism.", NODE_CERTIFICATES),
    ("sasl.oauthbearer.token.endpoint.url", CLIENT_SETTING),
    ("sasl.server.callback.handler.class", BUILT_IN_MECHANISMS),
    ("security.inter.broker.protocol", BROKER_ONLY),
    (
        "security.protocol",
        "a listener's name in 'listeners', or listener.security.protocol.map, selects its protocol",
    ),
    (
        "ssl.client.authentication",
        "ssl.client.auth selects whether clients need a certificate",
    ),
    (
        "ssl.endpoint.identification.algorithm",
        "nodes always verify the node name in each other's certificates, instead of a host name",
    ),
    (
        "ssl.keystore.reload",
        "changed certificate files are always reloaded",
    ),
    (
        "ssl.protocol",
        "ssl.enabled.protocols selects the TLS versions",
    ),
];

/// The SASL mechanisms as Kafka writes them after a listener's prefix.
const MECHANISM_PREFIXES: &[&str] = &[
    "gssapi.",
    "oauthbearer.",
    "plain.",
    "scram-sha-256.",
    "scram-sha-512.",
];

/// Returns advice for the unknown `key` if it is a specific security setting.
pub fn advice(key: &str) -> Option<String> {
    let general_key = without_listener(key).unwrap_or(key);
    let of_mechanism = without_mechanism(general_key);
    let setting = of_mechanism.unwrap_or(general_key);
    let matches_key =
        |name: &str| setting == name || (name.ends_with('.') && setting.starts_with(name));
    let advice = ADVICE.iter().find(|(name, _)| matches_key(name));
    match advice.map(|(_, advice)| *advice) {
        None | Some(BROKER_ONLY) if of_mechanism.is_some() => Some(
            "a setting applies to all mechanisms of a listener; remove the mechanism from the key"
                .to_owned(),
        ),
        Some(BROKER_ONLY) if general_key != key => None,
        advice => advice.map(|advice| format!("{advice}; remove this key")),
    }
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
    fn unsupported_security_settings_get_advice_with_any_prefix() {
        for (key, expected) in [
            ("sasl.jaas.config", BROKER_ONLY),
            ("sasl.kerberos.service.name", "Kerberos"),
            ("sasl.mechanism.inter.broker.protocol", "certificates"),
            ("listener.name.a.sasl.kerberos.service.name", "Kerberos"),
            (
                "listener.name.a.oauthbearer.connections.max.reauth.ms",
                "remove the mechanism",
            ),
        ] {
            let advice = advice(key).unwrap();
            assert!(advice.contains(expected), "{key}: {advice}");
        }
        // The caller suggests the correct spelling for this key.
        assert_eq!(advice("ssl.keystore.locaton"), None);
        assert!(general_advice("ssl.provider").is_some());
        assert_eq!(general_advice("log.dirz"), None);
    }
}

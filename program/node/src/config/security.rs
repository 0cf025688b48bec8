//! Reconciles the security settings of a Kafka configuration with Trimaran's stricter rules.

use trimaran_broker::server::config::{
    BrokerConfig, KerberosSettings, ListenerAddresses, ListenersConfig,
};
use trimaran_config::{Address, listener_prefix};

use super::listeners::Listeners;
use super::values::{Values, elements};

const AUTHORIZER_KEYS: [&str; 2] = ["authorizer.class.name", "authorizer.mode"];
const KEYSTORE_KEYS: [&str; 2] = ["ssl.keystore.location", "ssl.keystore.key"];
const KERBEROS_KEYS: [&str; 3] = [
    "sasl.kerberos.keytab",
    "sasl.kerberos.principal",
    "sasl.kerberos.principal.to.local.rules",
];

/// Returns whether any listener has a keystore.
pub(super) fn has_keystore(values: &Values) -> bool {
    let mut keys = values.iter().map(|(key, _)| key);
    keys.any(|key| values.has(key) && KEYSTORE_KEYS.iter().any(|it| key.ends_with(it)))
}

/// Removes the security settings that have no effect, in Kafka too, on a node that secures nothing.
/// Returns a note for each.
pub(super) fn skip_unused(values: &mut Values, listeners: &Listeners) -> Vec<String> {
    let has_own_keys = values.has("listeners.kafka") || values.has("listeners.client");
    let authenticates_http = values
        .iter()
        .any(|(key, _)| key.ends_with("http.authentication"));
    if !has_own_keys && listeners.sasl_listeners().next().is_none() {
        values.take("sasl.jaas.config");
        for key in KERBEROS_KEYS {
            values.take(key);
        }
    }
    if listeners.protects_clients() || has_keystore(values) || has_own_keys || authenticates_http {
        return Vec::new();
    }
    let mut unused = vec![("sasl.enabled.mechanisms", "no listener uses SASL")];
    if values
        .get("ssl.client.auth")
        .is_some_and(|it| it.eq_ignore_ascii_case("none"))
    {
        unused.push(("ssl.client.auth", "no listener uses TLS"));
    }
    if !AUTHORIZER_KEYS.iter().any(|key| values.has(key)) {
        let keys = ["super.users", "allow.everyone.if.no.acl.found"];
        unused.extend(keys.map(|key| (key, "there is no authoriser")));
    }
    unused.retain(|(key, _)| values.take(key).is_some());
    let notes = unused
        .iter()
        .map(|(key, reason)| format!("skipped {key}: {reason}"));
    notes.collect()
}

/// Moves insecure listeners that exist only by default to localhost, if another listener is protected.
/// A container waives `allow_insecure` only for what the operator declared.
pub(super) fn keep_defaults_local(config: &mut ListenersConfig) {
    if !config
        .clients()
        .any(|it| it.security.tls.is_some() || it.security.authenticates())
    {
        return;
    }
    let keep_local = |addresses: &mut ListenerAddresses, is_insecure: bool| {
        if addresses.is_default && is_insecure {
            addresses.listen = Address::localhost(addresses.listen.port());
            addresses.advertised = None;
        }
    };
    for client in [&mut config.http, &mut config.kafka] {
        let is_insecure = client.weakness().is_some();
        keep_local(&mut client.addresses, is_insecure);
    }
    keep_local(
        &mut config.inter_node,
        !config.node_security.authenticates(),
    );
}

/// Returns notes on the ways in which ACLs apply differently than in Kafka.
pub(super) fn describe_authorization(config: &BrokerConfig) -> Vec<String> {
    let mut notes = Vec::new();
    if !config.authorization.is_enforced() {
        return notes;
    }
    if config.authorization.follows_cluster {
        notes.push(
            "no authoriser is configured, so ACLs are enforced only if the cluster has some, or was \
             founded with an authoriser or by an earlier release".to_owned());
    } else if !AUTHORIZER_KEYS
        .iter()
        .any(|key| config.explicit_settings.contains_key(*key))
    {
        notes.push(
            "ACLs are enforced on all listeners, because one authenticates clients; set \
             authorizer.mode=off to allow everything, as Kafka does without an authoriser"
                .to_owned(),
        );
    }
    let nodes = &config.listeners.node_security;
    if !nodes.authenticates() {
        notes.push(
            "ACLs do not protect the controller's port and the inter-node port, because the nodes \
             have no certificates; let only other nodes reach those ports"
                .to_owned(),
        );
    } else if nodes.controller_protocol.is_some_and(|it| !it.uses_sasl()) {
        notes.push(
            "ACLs do not protect the controller's port, because it is PLAINTEXT; let only other \
             nodes reach it"
                .to_owned(),
        );
    }
    notes
}

/// Returns whether the configuration names no authoriser, super user or administrator.
pub(super) fn names_no_authorizer(values: &Values) -> bool {
    !AUTHORIZER_KEYS
        .iter()
        .chain(&["super.users", "bootstrap.admin.user"])
        .any(|key| values.has(key))
}

/// Kafka ignores a general `ssl.client.auth` on SASL listeners. Returns a warning for each of them.
pub(super) fn exempt_sasl_listeners(values: &mut Values, listeners: &Listeners) -> Vec<String> {
    const KEY: &str = "ssl.client.auth";
    let mut warnings = Vec::new();
    for (name, protocol) in listeners.sasl_listeners() {
        let own = format!("{}{KEY}", listener_prefix(name));
        if protocol.uses_tls()
            && values
                .get(KEY)
                .is_some_and(|it| it.eq_ignore_ascii_case("required"))
            && !values.has(&own)
        {
            values.derive(&own, "none");
            warnings.push(format!(
                "{KEY}: as in Kafka, a SASL_SSL listener needs {own}"
            ));
        }
    }
    warnings
}

/// Passes the Kerberos settings of `listener` to `read`.
pub(super) fn with_kerberos_settings<T>(
    values: &Values,
    listener: &str,
    read: impl FnOnce(KerberosSettings<'_>) -> T,
) -> T {
    let get = &|key: &str| values.get(key).map(str::to_owned);
    read(KerberosSettings { listener, get })
}

/// Removes the mechanisms that no client could use from the lists that also have others. Returns a
/// warning for each.
pub(super) fn drop_unavailable_mechanisms(
    values: &mut Values,
    listeners: &Listeners,
) -> Vec<String> {
    let has_keytab = |name| with_kerberos_settings(values, name, |settings| settings.has_keytab());
    let mut names = listeners.sasl_listeners().map(|(name, _)| name);
    let has_keytab = has_keytab(listeners.controller_name()) || names.any(has_keytab);
    let keys: Vec<String> = values.iter().map(|(key, _)| key.to_owned()).collect();
    let has_key_source = keys.iter().any(|it| it.ends_with("jwks.endpoint.url"));
    let obstacle = |mechanism: &str| match &*mechanism.to_ascii_uppercase() {
        "GSSAPI" if !has_keytab => Some(
            "GSSAPI is off, because there is no keytab; set sasl.kerberos.keytab and sasl.kerberos.principal",
        ),
        "OAUTHBEARER" if !has_key_source => Some(
            "OAUTHBEARER is off, because unsigned tokens are not accepted; set \
             sasl.oauthbearer.jwks.endpoint.url",
        ),
        _ => None,
    };
    let mut warnings = Vec::new();
    for key in keys
        .iter()
        .filter(|it| it.ends_with("sasl.enabled.mechanisms"))
    {
        let text = values.get(key).unwrap_or_default().to_owned();
        let (usable, dropped): (Vec<_>, Vec<_>) =
            elements(&text).partition(|it| obstacle(it).is_none());
        if !usable.is_empty() && !dropped.is_empty() {
            values.derive(key, usable.join(","));
            let causes = dropped.into_iter().filter_map(obstacle);
            warnings.extend(causes.map(|cause| format!("{key}: {cause}")));
        }
    }
    warnings
}

//! Translation of the Kafka settings that have another name or form in Trimaran.

use trimaran_config::{ConfigError, Settings};

/// Settings that an empty value leaves unset.
const UNSET_IF_EMPTY: &[&str] = &[
    "advertised.listeners.client",
    "advertised.listeners.inter_node",
    "advertised.listeners.kafka",
    "broker.rack",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "log.dir",
    "log.dirs",
];

/// Rewrites Kafka's settings to their Trimaran equivalents.
pub(super) fn translate(settings: &mut Settings) -> Result<(), ConfigError> {
    settings.unset_if_empty(UNSET_IF_EMPTY);
    let unchanged = |value: &str| Ok(value.to_owned());
    settings.resolve_alias("broker.id", "node.id", unchanged)?;
    settings.resolve_alias("log.dir", "log.dirs", unchanged)?;
    settings.resolve_alias(
        "controller.quorum.voters",
        "controller.quorum.bootstrap.servers",
        |voters| Ok(strip_voter_ids(voters)),
    )?;
    settings.expand_alias("listeners", |value| {
        split_listeners_by_protocol(value, ["listeners.client", "listeners.kafka"])
    })?;
    settings.expand_alias("advertised.listeners", |value| {
        split_listeners_by_protocol(
            value,
            ["advertised.listeners.client", "advertised.listeners.kafka"],
        )
    })?;
    settings.record_default("process.roles", &"broker");
    match settings.optional::<String>("process.roles")? {
        Some(roles) if roles.trim() != "broker" => Err(ConfigError::Value {
            key: "process.roles".to_owned(),
            value: roles,
            cause: "must be 'broker'; run controllers as separate trimaran-controller processes, \
                 each with its own configuration file"
                .to_owned(),
        }),
        _ => Ok(()),
    }
}

/// Converts a list of `id@host:port` to a list of `host:port`.
fn strip_voter_ids(voters: &str) -> String {
    let addresses = voters.split(',').map(|voter| match voter.split_once('@') {
        Some((_, address)) => address.trim(),
        None => voter.trim(),
    });
    addresses.collect::<Vec<_>>().join(",")
}

/// Maps Kafka-style named listeners to Trimaran's keys. One may be named `http`, as in a REST
/// proxy's file, and one with any other name uses the Kafka protocol. An unnamed listener is HTTP.
fn split_listeners_by_protocol(
    value: &str,
    [http, kafka]: [&'static str; 2],
) -> Result<Vec<(&'static str, String)>, String> {
    let mut listeners: Vec<(&'static str, String)> = Vec::new();
    for listener in value
        .split(',')
        .map(str::trim)
        .filter(|entry| !entry.is_empty())
    {
        let name = listener.split_once("://").map_or("http", |(name, _)| name);
        if name.eq_ignore_ascii_case("controller") {
            return Err(format!(
                "'{listener}' belongs in a controller's configuration file; controllers run as \
                 separate processes"
            ));
        }
        let key = match name.eq_ignore_ascii_case("http") {
            true => http,
            false => kafka,
        };
        if listeners.iter().any(|(other, _)| *other == key) {
            return Err(format!(
                "too many listeners: remove '{listener}'; a broker supports one HTTP listener \
                 (http://host:port) and one Kafka listener (PLAINTEXT://host:port), and other \
                 brokers connect to listeners.inter_node"
            ));
        }
        listeners.push((key, listener.to_owned()));
    }
    Ok(listeners)
}

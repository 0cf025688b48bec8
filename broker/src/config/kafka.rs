//! Settings of Kafka's that are the same here under another name, or in another form.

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

/// Takes them for ours.
pub(super) fn translate(settings: &mut Settings) -> Result<(), ConfigError> {
    settings.unset_if_empty(UNSET_IF_EMPTY);
    let same = |value: &str| Ok(value.to_owned());
    settings.also_called("broker.id", "node.id", same)?;
    settings.also_called("log.dir", "log.dirs", same)?;
    settings.also_called(
        "controller.quorum.voters",
        "controller.quorum.bootstrap.servers",
        |voters| Ok(without_ids(voters)),
    )?;
    settings.stands_for("listeners", |value| {
        by_protocol(value, ["listeners.client", "listeners.kafka"])
    })?;
    settings.stands_for("advertised.listeners", |value| {
        by_protocol(
            value,
            ["advertised.listeners.client", "advertised.listeners.kafka"],
        )
    })?;
    settings.record_default("process.roles", &"broker");
    match settings.optional::<String>("process.roles")? {
        Some(roles) if roles.trim() != "broker" => Err(ConfigError::Value {
            key: "process.roles".to_owned(),
            value: roles,
            cause: "this is a broker; controllers are processes of their own, each with its own \
                    file: trimaran-controller"
                .to_owned(),
        }),
        _ => Ok(()),
    }
}

/// `host:port` of each `id@host:port`.
fn without_ids(voters: &str) -> String {
    let addresses = voters.split(',').map(|voter| match voter.split_once('@') {
        Some((_, address)) => address.trim(),
        None => voter.trim(),
    });
    addresses.collect::<Vec<_>>().join(",")
}

/// Listeners with the names that Kafka gives them: one may speak HTTP, as in the file of a REST proxy,
/// and one of another name Kafka's protocol. Without a name it is HTTP.
fn by_protocol(
    value: &str,
    [http, kafka]: [&'static str; 2],
) -> Result<Vec<(&'static str, String)>, String> {
    let mut parts: Vec<(&'static str, String)> = Vec::new();
    for listener in value.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        let name = listener.split_once("://").map_or("http", |(name, _)| name);
        if name.eq_ignore_ascii_case("controller") {
            return Err(format!(
                "'{listener}' belongs in a controller's file, which is a process of its own"
            ));
        }
        let key = match name.eq_ignore_ascii_case("http") {
            true => http,
            false => kafka,
        };
        if parts.iter().any(|(other, _)| *other == key) {
            return Err(format!(
                "a broker has one listener for HTTP (http://host:port) and one for Kafka's protocol \
                 (PLAINTEXT://host:port); '{listener}' is one more. Other brokers come to \
                 listeners.inter_node"
            ));
        }
        parts.push((key, listener.to_owned()));
    }
    Ok(parts)
}

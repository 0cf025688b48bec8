//! Translation of the Kafka settings that have another name or form in Trimaran.

use trimaran_config::{ConfigError, Settings};

/// Settings that an empty value leaves unset.
const UNSET_IF_EMPTY: &[&str] = &[
    "advertised.listeners.client",
    "advertised.listeners.inter_node",
    "advertised.listeners.kafka",
    "authorizer.class.name",
    "broker.rack",
    "cluster.id",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "log.dir",
    "log.dirs",
    "max.connections.per.ip.overrides",
    "replica.selector.class",
    "super.users",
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
    settings.record_default("process.roles", &"broker");
    match settings.optional::<String>("process.roles")? {
        Some(roles) if roles.trim() != "broker" => Err(ConfigError::Value {
            key: "process.roles".to_owned(),
            value: roles,
            cause: "must be 'broker'; trimaran-server runs both roles, and trimaran-controller \
                 runs a controller"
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

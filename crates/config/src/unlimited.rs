//! Kafka's spellings of "unlimited" and "unset".

const INT_MAX: &str = "2147483647";
const LONG_MAX: &str = "9223372036854775807";

/// Kafka settings that a node might not support, each with the value that disables the limit or
/// feature. That value matches the node's behaviour, so it is accepted. Any other value is
/// rejected.
const OFF_VALUES: &[(&str, &str)] = &[
    ("advertised.listeners", ""),
    ("alter.config.policy.class.name", ""),
    ("authorizer.class.name", ""),
    ("broker.rack", ""),
    ("client.quota.callback.class", ""),
    ("config.providers", ""),
    ("connections.max.reauth.ms", "0"),
    ("controller.quorum.bootstrap.servers", ""),
    ("cordoned.log.dirs", ""),
    ("create.topic.policy.class.name", ""),
    ("delegation.token.secret.key", ""),
    ("early.start.listeners", ""),
    ("group.consumer.max.size", INT_MAX),
    ("inter.broker.listener.name", ""),
    ("kafka.metrics.reporters", ""),
    ("log.cleaner.max.compaction.lag.ms", LONG_MAX),
    ("log.flush.interval.ms", LONG_MAX),
    ("log.flush.scheduler.interval.ms", LONG_MAX),
    ("log.local.retention.bytes", "-1"),
    ("log.local.retention.bytes", "-2"),
    ("log.local.retention.ms", "-1"),
    ("log.local.retention.ms", "-2"),
    ("log.message.timestamp.before.max.ms", LONG_MAX),
    ("log.remote.copy.lag.bytes", "-1"),
    ("log.remote.copy.lag.ms", "-1"),
    ("log.retention.bytes", "-1"),
    ("log.retention.bytes", LONG_MAX),
    ("max.connection.creation.rate", INT_MAX),
    ("max.connections", INT_MAX),
    ("max.connections.per.ip", INT_MAX),
    ("max.connections.per.ip.overrides", ""),
    ("max.decompressed.message.bytes", "2147483639"),
    ("metadata.log.dir", ""),
    ("metric.reporters", ""),
    ("queued.max.request.bytes", "-1"),
    ("replica.selector.class", ""),
    ("replica.socket.receive.buffer.bytes", "-1"),
    ("security.providers", ""),
    ("server.max.startup.time.ms", LONG_MAX),
    ("socket.receive.buffer.bytes", "-1"),
    ("socket.send.buffer.bytes", "-1"),
    ("super.users", ""),
];

/// Prefixes of settings for features that do not exist here. An empty value leaves such a feature off.
const ABSENT_FEATURES: &[&str] = &["remote.log.", "zookeeper."];

/// Whether `value` is Kafka's way of leaving `key` unset, even on a node that supports the key.
pub(crate) fn leaves_unset(key: &str, value: &str) -> bool {
    match value.trim() {
        // -1 is Kafka's default of `broker.id`, and leaves the id to `node.id`.
        "-1" => key == "broker.id",
        "" => key.starts_with("ssl.") || key.starts_with("sasl."),
        _ => false,
    }
}

/// Whether `text` is Java's `Integer.MAX_VALUE` or `Long.MAX_VALUE`.
pub(crate) fn is_max_value(text: &str) -> bool {
    matches!(text.trim(), INT_MAX | LONG_MAX)
}

/// Whether `value` turns off the Kafka setting `key`.
pub(crate) fn turns_off(key: &str, value: &str) -> bool {
    let value = value.trim();
    let is_absent_feature = ABSENT_FEATURES.iter().any(|prefix| key.starts_with(prefix));
    OFF_VALUES.contains(&(key, value)) || (is_absent_feature && value.is_empty())
}

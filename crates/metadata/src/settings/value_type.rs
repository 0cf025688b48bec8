//! [`ValueType`]: the type that Kafka declares for a setting, which tools use to parse and edit its value.

use super::{AllowedValues, broker_setting, general_name, group_setting, topic_setting};

/// Kafka's `ConfigDef.Type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueType {
    /// `true` or `false`.
    Boolean,
    /// Any text.
    String,
    /// A 16-bit integer.
    Short,
    /// A 32-bit integer.
    Int,
    /// A 64-bit integer.
    Long,
    /// A floating-point number.
    Double,
    /// A comma-separated list.
    List,
}

/// The types of the read-only settings, and of those of client metrics subscriptions. Those that are not listed are strings.
#[rustfmt::skip]
const READ_ONLY: &[(ValueType, &[&str])] = &[
    (ValueType::Boolean, &[
        "allow.everyone.if.no.acl.found", "allow_insecure", "auto.create.topics.enable", "delete.topic.enable",
        "fetch.zero.copy.enable", "log.cleaner.enable", "remote.log.storage.system.enable", "replica.straggler.detection.enable", "ssl.allow.plaintext",
    ]),
    (ValueType::Short, &["offsets.topic.replication.factor", "transaction.state.log.replication.factor"]),
    (ValueType::Int, &[
        "broker.heartbeat.interval.ms", "broker.id", "broker.session.timeout.ms",
        "consumer.instance.timeout.ms", "fetch.max.bytes", "group.share.max.share.sessions", "group.share.max.size",
        "group.streams.max.size",
        "controlled.shutdown.timeout.ms", "group.consumer.heartbeat.interval.ms",
        "group.consumer.session.timeout.ms", "group.initial.rebalance.delay.ms",
        "group.max.session.timeout.ms", "group.max.size", "group.min.session.timeout.ms",
        "initial.broker.registration.timeout.ms",
        "log.retention.hours", "log.retention.minutes", "log.roll.hours", "log.roll.jitter.hours",
        "log.cache.files", "replica.fetch.shards",
        "interval.ms", "telemetry.default.interval.ms", "telemetry.max.bytes",
        "log.dir.min.free.percent", "node.id", "num.network.threads",
        "offset.metadata.max.bytes", "offsets.retention.minutes", "offsets.topic.num.partitions",
        "offsets.topic.segment.bytes", "replica.fetch.wait.max.ms", "request.timeout.ms", "transaction.max.timeout.ms",
        "transaction.state.log.min.isr", "transaction.state.log.num.partitions",
        "transaction.state.log.segment.bytes", "transactional.id.expiration.ms",
        "connection.failed.authentication.delay.ms",
        "replica.socket.receive.buffer.bytes", "socket.receive.buffer.bytes", "socket.send.buffer.bytes",
        "sasl.oauthbearer.clock.skew.seconds", "sasl.server.max.receive.size",
    ]),
    (ValueType::Long, &[
        "log.cache.bytes", "log.initial.task.delay.ms", "log.journal.bytes",
        "log.retention.check.interval.ms", "log.scrub.interval.ms", "log.scrub.io.max.bytes.per.second",
        "producer.state.max.bytes", "queued.append.max.bytes", "queued.max.request.bytes", "queued.max.response.bytes",
        "offsets.retention.check.interval.ms", "replica.lag.bytes.max", "replica.lag.time.max.ms",
        "remote.log.backup.interval.ms", "remote.log.cache.bytes", "remote.log.manager.task.interval.ms",
        "remote.log.upload.interval.ms",
        "connections.max.idle.ms", "connections.max.reauth.ms", "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        "scoped.token.max.lifetime.ms",
    ]),
    (ValueType::List, &[
        "match", "metrics",
        "advertised.listeners", "controller.quorum.bootstrap.servers", "listeners", "log.dirs", "process.roles",
        "http.authentication", "sasl.enabled.mechanisms", "sasl.oauthbearer.expected.audience", "ssl.enabled.protocols",
        "ssl.cipher.suites",
    ]),
];

/// The type of the topic, broker or group setting of this name.
pub fn value_type(name: &str) -> ValueType {
    let name = general_name(name);
    let values = topic_setting(name).map(|setting| setting.values);
    let values = values.or_else(|| group_setting(name)?.allowed_values());
    match values.or_else(|| broker_setting(name).map(|setting| setting.values)) {
        Some(AllowedValues::Boolean) => ValueType::Boolean,
        Some(AllowedValues::OneOf(_) | AllowedValues::HostLimits) => ValueType::String,
        Some(AllowedValues::Integer { high, .. }) if high > i32::MAX.into() => ValueType::Long,
        Some(AllowedValues::Integer { .. } | AllowedValues::Level { .. }) => ValueType::Int,
        Some(AllowedValues::Ratio | AllowedValues::Rate { .. }) => ValueType::Double,
        Some(
            AllowedValues::ListOf(_)
            | AllowedValues::Replicas
            | AllowedValues::LogDirs
            | AllowedValues::TopicNames,
        ) => ValueType::List,
        None => {
            let row = READ_ONLY.iter().find(|(_, names)| names.contains(&name));
            row.map_or(ValueType::String, |(value_type, _)| *value_type)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_only_settings_have_the_types_that_kafka_declares() {
        for (name, expected) in [
            ("connections.max.idle.ms", ValueType::Long),
            ("group.share.session.timeout.ms", ValueType::Int),
            ("listener.name.a.ssl.enabled.protocols", ValueType::List),
        ] {
            assert_eq!(value_type(name), expected, "{name}");
        }
    }
}

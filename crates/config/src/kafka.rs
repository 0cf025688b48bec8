//! Advice for Kafka settings that have a different name, belong elsewhere or have no equivalent in
//! Trimaran.

/// How a Kafka setting maps to Trimaran.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KafkaMapping {
    /// The setting has a different name in Trimaran.
    Renamed(&'static str),
    /// A broker setting that Kafka also allows in controller files.
    BrokerOnly,
    /// Trimaran handles this differently, as the text explains.
    Alternative(&'static str),
    /// Trimaran has no equivalent setting.
    NoEquivalent,
}

use KafkaMapping::{Alternative, BrokerOnly, NoEquivalent, Renamed};

const NO_ZOOKEEPER: &str =
    "there is no ZooKeeper: controller.quorum.bootstrap.servers lists the controllers";

/// Mappings by setting name. A name ending in a dot is a prefix. The first match wins.
const MAPPINGS: &[(&str, KafkaMapping)] = &[
    (
        "advertised.host.name",
        Renamed("advertised.listeners.kafka"),
    ),
    ("advertised.port", Renamed("advertised.listeners.kafka")),
    ("auto.create.topics.enable", BrokerOnly),
    (
        "bootstrap.servers",
        Renamed("controller.quorum.bootstrap.servers"),
    ),
    ("compression.gzip.level", BrokerOnly),
    ("compression.lz4.level", BrokerOnly),
    ("compression.type", BrokerOnly),
    ("compression.zstd.level", BrokerOnly),
    (
        "controller.quorum.bootstrap.servers",
        Renamed("controller.quorum.voters"),
    ),
    (
        "controller.quorum.fetch.timeout.ms",
        Alternative(
            "controller.quorum.election.timeout.ms controls elections, which start after three \
             to four times that duration without a heartbeat",
        ),
    ),
    ("default.replication.factor", BrokerOnly),
    ("fetch.max.bytes", BrokerOnly),
    ("group.consumer.heartbeat.interval.ms", BrokerOnly),
    ("group.consumer.migration.policy", BrokerOnly),
    ("group.consumer.session.timeout.ms", BrokerOnly),
    ("group.initial.rebalance.delay.ms", BrokerOnly),
    ("group.max.session.timeout.ms", BrokerOnly),
    ("group.max.size", BrokerOnly),
    ("group.min.session.timeout.ms", BrokerOnly),
    ("group.share.max.share.sessions", BrokerOnly),
    ("group.share.max.size", BrokerOnly),
    ("group.streams.max.size", BrokerOnly),
    ("group.", NoEquivalent),
    ("host.name", Renamed("listeners.kafka")),
    ("log.cleaner.delete.retention.ms", BrokerOnly),
    ("log.cleaner.max.compaction.lag.ms", BrokerOnly),
    ("log.cleaner.min.cleanable.ratio", BrokerOnly),
    ("log.cleaner.min.compaction.lag.ms", BrokerOnly),
    ("log.cleanup.policy", BrokerOnly),
    ("log.flush.interval.messages", BrokerOnly),
    ("log.flush.interval.ms", BrokerOnly),
    ("log.index.interval.bytes", BrokerOnly),
    ("log.index.size.max.bytes", BrokerOnly),
    ("log.local.retention.bytes", BrokerOnly),
    ("log.local.retention.ms", BrokerOnly),
    ("log.message.timestamp.after.max.ms", BrokerOnly),
    ("log.message.timestamp.before.max.ms", BrokerOnly),
    ("log.message.timestamp.type", BrokerOnly),
    ("log.preallocate", BrokerOnly),
    ("log.remote.copy.lag.bytes", BrokerOnly),
    ("log.remote.copy.lag.ms", BrokerOnly),
    ("log.retention.bytes", BrokerOnly),
    ("log.retention.check.interval.ms", BrokerOnly),
    ("log.retention.hours", BrokerOnly),
    ("log.retention.minutes", BrokerOnly),
    ("log.retention.ms", BrokerOnly),
    ("log.roll.hours", BrokerOnly),
    ("log.roll.jitter.hours", BrokerOnly),
    ("log.roll.jitter.ms", BrokerOnly),
    ("log.roll.ms", BrokerOnly),
    ("log.segment.bytes", BrokerOnly),
    ("log.segment.delete.delay.ms", BrokerOnly),
    ("max.decompressed.message.bytes", BrokerOnly),
    ("message.max.bytes", BrokerOnly),
    (
        "metadata.log.max.record.bytes.between.snapshots",
        Renamed("metadata.log.entries.between.snapshots"),
    ),
    (
        "metric.reporters",
        Alternative("metrics are exposed in Prometheus format at /metrics"),
    ),
    (
        "metrics.",
        Alternative("metrics are exposed in Prometheus format at /metrics"),
    ),
    ("min.insync.replicas", BrokerOnly),
    ("num.network.threads", BrokerOnly),
    ("num.partitions", BrokerOnly),
    ("num.recovery.threads.per.data.dir", BrokerOnly),
    ("offset.metadata.max.bytes", BrokerOnly),
    ("offsets.retention.check.interval.ms", BrokerOnly),
    ("offsets.retention.minutes", BrokerOnly),
    ("offsets.topic.num.partitions", BrokerOnly),
    ("offsets.topic.replication.factor", BrokerOnly),
    ("offsets.topic.segment.bytes", BrokerOnly),
    ("offsets.", NoEquivalent),
    ("port", Renamed("listeners.kafka")),
    ("queued.max.requests", Renamed("queued.max.request.bytes")),
    (
        "schema.registry.url",
        Alternative("the schema registry is part of the broker"),
    ),
    ("transaction.max.timeout.ms", BrokerOnly),
    ("transaction.state.log.min.isr", BrokerOnly),
    ("transaction.state.log.num.partitions", BrokerOnly),
    ("transaction.state.log.replication.factor", BrokerOnly),
    ("transaction.state.log.segment.bytes", BrokerOnly),
    ("transaction.", NoEquivalent),
    ("transactional.id.expiration.ms", BrokerOnly),
    ("unclean.leader.election.enable", BrokerOnly),
    ("zookeeper.", Alternative(NO_ZOOKEEPER)),
    // Other settings found in Kafka's configuration files.
    ("alter.", NoEquivalent),
    ("authorizer.class.name", BrokerOnly),
    (
        "auto.leader.rebalance.enable",
        Alternative("this setting belongs in the controller configuration"),
    ),
    ("background.threads", NoEquivalent),
    ("connections.max.idle.ms", BrokerOnly),
    ("controlled.shutdown.enable", NoEquivalent),
    ("controller.listener.names", NoEquivalent),
    (
        "inter.broker.listener.name",
        Alternative(
            "brokers connect to each other on a listener of their own, which is named INTER_NODE \
             and serves no clients",
        ),
    ),
    ("inter.broker.", NoEquivalent),
    ("leader.imbalance.per.broker.percentage", NoEquivalent),
    (
        "leader.imbalance.check.interval.seconds",
        Alternative("this setting belongs in the controller configuration"),
    ),
    ("log.message.format.version", NoEquivalent),
    ("num.io.threads", NoEquivalent),
    ("num.replica.", NoEquivalent),
    ("quota.", NoEquivalent),
    ("remote.log.manager.task.interval.ms", BrokerOnly),
    ("remote.log.storage.system.enable", BrokerOnly),
    ("remote.log.", NoEquivalent),
    ("replica.fetch.", NoEquivalent),
    ("replica.selector.class", BrokerOnly),
    ("replica.socket.", NoEquivalent),
    ("share.", NoEquivalent),
    ("socket.", NoEquivalent),
];

/// Returns advice for the unknown `key` if it is a Kafka setting. `is_known` tests whether this
/// node supports a key.
pub(crate) fn advice(key: &str, is_known: impl Fn(&str) -> bool) -> Option<String> {
    let matches_key = |name: &str| key == name || (name.ends_with('.') && key.starts_with(name));
    let (_, mapping) = MAPPINGS.iter().find(|(name, _)| matches_key(name))?;
    match mapping {
        Renamed(native_key) if is_known(native_key) => {
            Some(format!("in Trimaran it is called '{native_key}'"))
        }
        Renamed(_) => None,
        BrokerOnly => Some(
            "this setting belongs in the broker configuration; remove it from this node".to_owned(),
        ),
        Alternative(explanation) => Some(format!("{explanation}; remove this key")),
        NoEquivalent => {
            Some("this Kafka setting has no equivalent in Trimaran; remove it".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_settings_get_advice() {
        let advice = |key| advice(key, |name| name.contains("listeners.")).unwrap();
        for (key, expected) in [
            ("port", "'listeners.kafka'"),
            ("host.name", "'listeners.kafka'"),
            ("advertised.port", "'advertised.listeners.kafka'"),
            ("advertised.host.name", "'advertised.listeners.kafka'"),
            ("log.retention.hours", "the broker configuration"),
            ("zookeeper.connect", "no ZooKeeper"),
            ("num.io.threads", "no equivalent"),
            (
                "group.initial.rebalance.delay.ms",
                "the broker configuration",
            ),
            ("group.share.enable", "no equivalent"),
            ("offsets.topic.segment.bytes", "the broker configuration"),
            // The same value would mean a different timeout.
            ("controller.quorum.fetch.timeout.ms", "three to four times"),
        ] {
            let advice = advice(key);
            assert!(advice.contains(expected), "{key}: {advice}");
        }
    }

    #[test]
    fn other_keys_get_no_advice() {
        for key in ["listeners.clients", "log.dirz", "portal", "socket"] {
            assert_eq!(advice(key, |_| true), None, "{key}");
        }
        assert_eq!(advice("port", |_| false), None);
    }
}

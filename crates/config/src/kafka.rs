//! Advice for Kafka settings that have a different name, belong elsewhere or have no equivalent in
//! Trimaran.

/// How a Kafka setting maps to Trimaran.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KafkaMapping {
    /// The setting has a different name in Trimaran.
    Renamed(&'static str),
    /// A topic default, which is stored in the cluster metadata.
    TopicDefault,
    /// A topic default with a different name and unit. The factor converts from Kafka's unit.
    ScaledTopicDefault(&'static str, u64),
    /// A broker setting that Kafka also allows in controller files.
    BrokerOnly,
    /// Trimaran handles this differently, as the text explains.
    Alternative(&'static str),
    /// Trimaran has no equivalent setting.
    NoEquivalent,
}

use KafkaMapping::{
    Alternative, BrokerOnly, NoEquivalent, Renamed, ScaledTopicDefault, TopicDefault,
};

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
    ("compression.gzip.level", TopicDefault),
    ("compression.lz4.level", TopicDefault),
    ("compression.type", TopicDefault),
    ("compression.zstd.level", TopicDefault),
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
    ("group.consumer.heartbeat.interval.ms", BrokerOnly),
    ("group.consumer.session.timeout.ms", BrokerOnly),
    ("group.initial.rebalance.delay.ms", BrokerOnly),
    ("group.max.session.timeout.ms", BrokerOnly),
    ("group.max.size", BrokerOnly),
    ("group.min.session.timeout.ms", BrokerOnly),
    ("group.", NoEquivalent),
    ("host.name", Renamed("listeners.kafka")),
    ("log.cleaner.delete.retention.ms", TopicDefault),
    ("log.cleaner.max.compaction.lag.ms", TopicDefault),
    ("log.cleaner.min.cleanable.ratio", TopicDefault),
    ("log.cleaner.min.compaction.lag.ms", TopicDefault),
    ("log.cleanup.policy", TopicDefault),
    ("log.flush.interval.messages", TopicDefault),
    ("log.flush.interval.ms", TopicDefault),
    ("log.index.interval.bytes", TopicDefault),
    ("log.index.size.max.bytes", TopicDefault),
    ("log.local.retention.", TopicDefault),
    ("log.message.timestamp.after.max.ms", TopicDefault),
    ("log.message.timestamp.before.max.ms", TopicDefault),
    ("log.message.timestamp.type", TopicDefault),
    ("log.preallocate", TopicDefault),
    ("log.remote.copy.lag.", TopicDefault),
    ("log.retention.bytes", TopicDefault),
    ("log.retention.check.interval.ms", BrokerOnly),
    (
        "log.retention.hours",
        ScaledTopicDefault("log.retention.ms", HOUR_MS),
    ),
    (
        "log.retention.minutes",
        ScaledTopicDefault("log.retention.ms", 60_000),
    ),
    ("log.retention.ms", TopicDefault),
    ("log.roll.hours", ScaledTopicDefault("log.roll.ms", HOUR_MS)),
    (
        "log.roll.jitter.hours",
        ScaledTopicDefault("log.roll.jitter.ms", HOUR_MS),
    ),
    ("log.roll.jitter.ms", TopicDefault),
    ("log.roll.ms", TopicDefault),
    ("log.segment.bytes", TopicDefault),
    ("log.segment.delete.delay.ms", TopicDefault),
    ("max.decompressed.message.bytes", TopicDefault),
    ("message.max.bytes", TopicDefault),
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
    ("min.insync.replicas", TopicDefault),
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
        Alternative("there is no schema registry"),
    ),
    ("transaction.max.timeout.ms", BrokerOnly),
    ("transaction.state.log.num.partitions", BrokerOnly),
    ("transaction.state.log.replication.factor", BrokerOnly),
    ("transaction.state.log.segment.bytes", BrokerOnly),
    ("transaction.", NoEquivalent),
    ("transactional.id.expiration.ms", BrokerOnly),
    ("unclean.leader.election.enable", TopicDefault),
    ("zookeeper.", Alternative(NO_ZOOKEEPER)),
    // Other settings found in Kafka's configuration files.
    ("alter.", NoEquivalent),
    ("authorizer.class.name", BrokerOnly),
    (
        "auto.leader.rebalance.enable",
        Alternative("this setting belongs in the controller configuration"),
    ),
    ("background.threads", NoEquivalent),
    ("connections.max.idle.ms", NoEquivalent),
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
    ("remote.log.", NoEquivalent),
    ("replica.fetch.", NoEquivalent),
    ("replica.socket.", NoEquivalent),
    ("share.", NoEquivalent),
    ("socket.", NoEquivalent),
];

const HOUR_MS: u64 = 60 * 60 * 1_000;

/// Returns advice for the unknown `key` if it is a Kafka setting. `is_known` tests whether this
/// node supports a key.
pub(crate) fn advice(key: &str, value: &str, is_known: impl Fn(&str) -> bool) -> Option<String> {
    let matches_key = |name: &str| key == name || (name.ends_with('.') && key.starts_with(name));
    let (_, mapping) = MAPPINGS.iter().find(|(name, _)| matches_key(name))?;
    match mapping {
        Renamed(native_key) if is_known(native_key) => {
            Some(format!("in Trimaran it is called '{native_key}'"))
        }
        Renamed(_) => None,
        TopicDefault => Some(topic_default_advice(key, value, 1)),
        ScaledTopicDefault(name, factor) => Some(topic_default_advice(name, value, *factor)),
        BrokerOnly => Some(
            "this setting belongs in the broker configuration; remove it from this file".to_owned(),
        ),
        Alternative(explanation) => Some(format!("{explanation}; remove this key")),
        NoEquivalent => {
            Some("this Kafka setting has no equivalent in Trimaran; remove it".to_owned())
        }
    }
}

fn topic_default_advice(name: &str, value: &str, factor: u64) -> String {
    let value = match value.trim().parse::<u64>() {
        Ok(number) => number.saturating_mul(factor).to_string(),
        Err(_) => value.trim().to_owned(),
    };
    format!(
        "topic defaults are stored in the cluster metadata: remove this key and run 'trimaran \
         config set {name}={value}'"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_settings_get_advice() {
        let advice = |key, value| advice(key, value, |name| name.contains("listeners.")).unwrap();
        for (key, value, expected) in [
            ("port", "9092", "'listeners.kafka'"),
            ("host.name", "h", "'listeners.kafka'"),
            ("advertised.port", "9092", "'advertised.listeners.kafka'"),
            ("advertised.host.name", "h", "'advertised.listeners.kafka'"),
            (
                "log.retention.hours",
                "168",
                "'trimaran config set log.retention.ms=604800000'",
            ),
            ("log.retention.hours", "-1", "log.retention.ms=-1'"),
            (
                "log.cleanup.policy",
                "compact",
                "log.cleanup.policy=compact'",
            ),
            ("zookeeper.connect", "h:2181", "no ZooKeeper"),
            ("num.io.threads", "8", "no equivalent"),
            (
                "group.initial.rebalance.delay.ms",
                "0",
                "the broker configuration",
            ),
            ("group.share.enable", "true", "no equivalent"),
            (
                "offsets.topic.segment.bytes",
                "1",
                "the broker configuration",
            ),
            // The same value would mean a different timeout.
            (
                "controller.quorum.fetch.timeout.ms",
                "2000",
                "three to four times",
            ),
        ] {
            let advice = advice(key, value);
            assert!(advice.contains(expected), "{key}: {advice}");
        }
    }

    #[test]
    fn other_keys_get_no_advice() {
        for key in ["listeners.clients", "log.dirz", "portal", "socket"] {
            assert_eq!(advice(key, "", |_| true), None, "{key}");
        }
        assert_eq!(advice("port", "1", |_| false), None);
    }
}

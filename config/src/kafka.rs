//! Kafka's names of settings that are called otherwise here, are set elsewhere, or have no counterpart.

/// What Kafka's setting is here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Here {
    /// It has another name.
    Called(&'static str),
    /// A default of all topics, which the cluster keeps.
    OfTopics,
    /// The same under another name; one of Kafka's unit is so many of ours.
    InOurUnit(&'static str, u64),
    /// A setting of brokers, which stands in the files of controllers in Kafka, too.
    OfBrokers,
    /// Something else is done instead.
    Instead(&'static str),
    /// There is nothing to set.
    Nothing,
}

use Here::{Called, InOurUnit, Instead, Nothing, OfBrokers, OfTopics};

const NO_TLS: &str = "there is no TLS and no authentication yet";
const NO_ZOOKEEPER: &str =
    "there is no ZooKeeper: controller.quorum.bootstrap.servers says where the controllers are";

/// By name; one that ends with a dot stands for all that begin so. The first that fits counts.
const NAMES: &[(&str, Here)] = &[
    ("advertised.host.name", Called("advertised.listeners.kafka")),
    ("advertised.port", Called("advertised.listeners.kafka")),
    ("auto.create.topics.enable", OfBrokers),
    (
        "bootstrap.servers",
        Called("controller.quorum.bootstrap.servers"),
    ),
    ("compression.gzip.level", OfTopics),
    ("compression.lz4.level", OfTopics),
    ("compression.type", OfTopics),
    ("compression.zstd.level", OfTopics),
    (
        "controller.quorum.bootstrap.servers",
        Called("controller.quorum.voters"),
    ),
    (
        "controller.quorum.fetch.timeout.ms",
        Instead(
            "controller.quorum.election.timeout.ms says when controllers elect: after three to four times \
             as much silence",
        ),
    ),
    ("default.replication.factor", OfBrokers),
    ("group.consumer.heartbeat.interval.ms", OfBrokers),
    ("group.consumer.session.timeout.ms", OfBrokers),
    ("group.initial.rebalance.delay.ms", OfBrokers),
    ("group.max.session.timeout.ms", OfBrokers),
    ("group.max.size", OfBrokers),
    ("group.min.session.timeout.ms", OfBrokers),
    ("group.", Nothing),
    ("host.name", Called("listeners.kafka")),
    ("log.cleaner.delete.retention.ms", OfTopics),
    ("log.cleaner.max.compaction.lag.ms", OfTopics),
    ("log.cleaner.min.cleanable.ratio", OfTopics),
    ("log.cleaner.min.compaction.lag.ms", OfTopics),
    ("log.cleanup.policy", OfTopics),
    ("log.flush.interval.messages", OfTopics),
    ("log.flush.interval.ms", OfTopics),
    ("log.index.interval.bytes", OfTopics),
    ("log.index.size.max.bytes", OfTopics),
    ("log.local.retention.", OfTopics),
    ("log.message.timestamp.after.max.ms", OfTopics),
    ("log.message.timestamp.before.max.ms", OfTopics),
    ("log.message.timestamp.type", OfTopics),
    ("log.preallocate", OfTopics),
    ("log.remote.copy.lag.", OfTopics),
    ("log.retention.bytes", OfTopics),
    ("log.retention.check.interval.ms", OfBrokers),
    (
        "log.retention.hours",
        InOurUnit("log.retention.ms", HOUR_MS),
    ),
    (
        "log.retention.minutes",
        InOurUnit("log.retention.ms", 60_000),
    ),
    ("log.retention.ms", OfTopics),
    ("log.roll.hours", InOurUnit("log.roll.ms", HOUR_MS)),
    (
        "log.roll.jitter.hours",
        InOurUnit("log.roll.jitter.ms", HOUR_MS),
    ),
    ("log.roll.jitter.ms", OfTopics),
    ("log.roll.ms", OfTopics),
    ("log.segment.bytes", OfTopics),
    ("log.segment.delete.delay.ms", OfTopics),
    ("max.decompressed.message.bytes", OfTopics),
    ("message.max.bytes", OfTopics),
    (
        "metadata.log.max.record.bytes.between.snapshots",
        Called("metadata.log.entries.between.snapshots"),
    ),
    (
        "metric.reporters",
        Instead("/metrics has them, for Prometheus"),
    ),
    ("metrics.", Instead("/metrics has them, for Prometheus")),
    ("min.insync.replicas", OfTopics),
    ("num.network.threads", OfBrokers),
    ("num.partitions", OfBrokers),
    ("num.recovery.threads.per.data.dir", OfBrokers),
    ("offset.metadata.max.bytes", OfBrokers),
    ("offsets.retention.check.interval.ms", OfBrokers),
    ("offsets.retention.minutes", OfBrokers),
    ("offsets.topic.num.partitions", OfBrokers),
    ("offsets.topic.replication.factor", OfBrokers),
    ("offsets.topic.segment.bytes", OfBrokers),
    ("offsets.", Nothing),
    ("port", Called("listeners.kafka")),
    ("queued.max.requests", Called("queued.max.request.bytes")),
    ("sasl.", Instead(NO_TLS)),
    (
        "schema.registry.url",
        Instead("there is no schema registry"),
    ),
    ("security.", Instead(NO_TLS)),
    ("ssl.", Instead(NO_TLS)),
    ("transaction.max.timeout.ms", OfBrokers),
    ("transaction.state.log.num.partitions", OfBrokers),
    ("transaction.state.log.replication.factor", OfBrokers),
    ("transaction.state.log.segment.bytes", OfBrokers),
    ("transaction.", Nothing),
    ("transactional.id.expiration.ms", OfBrokers),
    ("unclean.leader.election.enable", OfTopics),
    ("zookeeper.", Instead(NO_ZOOKEEPER)),
    // What remains of Kafka's own files.
    ("alter.", Nothing),
    ("authorizer.class.name", Instead(NO_TLS)),
    (
        "auto.leader.rebalance.enable",
        Instead("it belongs in the files of controllers"),
    ),
    ("background.threads", Nothing),
    ("connections.max.idle.ms", Nothing),
    ("controlled.shutdown.enable", Nothing),
    ("controller.listener.names", Nothing),
    ("inter.broker.", Nothing),
    ("leader.imbalance.per.broker.percentage", Nothing),
    (
        "leader.imbalance.check.interval.seconds",
        Instead("it belongs in the files of controllers"),
    ),
    ("listener.security.protocol.map", Instead(NO_TLS)),
    ("log.message.format.version", Nothing),
    ("num.io.threads", Nothing),
    ("num.replica.", Nothing),
    ("quota.", Nothing),
    ("remote.log.", Nothing),
    ("replica.fetch.", Nothing),
    ("replica.socket.", Nothing),
    ("share.", Nothing),
    ("socket.", Nothing),
    ("super.users", Instead(NO_TLS)),
];

const HOUR_MS: u64 = 60 * 60 * 1_000;

/// What to do with Kafka's setting `key`, which this node does not know, where it is one. `is_known` says
/// which names the node knows.
pub(crate) fn advice(key: &str, value: &str, is_known: impl Fn(&str) -> bool) -> Option<String> {
    let fits = |name: &str| key == name || (name.ends_with('.') && key.starts_with(name));
    let (_, here) = NAMES.iter().find(|(name, _)| fits(name))?;
    match here {
        Called(ours) if is_known(ours) => Some(format!("here it is '{ours}'")),
        Called(_) => None,
        OfTopics => Some(of_topics(key, value, 1)),
        InOurUnit(name, factor) => Some(of_topics(name, value, *factor)),
        OfBrokers => Some("it belongs in the files of brokers: leave it out here".to_owned()),
        Instead(what) => Some(format!("{what}; leave it out")),
        Nothing => Some("it is Kafka's, and there is nothing to set here; leave it out".to_owned()),
    }
}

fn of_topics(name: &str, value: &str, factor: u64) -> String {
    let value = match value.trim().parse::<u64>() {
        Ok(number) => number.saturating_mul(factor).to_string(),
        Err(_) => value.trim().to_owned(),
    };
    format!(
        "it is a default of all topics, which the cluster keeps: leave it out here and say \
         'trimaran config set {name}={value}'"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafkas_names_lead_somewhere() {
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
            ("ssl.keystore.location", "x", "no TLS"),
            ("num.io.threads", "8", "nothing to set here"),
            ("group.initial.rebalance.delay.ms", "0", "files of brokers"),
            ("group.share.enable", "true", "nothing to set here"),
            ("offsets.topic.segment.bytes", "1", "files of brokers"),
            // The same number would be another time.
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
    fn other_names_are_none_of_kafkas() {
        for key in ["listeners.clients", "log.dirz", "portal", "socket"] {
            assert_eq!(advice(key, "", |_| true), None, "{key}");
        }
        assert_eq!(advice("port", "1", |_| false), None);
    }
}

//! [`BrokerSetting`]: the settings that can be changed at runtime, cluster-wide or per broker.

use super::topic::{TOPIC_SETTINGS, TopicSetting, topic_setting_by_cluster_name};
use super::{AllowedValues, MAINTENANCE_SETTINGS, SettingScope};

/// A dynamic broker setting, which takes effect without a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerSetting {
    /// The setting's name in Kafka.
    pub name: &'static str,
    /// The allowed values.
    pub values: AllowedValues,
    /// Whether the setting can be overridden per broker.
    pub reach: SettingScope,
    /// The topic setting for which this is the default, if any.
    pub topic_setting: Option<&'static TopicSetting>,
}

const fn integer_setting(
    name: &'static str,
    low: i64,
    high: i64,
    reach: SettingScope,
) -> BrokerSetting {
    BrokerSetting {
        name,
        values: AllowedValues::Integer { low, high },
        reach,
        topic_setting: None,
    }
}

/// Kafka's setting that keeps new replicas out of some log directories, or with `*` off a broker
/// (KIP-1066).
pub const CORDONED: BrokerSetting = BrokerSetting {
    name: "cordoned.log.dirs",
    values: AllowedValues::LogDirs,
    reach: SettingScope::OneBroker,
    topic_setting: None,
};

/// The I/O limit of compaction. Configuration files accept the same values.
pub const CLEANER_RATE: BrokerSetting = BrokerSetting {
    name: "log.cleaner.io.max.bytes.per.second",
    values: AllowedValues::Rate { low: 1024 },
    reach: SettingScope::OneBroker,
    topic_setting: None,
};

/// The limit on the bytes per second that a broker copies between its log directories.
pub const DIRECTORY_MOVE_RATE: BrokerSetting = integer_setting(
    "replica.alter.log.dirs.io.max.bytes.per.second",
    0,
    i64::MAX,
    SettingScope::OneBroker,
);

/// The limit on the bytes per second that a broker uploads to the bucket.
pub const REMOTE_COPY_RATE: BrokerSetting = integer_setting(
    "remote.log.manager.copy.max.bytes.per.second",
    1,
    i64::MAX,
    SettingScope::OneBroker,
);

/// The limit on the bytes per second that a broker downloads for readers.
pub const REMOTE_FETCH_RATE: BrokerSetting = integer_setting(
    "remote.log.manager.fetch.max.bytes.per.second",
    1,
    i64::MAX,
    SettingScope::OneBroker,
);

/// The wildcard that selects every log directory of a broker.
pub(crate) const ALL_LOG_DIRS: &str = "*";

/// The dynamic settings that are not topic defaults. If one is unset, the broker's configuration
/// file applies.
#[rustfmt::skip]
const BROKER_ONLY_SETTINGS: &[BrokerSetting] = &[
    CORDONED,
    integer_setting("default.replication.factor", 1, 100, SettingScope::WholeCluster),
    integer_setting("follower.replication.throttled.rate", 0, i64::MAX, SettingScope::OneBroker),
    integer_setting("leader.replication.throttled.rate", 0, i64::MAX, SettingScope::OneBroker),
    integer_setting("log.cleaner.backoff.ms", 10, i64::MAX, SettingScope::OneBroker),
    CLEANER_RATE,
    DIRECTORY_MOVE_RATE,
    REMOTE_COPY_RATE,
    REMOTE_FETCH_RATE,
    integer_setting("num.partitions", 1, 10_000, SettingScope::WholeCluster),
    integer_setting("producer.id.expiration.ms", 1, INT_MAX, SettingScope::OneBroker),
];

const INT_MAX: i64 = i32::MAX as i64;

/// The dynamic settings of limits and threads, which need `metadata.version` 11. A limit of 0 would lock
/// out the administrator who must undo it, so only a file or an override can have one.
#[rustfmt::skip]
pub const RESOURCE_SETTINGS: &[BrokerSetting] = &[
    integer_setting("log.cleaner.dedupe.buffer.size", 1 << 20, 64 << 30, SettingScope::OneBroker),
    integer_setting("log.cleaner.io.buffer.size", 4096, 64 << 20, SettingScope::OneBroker),
    integer_setting("log.cleaner.threads", 1, 16, SettingScope::OneBroker),
    integer_setting("max.connections", 1, INT_MAX, SettingScope::OneBroker),
    integer_setting("max.connections.per.ip", 1, INT_MAX, SettingScope::OneBroker),
    BrokerSetting {
        name: "max.connections.per.ip.overrides",
        values: AllowedValues::HostLimits,
        reach: SettingScope::OneBroker,
        topic_setting: None,
    },
    integer_setting("num.recovery.threads.per.data.dir", 1, 256, SettingScope::OneBroker),
    // These size Kafka's thread pools. They are only stored, so that tuning scripts keep working.
    integer_setting("background.threads", 1, INT_MAX, SettingScope::OneBroker),
    integer_setting("num.io.threads", 1, INT_MAX, SettingScope::OneBroker),
    integer_setting("num.replica.fetchers", 1, INT_MAX, SettingScope::OneBroker),
];

/// Controller-only settings, which a controller reads from its configuration file at startup.
pub const CONTROLLER_SETTINGS: &[&str] = &[
    "auto.leader.rebalance.enable",
    "cluster.id",
    "controller.quorum.election.timeout.ms",
    "controller.quorum.heartbeat.interval.ms",
    "controller.quorum.voters",
    "controller.request.timeout.ms",
    "initial.self.healing.mode",
    "leader.imbalance.check.interval.seconds",
    "metadata.feed.cache.bytes",
    "metadata.log.dir",
    "metadata.log.entries.between.snapshots",
    "metadata.log.entries.kept",
];

/// Settings that a broker reads from its configuration file at startup.
pub const STATIC_BROKER_SETTINGS: &[&str] = &[
    "advertised.listeners.client",
    "advertised.listeners.inter_node",
    "advertised.listeners.kafka",
    "allow_insecure",
    "auto.create.topics.enable",
    "broker.heartbeat.interval.ms",
    "broker.rack",
    "broker.session.timeout.ms",
    "consumer.instance.timeout.ms",
    "controlled.shutdown.timeout.ms",
    "controller.quorum.bootstrap.servers",
    "delete.topic.enable",
    "fetch.max.bytes",
    "fetch.zero.copy.enable",
    "group.consumer.heartbeat.interval.ms",
    "group.consumer.migration.policy",
    "group.consumer.session.timeout.ms",
    "group.initial.rebalance.delay.ms",
    "group.max.session.timeout.ms",
    "group.max.size",
    "group.min.session.timeout.ms",
    "group.share.max.share.sessions",
    "group.share.max.size",
    "group.streams.max.size",
    "http.allowed.hosts",
    "http.allowed.origins",
    "initial.broker.registration.timeout.ms",
    "listeners.client",
    "listeners.inter_node",
    "listeners.kafka",
    "log.cache.bytes",
    "log.cache.files",
    "log.cleaner.enable",
    "log.dir.min.free.percent",
    "log.dirs",
    "log.initial.task.delay.ms",
    "log.journal.bytes",
    "log.retention.check.interval.ms",
    "log.scrub.interval.ms",
    "log.scrub.io.max.bytes.per.second",
    "logging.format",
    "logging.level",
    "node.id",
    "num.network.threads",
    "offset.metadata.max.bytes",
    "offsets.retention.check.interval.ms",
    "offsets.retention.minutes",
    "offsets.topic.num.partitions",
    "offsets.topic.replication.factor",
    "offsets.topic.segment.bytes",
    "producer.state.max.bytes",
    "queued.append.max.bytes",
    "queued.max.request.bytes",
    "queued.max.response.bytes",
    "remote.log.backup.interval.ms",
    "remote.log.cache.bytes",
    "remote.log.manager.task.interval.ms",
    "remote.log.restore.url",
    "remote.log.storage.system.enable",
    "remote.log.storage.url",
    "remote.log.upload.interval.ms",
    "replica.fetch.shards",
    "replica.fetch.wait.max.ms",
    "replica.lag.bytes.max",
    "replica.lag.time.max.ms",
    "replica.selector.class",
    "replica.straggler.detection.enable",
    "request.timeout.ms",
    "rest.compat",
    "telemetry.default.interval.ms",
    "telemetry.max.bytes",
    "transaction.max.timeout.ms",
    "transaction.state.log.min.isr",
    "transaction.state.log.num.partitions",
    "transaction.state.log.replication.factor",
    "transaction.state.log.segment.bytes",
    "transactional.id.expiration.ms",
];

/// The settings of a broker's file that are not in [`STATIC_BROKER_SETTINGS`]: Kafka's names for
/// listeners and roles, and security settings. A name that ends in a dot is a prefix.
#[rustfmt::skip]
const OTHER_FILE_SETTINGS: &[&str] = &[
    "advertised.listeners", "allow.everyone.if.no.acl.found", "authorizer.class.name", "broker.id",
    "connections.max.idle.ms", "connections.max.reauth.ms", "controller.listener.names",
    "delegation.token.",
    "inter.broker.listener.name", "listener.name.", "listener.security.protocol.map", "listeners",
    "log.dir", "process.roles", "replica.socket.receive.buffer.bytes", "sasl.",
    "security.inter.broker.protocol", "socket.", "ssl.", "super.users",
];

/// Returns whether a broker reads `name` only from its configuration file, at startup.
pub fn is_static_broker_setting(name: &str) -> bool {
    let covers = |it: &&str| *it == name || (it.ends_with('.') && name.starts_with(it));
    STATIC_BROKER_SETTINGS.contains(&name) || OTHER_FILE_SETTINGS.iter().any(covers)
}

/// Iterates over all dynamic broker settings.
pub fn broker_settings() -> impl Iterator<Item = BrokerSetting> {
    let defaults = TOPIC_SETTINGS.iter().filter_map(BrokerSetting::default_of);
    defaults.chain(other_settings())
}

fn other_settings() -> impl Iterator<Item = BrokerSetting> {
    BROKER_ONLY_SETTINGS
        .iter()
        .chain(RESOURCE_SETTINGS)
        .copied()
        .chain(MAINTENANCE_SETTINGS.map(|(setting, _)| setting))
}

/// Returns the dynamic broker setting called `name`, if there is one.
pub fn broker_setting(name: &str) -> Option<BrokerSetting> {
    let default = topic_setting_by_cluster_name(name).and_then(BrokerSetting::default_of);
    default.or_else(|| other_settings().find(|setting| setting.name == name))
}

impl BrokerSetting {
    fn default_of(setting: &'static TopicSetting) -> Option<Self> {
        Some(Self {
            name: setting.cluster_name?,
            values: setting.values,
            reach: setting.reach,
            topic_setting: Some(setting),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_names_are_unique() {
        let mut names: Vec<&str> = broker_settings().map(|setting| setting.name).collect();
        for name in &names {
            assert_eq!(
                broker_setting(name).map(|setting| setting.name),
                Some(*name)
            );
        }
        names.extend(STATIC_BROKER_SETTINGS);
        names.extend(CONTROLLER_SETTINGS);
        names.sort_unstable();
        let count = names.len();
        names.dedup();
        assert_eq!(names.len(), count);
        assert_eq!(broker_setting("retention.ms"), None);
    }

    #[test]
    fn static_settings_include_listeners_and_security_but_no_dynamic_setting() {
        for name in ["log.dirs", "advertised.listeners", "ssl.keystore.type"] {
            assert!(is_static_broker_setting(name), "{name}");
        }
        assert!(!is_static_broker_setting("listeners.typo"));
        assert!(!broker_settings().any(|it| is_static_broker_setting(it.name)));
    }

    #[test]
    fn every_setting_is_documented() {
        let page = include_str!("../../../../docs/reference/settings.md");
        let topic_setting_names = TOPIC_SETTINGS.iter().map(|setting| setting.name);
        let broker_setting_names = broker_settings().map(|setting| setting.name);
        let missing: Vec<&str> = topic_setting_names
            .chain(broker_setting_names)
            .chain(STATIC_BROKER_SETTINGS.iter().copied())
            .filter(|name| !page.contains(&format!("`{name}`")))
            .collect();
        assert_eq!(
            missing, [""; 0],
            "these settings are missing from docs/reference/settings.md"
        );
    }
}

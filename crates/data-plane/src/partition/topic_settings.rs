//! [`TopicSettings`]: a topic's configuration, as its replicas use it.
//!
//! The controllers validate values against Kafka's bounds. A value that the log cannot support is
//! clamped with a warning, and an unparsable one is ignored. Neither affects other settings, such
//! as retention.

use std::collections::BTreeMap;

use trimaran_commit_log::{InvalidLogConfig, LogConfig};
use trimaran_metadata::record::MirrorPhase;
use trimaran_metadata::settings::{SettingClass, topic_setting};
use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_records::TimestampType;
use trimaran_replication::Durability;
use trimaran_types::{BrokerId, TopicName};

use super::remote::RemoteSettings;

/// The log settings from the broker's configuration file, and the broker id for looking up dynamic
/// overrides.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogDefaults {
    /// This broker.
    pub broker_id: BrokerId,
    /// The configured and built-in defaults.
    pub log: LogConfig,
    /// The topic defaults in the broker's file, by the name of the cluster setting.
    pub file: BTreeMap<String, String>,
}

impl LogDefaults {
    /// Returns the value of the topic setting `key` on this broker, unless the built-in default applies.
    ///
    /// A setting that deletes records falls back on the broker's own file, because the metadata can lack
    /// that value: a controller of release 0.3.0 removes it together with a dynamic one.
    pub fn resolve<'a>(
        &'a self,
        image: &'a MetadataImage,
        topic: &TopicName,
        key: &str,
    ) -> Option<&'a str> {
        let in_file = || {
            let setting = topic_setting(key).filter(|it| it.class == SettingClass::Retention)?;
            self.file.get(setting.cluster_name?).map(String::as_str)
        };
        image
            .effective_config_on_broker(self.broker_id, topic, key)
            .or_else(in_file)
    }
}

/// The parts of a topic's configuration that a replica uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicSettings {
    /// The log's configuration.
    pub log: LogConfig,
    /// `min.insync.replicas`, limited by the number of replicas; at least 1.
    pub min_isr: usize,
    /// The settings that were clamped to a supported value.
    pub clamped: Vec<InvalidLogConfig>,
    /// The topic's phase in a mirror, while clients cannot write.
    pub mirror: Option<MirrorPhase>,
    /// Whether an unfinished restore keeps clients, retention and compaction away.
    pub is_closed: bool,
    /// The settings for the bucket.
    pub remote: RemoteSettings,
}

impl TopicSettings {
    /// Returns a partition's effective settings: topic settings override dynamic broker settings,
    /// which override `defaults`.
    pub fn from_image(
        image: &MetadataImage,
        topic: &TopicName,
        state: &PartitionState,
        defaults: &LogDefaults,
    ) -> Self {
        let local_id = defaults.broker_id;
        let setting_value = |key: &str| defaults.resolve(image, topic, key);
        let mut log = log_config(&defaults.log, setting_value);
        let mut remote = RemoteSettings::split_from(&mut log, (image, topic), setting_value);
        let expiration = image.broker_config(local_id, "producer.id.expiration.ms");
        if let Some(ms) = expiration.and_then(|ms| ms.parse().ok()) {
            log.producer_id_expiration_ms = ms;
        }
        let topic_id = image.topics.by_name(topic).map(|it| it.topic_id);
        let mirror = topic_id.and_then(|id| image.mirrors.read_only_phase(id));
        if topic_id.is_some_and(|id| image.mirrors.follows_deletions(id)) {
            remote.suspend_retention(&mut log);
        }
        if mirror.is_some() && image.producer_ids.counts_from_zero() {
            // The promotion must reset every producer that a new replica would find in the log.
            log.producer_id_expiration_ms = i32::MAX.unsigned_abs().into();
        }
        let (log, clamped) = log.clamped();
        Self {
            log,
            mirror,
            is_closed: image.topics.is_closed(topic),
            remote,
            min_isr: image.min_insync_replicas(topic, state).max(1),
            clamped,
        }
    }

    /// Logs a warning for each clamped setting.
    pub(super) fn warn_about_clamped_settings(&self, partition: &str) {
        for cause in &self.clamped {
            tracing::warn!(
                partition, %cause,
                "a topic setting is out of range; using the nearest valid value"
            );
        }
    }

    /// Returns the maximum batch size. The segment size also limits it, because a batch never spans
    /// segments.
    pub fn batch_bytes_max(&self) -> usize {
        largest_batch(&self.log)
    }

    /// Returns the durability that an acknowledgement requires. With the default
    /// `flush.messages=1`, records must be synced.
    pub const fn durability(&self) -> Durability {
        if self.log.flush_messages <= 1 {
            Durability::Synced
        } else {
            Durability::Written
        }
    }
}

/// Returns the same limit as [`TopicSettings::batch_bytes_max`], for code that builds batches.
pub fn batch_bytes_max(image: &MetadataImage, topic: &TopicName) -> usize {
    let defaults = LogConfig::default();
    let log = LogConfig {
        segment_bytes: segment_bytes(|key| image.effective_config(topic, key))
            .unwrap_or(defaults.segment_bytes),
        batch_bytes_max: parse_value(image.effective_config(topic, "max.message.bytes"))
            .unwrap_or(defaults.batch_bytes_max),
        ..defaults
    };
    largest_batch(&log.clamped().0)
}

/// Returns the value that the log actually uses for `key` if the configured one is clamped, and
/// `None` otherwise.
pub fn honoured_value<'a>(
    setting_value: impl Fn(&str) -> Option<&'a str>,
    key: &str,
) -> Option<u64> {
    let configured = setting_value(key);
    let (log, clamped) = log_config(&LogConfig::default(), setting_value).clamped();
    if key == "max.message.bytes" {
        let honoured = largest_batch(&log);
        return (parse_value::<usize>(configured)? != honoured).then_some(honoured as u64);
    }
    if key == "internal.segment.bytes" {
        configured?;
        return (parse_value(configured) != Some(log.segment_bytes)).then_some(log.segment_bytes);
    }
    let bounds = clamped.iter().find(|bounds| bounds.name == key)?;
    Some(bounds.value.clamp(bounds.min, bounds.max))
}

fn largest_batch(log: &LogConfig) -> usize {
    let segment_bytes = usize::try_from(log.segment_bytes).unwrap_or(usize::MAX);
    log.batch_bytes_max.min(segment_bytes)
}

/// Builds a log configuration from the topic's settings and `defaults`.
fn log_config<'a>(
    defaults: &LogConfig,
    setting_value: impl Fn(&str) -> Option<&'a str>,
) -> LogConfig {
    LogConfig {
        segment_bytes: segment_bytes(&setting_value).unwrap_or(defaults.segment_bytes),
        segment_ms: parse_value(setting_value("segment.ms")).unwrap_or(defaults.segment_ms),
        index_interval_bytes: parse_value(setting_value("index.interval.bytes"))
            .unwrap_or(defaults.index_interval_bytes),
        index_bytes_max: parse_value(setting_value("segment.index.bytes"))
            .unwrap_or(defaults.index_bytes_max),
        batch_bytes_max: parse_value(setting_value("max.message.bytes"))
            .unwrap_or(defaults.batch_bytes_max),
        flush_messages: parse_value(setting_value("flush.messages"))
            .unwrap_or(defaults.flush_messages),
        // Kafka uses `i64::MAX` for "never", which needs no timer.
        flush_ms: parse_value(setting_value("flush.ms")).filter(|ms| *ms < i64::MAX.unsigned_abs()),
        timestamp_type: match setting_value("message.timestamp.type") {
            Some("LogAppendTime") => TimestampType::LogAppendTime,
            _ => TimestampType::CreateTime,
        },
        compacted: has_policy(setting_value("cleanup.policy"), "compact")
            .unwrap_or(defaults.compacted),
        deletes: has_policy(setting_value("cleanup.policy"), "delete").unwrap_or(defaults.deletes),
        segment_jitter_ms: parse_value(setting_value("segment.jitter.ms"))
            .unwrap_or(defaults.segment_jitter_ms),
        retention_ms: parse_limit(setting_value("retention.ms")).unwrap_or(defaults.retention_ms),
        retention_bytes: parse_limit(setting_value("retention.bytes"))
            .unwrap_or(defaults.retention_bytes),
        file_delete_delay_ms: parse_value(setting_value("file.delete.delay.ms"))
            .unwrap_or(defaults.file_delete_delay_ms),
        compaction_lag_ms_max: parse_value(setting_value("max.compaction.lag.ms"))
            .unwrap_or(defaults.compaction_lag_ms_max),
        preallocate: parse_value(setting_value("preallocate")).unwrap_or(defaults.preallocate),
        ..defaults.clone()
    }
}

/// Returns the configured segment size. `internal.segment.bytes` overrides `segment.bytes`.
fn segment_bytes<'a>(setting_value: impl Fn(&str) -> Option<&'a str>) -> Option<u64> {
    let internal =
        parse_limit(setting_value("internal.segment.bytes")).map(Option::unwrap_or_default);
    internal.or_else(|| parse_value(setting_value("segment.bytes")))
}

/// Returns whether `policy` includes `expected`, or `None` if it is unset.
fn has_policy(policy: Option<&str>, expected: &str) -> Option<bool> {
    Some(policy?.split(',').any(|part| part.trim() == expected))
}

/// Parses a limit, where a negative number means unlimited.
fn parse_limit(value: Option<&str>) -> Option<Option<u64>> {
    parse_value::<i64>(value).map(|value| u64::try_from(value).ok())
}

fn parse_value<T: std::str::FromStr>(value: Option<&str>) -> Option<T> {
    value?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use trimaran_commit_log::CompactionSettings;
    use trimaran_metadata::record::{Config, ConfigResourceType, Partition, RegisterBroker, Topic};
    use trimaran_metadata::settings::TOPIC_SETTINGS;
    use trimaran_metadata::{ChangeReason, FenceReason, LeaderRecovery, MetadataRecord};
    use trimaran_types::{
        BrokerEpoch, DirectoryId, IncarnationId, LeaderEpoch, PartitionEpoch, PartitionIndex,
        TopicId,
    };

    use super::*;

    /// Builds an image that has one single-partition topic with these settings.
    fn image_with(name: &TopicName, settings: &[(&str, &str)]) -> MetadataImage {
        let uuid = uuid::Uuid::from_u128(1);
        let (topic_id, directory) = (TopicId::from_uuid(uuid), DirectoryId::from_uuid(uuid));
        let broker = RegisterBroker {
            broker_id: BrokerId(1),
            incarnation_id: IncarnationId::from_uuid(uuid),
            broker_epoch: BrokerEpoch(0),
            client_address: "127.0.0.1:1".to_owned(),
            inter_node_address: "127.0.0.1:2".to_owned(),
            kafka_address: None,
            listeners: Vec::new(),
            rack: None,
            directories: vec![directory],
            fenced: false,
            in_controlled_shutdown: false,
            reason: FenceReason::Registered,
            origin: None,
        };
        let topic = Topic::new(name.clone(), topic_id);
        let partition = Partition {
            topic_id,
            partition: PartitionIndex(0),
            directories: vec![directory],
            replicas: vec![BrokerId(1)],
            isr: vec![BrokerId(1)],
            leader: Some(BrokerId(1)),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            leader_recovery: LeaderRecovery::Recovered,
            history: trimaran_metadata::record::ReplicaHistory::default(),
            adding_replicas: Vec::new(),
            removing_replicas: Vec::new(),
            eligible_leader_replicas: Vec::new(),
            last_known_eligible: Vec::new(),
            reason: ChangeReason::Created,
            reason_broker: None,
            origin: None,
        };
        let mut records: Vec<MetadataRecord> = vec![broker.into(), topic.into(), partition.into()];
        records.extend(settings.iter().map(|(key, value)| {
            MetadataRecord::Config(Config {
                resource_type: ConfigResourceType::Topic,
                resource_name: name.to_string(),
                name: (*key).to_owned(),
                value: Some((*value).to_owned()),
            })
        }));
        let image = MetadataImage::default().replay_pending(&records);
        image.expect("the records are valid")
    }

    fn settings_with(settings: &[(&str, &str)]) -> (MetadataImage, TopicName, TopicSettings) {
        let name = TopicName::new("flights").expect("a legal name");
        let image = image_with(&name, settings);
        let topic = image.topics.by_name(&name).expect("there");
        let state = topic.partition(PartitionIndex(0)).expect("there");
        let defaults = LogDefaults {
            broker_id: BrokerId(1),
            log: LogConfig::default(),
            file: BTreeMap::new(),
        };
        let settings = TopicSettings::from_image(&image, &name, state, &defaults);
        (image, name, settings)
    }

    #[test]
    fn clamping_one_setting_leaves_the_others_unchanged() {
        for (setting, value) in [
            ("segment.bytes", "100"),
            ("max.message.bytes", "0"),
            ("segment.index.bytes", "4"),
        ] {
            let configured = [
                ("cleanup.policy", "compact"),
                (setting, value),
                ("flush.messages", "9"),
            ];
            let (image, name, settings) = settings_with(&configured);
            assert!(settings.log.compacted && !settings.log.deletes, "{setting}");
            assert_eq!(settings.log.flush_messages, 9);
            assert_eq!(settings.log.check(), Ok(()));
            let clamped: Vec<_> = settings.clamped.iter().map(|error| error.name).collect();
            assert_eq!(clamped, [setting]);
            assert_eq!(settings.batch_bytes_max(), batch_bytes_max(&image, &name));
        }
    }

    #[test]
    fn advertised_defaults_match_the_effective_defaults() {
        let name_and_default = |setting: &trimaran_metadata::settings::TopicSetting| {
            Some((setting.name, setting.default?))
        };
        let advertised: Vec<_> = TOPIC_SETTINGS.iter().filter_map(name_and_default).collect();
        let (_, _, nothing_set) = settings_with(&[]);
        let (_, _, mut all_set) = settings_with(&advertised);
        // `i64::MAX` milliseconds also means "never".
        let never = i64::MAX.unsigned_abs();
        assert_eq!(all_set.log.compaction_lag_ms_max, never);
        assert!(nothing_set.log.compaction_lag_ms_max >= never);
        all_set.log.compaction_lag_ms_max = nothing_set.log.compaction_lag_ms_max;
        assert_eq!(all_set, nothing_set);
        let default = |name| {
            advertised
                .iter()
                .find(|(setting_name, _)| *setting_name == name)
                .unwrap()
                .1
        };
        let compaction = CompactionSettings::default();
        for (name, effective) in [
            (
                "delete.retention.ms",
                compaction.delete_retention_ms.to_string(),
            ),
            ("min.compaction.lag.ms", compaction.lag_ms_min.to_string()),
            (
                "min.cleanable.dirty.ratio",
                compaction.dirty_ratio_min.to_string(),
            ),
        ] {
            assert_eq!(default(name), effective, "{name}");
        }
    }

    #[test]
    fn honoured_value_reports_the_clamped_value() {
        let honoured = |setting: &str, value: &str| {
            let (image, name, _) = settings_with(&[(setting, value)]);
            honoured_value(|key| image.effective_config(&name, key), setting)
        };
        assert_eq!(honoured("max.message.bytes", "20971520"), None);
        assert_eq!(
            honoured("max.message.bytes", "200000000"),
            Some(134_217_728)
        );
        assert_eq!(honoured("max.message.bytes", "1048588"), None);
        assert_eq!(honoured("segment.bytes", "14"), Some(1024));
        assert_eq!(honoured("segment.bytes", "1048576"), None);
        assert_eq!(honoured("retention.bytes", "-5"), None);
    }

    #[test]
    fn retention_falls_back_on_the_brokers_own_file() {
        let file = [("log.retention.ms", "-1"), ("log.roll.ms", "5")];
        let defaults = LogDefaults {
            broker_id: BrokerId(1),
            log: LogConfig::default(),
            file: file
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
        };
        for (own, expected) in [(&[][..], None), (&[("retention.ms", "9")], Some(9))] {
            let (image, name, _) = settings_with(own);
            let state = image.partitions().next().unwrap().state;
            let log = TopicSettings::from_image(&image, &name, state, &defaults).log;
            assert_eq!(log.retention_ms, expected);
            assert_eq!(log.segment_ms, LogConfig::default().segment_ms);
        }
    }

    #[test]
    fn an_empty_cleanup_policy_neither_deletes_nor_compacts() {
        let (_, _, settings) = settings_with(&[("cleanup.policy", "")]);
        assert!(!settings.log.deletes && !settings.log.compacted);
    }

    #[test]
    fn internal_segment_bytes_overrides_segment_bytes() {
        for (value, expected, honoured) in [("4096", 4096, None), ("-1", 1024, Some(1024))] {
            let key = "internal.segment.bytes";
            let (image, name, settings) =
                settings_with(&[("segment.bytes", "2000000"), (key, value)]);
            assert_eq!(settings.log.segment_bytes, expected);
            assert_eq!(batch_bytes_max(&image, &name) as u64, expected);
            let setting_value = |key: &str| image.effective_config(&name, key);
            assert_eq!(honoured_value(setting_value, key), honoured);
        }
    }

    #[test]
    fn segment_size_limits_the_batch_size() {
        let (image, name, settings) = settings_with(&[("segment.bytes", "2000")]);
        assert_eq!(batch_bytes_max(&image, &name), 2000);
        assert_eq!(settings.batch_bytes_max(), 2000);
    }
}

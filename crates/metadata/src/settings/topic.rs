//! [`TOPIC_SETTINGS`]: the settings of a topic, by Kafka's names.

use super::schema_validation::{DEFAULT_STRATEGY, STRATEGY_NAMES};
use super::{AllowedValues, DELETION_PROTECTION, SchemaValidation, SettingScope};

/// A setting of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicSetting {
    /// The setting's topic-level name.
    pub name: &'static str,
    /// The broker setting that holds its default (Kafka's `ServerTopicConfigSynonyms`); `None` if it can
    /// be set only on a topic.
    pub cluster_name: Option<&'static str>,
    /// The allowed values.
    pub values: AllowedValues,
    /// The default value, or `None` if the default is unlimited.
    pub default: Option<&'static str>,
    /// The scope at which the default can be set.
    pub reach: SettingScope,
}

impl TopicSetting {
    /// Internal settings are listed only for topics that set them, as in Kafka. The settings for
    /// schema validation count as internal, so that tools can copy a listing to a Kafka cluster.
    pub fn is_internal(&self) -> bool {
        self.name.starts_with("internal.")
            || SchemaValidation::is_setting(self.name)
            || self.name == DELETION_PROTECTION
    }
}

const INT_MAX: i64 = i32::MAX as i64;
const LONG_MAX: i64 = i64::MAX;

const fn from(low: i64) -> AllowedValues {
    int(low, LONG_MAX)
}

const fn int(low: i64, high: i64) -> AllowedValues {
    AllowedValues::Integer { low, high }
}

/// Defines a setting whose default can be overridden per broker.
const fn per_broker(
    name: &'static str,
    cluster_name: &'static str,
    values: AllowedValues,
    default: Option<&'static str>,
) -> TopicSetting {
    TopicSetting {
        name,
        cluster_name: Some(cluster_name),
        values,
        default,
        reach: SettingScope::OneBroker,
    }
}

/// Defines a setting whose default can only be set cluster-wide.
const fn cluster_wide(
    name: &'static str,
    cluster_name: &'static str,
    values: AllowedValues,
    default: Option<&'static str>,
) -> TopicSetting {
    TopicSetting {
        reach: SettingScope::WholeCluster,
        ..per_broker(name, cluster_name, values, default)
    }
}

/// A setting that has no broker-level default.
const fn topic_only(
    name: &'static str,
    values: AllowedValues,
    default: Option<&'static str>,
) -> TopicSetting {
    TopicSetting {
        cluster_name: None,
        ..cluster_wide(name, name, values, default)
    }
}

const CODECS: AllowedValues =
    AllowedValues::OneOf(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]);
const GZIP_LEVELS: AllowedValues = AllowedValues::Level { low: 1, high: 9 };
const POLICIES: AllowedValues = AllowedValues::ListOf(&["delete", "compact"]);
const STRATEGIES: AllowedValues = AllowedValues::OneOf(STRATEGY_NAMES);
const TIMES: AllowedValues = AllowedValues::OneOf(&["CreateTime", "LogAppendTime"]);

/// Every topic setting of Kafka 4.4 (`LogConfig`) and those for schema validation, sorted by name.
///
/// A value that Kafka accepts and a log cannot use is accepted too: the log uses the nearest usable
/// value. `remote.copy.lag.*` are stored and reported, but uploads are never postponed.
/// `errors.deadletterqueue.group.enable` has no effect either, because the permission to write to a
/// topic decides whether a group may use it.
#[rustfmt::skip]
pub const TOPIC_SETTINGS: &[TopicSetting] = &[
    cluster_wide("cleanup.policy", "log.cleanup.policy", POLICIES, Some("delete")),
    cluster_wide("compression.gzip.level", "compression.gzip.level", GZIP_LEVELS, Some("-1")),
    cluster_wide("compression.lz4.level", "compression.lz4.level", int(1, 17), Some("9")),
    cluster_wide("compression.type", "compression.type", CODECS, Some("producer")),
    cluster_wide("compression.zstd.level", "compression.zstd.level", int(-131_072, 22), Some("3")),
    topic_only("confluent.key.schema.validation", AllowedValues::Boolean, Some("false")),
    topic_only("confluent.key.subject.name.strategy", STRATEGIES, Some(DEFAULT_STRATEGY)),
    topic_only("confluent.value.schema.validation", AllowedValues::Boolean, Some("false")),
    topic_only("confluent.value.subject.name.strategy", STRATEGIES, Some(DEFAULT_STRATEGY)),
    per_broker("delete.retention.ms", "log.cleaner.delete.retention.ms", from(0), Some("86400000")),
    topic_only(DELETION_PROTECTION, AllowedValues::Boolean, Some("false")),
    topic_only("errors.deadletterqueue.group.enable", AllowedValues::Boolean, Some("false")),
    per_broker("file.delete.delay.ms", "log.segment.delete.delay.ms", from(0), Some("60000")),
    cluster_wide("flush.messages", "log.flush.interval.messages", from(1), Some("1")),
    per_broker("flush.ms", "log.flush.interval.ms", from(0), None),
    topic_only("follower.replication.throttled.replicas", AllowedValues::Replicas, Some("")),
    per_broker("index.interval.bytes", "log.index.interval.bytes", int(0, INT_MAX), Some("4096")),
    topic_only("internal.segment.bytes", int(-INT_MAX - 1, INT_MAX), None),
    topic_only("key.schema.payload.validation", AllowedValues::Boolean, Some("false")),
    topic_only("leader.replication.throttled.replicas", AllowedValues::Replicas, Some("")),
    per_broker("local.retention.bytes", "log.local.retention.bytes", from(-2), Some("-2")),
    per_broker("local.retention.ms", "log.local.retention.ms", from(-2), Some("-2")),
    cluster_wide("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", from(1), Some("9223372036854775807")),
    cluster_wide("max.decompressed.message.bytes", "max.decompressed.message.bytes", int(1, INT_MAX - 8), Some("2147483639")),
    cluster_wide("max.message.bytes", "message.max.bytes", int(0, INT_MAX), Some("9437184")),
    cluster_wide("message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms", from(0), Some("3600000")),
    cluster_wide("message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms", from(0), Some("9223372036854775807")),
    cluster_wide("message.timestamp.type", "log.message.timestamp.type", TIMES, Some("CreateTime")),
    per_broker("min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", AllowedValues::Ratio, Some("0.5")),
    cluster_wide("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", from(0), Some("0")),
    cluster_wide("min.insync.replicas", "min.insync.replicas", int(1, INT_MAX), Some("2")),
    per_broker("preallocate", "log.preallocate", AllowedValues::Boolean, Some("true")),
    per_broker("remote.copy.lag.bytes", "log.remote.copy.lag.bytes", from(-1), Some("-1")),
    per_broker("remote.copy.lag.ms", "log.remote.copy.lag.ms", from(-1), Some("0")),
    topic_only("remote.log.copy.disable", AllowedValues::Boolean, Some("false")),
    topic_only("remote.log.delete.on.disable", AllowedValues::Boolean, Some("false")),
    topic_only("remote.storage.enable", AllowedValues::Boolean, Some("false")),
    per_broker("retention.bytes", "log.retention.bytes", from(i64::MIN), Some("-1")),
    per_broker("retention.ms", "log.retention.ms", from(-1), Some("604800000")),
    cluster_wide("segment.bytes", "log.segment.bytes", int(14, INT_MAX), Some("1073741824")),
    per_broker("segment.index.bytes", "log.index.size.max.bytes", int(4, INT_MAX), Some("10485760")),
    per_broker("segment.jitter.ms", "log.roll.jitter.ms", from(0), Some("0")),
    per_broker("segment.ms", "log.roll.ms", from(1), Some("604800000")),
    cluster_wide("unclean.leader.election.enable", "unclean.leader.election.enable", AllowedValues::Boolean, Some("false")),
    topic_only("value.schema.payload.validation", AllowedValues::Boolean, Some("false")),
];

/// The setting of this name.
pub fn topic_setting(name: &str) -> Option<&'static TopicSetting> {
    let index = TOPIC_SETTINGS.binary_search_by(|setting| setting.name.cmp(name));
    TOPIC_SETTINGS.get(index.ok()?)
}

/// Returns the topic setting whose cluster-wide default is named `cluster_name`.
pub fn topic_setting_by_cluster_name(cluster_name: &str) -> Option<&'static TopicSetting> {
    TOPIC_SETTINGS
        .iter()
        .find(|setting| setting.cluster_name == Some(cluster_name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MIN_INSYNC_REPLICAS_DEFAULT;

    #[test]
    fn every_setting_is_found_by_both_names_and_may_have_its_default() {
        for setting in TOPIC_SETTINGS {
            assert_eq!(topic_setting(setting.name), Some(setting));
            if let Some(cluster_name) = setting.cluster_name {
                assert_eq!(topic_setting_by_cluster_name(cluster_name), Some(setting));
            }
            if let Some(default) = setting.default {
                assert_eq!(setting.values.normalise(default).as_deref(), Ok(default));
            }
        }
        assert_eq!(topic_setting("retention"), None);
        assert_eq!(topic_setting_by_cluster_name("retention.ms"), None);
        let minimum = topic_setting("min.insync.replicas").unwrap().default;
        assert_eq!(minimum, Some(&*MIN_INSYNC_REPLICAS_DEFAULT.to_string()));
    }
}

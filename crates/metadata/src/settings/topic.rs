//! [`TOPIC_SETTINGS`]: the settings of a topic, by Kafka's names.

use self::SettingClass::{Explicit, Local, Observable, Placement, Retention};
use super::schema_validation::{DEFAULT_STRATEGY, STRATEGY_NAMES};
use super::{AllowedValues, DELETION_PROTECTION, SchemaValidation, SettingScope};

/// The smallest ISR that accepts a write with `acks=all`. The topic's and the cluster's setting share the name.
pub const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
/// The topic setting that names the topics whose readers alone may read this copy of their records.
pub const ORIGIN_TOPICS: &str = "acl.origin.topics";

/// Whether a setting follows its topic to another cluster, whose defaults may differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingClass {
    /// It decides when records are deleted. Mirrors and restores keep its value, even a built-in default.
    /// Of two numbers, the negative or else the larger one keeps more records.
    Retention,
    /// Clients notice it, so a mirror also copies a value that the source's brokers set.
    Observable,
    /// It is mirrored and restored if the topic itself sets it.
    Explicit,
    /// It concerns a cluster's replicas, disks or bucket. It is restored, but not mirrored.
    Local,
    /// It names brokers, so it is neither mirrored nor restored.
    Placement,
}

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
    /// How mirrors and restores treat it.
    pub class: SettingClass,
    /// One sentence, which tools display next to the value.
    pub description: &'static str,
}

impl TopicSetting {
    /// Internal settings are listed only for topics that set them, as in Kafka. The settings for
    /// schema validation count as internal, so that tools can copy a listing to a Kafka cluster.
    pub fn is_internal(&self) -> bool {
        self.name.starts_with("internal.")
            || SchemaValidation::is_setting(self.name)
            || [DELETION_PROTECTION, ORIGIN_TOPICS].contains(&self.name)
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
    class: SettingClass,
    description: &'static str,
) -> TopicSetting {
    TopicSetting {
        name,
        cluster_name: Some(cluster_name),
        values,
        default,
        reach: SettingScope::OneBroker,
        class,
        description,
    }
}

/// Defines a setting whose default can only be set cluster-wide.
const fn cluster_wide(
    name: &'static str,
    cluster_name: &'static str,
    values: AllowedValues,
    default: Option<&'static str>,
    class: SettingClass,
    description: &'static str,
) -> TopicSetting {
    TopicSetting {
        reach: SettingScope::WholeCluster,
        ..per_broker(name, cluster_name, values, default, class, description)
    }
}

/// A setting that has no broker-level default.
const fn topic_only(
    name: &'static str,
    values: AllowedValues,
    default: Option<&'static str>,
    class: SettingClass,
    description: &'static str,
) -> TopicSetting {
    TopicSetting {
        cluster_name: None,
        ..cluster_wide(name, name, values, default, class, description)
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
    topic_only(ORIGIN_TOPICS, AllowedValues::TopicNames, None, Explicit,
        "The topics from which this one was copied; a reader needs Read on them too. An empty list detaches it."),
    cluster_wide("cleanup.policy", "log.cleanup.policy", POLICIES, Some("delete"), Retention,
        "What happens to old segments: 'delete' removes them, 'compact' keeps the last record of each key, an empty list keeps everything."),
    cluster_wide("compression.gzip.level", "compression.gzip.level", GZIP_LEVELS, Some("-1"), Explicit,
        "The gzip compression level, used if compression.type is gzip."),
    cluster_wide("compression.lz4.level", "compression.lz4.level", int(1, 17), Some("9"), Explicit,
        "The lz4 compression level, used if compression.type is lz4; 9 selects the fast compressor."),
    cluster_wide("compression.type", "compression.type", CODECS, Some("producer"), Observable,
        "How records are compressed in the log; 'producer' keeps them as they were sent."),
    cluster_wide("compression.zstd.level", "compression.zstd.level", int(-131_072, 22), Some("3"), Explicit,
        "The zstd compression level, used if compression.type is zstd."),
    topic_only("confluent.key.schema.validation", AllowedValues::Boolean, Some("false"), Explicit,
        "Whether each key must carry the id of a schema that is registered under its subject."),
    topic_only("confluent.key.subject.name.strategy", STRATEGIES, Some(DEFAULT_STRATEGY), Explicit,
        "How schema validation derives the subject of a key."),
    topic_only("confluent.value.schema.validation", AllowedValues::Boolean, Some("false"), Explicit,
        "Whether each value must carry the id of a schema that is registered under its subject."),
    topic_only("confluent.value.subject.name.strategy", STRATEGIES, Some(DEFAULT_STRATEGY), Explicit,
        "How schema validation derives the subject of a value."),
    per_broker("delete.retention.ms", "log.cleaner.delete.retention.ms", from(0), Some("86400000"), Retention,
        "How long a compacted topic keeps tombstones."),
    topic_only(DELETION_PROTECTION, AllowedValues::Boolean, Some("false"), Local,
        "Whether requests to delete the topic are rejected."),
    topic_only("errors.deadletterqueue.group.enable", AllowedValues::Boolean, Some("false"), Explicit,
        "Marks a dead-letter topic in Kafka; no effect, because Trimaran does not require the mark."),
    per_broker("file.delete.delay.ms", "log.segment.delete.delay.ms", from(0), Some("60000"), Explicit,
        "How long the files of deleted segments stay on the disk."),
    cluster_wide("flush.messages", "log.flush.interval.messages", from(1), Some("1"), Local,
        "Number of records after which a log is synced to disk; with 1, every acknowledged record is on disk."),
    per_broker("flush.ms", "log.flush.interval.ms", from(0), None, Local,
        "Maximum time before a log is synced to disk, regardless of the number of records."),
    topic_only("follower.replication.throttled.replicas", AllowedValues::Replicas, Some(""), Placement,
        "Followers that Kafka's tools mark for throttling; the throttle applies to every replica that a reassignment adds."),
    per_broker("index.interval.bytes", "log.index.interval.bytes", int(0, INT_MAX), Some("4096"), Explicit,
        "Number of log bytes between consecutive index entries."),
    topic_only("internal.segment.bytes", int(-INT_MAX - 1, INT_MAX), None, Explicit,
        "Overrides segment.bytes; intended for tests."),
    topic_only("key.schema.payload.validation", AllowedValues::Boolean, Some("false"), Explicit,
        "Whether each key must conform to its schema, which must be registered under its subject."),
    topic_only("leader.replication.throttled.replicas", AllowedValues::Replicas, Some(""), Placement,
        "Leaders that Kafka's tools mark for throttling; the throttle applies to every replica that a reassignment adds."),
    per_broker("local.retention.bytes", "log.local.retention.bytes", from(-2), Some("-2"), Local,
        "With tiered storage, the size above which uploaded segments leave the brokers; -2 follows retention.bytes."),
    per_broker("local.retention.ms", "log.local.retention.ms", from(-2), Some("-2"), Local,
        "With tiered storage, the age at which uploaded segments leave the brokers; -2 follows retention.ms."),
    cluster_wide("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", from(1), Some("9223372036854775807"), Observable,
        "Maximum time that a record waits for compaction."),
    cluster_wide("max.decompressed.message.bytes", "max.decompressed.message.bytes", int(1, INT_MAX - 8), Some("2147483639"), Explicit,
        "Maximum size of a record in a compressed batch, in bytes after decompression."),
    cluster_wide("max.message.bytes", "message.max.bytes", int(0, INT_MAX), Some("9437184"), Observable,
        "Maximum size of a record batch, in bytes as sent by the producer."),
    cluster_wide("message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms", from(0), Some("3600000"), Observable,
        "How far in the future a record's timestamp may be."),
    cluster_wide("message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms", from(0), Some("9223372036854775807"), Observable,
        "How far in the past a record's timestamp may be."),
    cluster_wide("message.timestamp.type", "log.message.timestamp.type", TIMES, Some("CreateTime"), Observable,
        "Whether a record's timestamp is the producer's create time or the log append time."),
    per_broker("min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", AllowedValues::Ratio, Some("0.5"), Explicit,
        "Minimum fraction of a log that must be uncompacted before compaction runs."),
    cluster_wide("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", from(0), Some("0"), Retention,
        "Minimum age of a record before it may be compacted."),
    cluster_wide("min.insync.replicas", "min.insync.replicas", int(1, INT_MAX), Some("2"), Local,
        "Minimum number of in-sync replicas required to accept a record sent with acks=all."),
    per_broker("preallocate", "log.preallocate", AllowedValues::Boolean, Some("true"), Local,
        "Whether disk space is preallocated for new records, which makes syncs faster."),
    per_broker("remote.copy.lag.bytes", "log.remote.copy.lag.bytes", from(-1), Some("-1"), Local,
        "Accepted for Kafka's tools; uploads are never postponed."),
    per_broker("remote.copy.lag.ms", "log.remote.copy.lag.ms", from(-1), Some("0"), Local,
        "Accepted for Kafka's tools; uploads are never postponed."),
    topic_only("remote.log.copy.disable", AllowedValues::Boolean, Some("false"), Local,
        "Whether uploads are stopped. What the bucket has stays readable."),
    topic_only("remote.log.delete.on.disable", AllowedValues::Boolean, Some("false"), Local,
        "Must be true to turn remote.storage.enable off, which deletes the topic's records in the bucket."),
    topic_only("remote.storage.enable", AllowedValues::Boolean, Some("false"), Local,
        "Whether the topic uses tiered storage."),
    per_broker("retention.bytes", "log.retention.bytes", from(i64::MIN), Some("-1"), Retention,
        "Size of a partition above which its oldest segments are deleted; -1 for no limit."),
    per_broker("retention.ms", "log.retention.ms", from(-1), Some("604800000"), Retention,
        "Age above which segments are deleted; -1 for no limit."),
    cluster_wide("segment.bytes", "log.segment.bytes", int(14, INT_MAX), Some("1073741824"), Explicit,
        "Maximum size of a log segment."),
    per_broker("segment.index.bytes", "log.index.size.max.bytes", int(4, INT_MAX), Some("10485760"), Explicit,
        "Maximum size of a segment's index."),
    per_broker("segment.jitter.ms", "log.roll.jitter.ms", from(0), Some("0"), Explicit,
        "Maximum random reduction of segment.ms, so that logs do not all roll at once."),
    per_broker("segment.ms", "log.roll.ms", from(1), Some("604800000"), Explicit,
        "Time after which a log rolls a new segment, even if the current one is not full."),
    cluster_wide("unclean.leader.election.enable", "unclean.leader.election.enable", AllowedValues::Boolean, Some("false"), Local,
        "Whether a replica that may be missing acknowledged records can be elected as a last resort, which loses those records."),
    topic_only("value.schema.payload.validation", AllowedValues::Boolean, Some("false"), Explicit,
        "Whether each value must conform to its schema, which must be registered under its subject."),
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

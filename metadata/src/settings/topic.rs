//! [`TOPIC_SETTINGS`]: the settings of a topic, by Kafka's names.

use super::{Reach, Values};

/// A setting of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicSetting {
    /// Its name on a topic.
    pub name: &'static str,
    /// The broker setting that holds its default (Kafka's `ServerTopicConfigSynonyms`); `None` if it can
    /// be set only on a topic.
    pub cluster_name: Option<&'static str>,
    /// What it may be.
    pub values: Values,
    /// What holds where nothing is set; `None` where there is no bound then.
    pub default: Option<&'static str>,
    /// For whom the default can be set.
    pub reach: Reach,
}

impl TopicSetting {
    /// Internal settings are listed only for topics that set them, as in Kafka.
    pub fn is_internal(&self) -> bool {
        self.name.starts_with("internal.")
    }
}

const INT_MAX: i64 = i32::MAX as i64;
const LONG_MAX: i64 = i64::MAX;

const fn from(low: i64) -> Values {
    int(low, LONG_MAX)
}

const fn int(low: i64, high: i64) -> Values {
    Values::Integer { low, high }
}

/// For all brokers and for one.
const fn own(
    name: &'static str,
    cluster_name: &'static str,
    values: Values,
    default: Option<&'static str>,
) -> TopicSetting {
    TopicSetting {
        name,
        cluster_name: Some(cluster_name),
        values,
        default,
        reach: Reach::OneBroker,
    }
}

/// For all brokers alike.
const fn shared(
    name: &'static str,
    cluster_name: &'static str,
    values: Values,
    default: Option<&'static str>,
) -> TopicSetting {
    TopicSetting {
        reach: Reach::WholeCluster,
        ..own(name, cluster_name, values, default)
    }
}

/// A setting that has no broker-level default.
const fn topic_only(
    name: &'static str,
    values: Values,
    default: Option<&'static str>,
) -> TopicSetting {
    TopicSetting {
        cluster_name: None,
        ..shared(name, name, values, default)
    }
}

const CODECS: Values =
    Values::OneOf(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]);
const GZIP_LEVELS: Values = Values::Level { low: 1, high: 9 };
const NO_TIERED_STORAGE: Values = Values::Disabled("there is no tiered storage");
const POLICIES: Values = Values::ListOf(&["delete", "compact"]);
const TIMES: Values = Values::OneOf(&["CreateTime", "LogAppendTime"]);

/// Every topic setting of Kafka 4.4 (`LogConfig`), sorted by name.
///
/// A value that Kafka accepts and a log cannot use is accepted too: the log uses the nearest usable
/// value. The `local.*` and `remote.*` settings take effect only with tiered storage, and
/// `errors.deadletterqueue.group.enable` only with share groups; they are stored and reported, as in a
/// Kafka cluster without those features.
#[rustfmt::skip]
pub const TOPIC_SETTINGS: &[TopicSetting] = &[
    shared("cleanup.policy", "log.cleanup.policy", POLICIES, Some("delete")),
    shared("compression.gzip.level", "compression.gzip.level", GZIP_LEVELS, Some("-1")),
    shared("compression.lz4.level", "compression.lz4.level", int(1, 17), Some("9")),
    shared("compression.type", "compression.type", CODECS, Some("producer")),
    shared("compression.zstd.level", "compression.zstd.level", int(-131_072, 22), Some("3")),
    own("delete.retention.ms", "log.cleaner.delete.retention.ms", from(0), Some("86400000")),
    topic_only("errors.deadletterqueue.group.enable", Values::Boolean, Some("false")),
    own("file.delete.delay.ms", "log.segment.delete.delay.ms", from(0), Some("60000")),
    shared("flush.messages", "log.flush.interval.messages", from(1), Some("1")),
    own("flush.ms", "log.flush.interval.ms", from(0), None),
    topic_only("follower.replication.throttled.replicas", Values::Replicas, Some("")),
    own("index.interval.bytes", "log.index.interval.bytes", int(0, INT_MAX), Some("4096")),
    topic_only("internal.segment.bytes", int(-INT_MAX - 1, INT_MAX), None),
    topic_only("leader.replication.throttled.replicas", Values::Replicas, Some("")),
    own("local.retention.bytes", "log.local.retention.bytes", from(-2), Some("-2")),
    own("local.retention.ms", "log.local.retention.ms", from(-2), Some("-2")),
    shared("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", from(1), Some("9223372036854775807")),
    shared("max.decompressed.message.bytes", "max.decompressed.message.bytes", int(1, INT_MAX - 8), Some("2147483639")),
    shared("max.message.bytes", "message.max.bytes", int(0, INT_MAX), Some("9437184")),
    shared("message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms", from(0), Some("3600000")),
    shared("message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms", from(0), Some("9223372036854775807")),
    shared("message.timestamp.type", "log.message.timestamp.type", TIMES, Some("CreateTime")),
    own("min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", Values::Ratio, Some("0.5")),
    shared("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", from(0), Some("0")),
    shared("min.insync.replicas", "min.insync.replicas", int(1, INT_MAX), Some("2")),
    own("preallocate", "log.preallocate", Values::Boolean, Some("true")),
    own("remote.copy.lag.bytes", "log.remote.copy.lag.bytes", from(-1), Some("-1")),
    own("remote.copy.lag.ms", "log.remote.copy.lag.ms", from(-1), Some("0")),
    topic_only("remote.log.copy.disable", Values::Boolean, Some("false")),
    topic_only("remote.log.delete.on.disable", Values::Boolean, Some("false")),
    topic_only("remote.storage.enable", NO_TIERED_STORAGE, Some("false")),
    own("retention.bytes", "log.retention.bytes", from(i64::MIN), Some("-1")),
    own("retention.ms", "log.retention.ms", from(-1), Some("604800000")),
    shared("segment.bytes", "log.segment.bytes", int(14, INT_MAX), Some("1073741824")),
    own("segment.index.bytes", "log.index.size.max.bytes", int(4, INT_MAX), Some("10485760")),
    own("segment.jitter.ms", "log.roll.jitter.ms", from(0), Some("0")),
    own("segment.ms", "log.roll.ms", from(1), Some("604800000")),
    shared("unclean.leader.election.enable", "unclean.leader.election.enable", Values::Boolean, Some("false")),
];

/// The setting of this name.
pub fn topic_setting(name: &str) -> Option<&'static TopicSetting> {
    let place = TOPIC_SETTINGS.binary_search_by(|setting| setting.name.cmp(name));
    TOPIC_SETTINGS.get(place.ok()?)
}

/// The setting of which this is the default for all topics.
pub fn topic_setting_of_cluster(cluster_name: &str) -> Option<&'static TopicSetting> {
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
                assert_eq!(topic_setting_of_cluster(cluster_name), Some(setting));
            }
            if let Some(default) = setting.default {
                assert_eq!(setting.values.kept_form(default).as_deref(), Ok(default));
            }
        }
        assert_eq!(topic_setting("retention"), None);
        assert_eq!(topic_setting_of_cluster("retention.ms"), None);
        let minimum = topic_setting("min.insync.replicas").unwrap().default;
        assert_eq!(minimum, Some(&*MIN_INSYNC_REPLICAS_DEFAULT.to_string()));
    }
}

//! [`GROUP_SETTINGS`]: the settings of a group, and [`ShareGroupSettings`], their parsed values.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use trimaran_types::TopicName;

use super::streams_group as streams;
use super::{AllowedValues, InvalidValue, ShareOffsetReset, StreamsGroupSettings};
use crate::image::MetadataImage;

/// The maximum length of a group id.
pub const GROUP_ID_BYTES_MAX: usize = 16 * 1024;

/// The name of the group setting that selects the topic for dead letters.
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

const CONSUMER_HEARTBEAT_INTERVAL: &str = "consumer.heartbeat.interval.ms";
const CONSUMER_SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";
const COPY_DEAD_LETTERS: &str = "errors.deadletterqueue.copy.record.enable";
const OFFSET_RESET: &str = "share.auto.offset.reset";
const DELIVERY_COUNT_LIMIT: &str = "share.delivery.count.limit";
const HEARTBEAT_INTERVAL: &str = "share.heartbeat.interval.ms";
const ISOLATION_LEVEL: &str = "share.isolation.level";
const LEASED_RECORDS_MAX: &str = "share.partition.max.record.locks";
const LEASE_DURATION: &str = "share.record.lock.duration.ms";
const RENEW: &str = "share.renew.acknowledge.enable";
const RETRY_BACKOFF_MAX: &str = "share.retry.backoff.max.ms";
const RETRY_BACKOFF: &str = "share.retry.backoff.ms";
const SESSION_TIMEOUT: &str = "share.session.timeout.ms";

/// A setting of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupSetting {
    /// The setting's name.
    pub name: &'static str,
    /// The value that is reported for a group that does not set one.
    pub default: &'static str,
    values: GroupValues,
}

/// The values that a group setting accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum GroupValues {
    General(AllowedValues),
    OffsetReset,
    /// The name of a topic that is not internal, or the empty string.
    Topic,
    /// A possibly empty list of distinct client tags.
    Tags,
}

const fn define(name: &'static str, values: GroupValues, default: &'static str) -> GroupSetting {
    GroupSetting {
        name,
        default,
        values,
    }
}

const fn int(low: i64, high: i64) -> GroupValues {
    GroupValues::General(AllowedValues::Integer { low, high })
}

/// The maximum length of a list of client tags.
const TAGS_BYTES_MAX: usize = 1024;

const STREAMS_ASSIGNORS: GroupValues = GroupValues::General(AllowedValues::OneOf(&["sticky"]));
const BOOLEAN: GroupValues = GroupValues::General(AllowedValues::Boolean);
const ISOLATION_LEVELS: GroupValues = GroupValues::General(AllowedValues::OneOf(&[
    "read_uncommitted",
    "read_committed",
]));

/// Every setting of a group, sorted by name. The names are Kafka's (`GroupConfig`), except for
/// those of the retry backoff, which Kafka lacks.
pub const GROUP_SETTINGS: &[GroupSetting] = &[
    define(CONSUMER_HEARTBEAT_INTERVAL, int(100, 600_000), "5000"),
    define(CONSUMER_SESSION_TIMEOUT, int(2_000, 3_600_000), "45000"),
    define(COPY_DEAD_LETTERS, BOOLEAN, "true"),
    define(DEAD_LETTER_TOPIC, GroupValues::Topic, ""),
    define(OFFSET_RESET, GroupValues::OffsetReset, "latest"),
    define(DELIVERY_COUNT_LIMIT, int(1, 1_000), "5"),
    define(HEARTBEAT_INTERVAL, int(100, 600_000), "5000"),
    define(ISOLATION_LEVEL, ISOLATION_LEVELS, "read_uncommitted"),
    define(LEASED_RECORDS_MAX, int(1, 10_000), "2000"),
    define(LEASE_DURATION, int(1_000, 3_600_000), "30000"),
    define(RENEW, BOOLEAN, "true"),
    define(RETRY_BACKOFF_MAX, int(0, 86_400_000), "900000"),
    define(RETRY_BACKOFF, int(0, 86_400_000), "0"),
    define(SESSION_TIMEOUT, int(2_000, 3_600_000), "45000"),
    define(streams::RECOVERY_LAG, int(0, i64::MAX), "10000"),
    define(streams::ASSIGNMENT_INTERVAL, int(0, 600_000), "1000"),
    define(streams::ASSIGNOR, STREAMS_ASSIGNORS, "sticky"),
    define(streams::ASSIGNOR_OFFLOAD, BOOLEAN, "true"),
    define(streams::HEARTBEAT_INTERVAL, int(100, 600_000), "5000"),
    define(streams::INITIAL_DELAY, int(0, 3_600_000), "3000"),
    define(streams::STANDBY_REPLICAS, int(0, 10), "0"),
    define(streams::WARMUP_REPLICAS, int(0, 1_000), "2"),
    define(streams::RACK_AWARE_TAGS, GroupValues::Tags, ""),
    define(streams::SESSION_TIMEOUT, int(500, 3_600_000), "45000"),
    define(streams::TASK_OFFSET_INTERVAL, int(100, 86_400_000), "60000"),
];

/// Returns the group setting of this name.
pub fn group_setting(name: &str) -> Option<&'static GroupSetting> {
    GROUP_SETTINGS.iter().find(|setting| setting.name == name)
}

/// Returns whether the group setting `name` applies to consumer groups instead of share or streams groups.
pub fn is_consumer_setting(name: &str) -> bool {
    name.starts_with("consumer.")
}

/// Returns whether a broker's file can set the default of the group setting `name`, with the prefix `group.`.
pub fn has_broker_default(name: &str) -> bool {
    is_consumer_setting(name)
        || ShareGroupSettings::BROKER_DEFAULTS.contains(&name)
        || StreamsGroupSettings::BROKER_DEFAULTS.contains(&name)
}

/// The timing of the members that use the consumer protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConsumerTiming {
    /// `consumer.session.timeout.ms`.
    pub session_timeout_ms: u32,
    /// `consumer.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: u32,
}

impl ConsumerTiming {
    /// Applies a group's own settings to these defaults of a broker. If only one of the two is set, and
    /// members would time out between their heartbeats, the interval is shortened.
    #[must_use]
    pub fn for_group(mut self, image: &MetadataImage, group: &str) -> Self {
        for (name, value) in image.configs.group(group) {
            match name {
                CONSUMER_HEARTBEAT_INTERVAL => parse_into(&mut self.heartbeat_interval_ms, value),
                CONSUMER_SESSION_TIMEOUT => parse_into(&mut self.session_timeout_ms, value),
                _ => {}
            }
        }
        if self.heartbeat_interval_ms >= self.session_timeout_ms {
            self.heartbeat_interval_ms = self.session_timeout_ms / 2;
        }
        self
    }
}

/// Checks that `group` can have settings. The group need not exist.
///
/// # Errors
/// Returns a message if the id is empty or longer than [`GROUP_ID_BYTES_MAX`].
pub fn validate_group_id(group: &str) -> Result<(), String> {
    match group.len() {
        0 => Err("the group id is empty; there are no defaults for all groups".to_owned()),
        1..=GROUP_ID_BYTES_MAX => Ok(()),
        bytes => Err(format!(
            "the group id has {bytes} bytes; the limit is {GROUP_ID_BYTES_MAX}"
        )),
    }
}

impl GroupSetting {
    /// Validates and normalises a value. Whitespace around the value is ignored.
    ///
    /// # Errors
    /// Fails if the value is not allowed.
    pub fn normalise(&self, text: &str) -> Result<String, InvalidValue> {
        let text = text.trim();
        let (is_valid, expected) = match self.values {
            GroupValues::General(values) => return values.normalise(text),
            GroupValues::OffsetReset => (
                ShareOffsetReset::parse(text).is_some(),
                "'earliest', 'latest', or 'by_duration:' and an ISO 8601 duration that is not \
                 negative, such as 'by_duration:PT1H'",
            ),
            GroupValues::Topic => (
                text.is_empty() || (TopicName::new(text).is_ok() && !text.starts_with("__")),
                "a topic name that does not start with '__', or an empty value",
            ),
            GroupValues::Tags => (
                is_tag_list(text),
                "a comma-separated list of distinct client tags, with at most 1024 bytes",
            ),
        };
        if is_valid {
            return Ok(text.to_owned());
        }
        Err(InvalidValue::quoting(text, expected.to_owned()))
    }

    /// Returns the allowed values, or `None` for text with a syntax of its own.
    pub(super) const fn allowed_values(&self) -> Option<AllowedValues> {
        match self.values {
            GroupValues::General(values) => Some(values),
            GroupValues::Tags => Some(AllowedValues::ListOf(&[])),
            GroupValues::OffsetReset | GroupValues::Topic => None,
        }
    }
}

fn is_tag_list(text: &str) -> bool {
    let mut seen = BTreeSet::new();
    let mut tags = streams::tags(text);
    text.len() <= TAGS_BYTES_MAX && tags.all(|tag| !tag.is_empty() && seen.insert(tag))
}

/// The effective settings of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareGroupSettings {
    /// `share.record.lock.duration.ms`: how long a worker holds a record unless it extends its lease.
    pub lease_ms: u32,
    /// `share.delivery.count.limit`: the maximum number of deliveries of a record.
    pub delivery_count_limit: u16,
    /// `share.partition.max.record.locks`: the maximum number of records in flight per partition.
    pub leased_records_max: u32,
    /// `share.renew.acknowledge.enable`: whether workers may extend leases.
    pub is_renew_enabled: bool,
    /// `share.auto.offset.reset`, or `None` if the group does not set it. The unset value is
    /// described as `latest`, but a partition that an HTTP worker reads first starts at `earliest`.
    pub offset_reset: Option<ShareOffsetReset>,
    /// Whether `share.isolation.level` is `read_committed`, or `None` if the group does not set it. HTTP workers
    /// then read only committed records, and Kafka's clients all.
    pub is_read_committed: Option<bool>,
    /// `share.session.timeout.ms`, which is above the heartbeat interval.
    pub session_timeout_ms: u32,
    /// `share.heartbeat.interval.ms`: the interval between a member's heartbeats.
    pub heartbeat_interval_ms: u32,
    /// `share.retry.backoff.ms`: the delay before the second delivery of a record. It doubles with
    /// each further delivery.
    pub retry_backoff_ms: u32,
    /// `share.retry.backoff.max.ms`: the upper bound of that delay.
    pub retry_backoff_max_ms: u32,
    /// `errors.deadletterqueue.topic.name`, or `None` if it is empty. The topic may not exist.
    pub dead_letter_topic: Option<TopicName>,
    /// `errors.deadletterqueue.copy.record.enable`: whether a dead letter contains the record.
    pub copies_dead_letters: bool,
}

impl Default for ShareGroupSettings {
    fn default() -> Self {
        Self {
            lease_ms: 30_000,
            delivery_count_limit: 5,
            leased_records_max: 2_000,
            is_renew_enabled: true,
            offset_reset: None,
            is_read_committed: None,
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            retry_backoff_ms: 0,
            retry_backoff_max_ms: 900_000,
            dead_letter_topic: None,
            copies_dead_letters: true,
        }
    }
}

impl ShareGroupSettings {
    /// The settings whose default a broker's file can set, with the prefix `group.`.
    pub const BROKER_DEFAULTS: [&str; 5] = [
        DELIVERY_COUNT_LIMIT,
        HEARTBEAT_INTERVAL,
        LEASED_RECORDS_MAX,
        LEASE_DURATION,
        SESSION_TIMEOUT,
    ];

    /// Returns the defaults of a broker whose file has these settings.
    pub fn of_broker(file: &BTreeMap<String, String>) -> Self {
        Self::from_values(
            file.iter()
                .filter_map(|(key, value)| Some((key.strip_prefix("group.")?, value.trim()))),
        )
    }

    /// Returns these defaults with a group's own settings.
    #[must_use]
    pub fn for_group(&self, image: &MetadataImage, group: &str) -> Self {
        let mut settings = self.clone();
        image
            .configs
            .group(group)
            .for_each(|(name, value)| settings.set(name, value));
        settings
    }

    /// Returns the settings of `group`. For a group without settings, this costs one map lookup.
    pub fn of(image: &MetadataImage, group: &str) -> Self {
        Self::from_values(image.configs.group(group))
    }

    /// Applies normalised values, by name, to the defaults. Unknown names are ignored.
    pub fn from_values<'a>(values: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut settings = Self::default();
        for (name, value) in values {
            settings.set(name, value);
        }
        settings
    }

    fn set(&mut self, name: &str, value: &str) {
        match name {
            COPY_DEAD_LETTERS => parse_into(&mut self.copies_dead_letters, value),
            DEAD_LETTER_TOPIC => self.dead_letter_topic = TopicName::new(value).ok(),
            OFFSET_RESET => self.offset_reset = ShareOffsetReset::parse(value),
            DELIVERY_COUNT_LIMIT => parse_into(&mut self.delivery_count_limit, value),
            HEARTBEAT_INTERVAL => parse_into(&mut self.heartbeat_interval_ms, value),
            ISOLATION_LEVEL => self.is_read_committed = Some(value == "read_committed"),
            LEASED_RECORDS_MAX => parse_into(&mut self.leased_records_max, value),
            LEASE_DURATION => parse_into(&mut self.lease_ms, value),
            RENEW => parse_into(&mut self.is_renew_enabled, value),
            RETRY_BACKOFF_MAX => parse_into(&mut self.retry_backoff_max_ms, value),
            RETRY_BACKOFF => parse_into(&mut self.retry_backoff_ms, value),
            SESSION_TIMEOUT => parse_into(&mut self.session_timeout_ms, value),
            _ => {}
        }
    }
}

/// Leaves `field` unchanged if `value` is invalid, which the controller's validation prevents.
pub(super) fn parse_into<T: FromStr>(field: &mut T, value: &str) {
    if let Ok(parsed) = value.parse() {
        *field = parsed;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Config, ConfigResourceType};
    use crate::settings::descriptions::description;
    use crate::{ImageDelta, MetadataRecord, Snapshot};

    fn record(group: &str, name: &str, value: Option<&str>) -> MetadataRecord {
        MetadataRecord::from(Config {
            resource_type: ConfigResourceType::Group,
            resource_name: group.to_owned(),
            name: name.to_owned(),
            value: value.map(str::to_owned),
        })
    }

    #[test]
    fn every_setting_is_sorted_documented_and_accepts_its_default() {
        assert!(GROUP_SETTINGS.is_sorted_by_key(|setting| setting.name));
        let page = include_str!("../../../../docs/reference/settings.md");
        for setting in GROUP_SETTINGS {
            let (name, default) = (setting.name, setting.default);
            assert_eq!(setting.normalise(default).as_deref(), Ok(default));
            assert!(description(name).is_some(), "{name}");
            assert!(page.contains(&format!("`{name}`")), "{name}");
        }
    }

    #[test]
    fn reported_defaults_match_the_parsed_defaults() {
        let defaults = GROUP_SETTINGS.iter().map(|it| (it.name, it.default));
        let expected = ShareGroupSettings {
            offset_reset: Some(ShareOffsetReset::Latest),
            is_read_committed: Some(false),
            ..ShareGroupSettings::default()
        };
        assert_eq!(ShareGroupSettings::from_values(defaults), expected);
    }

    #[test]
    fn each_setting_is_parsed_into_its_own_field() {
        let settings = ShareGroupSettings::from_values([
            (COPY_DEAD_LETTERS, "false"),
            (DEAD_LETTER_TOPIC, "failed"),
            (OFFSET_RESET, "earliest"),
            (DELIVERY_COUNT_LIMIT, "1000"),
            (HEARTBEAT_INTERVAL, "100"),
            (ISOLATION_LEVEL, "read_committed"),
            (LEASED_RECORDS_MAX, "7"),
            (LEASE_DURATION, "1001"),
            (RENEW, "false"),
            (RETRY_BACKOFF_MAX, "9"),
            (RETRY_BACKOFF, "8"),
            (SESSION_TIMEOUT, "2000"),
        ]);
        let expected = ShareGroupSettings {
            lease_ms: 1_001,
            delivery_count_limit: 1_000,
            leased_records_max: 7,
            is_renew_enabled: false,
            offset_reset: Some(ShareOffsetReset::Earliest),
            is_read_committed: Some(true),
            session_timeout_ms: 2_000,
            heartbeat_interval_ms: 100,
            retry_backoff_ms: 8,
            retry_backoff_max_ms: 9,
            dead_letter_topic: TopicName::new("failed").ok(),
            copies_dead_letters: false,
        };
        assert_eq!(settings, expected);
    }

    #[test]
    fn consumer_timing_overrides_the_brokers_and_keeps_heartbeats_within_the_session() {
        let timing = |session_timeout_ms, heartbeat_interval_ms| ConsumerTiming {
            session_timeout_ms,
            heartbeat_interval_ms,
        };
        let set = [
            record("a", CONSUMER_SESSION_TIMEOUT, Some("6000")),
            record("b", CONSUMER_HEARTBEAT_INTERVAL, Some("700")),
        ];
        assert_eq!(set[0].metadata_version(), crate::MetadataVersion::V9);
        let image = MetadataImage::default().replay_pending(&set).unwrap();
        let found = ["a", "b", "c"].map(|group| timing(30_000, 8_000).for_group(&image, group));
        assert_eq!(
            found,
            [
                timing(6_000, 3_000),
                timing(30_000, 700),
                timing(30_000, 8_000)
            ]
        );
    }

    #[test]
    fn dead_letter_topic_must_be_valid_and_not_internal() {
        let setting = group_setting(DEAD_LETTER_TOPIC).unwrap();
        assert_eq!(setting.normalise(" _failed ").as_deref(), Ok("_failed"));
        for invalid in ["__failed", "a b", ".."] {
            assert!(setting.normalise(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn settings_are_replayed_per_group_and_survive_a_snapshot() {
        let empty = MetadataImage::default();
        let set = [record("a/b c", RETRY_BACKOFF, Some("8"))];
        let image = empty.replay_pending(&set).unwrap();
        assert_eq!(ShareGroupSettings::of(&image, "a/b c").retry_backoff_ms, 8);
        let other = ShareGroupSettings::of(&image, "a");
        assert_eq!(other, ShareGroupSettings::default());
        let changed = ImageDelta::between(&empty, &image).group_configs;
        assert_eq!(Vec::from_iter(changed), ["a/b c"]);

        let bytes = Snapshot::from_image(&image).encode().unwrap();
        assert_eq!(Snapshot::decode(&bytes).unwrap().image().unwrap(), image);

        let unset = [record("a/b c", RETRY_BACKOFF, None)];
        assert_eq!(image.replay_pending(&unset).unwrap().configs, empty.configs);
        assert!(empty.replay_pending(&[record("", RENEW, None)]).is_err());
    }
}

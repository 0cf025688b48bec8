//! Estimates how many records a change of retention settings deletes. This module does no I/O.
//!
//! The estimate counts offsets, and assumes records of equal size. Brokers delete whole segments, so
//! they may delete some of these records later.

use std::time::Duration;

use indicatif::{HumanBytes, HumanCount};
use trimaran_api::controller::ConfigEntry;
use trimaran_api::rest::{ConfigSource, SettingData};
use trimaran_metadata::settings::{topic_setting, topic_setting_by_cluster_name};

const POLICY: &str = "cleanup.policy";
const RETENTION_MS: &str = "retention.ms";
const RETENTION_BYTES: &str = "retention.bytes";

/// The entries of a request that concern retention, by their topic-level names.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RetentionChange {
    source: ConfigSource,
    entries: Vec<ConfigEntry>,
}

/// The retention limits of a partition. `None` means unlimited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Limits {
    pub(super) ms: Option<u64>,
    pub(super) bytes: Option<u64>,
}

/// The measurements of one partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct PartitionUsage {
    pub(super) records: u64,
    /// The number of records before the first one within the new time limit.
    pub(super) expired_records: u64,
    /// The size of the log, including the segments that are only in the bucket.
    pub(super) bytes: u64,
}

impl RetentionChange {
    /// Returns `None` if no entry concerns retention. `source` is the level that the entries change.
    pub(super) fn new(source: ConfigSource, entries: &[ConfigEntry]) -> Option<Self> {
        let retention_entry = |entry: &ConfigEntry| {
            let name = match source {
                ConfigSource::DynamicTopicConfig => entry.name.as_str(),
                _ => topic_setting_by_cluster_name(&entry.name)?.name,
            };
            [POLICY, RETENTION_MS, RETENTION_BYTES]
                .contains(&name)
                .then(|| ConfigEntry {
                    name: name.to_owned(),
                    value: entry.value.clone(),
                })
        };
        let entries: Vec<ConfigEntry> = entries.iter().filter_map(retention_entry).collect();
        (!entries.is_empty()).then_some(Self { source, entries })
    }

    /// Returns whether the change removes a topic's own value, after which a broker's value may apply.
    pub(super) fn unsets_topic_setting(&self) -> bool {
        self.source == ConfigSource::DynamicTopicConfig
            && self.entries.iter().any(|entry| entry.value.is_none())
    }

    /// Returns what the change amounts to on a broker with these settings. The topic's synonyms
    /// show at most one broker's values.
    pub(super) fn on_broker(&self, broker_settings: &[SettingData]) -> Self {
        let broker_value = |name: &str| {
            let name = topic_setting(name)?.cluster_name?;
            let is_own = |it: &&SettingData| it.source == ConfigSource::DynamicBrokerConfig;
            let mut own = broker_settings.iter().filter(is_own);
            own.find(|setting| setting.name == name)?.value.clone()
        };
        let resolve = |entry: &ConfigEntry| ConfigEntry {
            name: entry.name.clone(),
            value: entry.value.clone().or_else(|| broker_value(&entry.name)),
        };
        Self {
            source: self.source,
            entries: self.entries.iter().map(resolve).collect(),
        }
    }

    /// Returns the limits that become stricter for a topic with these settings, if any do.
    pub(super) fn tightened_limits(&self, settings: &[SettingData]) -> Option<Limits> {
        let find = |name: &str| settings.iter().find(|setting| setting.name == name);
        let before = Limits::parse(|name| find(name)?.value.clone());
        let after = Limits::parse(|name| self.value_after(find(name)?));
        let stricter = |old: Option<u64>, new: Option<u64>| {
            new.filter(|limit| *limit < old.unwrap_or(u64::MAX))
        };
        let limits = Limits {
            ms: stricter(before.ms, after.ms),
            bytes: stricter(before.bytes, after.bytes),
        };
        (limits != Limits::default()).then_some(limits)
    }

    fn value_after(&self, setting: &SettingData) -> Option<String> {
        // `ConfigSource` declares its variants in order of precedence.
        let is_overridden = (setting.source as u8) < (self.source as u8);
        let entry = self.entries.iter().find(|entry| entry.name == setting.name);
        let Some(entry) = entry.filter(|_| !is_overridden) else {
            return setting.value.clone();
        };
        let inherited = setting
            .synonyms
            .iter()
            .find(|synonym| synonym.source != self.source);
        match (&entry.value, inherited) {
            (Some(value), _) => Some(value.clone()),
            (None, Some(synonym)) => synonym.value.clone(),
            (None, None) => topic_setting(&setting.name)?.default.map(str::to_owned),
        }
    }
}

impl Limits {
    /// A negative value is unlimited. So is an invalid one, which the broker rejects.
    fn parse(value: impl Fn(&str) -> Option<String>) -> Self {
        let policies = value(POLICY).unwrap_or_default();
        if !policies.split(',').any(|policy| policy.trim() == "delete") {
            return Self::default();
        }
        let limit = |name: &str| value(name)?.trim().parse::<u64>().ok();
        Self {
            ms: limit(RETENTION_MS),
            bytes: limit(RETENTION_BYTES),
        }
    }

    /// Describes the deletion if these limits delete more than half of the topic's records.
    pub(super) fn warning(self, topic: &str, partitions: &[PartitionUsage]) -> Option<String> {
        let total: u64 = partitions.iter().map(|usage| usage.records).sum();
        let deleted: u64 = partitions
            .iter()
            .map(|usage| self.deleted_records(usage))
            .sum();
        if deleted <= total / 2 {
            return None;
        }
        let mut limits = Vec::new();
        if let Some(ms) = self.ms {
            let duration = humantime::format_duration(Duration::from_millis(ms));
            limits.push(format!("{RETENTION_MS}={ms} ({duration})"));
        }
        if let Some(bytes) = self.bytes {
            limits.push(format!(
                "{RETENTION_BYTES}={bytes} ({} per partition)",
                HumanBytes(bytes)
            ));
        }
        Some(format!(
            "about {} of {} records in topic '{topic}' exceed {}",
            HumanCount(deleted),
            HumanCount(total),
            limits.join(" or ")
        ))
    }

    fn deleted_records(self, usage: &PartitionUsage) -> u64 {
        let excess_bytes = self
            .bytes
            .map_or(0, |limit| usage.bytes.saturating_sub(limit));
        let excess_records = scale(usage.records, excess_bytes, usage.bytes);
        excess_records.max(usage.expired_records).min(usage.records)
    }
}

/// Returns `value * numerator / denominator` without overflow, or 0 if the denominator is 0.
pub(super) fn scale(value: u64, numerator: u64, denominator: u64) -> u64 {
    let product = u128::from(value) * u128::from(numerator);
    let quotient = product.checked_div(u128::from(denominator)).unwrap_or(0);
    u64::try_from(quotient).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use trimaran_api::rest::ConfigSynonym;

    use super::*;

    const TOPIC: ConfigSource = ConfigSource::DynamicTopicConfig;
    const CLUSTER: ConfigSource = ConfigSource::DynamicDefaultBrokerConfig;

    fn change(source: ConfigSource, name: &str, value: Option<&str>) -> Option<RetentionChange> {
        let entry = ConfigEntry {
            name: name.to_owned(),
            value: value.map(str::to_owned),
        };
        RetentionChange::new(source, &[entry])
    }

    fn setting(name: &str, values: &[(&str, ConfigSource)]) -> SettingData {
        let synonym = |(value, source): &(&str, ConfigSource)| ConfigSynonym {
            name: name.to_owned(),
            value: Some((*value).to_owned()),
            source: *source,
        };
        let synonyms = values.iter().map(synonym).collect();
        SettingData::new(
            name.to_owned(),
            Some(values[0].0.to_owned()),
            false,
            synonyms,
        )
    }

    fn settings(policy: &str) -> [SettingData; 3] {
        [
            setting(POLICY, &[(policy, TOPIC)]),
            setting(RETENTION_MS, &[("9000", TOPIC), ("5000", CLUSTER)]),
            setting(RETENTION_BYTES, &[("-1", ConfigSource::DefaultConfig)]),
        ]
    }

    fn by_time(ms: u64) -> Limits {
        Limits {
            ms: Some(ms),
            bytes: None,
        }
    }

    fn by_size(bytes: u64) -> Limits {
        Limits {
            ms: None,
            bytes: Some(bytes),
        }
    }

    #[test]
    fn unsetting_a_topics_retention_is_judged_with_a_brokers_own_value() {
        let values = [
            ("100", ConfigSource::DynamicBrokerConfig),
            ("5000", CLUSTER),
        ];
        let broker = [setting("log.retention.ms", &values)];
        let limits = |value, broker: &[SettingData]| {
            let change = change(TOPIC, RETENTION_MS, value).unwrap();
            change
                .on_broker(broker)
                .tightened_limits(&settings("delete"))
        };
        assert_eq!(limits(None, &broker), Some(by_time(100)));
        assert_eq!(limits(None, &[]), Some(by_time(5000)));
        assert_eq!(limits(Some("10000"), &broker), None);
    }

    fn usage(records: u64, expired_records: u64, bytes: u64) -> PartitionUsage {
        PartitionUsage {
            records,
            expired_records,
            bytes,
        }
    }

    #[test]
    fn other_settings_need_no_estimate() {
        assert!(change(TOPIC, "local.retention.ms", Some("1")).is_none());
        assert!(change(CLUSTER, "num.partitions", Some("1")).is_none());
    }

    #[test]
    fn only_stricter_effective_limits_count() {
        for (policy, name, value, expected) in [
            ("delete", RETENTION_MS, Some("365"), Some(by_time(365))),
            ("delete", RETENTION_MS, None, Some(by_time(5000))),
            ("delete", RETENTION_MS, Some("9000"), None),
            ("delete", RETENTION_MS, Some("-1"), None),
            ("delete", RETENTION_BYTES, Some("0"), Some(by_size(0))),
            ("delete", RETENTION_BYTES, None, None),
            ("compact", RETENTION_MS, Some("365"), None),
            (
                "compact",
                POLICY,
                Some("compact, delete"),
                Some(by_time(9000)),
            ),
            ("compact", POLICY, None, Some(by_time(9000))),
        ] {
            let change = change(TOPIC, name, value).unwrap();
            let limits = change.tightened_limits(&settings(policy));
            assert_eq!(limits, expected, "{policy}: {change:?}");
        }
    }

    #[test]
    fn cluster_default_applies_unless_the_topic_overrides_it() {
        for (name, expected) in [
            ("log.retention.ms", None),
            ("log.retention.bytes", Some(by_size(1))),
        ] {
            let change = change(CLUSTER, name, Some("1")).unwrap();
            assert_eq!(change.tightened_limits(&settings("delete")), expected);
        }
    }

    #[test]
    fn warning_requires_more_than_half_of_the_records() {
        let limits = by_time(365);
        assert_eq!(limits.warning("t", &[usage(0, 0, 0)]), None);
        assert_eq!(limits.warning("t", &[usage(2000, 1000, 1)]), None);
        assert_eq!(
            limits.warning("t", &[usage(2000, 1001, 1)]).unwrap(),
            "about 1,001 of 2,000 records in topic 't' exceed retention.ms=365 (365ms)"
        );
    }

    #[test]
    fn size_limit_applies_to_each_partition() {
        let limits = by_size(1024);
        assert_eq!(limits.warning("t", &[usage(10, 0, 1024); 8]), None);
        assert_eq!(
            limits
                .warning("t", &[usage(100, 0, 10_240), usage(5, 0, 512)])
                .unwrap(),
            "about 90 of 105 records in topic 't' exceed retention.bytes=1024 (1.00 KiB per partition)"
        );
    }
}

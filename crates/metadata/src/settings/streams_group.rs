//! [`StreamsGroupSettings`]: the parsed settings of a streams group.

use std::collections::BTreeMap;

use super::group::parse_into;
use crate::image::MetadataImage;

pub(super) const RECOVERY_LAG: &str = "streams.acceptable.recovery.lag";
pub(super) const ASSIGNMENT_INTERVAL: &str = "streams.assignment.interval.ms";
pub(super) const ASSIGNOR: &str = "streams.assignor.name";
pub(super) const ASSIGNOR_OFFLOAD: &str = "streams.assignor.offload.enable";
pub(super) const HEARTBEAT_INTERVAL: &str = "streams.heartbeat.interval.ms";
pub(super) const INITIAL_DELAY: &str = "streams.initial.rebalance.delay.ms";
pub(super) const STANDBY_REPLICAS: &str = "streams.num.standby.replicas";
pub(super) const WARMUP_REPLICAS: &str = "streams.num.warmup.replicas";
pub(super) const RACK_AWARE_TAGS: &str = "streams.rack.aware.assignment.tags";
pub(super) const SESSION_TIMEOUT: &str = "streams.session.timeout.ms";
pub(super) const TASK_OFFSET_INTERVAL: &str = "streams.task.offset.interval.ms";

/// Returns whether the group setting `name` applies to streams groups.
pub fn is_streams_setting(name: &str) -> bool {
    name.starts_with("streams.")
}

/// The effective settings of a streams group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamsGroupSettings {
    /// `streams.session.timeout.ms`, which is above the heartbeat interval.
    pub session_timeout_ms: u32,
    /// `streams.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: u32,
    /// `streams.initial.rebalance.delay.ms`: how long the first assignment waits for more members.
    pub initial_rebalance_delay_ms: u32,
    /// `streams.assignment.interval.ms`: the minimum time between two assignments.
    pub assignment_interval_ms: u32,
    /// `streams.task.offset.interval.ms`: how often members report their local state.
    pub task_offset_interval_ms: u32,
    /// `streams.acceptable.recovery.lag`, which only the members use.
    pub acceptable_recovery_lag: i64,
    /// `streams.num.standby.replicas`.
    pub standby_replicas: usize,
    /// `streams.rack.aware.assignment.tags`: the client tags in which a task's replicas should differ.
    pub rack_aware_tags: Vec<String>,
}

impl Default for StreamsGroupSettings {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            initial_rebalance_delay_ms: 3_000,
            assignment_interval_ms: 1_000,
            task_offset_interval_ms: 60_000,
            acceptable_recovery_lag: 10_000,
            standby_replicas: 0,
            rack_aware_tags: Vec::new(),
        }
    }
}

impl StreamsGroupSettings {
    /// The settings whose default a broker's file can set, with the prefix `group.`.
    pub const BROKER_DEFAULTS: [&str; 8] = [
        RECOVERY_LAG,
        ASSIGNMENT_INTERVAL,
        HEARTBEAT_INTERVAL,
        INITIAL_DELAY,
        STANDBY_REPLICAS,
        RACK_AWARE_TAGS,
        SESSION_TIMEOUT,
        TASK_OFFSET_INTERVAL,
    ];

    /// Returns the defaults of a broker whose file has these normalised settings.
    pub fn of_broker(file: &BTreeMap<String, String>) -> Self {
        let mut settings = Self::default();
        for (key, value) in file {
            settings.set(key.strip_prefix("group.").unwrap_or_default(), value);
        }
        settings
    }

    /// Returns these defaults with a group's own settings. If members would time out between their
    /// heartbeats, the interval is shortened.
    #[must_use]
    pub fn for_group(&self, image: &MetadataImage, group: &str) -> Self {
        let mut settings = self.clone();
        for (name, value) in image.configs.group(group) {
            settings.set(name, value);
        }
        if settings.heartbeat_interval_ms >= settings.session_timeout_ms {
            settings.heartbeat_interval_ms = settings.session_timeout_ms / 2;
        }
        settings
    }

    /// Returns the settings on which the assignment depends, as Kafka stores them with the group.
    pub fn assignment_settings(&self) -> BTreeMap<String, String> {
        let standbys = self.standby_replicas.to_string();
        let mut settings = BTreeMap::from([("num.standby.replicas".to_owned(), standbys)]);
        if !self.rack_aware_tags.is_empty() {
            let tags = self.rack_aware_tags.join(",");
            settings.insert("rack.aware.assignment.tags".to_owned(), tags);
        }
        settings
    }

    fn set(&mut self, name: &str, value: &str) {
        match name {
            RECOVERY_LAG => parse_into(&mut self.acceptable_recovery_lag, value),
            ASSIGNMENT_INTERVAL => parse_into(&mut self.assignment_interval_ms, value),
            HEARTBEAT_INTERVAL => parse_into(&mut self.heartbeat_interval_ms, value),
            INITIAL_DELAY => parse_into(&mut self.initial_rebalance_delay_ms, value),
            STANDBY_REPLICAS => parse_into(&mut self.standby_replicas, value),
            RACK_AWARE_TAGS => self.rack_aware_tags = tags(value).map(str::to_owned).collect(),
            SESSION_TIMEOUT => parse_into(&mut self.session_timeout_ms, value),
            TASK_OFFSET_INTERVAL => parse_into(&mut self.task_offset_interval_ms, value),
            _ => {}
        }
    }
}

/// Splits a list of client tags, which may be empty.
pub(super) fn tags(list: &str) -> impl Iterator<Item = &str> {
    list.split_terminator(',').map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::group_setting;

    fn of_file(values: &[(&str, &str)]) -> StreamsGroupSettings {
        let entry = |(name, value): &(&str, &str)| (format!("group.{name}"), (*value).to_owned());
        StreamsGroupSettings::of_broker(&values.iter().map(entry).collect())
    }

    #[test]
    fn reported_defaults_match_the_parsed_defaults() {
        let names = StreamsGroupSettings::BROKER_DEFAULTS;
        let defaults = names.map(|name| (name, group_setting(name).unwrap().default));
        assert_eq!(of_file(&defaults), StreamsGroupSettings::default());
    }

    #[test]
    fn each_setting_is_parsed_into_its_own_field() {
        let settings = of_file(&[
            (SESSION_TIMEOUT, "1"),
            (HEARTBEAT_INTERVAL, "2"),
            (INITIAL_DELAY, "3"),
            (ASSIGNMENT_INTERVAL, "4"),
            (TASK_OFFSET_INTERVAL, "5"),
            (RECOVERY_LAG, "6"),
            (STANDBY_REPLICAS, "7"),
            (RACK_AWARE_TAGS, "zone,host"),
        ]);
        let expected = StreamsGroupSettings {
            session_timeout_ms: 1,
            heartbeat_interval_ms: 2,
            initial_rebalance_delay_ms: 3,
            assignment_interval_ms: 4,
            task_offset_interval_ms: 5,
            acceptable_recovery_lag: 6,
            standby_replicas: 7,
            rack_aware_tags: vec!["zone".to_owned(), "host".to_owned()],
        };
        assert_eq!(settings, expected);
    }

    #[test]
    fn tags_must_be_distinct_and_not_empty() {
        let setting = group_setting(RACK_AWARE_TAGS).unwrap();
        assert_eq!(setting.normalise(" zone , host").unwrap(), "zone , host");
        for invalid in ["zone, zone", "zone,,host", &"z".repeat(2_000)] {
            assert!(setting.normalise(invalid).is_err(), "{invalid}");
        }
    }
}

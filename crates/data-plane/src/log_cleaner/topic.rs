//! Reads a topic's compaction settings and the broker's dynamic cleaner settings from the metadata.

use std::time::Duration;

use trimaran_commit_log::CompactionSettings;
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, TopicName};

/// Returns the topic's effective compaction settings. The controllers validate every value, and one
/// that is invalid anyway falls back to the default.
pub(super) fn compaction_settings(
    image: &MetadataImage,
    local_id: BrokerId,
    topic: &TopicName,
) -> CompactionSettings {
    let setting = |key: &str| {
        image
            .effective_config_on_broker(local_id, topic, key)
            .map(str::trim)
    };
    let number = |key: &str| -> Option<u64> { setting(key)?.parse().ok() };
    let ratio = |key: &str| -> Option<f64> {
        let ratio: f64 = setting(key)?.parse().ok()?;
        (0.0..=1.0).contains(&ratio).then_some(ratio)
    };
    let defaults = CompactionSettings::default();
    CompactionSettings {
        dirty_ratio_min: ratio("min.cleanable.dirty.ratio").unwrap_or(defaults.dirty_ratio_min),
        lag_ms_min: number("min.compaction.lag.ms").unwrap_or(defaults.lag_ms_min),
        lag_ms_max: number("max.compaction.lag.ms").unwrap_or(defaults.lag_ms_max),
        delete_retention_ms: number("delete.retention.ms").unwrap_or(defaults.delete_retention_ms),
    }
}

/// Dynamic overrides of `log.cleaner.backoff.ms` and `log.cleaner.io.max.bytes.per.second`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct CleanerOverrides {
    pub(super) backoff: Option<Duration>,
    pub(super) bytes_per_second_max: Option<u64>,
}

pub(super) fn cleaner_overrides(image: &MetadataImage, local_id: BrokerId) -> CleanerOverrides {
    let number = |key: &str| -> Option<u64> { image.broker_config(local_id, key)?.parse().ok() };
    CleanerOverrides {
        backoff: number("log.cleaner.backoff.ms").map(Duration::from_millis),
        bytes_per_second_max: number("log.cleaner.io.max.bytes.per.second"),
    }
}

//! The cluster-wide settings of self-healing, deleted topics and the backup.

use super::{AllowedValues, BrokerSetting, SettingScope};
use crate::image::MetadataImage;
use crate::metadata_version::MetadataVersion;

/// The topic setting that rejects the deletion of its topic.
pub const DELETION_PROTECTION: &str = "deletion.protection.enable";

/// The setting that selects the [`HealingMode`].
pub const HEALING_MODE: BrokerSetting = cluster_setting(
    "self.healing.mode",
    AllowedValues::OneOf(&["off", "suggest", "auto"]),
);
const BROKER_TIMEOUT: BrokerSetting = time_setting("self.healing.broker.timeout.ms", 1_000);
const INTERVAL: BrokerSetting = time_setting("self.healing.interval.ms", 1_000);
const GRACE: BrokerSetting = time_setting("delete.topic.grace.ms", 0);
const BACKUP_RETENTION: BrokerSetting = time_setting("remote.log.backup.retention.ms", 0);
pub(super) const BACKUP_ALL_TOPICS: BrokerSetting =
    cluster_setting("remote.log.backup.all.topics", AllowedValues::Boolean);

/// The settings, each with its default. A broker's configuration file may also set them.
pub const MAINTENANCE_SETTINGS: [(BrokerSetting, &str); 6] = [
    (HEALING_MODE, "suggest"),
    (BROKER_TIMEOUT, "900000"),
    (INTERVAL, "60000"),
    (GRACE, "900000"),
    (BACKUP_RETENTION, "86400000"),
    (BACKUP_ALL_TOPICS, "false"),
];

const fn cluster_setting(name: &'static str, values: AllowedValues) -> BrokerSetting {
    BrokerSetting {
        name,
        values,
        reach: SettingScope::WholeCluster,
        topic_setting: None,
    }
}

const fn time_setting(name: &'static str, low: i64) -> BrokerSetting {
    const YEAR_MS: i64 = 365 * 24 * 3_600_000;
    cluster_setting(name, AllowedValues::Integer { low, high: YEAR_MS })
}

/// What the cluster does about lost brokers, new brokers, filling disks and uneven traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealingMode {
    /// It does nothing.
    Off,
    /// `trimaran health` shows the moves that `Auto` would start.
    Suggest,
    /// It moves replicas and leaders.
    Auto,
}

/// The values of [`MAINTENANCE_SETTINGS`] that are in effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MaintenanceSettings {
    /// `self.healing.mode`. Below `metadata.version` 8, `auto` acts as `suggest`.
    pub mode: HealingMode,
    /// `self.healing.broker.timeout.ms`: a broker counts as lost after this long without a heartbeat.
    pub broker_timeout_ms: u64,
    /// `self.healing.interval.ms`: the time between two examinations of the cluster.
    pub interval_ms: u64,
    /// `delete.topic.grace.ms`: how long a deleted topic can be restored. It is 0 below
    /// `metadata.version` 8.
    pub deletion_grace_ms: u64,
    /// `remote.log.backup.retention.ms`: how far back a restore can go. It is 0 below `metadata.version` 11.
    pub backup_retention_ms: u64,
}

impl MaintenanceSettings {
    /// Reads the settings from `image`.
    pub fn from_image(image: &MetadataImage) -> Self {
        let [mode, timeout, interval, grace, retention, _] = MAINTENANCE_SETTINGS
            .map(|(setting, default)| image.cluster_default(setting.name).1.unwrap_or(default));
        let is_supported = image.metadata_version() >= MetadataVersion::V8;
        let number = |text: &str| text.parse().unwrap_or(u64::MAX);
        Self {
            mode: match mode {
                "off" => HealingMode::Off,
                "auto" if is_supported => HealingMode::Auto,
                _ => HealingMode::Suggest,
            },
            broker_timeout_ms: number(timeout),
            interval_ms: number(interval),
            deletion_grace_ms: if is_supported { number(grace) } else { 0 },
            backup_retention_ms: if super::has_checkpoints(image) {
                number(retention)
            } else {
                0
            },
        }
    }
}

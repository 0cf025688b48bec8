//! [`GroupsConfig`] from a broker's file.

use std::time::Duration;

use trimaran_config::{ConfigError, Settings};
use trimaran_coordinator::CoordinatorSettings;

use super::{DAY_MS, MIB, NEVER_MS, checked, ms};
use crate::coordination::InternalTopicConfig;
use crate::groups::{GroupsConfig, OFFSETS_TOPIC};

/// Most minutes that offsets may be kept for: Kafka's own bound.
const RETENTION_MINUTES_MAX: u64 = i32::MAX as u64;

/// The longest time that a member may be silent or waited for.
const HOUR_MS: u32 = 60 * 60 * 1000;

/// Most members of a group, whose assignment is one record.
const MEMBERS_MAX: usize = 10_000;

/// The longest string of Kafka's protocol, which bounds the metadata of a committed offset.
const METADATA_BYTES_MAX: usize = 32_767;

/// The longest that the creation of an internal topic is waited for.
pub(super) const CREATION_TIMEOUT: Duration = Duration::from_secs(10);

/// `request_timeout` bounds what a first request may wait for the topic.
pub(super) fn from_settings(
    settings: &Settings,
    request_timeout: Duration,
) -> Result<GroupsConfig, ConfigError> {
    let defaults = CoordinatorSettings::default();
    let minutes = defaults.offsets_retention_ms / 60_000;
    let minutes: u64 = settings.limit(
        "offsets.retention.minutes",
        minutes,
        1,
        RETENTION_MINUTES_MAX,
    )?;
    Ok(GroupsConfig {
        topic: InternalTopicConfig {
            name: OFFSETS_TOPIC,
            creation_timeout: request_timeout.min(CREATION_TIMEOUT),
            partitions: settings.bounded("offsets.topic.num.partitions", 50, 1, 10_000)?,
            replication_factor: checked::factor(settings, "offsets.topic.replication.factor")?,
            segment_bytes: settings.limit(
                "offsets.topic.segment.bytes",
                100 * MIB as u64,
                MIB as u64,
                i32::MAX.unsigned_abs().into(),
            )?,
        },
        groups: CoordinatorSettings {
            offsets_retention_ms: minutes * 60_000,
            offsets_check_interval_ms: settings.limit(
                "offsets.retention.check.interval.ms",
                defaults.offsets_check_interval_ms,
                1,
                NEVER_MS,
            )?,
            offset_metadata_bytes_max: settings.limit(
                "offset.metadata.max.bytes",
                defaults.offset_metadata_bytes_max,
                0,
                METADATA_BYTES_MAX,
            )?,
            ..bounds_of_groups(settings)?
        },
        instance_timeout: ms(
            settings,
            "consumer.instance.timeout.ms",
            300_000,
            1_000,
            DAY_MS,
        )?,
    })
}

fn bounds_of_groups(settings: &Settings) -> Result<CoordinatorSettings, ConfigError> {
    let defaults = CoordinatorSettings::default();
    let ms = |key, default: u32, low| settings.limit(key, default, low, HOUR_MS);
    let least = defaults.classic_session_timeout_min_ms;
    let least = ms("group.min.session.timeout.ms", least, 1)?;
    let most = defaults.classic_session_timeout_max_ms.max(least);
    Ok(CoordinatorSettings {
        session_timeout_ms: ms(
            "group.consumer.session.timeout.ms",
            defaults.session_timeout_ms,
            100,
        )?,
        heartbeat_interval_ms: ms(
            "group.consumer.heartbeat.interval.ms",
            defaults.heartbeat_interval_ms,
            10,
        )?,
        group_size_max: settings.limit(
            "group.max.size",
            defaults.group_size_max,
            1,
            MEMBERS_MAX,
        )?,
        classic_session_timeout_min_ms: least,
        classic_session_timeout_max_ms: settings.limit(
            "group.max.session.timeout.ms",
            most,
            least,
            i32::MAX.unsigned_abs(),
        )?,
        classic_join_delay_ms: settings.bounded(
            "group.initial.rebalance.delay.ms",
            defaults.classic_join_delay_ms,
            0,
            u64::from(HOUR_MS),
        )?,
        ..defaults
    })
}

//! Reads the settings of the group and transaction coordinators.

use std::collections::BTreeMap;
use std::time::Duration;

use trimaran_broker_coordinators::groups::{GroupsConfig, OFFSETS_TOPIC};
use trimaran_broker_coordinators::runtime::InternalTopicConfig;
use trimaran_broker_coordinators::transactions::{TRANSACTIONS_TOPIC, TransactionsConfig};
use trimaran_config::{ConfigError, Settings};
use trimaran_coordinator::{CoordinatorSettings, TransactionSettings};
use trimaran_metadata::settings::{ShareGroupSettings, StreamsGroupSettings, group_setting};

use super::{DAY_MS, MIB, NEVER_MS, duration_setting, replication_factor};

/// The maximum offset retention in minutes, as in Kafka.
const RETENTION_MINUTES_MAX: u64 = i32::MAX as u64;

/// The upper bound of the session, heartbeat and rebalance settings.
const HOUR_MS: u32 = 60 * 60 * 1000;

/// The maximum group size. It is bounded because a group's assignment is stored in one record.
const MEMBERS_MAX: usize = 10_000;

/// The longest string of Kafka's protocol, which bounds the metadata of a committed offset.
const METADATA_BYTES_MAX: usize = 32_767;

/// The maximum time to wait for the creation of an internal topic.
const CREATION_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads the group settings. `request_timeout` limits how long the first request waits for the
/// topic's creation.
pub(super) fn groups_config(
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
            replication_factor: replication_factor(settings, "offsets.topic.replication.factor")?,
            min_isr: None,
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
            ..coordinator_settings(settings)?
        },
        instance_timeout: duration_setting(
            settings,
            "consumer.instance.timeout.ms",
            300_000,
            1_000,
            DAY_MS,
        )?,
    })
}

fn coordinator_settings(settings: &Settings) -> Result<CoordinatorSettings, ConfigError> {
    let defaults = CoordinatorSettings::default();
    let ms = |key, default: u32, low| settings.limit(key, default, low, HOUR_MS);
    let min_session_ms = defaults.classic_session_timeout_min_ms;
    let min_session_ms = ms("group.min.session.timeout.ms", min_session_ms, 0)?;
    let max_session_ms = defaults.classic_session_timeout_max_ms.max(min_session_ms);
    let share_values = group_defaults(settings, &ShareGroupSettings::BROKER_DEFAULTS)?;
    let streams_values = group_defaults(settings, &StreamsGroupSettings::BROKER_DEFAULTS)?;
    Ok(CoordinatorSettings {
        share_defaults: ShareGroupSettings::of_broker(&share_values),
        streams_defaults: StreamsGroupSettings::of_broker(&streams_values),
        streams_group_size_max: settings.limit(
            "group.streams.max.size",
            defaults.streams_group_size_max,
            1,
            MEMBERS_MAX,
        )?,
        share_group_size_max: settings.limit(
            "group.share.max.size",
            defaults.share_group_size_max,
            1,
            defaults.share_group_size_max,
        )?,
        migration_policy: settings
            .or("group.consumer.migration.policy", defaults.migration_policy)?,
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
        classic_session_timeout_min_ms: min_session_ms,
        classic_session_timeout_max_ms: settings.limit(
            "group.max.session.timeout.ms",
            max_session_ms,
            min_session_ms,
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

/// Reads the transaction settings. `request_timeout` limits how long the first request waits for
/// the topic's creation.
pub(super) fn transactions_config(
    settings: &Settings,
    request_timeout: Duration,
) -> Result<TransactionsConfig, ConfigError> {
    let defaults = TransactionSettings::default();
    // Kafka defines these settings as ints.
    let ms_max = i32::MAX.unsigned_abs();
    Ok(TransactionsConfig {
        topic: InternalTopicConfig {
            name: TRANSACTIONS_TOPIC,
            partitions: settings.bounded("transaction.state.log.num.partitions", 50, 1, 10_000)?,
            replication_factor: replication_factor(
                settings,
                "transaction.state.log.replication.factor",
            )?,
            min_isr: settings.optional_bounded("transaction.state.log.min.isr", 1, i32::MAX)?,
            segment_bytes: settings.limit(
                "transaction.state.log.segment.bytes",
                100 * MIB as u64,
                MIB as u64,
                i32::MAX.unsigned_abs().into(),
            )?,
            creation_timeout: request_timeout.min(CREATION_TIMEOUT),
        },
        transactions: TransactionSettings {
            timeout_max_ms: settings.limit(
                "transaction.max.timeout.ms",
                defaults.timeout_max_ms,
                1,
                ms_max,
            )?,
            id_expiration_ms: settings.limit(
                "transactional.id.expiration.ms",
                defaults.id_expiration_ms,
                1,
                ms_max.into(),
            )?,
        },
    })
}

/// Reads and normalises the broker's defaults for the group settings `names`.
fn group_defaults(
    settings: &Settings,
    names: &[&str],
) -> Result<BTreeMap<String, String>, ConfigError> {
    let mut values = BTreeMap::new();
    for setting in names.iter().copied().filter_map(group_setting) {
        let key = format!("group.{}", setting.name);
        let text: String = settings.or(&key, setting.default.to_owned())?;
        let value = setting
            .normalise(&text)
            .map_err(|error| ConfigError::invalid(&key, &text, error.to_string()))?;
        values.insert(key, value);
    }
    Ok(values)
}

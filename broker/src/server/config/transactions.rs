//! Reads [`TransactionsConfig`] from the broker's settings.

use std::time::Duration;

use trimaran_config::{ConfigError, Settings};
use trimaran_coordinator::TransactionSettings;

use super::groups::CREATION_TIMEOUT;
use super::{MIB, checked};
use crate::coordinators::runtime::InternalTopicConfig;
use crate::coordinators::transactions::{TRANSACTIONS_TOPIC, TransactionsConfig};

/// Reads the transaction settings. `request_timeout` limits how long the first request waits for
/// the topic's creation.
pub(super) fn from_settings(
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
            replication_factor: checked::replication_factor(
                settings,
                "transaction.state.log.replication.factor",
            )?,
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

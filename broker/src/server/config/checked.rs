//! Settings that need validation beyond their type. Invalid values are rejected at start-up rather
//! than on first use.

use trimaran_config::{ConfigError, Settings};
use trimaran_types::limits::REPLICATION_FACTOR_MAX;

use crate::server::logging;

/// Reads an optional replication factor and checks its range.
pub(super) fn replication_factor(
    settings: &Settings,
    key: &str,
) -> Result<Option<i64>, ConfigError> {
    settings.optional_bounded(key, 1, i64::from(REPLICATION_FACTOR_MAX))
}

/// Reads `logging.level`, and rejects a value that would silence the log by mistake.
pub(super) fn log_level(settings: &Settings) -> Result<String, ConfigError> {
    let key = "logging.level";
    let level = settings.or(key, "info".to_owned())?;
    match logging::check_level(&level) {
        Ok(()) => Ok(level),
        Err(cause) => Err(ConfigError::Value {
            key: key.to_owned(),
            value: level,
            cause,
        }),
    }
}

//! Settings of which more is asked than their form: refused before the broker starts, not when they
//! are used.

use trimaran_config::{ConfigError, Settings};
use trimaran_types::limits::REPLICATION_FACTOR_MAX;

use crate::logging;

/// A number of replicas that a topic can have, or no key.
pub(super) fn factor(settings: &Settings, key: &str) -> Result<Option<i64>, ConfigError> {
    settings.optional_bounded(key, 1, i64::from(REPLICATION_FACTOR_MAX))
}

/// `logging.level`: one that would not silence the log by mistake.
pub(super) fn level(settings: &Settings) -> Result<String, ConfigError> {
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

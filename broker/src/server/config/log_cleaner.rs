//! Reads [`LogCleanerConfig`] from the broker's settings, with Kafka's defaults.

use trimaran_config::{ConfigError, Settings};
use trimaran_data_plane::config::LogCleanerConfig;
use trimaran_metadata::settings::CLEANER_RATE;

use super::{MIB, NEVER_MS, duration_setting};

pub(super) fn from_settings(settings: &Settings) -> Result<LogCleanerConfig, ConfigError> {
    Ok(LogCleanerConfig {
        is_enabled: settings.or("log.cleaner.enable", true)?,
        threads: settings.bounded("log.cleaner.threads", 1, 1, 16)?,
        dedupe_bytes_max: settings.limit(
            "log.cleaner.dedupe.buffer.size",
            128 * MIB,
            MIB,
            64 * 1024 * MIB,
        )?,
        io_bytes: settings.bounded("log.cleaner.io.buffer.size", 512 * 1024, 4096, 64 * MIB)?,
        io_bytes_per_second_max: io_rate(settings)?,
        backoff: duration_setting(settings, "log.cleaner.backoff.ms", 15_000, 10, NEVER_MS)?,
    })
}

/// Kafka's default for the cleaner's I/O limit: Java's `Double.MAX_VALUE`, which means unlimited.
const UNLIMITED_RATE: &str = "1.7976931348623157E308";

/// The I/O limit in bytes per second, or `None` if it is unlimited.
fn io_rate(settings: &Settings) -> Result<Option<u64>, ConfigError> {
    let key = CLEANER_RATE.name;
    settings.record_default(key, &UNLIMITED_RATE);
    // Kafka's type is `double`, so the value may have a fraction or an exponent.
    let double = settings
        .peek(key)
        .map(|text| CLEANER_RATE.values.normalise(text));
    let rate = match double {
        Some(Ok(rate)) => settings.optional::<String>(key)?.and(rate.parse().ok()),
        _ => settings.optional_bounded(key, 1024, u64::MAX)?,
    };
    Ok(rate.filter(|rate| *rate < i64::MAX.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    use trimaran_commit_log::CleanerSettings;

    fn read(text: &str) -> Result<LogCleanerConfig, String> {
        let settings = Settings::parse(text, &[]).map_err(|error| error.to_string())?;
        from_settings(&settings).map_err(|error| error.to_string())
    }

    #[test]
    fn defaults_match_kafka_and_errors_name_the_setting() {
        let config = read("").unwrap();
        assert!(config.is_enabled);
        assert_eq!(config.per_thread_settings(), CleanerSettings::default());
        assert_eq!(config.backoff, Duration::from_secs(15));
        assert_eq!(config.io_bytes_per_second_max, None);
        let two = read("log.cleaner.threads = 2").unwrap();
        assert_eq!(two.per_thread_settings().map_bytes_max, 64 * MIB);
        for (text, expected) in [
            (UNLIMITED_RATE, None),
            ("9223372036854775807", None),
            ("1.5E6", Some(1_500_000)),
            ("1MiB", Some(1_048_576)),
        ] {
            let config = read(&format!("log.cleaner.io.max.bytes.per.second={text}")).unwrap();
            assert_eq!(config.io_bytes_per_second_max, expected, "{text}");
        }
        for wrong in [
            "log.cleaner.threads = 0",
            "log.cleaner.dedupe.buffer.size = 1000",
            "log.cleaner.io.max.bytes.per.second = 3",
            "log.cleaner.backoff.ms = 0",
        ] {
            let key = wrong.split(' ').next().unwrap();
            assert!(read(wrong).unwrap_err().contains(key), "{wrong}");
        }
    }
}

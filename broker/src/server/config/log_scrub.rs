//! Reads [`LogScrubConfig`] from the broker's settings.

use trimaran_config::{ConfigError, Settings};
use trimaran_data_plane::config::LogScrubConfig;

use super::{DAY_MS, duration_setting};

pub(super) fn from_settings(settings: &Settings) -> Result<LogScrubConfig, ConfigError> {
    Ok(LogScrubConfig {
        bytes_per_second_max: settings.bounded(
            "log.scrub.io.max.bytes.per.second",
            8 * 1024 * 1024,
            0,
            u64::MAX,
        )?,
        interval: duration_setting(
            settings,
            "log.scrub.interval.ms",
            7 * DAY_MS,
            100,
            365 * DAY_MS,
        )?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn read(text: &str) -> Result<LogScrubConfig, String> {
        let settings = Settings::parse(text, &[]).map_err(|error| error.to_string())?;
        from_settings(&settings).map_err(|error| error.to_string())
    }

    #[test]
    fn scrub_is_weekly_by_default_and_a_zero_rate_disables_it() {
        let config = read("").unwrap();
        assert_eq!(config.bytes_per_second_max, 8 << 20);
        assert_eq!(config.interval, Duration::from_secs(7 * 24 * 3600));
        let off = read("log.scrub.io.max.bytes.per.second = 0").unwrap();
        assert_eq!(off.bytes_per_second_max, 0);
        let wrong = read("log.scrub.interval.ms = 1").unwrap_err();
        assert!(wrong.contains("log.scrub.interval.ms"), "{wrong}");
    }
}

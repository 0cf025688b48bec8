//! Reads the settings of the log directories and their maintenance: retention, compaction and
//! scrubbing.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use trimaran_commit_log::{
    JOURNAL_BYTES_DEFAULT, JOURNAL_BYTES_MAX, JOURNAL_BYTES_MIN, JournalLimits, LogConfig,
    OPEN_FILES_DEFAULT, TAILS_BYTES_DEFAULT,
};
use trimaran_config::{ConfigError, Resources, Settings};
use trimaran_data_plane::config::{LogCleanerConfig, LogScrubConfig};
use trimaran_metadata::settings::CLEANER_RATE;

use super::topic_defaults;
use super::{DAY_MS, MIB, NEVER_MS, duration_setting};

const INITIAL_TASK_DELAY_MS: u64 = 30_000;

/// The log directories and their maintenance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogsConfig {
    /// `log.dirs`: at least one data directory, none of them inside another. The first one also
    /// holds the metadata checkpoint.
    pub dirs: Vec<PathBuf>,
    /// `num.recovery.threads.per.data.dir`: how many logs of a directory are opened concurrently.
    /// The default is 8, because recovery is limited by I/O rather than by CPU.
    pub recovery_threads: usize,
    /// `log.journal.bytes`: the size of the journal that takes a directory's small flushes. The
    /// default is 64 MiB, and 0 disables it.
    pub journal: Option<JournalLimits>,
    /// `log.cache.bytes`: the memory for the latest batches of all logs; default 256 MiB.
    pub cache_bytes: usize,
    /// `log.cache.files`: how many files of inactive segments stay open; default 512.
    pub cached_files: usize,
    /// `log.retention.check.interval.ms`: the interval between checks for expired segments; default
    /// 300,000.
    pub retention_check_interval: Duration,
    /// `producer.id.expiration.ms`: the state of a producer that is idle for this long is deleted;
    /// default 86,400,000 (one day).
    pub producer_id_expiration: Duration,
    /// `log.initial.task.delay.ms`: the delay between start-up and the first retention check and
    /// scrub; default 30,000.
    pub initial_task_delay: Duration,
    /// The configured defaults of topics, such as `log.retention.ms`, with the names and values that they
    /// have in the cluster metadata.
    pub topic_defaults: BTreeMap<String, String>,
    /// `log.dir.min.free.percent`: a directory with less free space is reported and avoided;
    /// default 10.
    pub min_free_percent: u8,
}

impl LogsConfig {
    /// Returns how long retention in the bucket waits after the start: only for a delay that an operator has raised.
    pub(crate) fn remote_retention_delay(&self) -> Duration {
        match self.initial_task_delay > Duration::from_millis(INITIAL_TASK_DELAY_MS) {
            true => self.initial_task_delay,
            false => Duration::ZERO,
        }
    }

    /// Returns the log configuration of a topic without overrides.
    pub fn log_defaults(&self) -> LogConfig {
        let expiration_ms = self.producer_id_expiration.as_millis();
        LogConfig {
            producer_id_expiration_ms: u64::try_from(expiration_ms).unwrap_or(u64::MAX),
            ..LogConfig::default()
        }
    }

    pub(super) fn from_settings(
        settings: &Settings,
        resources: Resources,
    ) -> Result<Self, ConfigError> {
        Ok(Self {
            dirs: dirs(settings)?,
            recovery_threads: settings.bounded("num.recovery.threads.per.data.dir", 8, 1, 256)?,
            journal: journal(settings)?,
            cache_bytes: settings.limit(
                "log.cache.bytes",
                resources.budget(TAILS_BYTES_DEFAULT, MIB),
                MIB,
                64 * 1024 * MIB,
            )?,
            cached_files: settings.limit(
                "log.cache.files",
                resources.cached_files(OPEN_FILES_DEFAULT),
                16,
                1_000_000,
            )?,
            min_free_percent: settings.bounded("log.dir.min.free.percent", 10, 0, 50)?,
            retention_check_interval: duration_setting(
                settings,
                "log.retention.check.interval.ms",
                300_000,
                1,
                NEVER_MS,
            )?,
            producer_id_expiration: duration_setting(
                settings,
                "producer.id.expiration.ms",
                DAY_MS,
                1,
                // Kafka defines this setting as an int.
                i32::MAX.unsigned_abs().into(),
            )?,
            initial_task_delay: duration_setting(
                settings,
                "log.initial.task.delay.ms",
                INITIAL_TASK_DELAY_MS,
                0,
                NEVER_MS,
            )?,
            topic_defaults: topic_defaults::read(settings)?,
        })
    }
}

fn journal(settings: &Settings) -> Result<Option<JournalLimits>, ConfigError> {
    let key = "log.journal.bytes";
    let bytes = settings.bounded(key, JOURNAL_BYTES_DEFAULT, 0, JOURNAL_BYTES_MAX)?;
    if bytes > 0 && bytes < JOURNAL_BYTES_MIN {
        return Err(ConfigError::Value {
            key: key.to_owned(),
            value: bytes.to_string(),
            cause: format!("must be 0 or lie between {JOURNAL_BYTES_MIN} and {JOURNAL_BYTES_MAX}"),
        });
    }
    Ok(JournalLimits::from_size(bytes))
}

fn dirs(settings: &Settings) -> Result<Vec<PathBuf>, ConfigError> {
    let key = "log.dirs";
    let dirs: Vec<PathBuf> = settings.list(key)?;
    if dirs.is_empty() {
        return Err(ConfigError::Missing {
            key: key.to_owned(),
            purpose: "it lists the directories that store the data".to_owned(),
        });
    }
    for (index, dir) in dirs.iter().enumerate() {
        if dirs[..index].contains(dir) {
            return Err(ConfigError::Value {
                key: key.to_owned(),
                value: dir.display().to_string(),
                cause: "the directory is named twice".to_owned(),
            });
        }
        let others = dirs.iter().filter(|other| *other != dir);
        if let Some(outer) = others.into_iter().find(|outer| dir.starts_with(outer)) {
            return Err(ConfigError::Value {
                key: key.to_owned(),
                value: dir.display().to_string(),
                cause: format!("it is inside log directory {}", outer.display()),
            });
        }
    }
    Ok(dirs)
}

/// Reads the settings of log compaction, with Kafka's defaults.
pub(super) fn cleaner_config(
    settings: &Settings,
    resources: Resources,
) -> Result<LogCleanerConfig, ConfigError> {
    Ok(LogCleanerConfig {
        is_enabled: settings.or("log.cleaner.enable", true)?,
        threads: settings.bounded("log.cleaner.threads", 1, 1, 16)?,
        dedupe_bytes_max: settings.limit(
            "log.cleaner.dedupe.buffer.size",
            resources.budget(128 * MIB, MIB),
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

/// Reads the settings of the background check for corruption.
pub(super) fn scrub_config(settings: &Settings) -> Result<LogScrubConfig, ConfigError> {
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
    use trimaran_commit_log::CleanerSettings;

    use super::*;

    fn read(text: &str) -> Result<LogsConfig, String> {
        let text = format!("log.dirs = [\"/d\"]\n{text}");
        let settings = Settings::parse(&text, &[]).map_err(|error| error.to_string())?;
        LogsConfig::from_settings(&settings, Resources::default())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn journal_size_has_a_default_and_bounds_and_zero_disables_it() {
        let half_bytes = |text: &str| {
            let config = read(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            config.journal.map(|limits| limits.half_bytes)
        };
        assert_eq!(half_bytes(""), Some(JOURNAL_BYTES_DEFAULT / 2));
        assert_eq!(half_bytes("log.journal.bytes = 0"), None);
        for bytes in [JOURNAL_BYTES_MIN, JOURNAL_BYTES_MAX] {
            let text = format!("log.journal.bytes = {bytes}");
            assert_eq!(half_bytes(&text), Some(bytes / 2));
        }
        let (low, high) = (JOURNAL_BYTES_MIN, JOURNAL_BYTES_MAX);
        let bounds = format!("{low} and {high}");
        for (wrong, cause) in [
            (format!("{}", low - 1), bounds.as_str()),
            ("1".to_owned(), bounds.as_str()),
            (format!("{}", high + 1), &high.to_string()),
            ("-1".to_owned(), &high.to_string()),
            ("\"64 M\"".to_owned(), "such as 1MiB"),
        ] {
            let error = read(&format!("log.journal.bytes = {wrong}")).unwrap_err();
            let value = wrong.trim_matches('"');
            for part in ["log.journal.bytes", value, cause] {
                assert!(error.contains(part), "{wrong}: {error}");
            }
        }
    }

    fn read_cleaner(text: &str) -> Result<LogCleanerConfig, String> {
        let settings = Settings::parse(text, &[]).map_err(|error| error.to_string())?;
        cleaner_config(&settings, Resources::default()).map_err(|error| error.to_string())
    }

    #[test]
    fn cleaner_defaults_match_kafka_and_errors_name_the_setting() {
        let config = read_cleaner("").unwrap();
        assert!(config.is_enabled);
        assert_eq!(config.per_thread_settings(), CleanerSettings::default());
        assert_eq!(config.backoff, Duration::from_secs(15));
        assert_eq!(config.io_bytes_per_second_max, None);
        let two = read_cleaner("log.cleaner.threads = 2").unwrap();
        assert_eq!(two.per_thread_settings().map_bytes_max, 64 * MIB);
        for (text, expected) in [
            (UNLIMITED_RATE, None),
            ("9223372036854775807", None),
            ("1.5E6", Some(1_500_000)),
            ("1MiB", Some(1_048_576)),
        ] {
            let config =
                read_cleaner(&format!("log.cleaner.io.max.bytes.per.second={text}")).unwrap();
            assert_eq!(config.io_bytes_per_second_max, expected, "{text}");
        }
        for wrong in [
            "log.cleaner.threads = 0",
            "log.cleaner.dedupe.buffer.size = 1000",
            "log.cleaner.io.max.bytes.per.second = 3",
            "log.cleaner.backoff.ms = 0",
        ] {
            let key = wrong.split(' ').next().unwrap();
            assert!(read_cleaner(wrong).unwrap_err().contains(key), "{wrong}");
        }
    }

    fn read_scrub(text: &str) -> Result<LogScrubConfig, String> {
        let settings = Settings::parse(text, &[]).map_err(|error| error.to_string())?;
        scrub_config(&settings).map_err(|error| error.to_string())
    }

    #[test]
    fn scrub_is_weekly_by_default_and_a_zero_rate_disables_it() {
        let config = read_scrub("").unwrap();
        assert_eq!(config.bytes_per_second_max, 8 << 20);
        assert_eq!(config.interval, Duration::from_secs(7 * 24 * 3600));
        let off = read_scrub("log.scrub.io.max.bytes.per.second = 0").unwrap();
        assert_eq!(off.bytes_per_second_max, 0);
        let wrong = read_scrub("log.scrub.interval.ms = 1").unwrap_err();
        assert!(wrong.contains("log.scrub.interval.ms"), "{wrong}");
    }
}

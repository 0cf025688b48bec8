//! [`RemoteConfig`]: the settings of tiered storage and the backup.

use std::time::Duration;

use trimaran_config::{ConfigError, Resources, Settings};
use trimaran_metadata::settings::{REMOTE_COPY_RATE, REMOTE_FETCH_RATE};
use trimaran_remote_log::CACHE_BYTES_DEFAULT;
use trimaran_remote_log::segment::SEGMENT_BYTES;
use trimaran_remote_log::store::StoreUrl;

use super::duration_setting;

const URL: &str = "remote.log.storage.url";
const KAFKA_SWITCH: &str = "remote.log.storage.system.enable";
const DAY_MS: u64 = 24 * 3_600_000;
const RATE_MAX: u64 = i64::MAX.unsigned_abs();
const CACHE_BYTES_MIN: u64 = 4 << 20;

/// The settings of a broker that has a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteConfig {
    /// `remote.log.storage.url`: the cluster's prefix in an object store.
    pub url: StoreUrl,
    /// `remote.log.restore.url`: another prefix from which the cluster may restore.
    pub restore_url: Option<StoreUrl>,
    /// `remote.log.manager.copy.max.bytes.per.second`.
    pub copy_rate: u64,
    /// `remote.log.manager.fetch.max.bytes.per.second`.
    pub fetch_rate: u64,
    /// `remote.log.manager.task.interval.ms`: how often a leader checks for work.
    pub task_interval: Duration,
    /// `remote.log.upload.interval.ms`: how long a committed record may await its upload.
    pub upload_interval: Duration,
    /// `remote.log.backup.interval.ms`: how often metadata and offsets are saved.
    pub backup_interval: Duration,
    /// `remote.log.cache.bytes`: the memory for remote reads.
    pub cache_bytes: u64,
    /// The most segments in memory for uploads, which take a sixteenth of the memory.
    pub uploads_max: usize,
}

/// Returns `None` if the broker has no bucket.
pub(super) fn remote_config(
    settings: &Settings,
    resources: Resources,
) -> Result<Option<RemoteConfig>, ConfigError> {
    let duration = |key, default| duration_setting(settings, key, default, 10, 7 * DAY_MS);
    let task_interval = duration("remote.log.manager.task.interval.ms", 1_000)?;
    let upload_interval = duration("remote.log.upload.interval.ms", 300_000)?;
    let backup_interval = duration("remote.log.backup.interval.ms", 60_000)?;
    let cache_default = resources.budget(CACHE_BYTES_DEFAULT, 16 << 20) as u64;
    let cache_bytes = settings.bounded(
        "remote.log.cache.bytes",
        cache_default,
        CACHE_BYTES_MIN,
        1 << 40,
    )?;
    let rate = |key| settings.bounded(key, RATE_MAX, 1, RATE_MAX);
    let copy_rate = rate(REMOTE_COPY_RATE.name)?;
    let fetch_rate = rate(REMOTE_FETCH_RATE.name)?;
    let restore_url = store_url(settings, "remote.log.restore.url")?;
    let url = store_url(settings, URL)?;
    match (settings.optional::<bool>(KAFKA_SWITCH)?, url) {
        (Some(true), None) => Err(unusable(
            KAFKA_SWITCH,
            format!("tiered storage needs no plug-in, but {URL}, such as s3://BUCKET/PREFIX"),
        )),
        (Some(false), Some(_)) => Err(unusable(
            KAFKA_SWITCH,
            format!("it is 'false', but {URL} is set"),
        )),
        (_, url) => Ok(url.map(|url| RemoteConfig {
            url,
            restore_url,
            copy_rate,
            fetch_rate,
            task_interval,
            upload_interval,
            backup_interval,
            cache_bytes,
            uploads_max: (resources.memory_bytes.unwrap_or(0) / 16 / SEGMENT_BYTES).clamp(1, 32)
                as usize,
        })),
    }
}

fn unusable(key: &str, cause: String) -> ConfigError {
    ConfigError::Unusable {
        key: key.to_owned(),
        cause,
    }
}

/// The text is not quoted in the error, because it may hold a password.
fn store_url(settings: &Settings, key: &str) -> Result<Option<StoreUrl>, ConfigError> {
    let text = settings
        .optional::<String>(key)?
        .filter(|text| !text.trim().is_empty());
    let url = text.map(|text| text.parse::<StoreUrl>()).transpose();
    url.map_err(|expected| unusable(key, format!("expected {expected}")))
}

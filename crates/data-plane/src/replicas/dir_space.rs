//! Measures the free space of each log directory, estimates when it runs out, and reports its level
//! to the controllers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;
use trimaran_commit_log::RESERVE_BYTES_DEFAULT;
use trimaran_metadata::placement::Headroom;
use trimaran_types::DirectoryId;
use trimaran_types::heartbeat::{LogDirectory, SpaceLevel};

use super::{DataDir, Replicas};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How long the placement check waits for the measurement of a directory.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(1);

/// The period over which the fill rate is measured. Retention frees space every five minutes by
/// default.
const RATE_PERIOD: Duration = Duration::from_secs(900);

/// A directory that has been filling for a whole `RATE_PERIOD` is reported this long before it is
/// full.
const WARNING_TIME: Duration = Duration::from_secs(3_600);

/// A measurement of a log directory's file system.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DirSpace {
    /// The size of the file system, without its reserved blocks.
    pub total_bytes: u64,
    /// The space that the broker can still use.
    pub free_bytes: u64,
    /// The free space at which the level returns to sufficient. It lies above the threshold, so
    /// that the level does not flap.
    pub target_bytes: u64,
    /// How short of space the directory is.
    pub level: SpaceLevel,
    /// The time until it is full at the recent rate, if it is filling.
    pub time_left: Option<Duration>,
    /// Whether `health` warns about it.
    pub needs_attention: bool,
}

/// The recent measurements of one directory. Performs no I/O.
#[derive(Debug, Default)]
struct SpaceHistory {
    min_free_percent: u8,
    samples: VecDeque<(Instant, u64)>,
    covers_period: bool,
    level: SpaceLevel,
}

impl SpaceHistory {
    fn record(&mut self, now: Instant, total_bytes: u64, free_bytes: u64) -> DirSpace {
        self.samples.push_back((now, free_bytes));
        while self
            .samples
            .pop_front_if(|(at, _)| now - *at > RATE_PERIOD)
            .is_some()
        {
            self.covers_period = true;
        }
        let (since, free_before) = self.samples[0];
        let filled = free_before.saturating_sub(free_bytes);
        let time_left = Duration::try_from_secs_f64(
            (now - since).as_secs_f64() * free_bytes as f64 / filled as f64,
        )
        .ok();
        let threshold = total_bytes / 100 * u64::from(self.min_free_percent);
        let is_below = |level: SpaceLevel, limit: u64| {
            free_bytes < limit + if self.level >= level { limit / 2 } else { 0 }
        };
        self.level = if is_below(SpaceLevel::Critical, threshold / 2) {
            SpaceLevel::Critical
        } else if is_below(SpaceLevel::Low, threshold) {
            SpaceLevel::Low
        } else {
            SpaceLevel::Sufficient
        };
        let is_full_soon =
            threshold > 0 && self.covers_period && time_left.is_some_and(|it| it < WARNING_TIME);
        DirSpace {
            total_bytes,
            free_bytes,
            target_bytes: threshold + threshold / 2,
            level: self.level,
            time_left,
            needs_attention: is_full_soon || self.level > SpaceLevel::Sufficient,
        }
    }
}

/// Returns the bytes that a disk can take while it stays clear of the level at which deleted topics are
/// purged early, or `None` if it has reached that level already.
fn bytes_before_purge(total_bytes: u64, free_bytes: u64, min_free_percent: u8) -> Option<i64> {
    let threshold = total_bytes / 100 * u64::from(min_free_percent);
    let above_critical = i64::try_from(free_bytes.checked_sub(threshold / 2)?).ok()?;
    Some(above_critical.saturating_sub_unsigned(threshold / 10))
}

impl DataDir {
    /// Returns the absolute path, by which clients identify the directory.
    pub fn absolute_path(&self) -> String {
        let path = self.dir.data_dir();
        std::path::absolute(path)
            .as_deref()
            .unwrap_or(path)
            .display()
            .to_string()
    }
}

impl Replicas {
    /// Sets `log.dir.min.free.percent`. Call this before any replica is created.
    pub fn set_min_free_percent(&self, percent: u8) {
        self.min_free_percent.store(percent, Ordering::Relaxed);
    }

    /// Measures the working directories now, and omits those that do not respond in time. The
    /// periodic measurement would miss what running copies have written since.
    pub async fn measure_headroom(&self) -> BTreeMap<DirectoryId, Headroom> {
        let percent = self.min_free_percent.load(Ordering::Relaxed);
        let mut measurements = Vec::new();
        for dir in self.dirs.working() {
            let replicas = self
                .table
                .open_where(|replica| replica.directory_id() == dir.id());
            let log_bytes = replicas.iter().map(|replica| replica.size().bytes).sum();
            let has_restorable_logs = self.has_restorable_logs(dir);
            let disk = Arc::clone(&dir.dir.context().disk);
            let path = dir.dir.data_dir().to_owned();
            let pending_reserve = if dir.has_reserve.load(Ordering::Acquire) {
                0
            } else {
                RESERVE_BYTES_DEFAULT
            };
            measurements.push(tokio::time::timeout(MEASUREMENT_TIMEOUT, async move {
                let guard = Arc::clone(&dir.measuring).lock_owned().await;
                let space = trimaran_runtime::spawn_blocking(move || {
                    let _guard = guard;
                    disk.usable_space(&path)
                });
                let Some((total, free)) = space.await.ok()? else {
                    return Some((dir.id(), Headroom::UNLIMITED));
                };
                let free = free.saturating_sub(pending_reserve);
                let mut headroom = Headroom::new(total, free, log_bytes, percent);
                if has_restorable_logs && let Some(bytes) = bytes_before_purge(total, free, percent)
                {
                    headroom.narrow = headroom.narrow.min(bytes);
                }
                Some((dir.id(), headroom))
            }));
        }
        let results = join_all(measurements).await;
        results.into_iter().flatten().flatten().collect()
    }

    /// Returns the last measurement of a directory that has not failed.
    pub fn space_of(&self, dir: &DataDir) -> Option<DirSpace> {
        self.space
            .lock()
            .get(&dir.id())
            .copied()
            .filter(|_| !dir.has_failed())
    }

    /// Measures the directories independently of each other, until dropped.
    pub async fn measure_space(self: Arc<Self>) {
        let min_free_percent = self.min_free_percent.load(Ordering::Relaxed);
        join_all(
            self.dirs
                .iter()
                .map(|dir| self.measure_space_of(dir, min_free_percent)),
        )
        .await;
    }

    async fn measure_space_of(&self, dir: &DataDir, min_free_percent: u8) {
        let mut history = SpaceHistory {
            min_free_percent,
            ..SpaceHistory::default()
        };
        loop {
            let (disk, path) = (
                Arc::clone(&dir.dir.context().disk),
                dir.dir.data_dir().to_owned(),
            );
            if let Ok(Some((total, free))) =
                trimaran_runtime::spawn_blocking(move || disk.usable_space(&path)).await
            {
                let mut space = history.record(Instant::now(), total, free);
                // A lack of file descriptors also fails writes, but purging topics would not cure it.
                if free < total / 100 && self.is_out_of_space(dir.id()) {
                    space.level = SpaceLevel::Critical;
                }
                self.space.lock().insert(dir.id(), space);
            }
            let described = self.dirs.iter().map(|dir| LogDirectory {
                id: dir.id(),
                path: dir.absolute_path(),
                space: self.space_of(dir).unwrap_or_default().level,
            });
            let directories = described.collect();
            self.report_log_dirs(|report| report.directories = directories);
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history() -> SpaceHistory {
        SpaceHistory {
            min_free_percent: 10,
            ..SpaceHistory::default()
        }
    }

    #[test]
    fn level_recovers_only_well_above_its_threshold() {
        use SpaceLevel::{Critical, Low, Sufficient};
        let mut history = history();
        for (free, level) in [
            (100, Sufficient),
            (99, Low),
            (149, Low),
            (36, Critical),
            (74, Critical),
            (75, Low),
            (150, Sufficient),
            (101, Sufficient),
        ] {
            assert_eq!(
                history.record(Instant::now(), 1_000, free).level,
                level,
                "{free}"
            );
        }
    }

    #[test]
    fn steady_filling_is_reported_before_the_threshold_but_a_burst_is_not() {
        let (mut history, start) = (history(), Instant::now());
        let spaces: Vec<_> = (0..=16)
            .map(|minute| {
                history.record(
                    start + Duration::from_secs(minute * 60),
                    1_000,
                    560 - minute * 10,
                )
            })
            .collect();
        assert_eq!(spaces[0].time_left, None);
        assert!(!spaces[5].needs_attention);
        assert_eq!(spaces[16].time_left, Some(Duration::from_secs(40 * 60)));
        assert!(spaces[16].needs_attention);
    }

    #[test]
    fn copies_stop_before_the_level_that_purges_deleted_topics() {
        let bytes = [300, 55, 49].map(|free| bytes_before_purge(1_000, free, 10));
        assert_eq!(bytes, [Some(240), Some(-5), None]);
    }
}

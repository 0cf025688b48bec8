//! The main loop of a log cleaner thread, and the settings that it reads from the metadata.

use std::time::{Duration, Instant};

use trimaran_commit_log::{
    CleanControl, CleanError, CleanJob, CleanPlan, CleanReport, CleanedSegment, Cleaner,
    CompactionSettings, LogConfig, ReplaceError, ReplacedFiles, filthiest,
};
use trimaran_metadata::MetadataImage;
use trimaran_recovery::hold::Destruction;
use trimaran_runtime::catch_panic;
use trimaran_types::{BrokerId, Offset, TopicName};

use super::Shared;
use crate::config::LogCleanerConfig;
use crate::context::BrokerContext;
use crate::failures::FailureKind;
use crate::partition::{LogDefaults, PartitionHandle, TopicSettings};
use crate::replicas::CorruptionOutcome;

/// A log that is eligible for compaction.
struct Candidate {
    handle: PartitionHandle,
    settings: CompactionSettings,
    config: LogConfig,
}

/// Releases a busy log on drop.
struct BusyGuard<'a> {
    shared: &'a Shared,
    handle: &'a PartitionHandle,
}

impl Drop for BusyGuard<'_> {
    fn drop(&mut self) {
        self.shared.queue.lock().release(self.handle);
    }
}

impl Shared {
    /// Compacts eligible logs until the cleaner stops. `number` counts the threads from 0.
    pub(super) fn run_worker(&self, number: usize) {
        let mut settings = self.config.per_thread_settings();
        let mut cleaner = Cleaner::new(settings);
        loop {
            let config = self.current_config();
            if config.per_thread_settings() != settings {
                settings = config.per_thread_settings();
                cleaner = Cleaner::new(settings);
            }
            let is_needed = number < config.threads;
            let is_running = match is_needed.then(|| self.acquire_dirtiest()).flatten() {
                Some((candidate, plan)) => {
                    self.clean(&mut cleaner, &candidate, plan);
                    !self.queue.lock().is_stopping
                }
                None => {
                    cleaner.release_memory();
                    self.wait(self.backoff())
                }
            };
            if !is_running {
                return;
            }
        }
    }

    /// Acquires the dirtiest eligible log that no other thread is compacting.
    fn acquire_dirtiest(&self) -> Option<(Candidate, CleanPlan)> {
        let image = self.replicas.context().current_image();
        let BrokerContext {
            clock,
            log_defaults,
            ..
        } = self.replicas.context();
        // A delete horizon that this broker's clock alone dates could be far in the past.
        clock.bounds()?;
        let now = clock.expiry_time();
        let handles = self.replicas.table().all();
        self.queue.lock().retain(&handles);
        self.recheck_last_in_sync();
        let scan_time = Instant::now();
        let mut ratio_max = 0.0_f64;
        let candidates = handles.into_iter().filter_map(|handle| {
            let topic = &handle.topic().topic;
            if !handle.status().needs_keys
                || handle.status().is_restoring
                || !handle.is_in_service()
                || !self.queue.lock().is_available(&handle, scan_time)
            {
                return None;
            }
            let settings = compaction_settings(&image, log_defaults, topic);
            let status = handle.status();
            // Compact only committed, flushed records below the first unstable offset.
            let limit = status.high_watermark.min(status.flushed_end);
            let limit = status.first_unstable.map_or(limit, |at| limit.min(at));
            // A record after a checkpoint's cut must not supersede one that the checkpoint has yet to upload.
            let compaction = Destruction::Compaction(status.local_start);
            let limit = limit.min(handle.remote().destruction_limit(compaction));
            // A standby must be able to return to its failover point.
            let point = image.mirrors.failover_limits(handle.id());
            let limit = point.map_or(limit, |point| limit.min(point.stable_end));
            let plan = handle.reader().plan_cleaning(limit, &settings, now)?;
            ratio_max = ratio_max.max(plan.dirty_ratio());
            if !plan.is_due(&settings) {
                return None;
            }
            let state = image.partition(handle.id())?;
            let config = TopicSettings::from_image(&image, topic, state, log_defaults).log;
            // The replica may still have the policy of an older image, to which `settings` do not belong.
            if !config.compacted {
                return None;
            }
            let candidate = Candidate {
                handle,
                settings,
                config,
            };
            Some((candidate, plan))
        });
        let candidates: Vec<_> = candidates.collect();
        self.stats.set_max_dirty_ratio(ratio_max);
        let (candidate, plan) = filthiest(candidates)?;
        // If another thread won the race, this one scans again after the backoff.
        self.queue
            .lock()
            .try_acquire(&candidate.handle)
            .then_some((candidate, plan))
    }

    /// Compacts one log, and marks it as skipped if that fails.
    fn clean(&self, cleaner: &mut Cleaner, candidate: &Candidate, plan: CleanPlan) {
        let _busy = BusyGuard {
            shared: self,
            handle: &candidate.handle,
        };
        let start = Instant::now();
        let partition = candidate.handle.topic();
        let cleaned = catch_panic(|| self.run_pass(cleaner, candidate, plan));
        let (failures, id) = (&self.replicas.context().failures, candidate.handle.id());
        let reason = match cleaned {
            Ok(Ok(report)) => {
                self.stats.record_pass(&report);
                let elapsed = start.elapsed();
                tracing::info!(%partition, ?report, ?elapsed, "log compacted");
                if report.records_without_key > 0 {
                    let records = report.records_without_key;
                    tracing::warn!(
                        %partition,
                        records,
                        "compaction removed records without a key: producers of a compacted topic \
                         have to send keys"
                    );
                }
                self.queue.lock().mark_cleaned(&candidate.handle);
                failures.resolve(FailureKind::CompactionFailing, id);
                return;
            }
            Ok(Err(error)) if !error.is_permanent() => {
                if !matches!(error, CleanError::Stopped | CleanError::Changed) {
                    failures.record(FailureKind::CompactionFailing, id, &error);
                    self.stats.record_failure();
                    tracing::warn!(
                        %partition,
                        %error,
                        "cannot compact a log now; trying again later"
                    );
                }
                self.queue
                    .lock()
                    .skip_until(&candidate.handle, self.retry_at());
                return;
            }
            Ok(Err(error)) if error.is_damage() => {
                return self.on_corruption(&candidate.handle, &error);
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the pass panicked, which is a bug in Trimaran".to_owned(),
        };
        self.stats.record_failure();
        tracing::error!(
            %partition,
            reason,
            "cannot compact a log; trying again after its replica is rebuilt or the broker \
             restarts"
        );
        self.queue.lock().mark_uncleanable(&candidate.handle);
        failures.record(FailureKind::CompactionAbandoned, id, &reason);
    }

    fn backoff(&self) -> Duration {
        self.current_config().backoff
    }

    pub(super) fn current_config(&self) -> LogCleanerConfig {
        let context = self.replicas.context();
        effective_config(&self.config, &context.current_image(), context.broker_id)
    }

    fn retry_at(&self) -> Instant {
        Instant::now() + self.backoff()
    }

    /// Handles corruption found by a pass. The first occurrence schedules a retry, and the second
    /// takes the replica out of service, as a failed read would.
    fn on_corruption(&self, handle: &PartitionHandle, error: &CleanError) {
        let partition = handle.topic();
        self.stats.record_failure();
        if self.queue.lock().mark_suspected(handle, self.retry_at()) {
            tracing::warn!(
                %partition,
                %error,
                "cannot compact a log that may be damaged; retrying later"
            );
            return;
        }
        let suspected = self.replicas.report_suspect(handle);
        tracing::error!(
            %partition,
            %error,
            ?suspected,
            "compaction has found a damaged log: check the disk"
        );
        if suspected == CorruptionOutcome::LastInSync {
            let failures = &self.replicas.context().failures;
            failures.record(FailureKind::CompactionAbandoned, handle.id(), error);
        }
        self.skip_corrupt_log(handle, suspected);
    }

    fn skip_corrupt_log(&self, handle: &PartitionHandle, suspected: CorruptionOutcome) {
        match suspected {
            CorruptionOutcome::LastInSync => self.queue.lock().mark_last_in_sync(handle),
            // Skip the log until it is removed from the replica table.
            CorruptionOutcome::TakenOffline | CorruptionOutcome::AlreadyOffline => {
                self.queue.lock().mark_uncleanable(handle)
            }
        }
    }

    /// Repeats the corruption report for each log that stayed in service as the last in-sync replica, in
    /// case another replica has caught up.
    fn recheck_last_in_sync(&self) {
        let handles = self.queue.lock().last_in_sync();
        for handle in handles {
            self.skip_corrupt_log(&handle, self.replicas.report_suspect(&handle));
        }
    }

    fn run_pass(
        &self,
        cleaner: &mut Cleaner,
        candidate: &Candidate,
        plan: CleanPlan,
    ) -> Result<CleanReport, CleanError> {
        let producer_ends = candidate.handle.producer_ends_blocking();
        let producer_ends = producer_ends.ok_or(CleanError::Stopped)?;
        // Tombstones are purged by the earliest possible time, and new delete horizons count from the latest.
        let clock = &self.replicas.context().clock;
        let (now, latest) = (clock.expiry_time(), clock.bounds().map(|it| it.latest));
        let uncertainty_ms = latest.map_or(0, |latest| latest.0.abs_diff(now.0));
        let mut settings = candidate.settings;
        settings.delete_retention_ms = settings.delete_retention_ms.saturating_add(uncertainty_ms);
        let job = CleanJob {
            log: candidate.handle.reader(),
            config: &candidate.config,
            plan,
            settings: &settings,
            producer_ends: &producer_ends,
            now,
        };
        let mut control = OwnerControl {
            shared: self,
            handle: &candidate.handle,
        };
        cleaner.clean(&job, &mut control)
    }
}

/// Throttles a pass and forwards its cleaned segments to the log's owner.
struct OwnerControl<'a> {
    shared: &'a Shared,
    handle: &'a PartitionHandle,
}

impl CleanControl for OwnerControl<'_> {
    fn throttle(&mut self, bytes: u64) -> Option<Duration> {
        self.shared.stats.record_io(bytes);
        let rate = self.shared.current_config().io_bytes_per_second_max;
        let mut pacer = self.shared.pacer.lock();
        let pause = pacer.pause_after(bytes, rate, Instant::now());
        drop(pacer);
        let should_continue = self.handle.is_in_service() && !self.shared.queue.lock().is_stopping;
        should_continue.then_some(pause)
    }

    fn purge_limit(&mut self) -> Option<Offset> {
        self.handle.purge_limit_blocking()
    }

    fn replace(&mut self, cleaned: CleanedSegment) -> Result<ReplacedFiles, ReplaceError> {
        self.handle.replace_segments_blocking(cleaned)
    }
}

/// Returns the topic's effective compaction settings. The controllers validate every value, and one
/// that is invalid anyway falls back to the default.
pub(super) fn compaction_settings(
    image: &MetadataImage,
    log_defaults: &LogDefaults,
    topic: &TopicName,
) -> CompactionSettings {
    let setting = |key: &str| log_defaults.resolve(image, topic, key).map(str::trim);
    let number = |key: &str| -> Option<u64> { setting(key)?.parse().ok() };
    let ratio = |key: &str| -> Option<f64> {
        let ratio: f64 = setting(key)?.parse().ok()?;
        (0.0..=1.0).contains(&ratio).then_some(ratio)
    };
    let defaults = CompactionSettings::default();
    CompactionSettings {
        dirty_ratio_min: ratio("min.cleanable.dirty.ratio").unwrap_or(defaults.dirty_ratio_min),
        lag_ms_min: number("min.compaction.lag.ms").unwrap_or(defaults.lag_ms_min),
        lag_ms_max: number("max.compaction.lag.ms").unwrap_or(defaults.lag_ms_max),
        delete_retention_ms: number("delete.retention.ms").unwrap_or(defaults.delete_retention_ms),
    }
}

/// Returns the settings of the broker's file, with the dynamic ones in their place.
fn effective_config(
    file: &LogCleanerConfig,
    image: &MetadataImage,
    local_id: BrokerId,
) -> LogCleanerConfig {
    let number = |key: &str| -> Option<u64> { image.broker_config(local_id, key)?.parse().ok() };
    let size = |key: &str| usize::try_from(number(key)?).ok();
    let backoff = number("log.cleaner.backoff.ms").map(Duration::from_millis);
    LogCleanerConfig {
        is_enabled: file.is_enabled,
        threads: size("log.cleaner.threads").unwrap_or(file.threads),
        dedupe_bytes_max: size("log.cleaner.dedupe.buffer.size").unwrap_or(file.dedupe_bytes_max),
        io_bytes: size("log.cleaner.io.buffer.size").unwrap_or(file.io_bytes),
        io_bytes_per_second_max: number("log.cleaner.io.max.bytes.per.second")
            .or(file.io_bytes_per_second_max),
        backoff: backoff.unwrap_or(file.backoff),
    }
}

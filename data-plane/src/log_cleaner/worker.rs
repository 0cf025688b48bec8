//! One thread of the cleaner.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use trimaran_commit_log::{
    CleanControl, CleanError, CleanJob, CleanPlan, CleanReport, CleanedSegment, Cleaner,
    CompactionSettings, LogConfig, ReplaceError, Replaced, filthiest,
};
use trimaran_types::Offset;

use super::Shared;
use super::topic::{CleanerOverrides, cleaner_overrides, compaction_settings};
use crate::failures::FailureKind;
use crate::partition::{Clock, PartitionHandle, TopicSettings};
use crate::replicas::Suspected;

/// A log that is due.
struct Due {
    handle: PartitionHandle,
    settings: CompactionSettings,
    config: LogConfig,
}

/// A thread's hold on a log; let go of when it is dropped.
struct Busy<'a> {
    shared: &'a Shared,
    handle: &'a PartitionHandle,
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.shared.queue.lock().end(self.handle);
    }
}

impl Shared {
    /// Cleans what is due until it is told to stop.
    pub(super) fn work(&self) {
        let mut cleaner = Cleaner::new(self.config.of_one_thread());
        loop {
            let go_on = match self.take() {
                Some((due, plan)) => {
                    self.clean(&mut cleaner, &due, plan);
                    !self.queue.lock().is_stopping
                }
                None => {
                    cleaner.release_memory();
                    self.wait(self.backoff())
                }
            };
            if !go_on {
                return;
            }
        }
    }

    /// The filthiest log that is due and that no other thread is at.
    fn take(&self) -> Option<(Due, CleanPlan)> {
        let image = self.replicas.context().current_image();
        let own = self.replicas.context().broker_id;
        let now = Clock::wall();
        let handles = self.replicas.table().all();
        self.queue.lock().retain(&handles);
        self.recheck_kept();
        let looked = Instant::now();
        let mut ratio_max = 0.0_f64;
        let due = handles.into_iter().filter_map(|handle| {
            let topic = &handle.topic().topic;
            if !handle.status().needs_keys
                || !handle.is_in_service()
                || !self.queue.lock().is_free(&handle, looked)
            {
                return None;
            }
            let settings = compaction_settings(&image, own, topic);
            let status = handle.status();
            // Nothing that is not committed, nothing that is not on this disk, and no transaction
            // that is open, or whose end is not committed.
            let limit = status.high_watermark.min(status.flushed_end);
            let limit = status.first_unstable.map_or(limit, |at| limit.min(at));
            let plan = handle.reader().plan_cleaning(limit, &settings, now)?;
            ratio_max = ratio_max.max(plan.dirty_ratio());
            if !plan.is_due(&settings) {
                return None;
            }
            let state = image.partition(handle.id())?;
            let config =
                TopicSettings::of(&image, topic, state, &self.replicas.context().log_defaults).log;
            let due = Due {
                handle,
                settings,
                config,
            };
            Some((due, plan))
        });
        let due: Vec<_> = due.collect();
        self.stats.dirtiest(ratio_max);
        let (due, plan) = filthiest(due)?;
        // Another thread may have been faster; then this one looks again after a while.
        self.queue.lock().begin(&due.handle).then_some((due, plan))
    }

    /// Cleans one log, or leaves it alone for some time.
    fn clean(&self, cleaner: &mut Cleaner, due: &Due, plan: CleanPlan) {
        let _busy = Busy {
            shared: self,
            handle: &due.handle,
        };
        let start = Instant::now();
        let partition = due.handle.topic();
        let cleaned = catch_unwind(AssertUnwindSafe(|| self.pass(cleaner, due, plan)));
        let (failures, id) = (&self.replicas.context().failures, due.handle.id());
        let reason = match cleaned {
            Ok(Ok(report)) => {
                self.stats.cleaned(&report);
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
                self.queue.lock().cleaned(&due.handle);
                failures.resolve(FailureKind::CompactionFailing, id);
                return;
            }
            Ok(Err(error)) if !error.is_lasting() => {
                if !matches!(error, CleanError::Stopped | CleanError::Changed) {
                    failures.record(FailureKind::CompactionFailing, id, &error);
                    self.stats.failed();
                    tracing::warn!(
                        %partition,
                        %error,
                        "cannot compact a log now; trying again later"
                    );
                }
                self.queue.lock().leave_until(&due.handle, self.later());
                return;
            }
            Ok(Err(error)) if error.is_damage() => return self.damaged(&due.handle, &error),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the pass panicked".to_owned(),
        };
        self.stats.failed();
        tracing::error!(
            %partition,
            reason,
            "cannot compact a log; trying again when its replica was copied again, or after a \
             restart"
        );
        self.queue.lock().leave(&due.handle);
        failures.record(FailureKind::CompactionAbandoned, id, &reason);
    }

    fn backoff(&self) -> Duration {
        self.cleaner_overrides()
            .backoff
            .unwrap_or(self.config.backoff)
    }

    fn cleaner_overrides(&self) -> CleanerOverrides {
        let context = self.replicas.context();
        cleaner_overrides(&context.current_image(), context.broker_id)
    }

    fn later(&self) -> Instant {
        Instant::now() + self.backoff()
    }

    /// Only what is damaged twice is damaged. Then the replica is taken out of service, as if a reader had met it.
    fn damaged(&self, handle: &PartitionHandle, error: &CleanError) {
        let partition = handle.topic();
        self.stats.failed();
        if self.queue.lock().doubt(handle, self.later()) {
            tracing::warn!(
                %partition,
                %error,
                "cannot compact a log, which seems damaged; reading it again later"
            );
            return;
        }
        let suspected = self.replicas.suspect(handle);
        tracing::error!(
            %partition,
            %error,
            ?suspected,
            "compaction has found a damaged log: check the disk"
        );
        if suspected == Suspected::LastInSync {
            let failures = &self.replicas.context().failures;
            failures.record(FailureKind::CompactionAbandoned, handle.id(), error);
        }
        self.leave_suspected(handle, suspected);
    }

    fn leave_suspected(&self, handle: &PartitionHandle, suspected: Suspected) {
        match suspected {
            Suspected::LastInSync => self.queue.lock().keep_last_in_sync(handle),
            // Until it is gone from the table.
            Suspected::TakenOut | Suspected::Gone => self.queue.lock().leave(handle),
        }
    }

    /// Looks whether others are in sync now with the damaged logs that were kept for the lack of them.
    fn recheck_kept(&self) {
        let kept = self.queue.lock().last_in_sync();
        for handle in kept {
            self.leave_suspected(&handle, self.replicas.suspect(&handle));
        }
    }

    fn pass(
        &self,
        cleaner: &mut Cleaner,
        due: &Due,
        plan: CleanPlan,
    ) -> Result<CleanReport, CleanError> {
        let producer_ends = due.handle.producer_ends_blocking();
        let producer_ends = producer_ends.ok_or(CleanError::Stopped)?;
        let job = CleanJob {
            log: due.handle.reader(),
            config: &due.config,
            plan,
            settings: &due.settings,
            producer_ends: &producer_ends,
            now: Clock::wall(),
        };
        let mut control = OwnerControl {
            shared: self,
            handle: &due.handle,
        };
        cleaner.clean(&job, &mut control)
    }
}

/// Slows a pass down and reaches the log's owner.
struct OwnerControl<'a> {
    shared: &'a Shared,
    handle: &'a PartitionHandle,
}

impl CleanControl for OwnerControl<'_> {
    fn go_on_after(&mut self, bytes: u64) -> Option<Duration> {
        self.shared.stats.moved(bytes);
        let set = self.shared.cleaner_overrides().bytes_per_second_max;
        let rate = set.or(self.shared.config.io_bytes_per_second_max);
        let mut rate_limit = self.shared.rate_limit.lock();
        let pause = rate_limit.pause_after(bytes, rate, Instant::now());
        drop(rate_limit);
        let goes_on = self.handle.is_in_service() && !self.shared.queue.lock().is_stopping;
        goes_on.then_some(pause)
    }

    fn purge_limit(&mut self) -> Option<Offset> {
        self.handle.purge_limit_blocking()
    }

    fn replace(&mut self, cleaned: CleanedSegment) -> Result<Replaced, ReplaceError> {
        self.handle.replace_segments_blocking(cleaned)
    }
}

//! The main loop of the scrub thread.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use trimaran_commit_log::{ReadError, ScrubProgress};
use trimaran_types::BytePacer;

use super::Shared;
use super::schedule::{ScrubOrder, ScrubRound, read_rate};
use crate::partition::PartitionHandle;
use crate::replicas::CorruptionOutcome;

/// The size of one read, unless a single batch is larger.
const STEP_BYTES: usize = 1024 * 1024;

/// The longest sleep before the thread checks for new work. A shorter scrub interval takes
/// precedence.
const POLL_INTERVAL: Duration = Duration::from_secs(60);

/// The delay after an aborted round.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// How a round ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RoundOutcome {
    Complete,
    /// The replica was removed, is corrupt or is temporarily unreadable.
    Aborted,
    Stopping,
}

impl Shared {
    /// Scrubs one log after another until the scrub stops.
    pub(super) fn run_worker(&self) {
        if !self.wait(self.initial_delay) {
            return;
        }
        let mut order = ScrubOrder::new(self.seed, Instant::now());
        let mut pacer = BytePacer::default();
        loop {
            self.recheck_last_in_sync();
            let round = self.next_round(&mut order);
            let pause = match round {
                None => self.poll_interval(),
                Some(round) => {
                    // A panic must not stop the scrub. The log is retried in the next cycle.
                    let result =
                        trimaran_runtime::catch_panic(|| self.run_round(round, &mut pacer));
                    let outcome = result.unwrap_or_else(|_| {
                        tracing::error!(
                            partition = ?round.id(),
                            "the scrub panicked while verifying a log, please report it"
                        );
                        RoundOutcome::Aborted
                    });
                    order.mark_scrubbed(round.id(), Instant::now());
                    match outcome {
                        RoundOutcome::Complete => {
                            self.stats.record_log_scrubbed();
                            Duration::ZERO
                        }
                        RoundOutcome::Aborted => RETRY_DELAY,
                        RoundOutcome::Stopping => return,
                    }
                }
            };
            if !self.wait(pause) {
                return;
            }
        }
    }

    fn poll_interval(&self) -> Duration {
        POLL_INTERVAL.min(self.config.interval)
    }

    /// Starts a round on the least recently scrubbed log.
    fn next_round(&self, order: &mut ScrubOrder) -> Option<ScrubRound> {
        let handles = self.handles();
        order.retain(
            &handles
                .iter()
                .map(PartitionHandle::id)
                .collect::<HashSet<_>>(),
        );
        let candidates = handles
            .iter()
            .filter(|handle| handle.reader().sealed_bytes() > 0);
        let (id, since) = order.next_log(candidates.map(PartitionHandle::id))?;
        self.stats.set_oldest_scrub(since);
        let handle = handles.iter().find(|handle| handle.id() == id)?;
        ScrubRound::start(id, handle.reader(), order.random_key(id))
    }

    /// Returns the replicas that are in service.
    fn handles(&self) -> Vec<PartitionHandle> {
        let mut handles = self.replicas.table().all();
        handles.retain(PartitionHandle::is_in_service);
        handles
    }

    fn finished_bytes(&self) -> u64 {
        let handles = self.handles();
        handles
            .iter()
            .map(|handle| handle.reader().sealed_bytes())
            .fold(0, u64::saturating_add)
    }

    fn run_round(&self, mut round: ScrubRound, pacer: &mut BytePacer) -> RoundOutcome {
        loop {
            // Look the handle up for each step, so that it is not held while sleeping.
            let handle = self.replicas.table().get(round.id());
            let Some(handle) = handle.filter(PartitionHandle::is_in_service) else {
                return RoundOutcome::Aborted;
            };
            let Some(step) = self.step(&handle, &round) else {
                return RoundOutcome::Aborted;
            };
            self.stats.record_read(step.bytes, step.is_end_of_segment);
            let next = round.advance(step.next, handle.reader());
            drop(handle);
            if !self.throttle(step.bytes, pacer) {
                return RoundOutcome::Stopping;
            }
            match next {
                Some(next) => round = next,
                None => return RoundOutcome::Complete,
            }
        }
    }

    /// Verifies the next chunk. Returns `None` if the round must be aborted.
    fn step(&self, handle: &PartitionHandle, round: &ScrubRound) -> Option<ScrubProgress> {
        let rate = usize::try_from(self.config.bytes_per_second_max).unwrap_or(usize::MAX);
        let bytes_max = STEP_BYTES.min(rate);
        let read_step = || handle.reader().scrub(round.position(), bytes_max);
        let error = match read_step() {
            Ok(step) => return Some(step),
            Err(error) => error,
        };
        // Read again, so that a transient error is not treated as corruption.
        let error = match read_step() {
            Ok(step) => {
                tracing::warn!(
                    partition = %handle.topic(),
                    %error,
                    "data failed verification on the first read but passed on the second: check \
                     the disk"
                );
                return Some(step);
            }
            Err(error) => error,
        };
        if error.is_damage() {
            self.report_corruption(handle, &error);
        } else {
            self.stats.record_unreadable();
            tracing::warn!(
                partition = %handle.topic(),
                ?error,
                "cannot verify a log now; trying again later"
            );
        }
        None
    }

    fn report_corruption(&self, handle: &PartitionHandle, error: &ReadError) {
        let is_already_reported = self
            .corrupt_last_in_sync
            .lock()
            .get(&handle.id())
            .is_some_and(|entry| entry.is_same(handle));
        let suspected = self.replicas.report_suspect(handle);
        if suspected == CorruptionOutcome::AlreadyOffline || is_already_reported {
            return;
        }
        tracing::error!(
            partition = %handle.topic(),
            %error,
            ?suspected,
            "the scrub has found a damaged log: check the disk"
        );
        self.stats.record_corruption();
        if suspected == CorruptionOutcome::LastInSync {
            let mut corrupt = self.corrupt_last_in_sync.lock();
            corrupt.insert(handle.id(), handle.clone());
            self.stats.set_last_in_sync(corrupt.len());
        }
    }

    /// Repeats the corruption report for each log that stayed in service as the last in-sync replica, in
    /// case another replica has caught up.
    fn recheck_last_in_sync(&self) {
        let mut corrupt = self.corrupt_last_in_sync.lock();
        corrupt.retain(|_, handle| {
            self.replicas.report_suspect(handle) == CorruptionOutcome::LastInSync
        });
        self.stats.set_last_in_sync(corrupt.len());
    }

    /// Sleeps for as long as the rate requires after reading `bytes`. Returns `false` if the scrub
    /// is stopping.
    fn throttle(&self, bytes: u64, pacer: &mut BytePacer) -> bool {
        // The rate depends on the size of the logs, which changes during a long pause.
        let mut pause_after = |bytes| {
            let config = &self.config;
            let rate = read_rate(
                self.finished_bytes(),
                config.interval,
                config.bytes_per_second_max,
            );
            pacer.pause_at_exact_rate(bytes, rate, Instant::now())
        };
        let mut pause = pause_after(bytes);
        while !pause.is_zero() {
            if !self.wait(pause.min(self.poll_interval())) {
                return false;
            }
            self.recheck_last_in_sync();
            pause = pause_after(0);
        }
        self.wait(Duration::ZERO)
    }
}

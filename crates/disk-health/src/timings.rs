//! [`Timings`]: decides from the calls to one directory whether it has a lasting fault.
//!
//! The disk is *stalled* while a slow call is running or has just returned. A call does not count once a
//! later call of its kind has returned quickly, because a healthy disk also needs time for a large sync.
//! A fault is a stall for more than a quarter of the time, over several seconds.

use trimaran_types::{MonotonicTime, Probation};

use crate::{DiskCall, DiskFault};

/// The least duration of a slow call.
pub(crate) const SLOW_MS: u64 = 100;
/// How long a returned call still counts. This covers the time until the next one has become slow.
const LINGER_MS: u64 = 150;
/// A call that has run for this long counts even if later ones return quickly.
const HUNG_MS: u64 = 9_000;
/// The stalled time that makes a fault.
const FAULT_MS: u64 = 2_000;
/// How many seconds of work make up for one second of stall.
const RECOVERY_FACTOR: u64 = 3;
/// A fault names the longest call of the last two such periods, so that it does not change with every burst.
const EVIDENCE_PERIOD_MS: u64 = 5_000;
/// The most time for which one sample stands, because the process may have been paused.
const SAMPLE_MS_MAX: u64 = 500;
/// At saturation, the whole queue forms at the slowest disk, however small its disadvantage. Each call
/// therefore gets the time that the preceding data needs at this rate, which is 20 MB/s.
const BYTES_PER_MS: u64 = 20_000;
const ALLOWANCE_MS_MAX: u64 = 3_000;

/// A call that has started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StartedCall {
    kind: DiskCall,
    at: MonotonicTime,
    allowance_ms: u64,
}

impl StartedCall {
    const fn evidence(&self, end: MonotonicTime) -> DiskFault {
        let duration_ms = end.ms_since(self.at);
        DiskFault {
            call: self.kind,
            duration_ms,
            is_saturated: duration_ms < SLOW_MS + self.allowance_ms,
            error: None,
        }
    }
}

/// The calls of one kind.
#[derive(Debug, Default)]
struct Calls {
    /// Oldest first. There is at most one for each thread.
    running: Vec<StartedCall>,
    /// The latest start of a call that has returned quickly.
    last_quick_start: MonotonicTime,
    /// The last slow call, and when it returned.
    last_slow: Option<(StartedCall, MonotonicTime)>,
}

impl Calls {
    fn stall(&self, now: MonotonicTime) -> Option<DiskFault> {
        let is_overtaken = |call: &StartedCall| call.at < self.last_quick_start;
        let running = self
            .running
            .iter()
            .find(|call| !is_overtaken(call) || now.ms_since(call.at) >= HUNG_MS)
            .map(|call| call.evidence(now))
            .filter(|evidence| evidence.duration_ms >= SLOW_MS);
        let returned = self
            .last_slow
            .filter(|(call, _)| !is_overtaken(call))
            .filter(|(_, end)| running.is_some() || now.ms_since(*end) <= LINGER_MS)
            .map(|(call, end)| call.evidence(end));
        let both = running.into_iter().chain(returned);
        both.max_by_key(|evidence| (!evidence.is_saturated, evidence.duration_ms))
    }
}

/// Turns samples into a lasting fault.
#[derive(Debug, Default)]
struct Suspicion {
    /// The stalled time that work has not made up for, at most `FAULT_MS`.
    score_ms: u64,
    probation: Probation,
    fault: Option<DiskFault>,
    period_start: MonotonicTime,
    period_peak: Option<DiskFault>,
}

impl Suspicion {
    const fn is_suspect(&self) -> bool {
        self.score_ms >= FAULT_MS / 2
    }

    fn update(&mut self, now: MonotonicTime, elapsed_ms: u64, evidence: Option<DiskFault>) {
        self.fault.take_if(|_| !self.probation.is_running(now));
        let Some(evidence) = evidence else {
            self.score_ms = self.score_ms.saturating_sub(elapsed_ms / RECOVERY_FACTOR);
            return;
        };
        self.score_ms = FAULT_MS.min(self.score_ms + elapsed_ms);
        let continues = self.fault.is_some() && self.is_suspect();
        if !continues && self.score_ms < FAULT_MS {
            return;
        }
        self.probation.renew(now);
        if now.ms_since(self.period_start) >= EVIDENCE_PERIOD_MS {
            self.period_start = now;
            self.fault = self.period_peak.take().filter(|_| continues);
        }
        self.period_peak = Some(stronger(self.period_peak.take(), evidence.clone()));
        self.fault = Some(stronger(self.fault.take(), evidence));
    }
}

/// Returns the later evidence, unless it only shows a shorter call of the same kind.
fn stronger(earlier: Option<DiskFault>, later: DiskFault) -> DiskFault {
    let is_longer = |earlier: &DiskFault| {
        later.error.is_none()
            && later.call == earlier.call
            && later.duration_ms < earlier.duration_ms
    };
    earlier.filter(is_longer).unwrap_or(later)
}

/// The recent calls to one directory.
#[derive(Debug, Default)]
pub(crate) struct Timings {
    calls: [Calls; DiskCall::ALL.len()],
    /// When a disk with the rate `BYTES_PER_MS` would be idle again, multiplied by that rate.
    backlog_end: u64,
    probe_ms: u64,
    probe_error: Option<String>,
    sampled_at: MonotonicTime,
    sickness: Suspicion,
    saturation: Suspicion,
}

impl Timings {
    pub(crate) fn start(&mut self, now: MonotonicTime, kind: DiskCall) -> StartedCall {
        let call = StartedCall {
            kind,
            at: now,
            allowance_ms: (self.backlog_end / BYTES_PER_MS).saturating_sub(now.0),
        };
        self.calls[kind as usize].running.push(call);
        call
    }

    /// Records that `call` has returned after transferring `bytes`.
    pub(crate) fn finish(&mut self, now: MonotonicTime, call: StartedCall, bytes: u64) {
        let backlog_end = self.backlog_end.max(now.0 * BYTES_PER_MS) + bytes;
        self.backlog_end = backlog_end.min((now.0 + ALLOWANCE_MS_MAX) * BYTES_PER_MS);
        let calls = &mut self.calls[call.kind as usize];
        if let Some(index) = calls.running.iter().position(|running| *running == call) {
            calls.running.remove(index);
        }
        let duration_ms = now.ms_since(call.at);
        if duration_ms < SLOW_MS {
            calls.last_quick_start = calls.last_quick_start.max(call.at);
        } else {
            calls.last_slow = Some((call, now));
        }
        if call.kind == DiskCall::Probe {
            self.probe_ms = duration_ms;
        }
    }

    pub(crate) fn set_probe_error(&mut self, error: Option<String>) {
        self.probe_error = error;
    }

    /// Records that a timer which was due at `due` has only fired now.
    pub(crate) fn record_pause(&mut self, now: MonotonicTime, due: MonotonicTime) {
        let timer = StartedCall {
            kind: DiskCall::Timer,
            at: due,
            allowance_ms: 0,
        };
        self.calls[DiskCall::Timer as usize].last_slow = Some((timer, now));
    }

    /// Returns the strongest current evidence. A pause explains the slow calls that overlap it. A probe is
    /// the weakest, because it does not show which kind of call is slow.
    fn stall(&self, now: MonotonicTime) -> Option<DiskFault> {
        let stalls = self.calls.iter().filter_map(|calls| calls.stall(now));
        stalls.max_by_key(|stall| {
            let is_specific = stall.call != DiskCall::Probe;
            let is_pause = stall.call == DiskCall::Timer;
            (
                is_pause,
                !stall.is_saturated,
                is_specific,
                stall.duration_ms,
            )
        })
    }

    /// Updates the fault. The caller does this several times a second.
    pub(crate) fn sample(&mut self, now: MonotonicTime) {
        let elapsed_ms = now.ms_since(self.sampled_at).min(SAMPLE_MS_MAX);
        self.sampled_at = now;
        let stall = self.stall(now);
        let with_saturation = |is_saturated| {
            stall.clone().map(|stall| DiskFault {
                is_saturated,
                ..stall
            })
        };
        // The data with which a sick disk catches up does not excuse it.
        let is_excused =
            self.sickness.fault.is_none() && stall.as_ref().is_some_and(|stall| stall.is_saturated);
        let failure = self.probe_error.clone().map(DiskFault::failing);
        let slowness = with_saturation(false).filter(|_| !is_excused);
        self.sickness.update(now, elapsed_ms, failure.or(slowness));
        let saturation = with_saturation(true).filter(|_| is_excused);
        self.saturation.update(now, elapsed_ms, saturation);
    }

    pub(crate) fn fault(&self) -> Option<&DiskFault> {
        self.sickness
            .fault
            .as_ref()
            .or(self.saturation.fault.as_ref())
    }

    pub(crate) const fn is_suspect(&self) -> bool {
        self.sickness.is_suspect() || self.saturation.is_suspect()
    }

    pub(crate) fn latency_ms(&self, now: MonotonicTime) -> u64 {
        let stall_ms = self.stall(now).map_or(0, |stall| stall.duration_ms);
        stall_ms.max(self.probe_ms)
    }

    pub(crate) fn are_writes_stalled(&self, now: MonotonicTime) -> bool {
        self.calls[DiskCall::Write as usize].stall(now).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEVER: u64 = 1_000_000;

    /// One thread that makes calls without a pause.
    #[derive(Default)]
    struct Load {
        timings: Timings,
        now: u64,
        call: Option<StartedCall>,
        bytes_per_call: u64,
        changes: Vec<(u64, &'static str)>,
    }

    impl Load {
        fn run_until(&mut self, end: u64, kind: DiskCall, duration_ms: u64) {
            while self.now < end {
                let now = MonotonicTime(self.now);
                if let Some(call) = self
                    .call
                    .take_if(|call| now.ms_since(call.at) >= duration_ms)
                {
                    self.timings.finish(now, call, self.bytes_per_call);
                }
                self.call
                    .get_or_insert_with(|| self.timings.start(now, kind));
                if self.now.is_multiple_of(250) {
                    self.timings.sample(now);
                }
                let state = self.timings.fault().map_or("sound", DiskFault::adjective);
                if state != self.changes.last().map_or("sound", |change| change.1) {
                    self.changes.push((self.now, state));
                }
                self.now += 10;
            }
        }
    }

    #[test]
    fn slow_or_hung_calls_of_any_kind_are_one_fault_that_ends_after_the_recovery() {
        for kind in DiskCall::ALL {
            for duration_ms in [120, 300, 3_000, NEVER] {
                let mut load = Load::default();
                load.run_until(60_100, kind, duration_ms);
                assert_eq!(load.timings.fault().unwrap().call, kind);
                load.run_until(90_000, kind, 10);
                assert_eq!(load.changes, [(2_000, "slow"), (65_000, "sound")]);
            }
        }
    }

    #[test]
    fn intermittent_stalls_are_a_fault_only_if_they_take_a_quarter_of_the_time() {
        for (period_ms, changes) in [(8_000, 0), (3_800, 1), (2_000, 1)] {
            let mut load = Load::default();
            for round in 0..30 {
                load.run_until(round * period_ms + 1_600, DiskCall::Sync, NEVER);
                load.run_until((round + 1) * period_ms, DiskCall::Sync, 10);
            }
            assert_eq!(load.changes.len(), changes, "{:?}", load.changes);
        }
    }

    #[test]
    fn fault_keeps_the_duration_of_the_last_burst() {
        let mut load = Load::default();
        for round in 0..5 {
            load.run_until(round * 3_800 + 1_600, DiskCall::Sync, NEVER);
            load.run_until((round + 1) * 3_800, DiskCall::Sync, 10);
        }
        assert!(load.timings.is_suspect());
        load.run_until(5 * 3_800 + 500, DiskCall::Sync, NEVER);
        assert!(load.timings.fault().unwrap().is_serious());
    }

    #[test]
    fn one_long_call_among_quick_ones_counts_only_when_it_hangs() {
        let mut load = Load::default();
        load.timings.start(MonotonicTime(0), DiskCall::Sync);
        load.run_until(20_000, DiskCall::Sync, 10);
        assert_eq!(load.changes, [(10_750, "slow")]);
    }

    #[test]
    fn throughput_excuses_slow_calls_but_not_a_hung_one() {
        let mut load = Load {
            bytes_per_call: 30_000_000,
            ..Load::default()
        };
        load.run_until(1_000, DiskCall::Write, 10);
        load.run_until(30_000, DiskCall::Write, 500);
        load.run_until(40_000, DiskCall::Write, NEVER);
        assert_eq!(load.changes, [(3_000, "saturated"), (35_000, "slow")]);
    }

    #[test]
    fn only_repeated_pauses_of_the_process_are_a_fault() {
        let mut load = Load::default();
        load.run_until(1_000, DiskCall::Sync, 10);
        let pause_until = |load: &mut Load, end| {
            load.timings
                .record_pause(MonotonicTime(end), MonotonicTime(load.now));
            load.now = end;
        };
        pause_until(&mut load, 60_000);
        load.run_until(70_000, DiskCall::Sync, 10);
        assert_eq!(load.changes, []);
        for round in 1..=4 {
            pause_until(&mut load, 70_000 + round * 750);
            load.run_until(load.now + 50, DiskCall::Sync, 10);
        }
        assert_eq!(load.changes, [(73_000, "slow")]);
        assert_eq!(load.timings.fault().unwrap().call, DiskCall::Timer);
    }

    #[test]
    fn failing_probes_are_a_fault() {
        let mut load = Load::default();
        load.timings.set_probe_error(Some("I/O error".to_owned()));
        load.run_until(3_000, DiskCall::Probe, 10);
        assert_eq!(load.changes, [(2_000, "failing")]);
    }
}

//! [`Schedule`]: when the backup's writer takes a cut. Performs no I/O.

use std::time::Duration;

use tokio::time::Instant;
use trimaran_recovery::checkpoint::Tolerance;

/// How many changes of topics in quick succession each get a checkpoint at once.
const EARLY_CUTS_MAX: u32 = 10;
/// The pause after a cut is this many times as long as the cut has held commits.
const PAUSE_PER_HOLD: u32 = 20;
/// The longest pause after a failure or a slow cut, and the shortest time before an inconsistent checkpoint.
const PAUSE_MAX: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Schedule {
    /// `remote.log.upload.interval.ms`.
    interval: Duration,
    /// The sustained interval between early cuts, each of which makes all partitions upload.
    early_interval: Duration,
    due_at: Instant,
    not_before: Instant,
    /// When the earlier early cuts stop counting against the next one.
    early_until: Instant,
    has_changes: bool,
    /// The first failure since any checkpoint was written.
    failing_since: Option<Instant>,
    /// The first failure since a consistent checkpoint was written.
    stuck_since: Option<Instant>,
    /// When the available topics need their next checkpoint. The cuts before that only try for a consistent one.
    owed_at: Instant,
}

impl Schedule {
    pub(super) const fn new(interval: Duration, early_interval: Duration, now: Instant) -> Self {
        Self {
            interval,
            early_interval,
            due_at: now,
            not_before: now,
            early_until: now,
            has_changes: false,
            failing_since: None,
            stuck_since: None,
            owed_at: now,
        }
    }

    pub(super) const fn on_topics_changed(&mut self) {
        self.has_changes = true;
    }

    pub(super) const fn on_request(&mut self, now: Instant) {
        (self.due_at, self.owed_at) = (now, now);
    }

    /// Returns whether a cut begins now.
    pub(super) fn begin(&mut self, now: Instant) -> bool {
        let is_early = now < self.due_at;
        let may_be_early = self.has_changes
            && self.early_until <= now + self.early_interval * (EARLY_CUTS_MAX - 1);
        if now < self.not_before || (is_early && !may_be_early) {
            return false;
        }
        if is_early {
            self.early_until = self.early_until.max(now) + self.early_interval;
        }
        self.has_changes = false;
        // The cut precedes the leaders' own timers, so that one upload serves both.
        self.due_at = now + self.interval * 9 / 10;
        true
    }

    pub(super) fn on_commits_held(&mut self, held: Duration, now: Instant) {
        self.not_before = now + (held * PAUSE_PER_HOLD).min(PAUSE_MAX);
    }

    /// Returns which parts of the cluster have failed for so long that the others wait no longer.
    pub(super) fn tolerance(&self, now: Instant) -> Tolerance {
        let has_lasted =
            |since: Option<Instant>, duration| since.is_some_and(|since| now >= since + duration);
        if has_lasted(self.failing_since, self.interval.max(PAUSE_MAX)) {
            Tolerance::Everything
        } else if has_lasted(self.stuck_since, PAUSE_MAX) && now >= self.owed_at {
            Tolerance::Topics
        } else {
            Tolerance::Nothing
        }
    }

    /// Notes the checkpoint of a cut that began at `started_at`.
    pub(super) fn on_written(&mut self, started_at: Instant, is_consistent: bool) {
        self.failing_since = None;
        self.stuck_since.take_if(|_| is_consistent);
        if self.owed_at <= started_at {
            self.owed_at = started_at + self.interval * 9 / 10;
        }
    }

    pub(super) fn on_failure(&mut self, now: Instant) {
        self.failing_since.get_or_insert(now);
        let lasted = now - *self.stuck_since.get_or_insert(now);
        self.due_at = now + (lasted / 4).min(PAUSE_MAX).min(self.interval);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn constant_changes_of_topics_cause_a_bounded_number_of_cuts() {
        let start = Instant::now();
        let mut schedule = Schedule::new(300 * SECOND, 60 * SECOND, start);
        let cuts = (0..600).filter(|second| {
            schedule.on_topics_changed();
            schedule.begin(start + SECOND * *second)
        });
        assert_eq!(cuts.count(), 20);
    }

    #[test]
    fn failures_neither_hold_commits_constantly_nor_stop_the_backup() {
        let start = Instant::now();
        let mut schedule = Schedule::new(300 * SECOND, 60 * SECOND, start);
        schedule.on_commits_held(SECOND, start);
        schedule.on_failure(start);
        assert!(!schedule.begin(start + 19 * SECOND));
        assert!(schedule.begin(start + 20 * SECOND));
        assert_ne!(
            schedule.tolerance(start + 299 * SECOND),
            Tolerance::Everything
        );
        assert_eq!(
            schedule.tolerance(start + 300 * SECOND),
            Tolerance::Everything
        );
    }

    #[test]
    fn stuck_topic_delays_the_others_once_and_adds_no_checkpoints() {
        let start = Instant::now();
        let at = |seconds: u32| start + seconds * SECOND;
        let mut schedule = Schedule::new(300 * SECOND, 60 * SECOND, start);
        schedule.on_failure(start);
        assert_eq!(schedule.tolerance(at(29)), Tolerance::Nothing);
        assert_eq!(schedule.tolerance(at(30)), Tolerance::Topics);
        schedule.on_written(at(30), false);
        schedule.on_failure(at(31));
        assert_eq!(schedule.tolerance(at(299)), Tolerance::Nothing);
        assert_eq!(schedule.tolerance(at(300)), Tolerance::Topics);
        schedule.on_request(at(100));
        assert_eq!(schedule.tolerance(at(100)), Tolerance::Topics);
        schedule.on_written(at(100), true);
        assert_eq!(schedule.tolerance(at(400)), Tolerance::Nothing);
    }
}

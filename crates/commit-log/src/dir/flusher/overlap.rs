//! [`Overlap`] decides whether a flush syncs its segment at once, instead of waiting for the journal's
//! running sync.
//!
//! That pays on a disk whose syncs are slow but run in parallel, such as a cloud's block storage. On a fast
//! disk the wait is short. On one that queues its syncs, each further sync delays all others.

use std::time::Duration;

/// Overlapping stops where a directory would make more than one sync in this time. That leaves a third of a
/// common cloud volume's 3,000 operations a second for other work.
const SYNC_INTERVAL_MIN: Duration = Duration::from_micros(500);
/// The most syncs that overlap, including the journal's.
const SYNCS_MAX: usize = 5;
/// The number of overlapping syncs after which they are compared with lone ones.
const TRIAL_SYNCS: u32 = 32;
/// The number of lone syncs between a failed trial and the next one. Trials then delay less than 1 % of the flushes.
const PAUSE_SYNCS: u32 = 4_096;

/// An estimate of the median of recent durations, on which a stall has no more effect than any other sample.
#[derive(Debug, Default)]
struct Median(Option<Duration>);

impl Median {
    fn add(&mut self, sample: Duration) {
        let estimate = self.0.get_or_insert(sample);
        let step = (*estimate / 16).max(Duration::from_micros(1));
        *estimate = sample.clamp(estimate.saturating_sub(step), *estimate + step);
    }
}

/// What a directory has learned about its disk.
#[derive(Debug, Default)]
pub(super) struct Overlap {
    lone: Median,
    overlapping: Median,
    overlapping_syncs: u32,
    pause_left: u32,
}

impl Overlap {
    /// Returns whether a flush should start its own sync while `pending` others are running or waiting. With
    /// more of them, the journal's next sync serves several at once.
    pub(super) fn admits(&self, pending: usize) -> bool {
        let Some(lone) = self.lone.0.filter(|_| self.pause_left == 0) else {
            return false;
        };
        let duration = lone.min(self.overlapping.0.unwrap_or(lone));
        pending < SYNCS_MAX && SYNC_INTERVAL_MIN * (pending as u32 + 1) <= duration
    }

    /// Records a sync of the journal that started while no other sync was running.
    pub(super) fn record_lone(&mut self, duration: Duration) {
        self.lone.add(duration);
        self.pause_left = self.pause_left.saturating_sub(1);
        if self.pause_left == 0 && !self.admits(1) {
            // The disk may become slow again, and only a new trial would show that.
            self.overlapping = Median::default();
        }
    }

    /// Records a sync that [`Self::admits`] has allowed.
    pub(super) fn record_overlapping(&mut self, duration: Duration) {
        if self.pause_left > 0 {
            return;
        }
        self.overlapping.add(duration);
        self.overlapping_syncs = self.overlapping_syncs.saturating_add(1);
        // Waiting for the running sync costs half a sync on average.
        let is_slower_than_waiting = self.overlapping.0 > self.lone.0.map(|lone| lone.mul_f32(1.5));
        if self.overlapping_syncs >= TRIAL_SYNCS && is_slower_than_waiting {
            self.overlapping = Median::default();
            self.overlapping_syncs = 0;
            self.pause_left = PAUSE_SYNCS;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_lone_syncs(microseconds: u64) -> Overlap {
        let mut overlap = Overlap::default();
        overlap.record_lone(Duration::from_micros(microseconds));
        overlap
    }

    fn further_syncs(overlap: &Overlap) -> usize {
        (1..100).filter(|pending| overlap.admits(*pending)).count()
    }

    #[test]
    fn slower_disks_get_more_syncs_within_the_rate() {
        assert_eq!(further_syncs(&Overlap::default()), 0);
        let counts =
            [200, 999, 1_000, 2_100, 300_000].map(|it| further_syncs(&after_lone_syncs(it)));
        assert_eq!(counts, [0, 0, 1, 3, 4]);
    }

    #[test]
    fn stall_does_not_make_a_fast_disk_look_slow() {
        let mut overlap = after_lone_syncs(300);
        overlap.record_lone(Duration::from_secs(5));
        assert_eq!(further_syncs(&overlap), 0);
    }

    #[test]
    fn disk_that_queues_its_syncs_is_tried_again_only_after_a_pause() {
        let lone = Duration::from_millis(2);
        let mut overlap = after_lone_syncs(2_000);
        for _ in 0..1_000 {
            overlap.record_overlapping(lone.mul_f32(1.2));
        }
        let mut slow_syncs = 0;
        while overlap.admits(1) {
            overlap.record_overlapping(2 * lone);
            slow_syncs += 1;
            assert!(slow_syncs <= TRIAL_SYNCS);
        }
        assert!(slow_syncs > 1);
        for _ in 0..PAUSE_SYNCS {
            assert!(!overlap.admits(1));
            overlap.record_lone(lone);
        }
        assert_eq!(further_syncs(&overlap), 3);
    }
}

//! Time-driven events: append timeouts and the removal of lagging followers from the ISR.

use trimaran_types::{KafkaError, MonotonicTime};

use super::isr_state::IsrState;
use super::{Action, Leader};

impl Leader {
    /// Processes expired deadlines. The owner must call this at [`Leader::next_deadline`], and
    /// extra calls are harmless.
    pub fn tick(&mut self, now: MonotonicTime, actions: &mut Vec<Action>) {
        // Report the more specific error if the timeout was caused by an ISR below the minimum.
        let error = if self.is_under_min_isr() {
            KafkaError::NotEnoughReplicasAfterAppend
        } else {
            KafkaError::RequestTimedOut
        };
        self.judge_pace(now, actions);
        self.waiters.reject_expired(now, error, actions);
        self.propose_shrink(now, actions);
        self.advance_high_watermark(now, actions);
        self.debug_assert_valid();
    }

    /// Returns when `tick` is next due, or `None` for an idle partition, which needs no timer.
    pub fn next_deadline(&self, now: MonotonicTime) -> Option<MonotonicTime> {
        let lag_deadlines = self.followers.iter().filter_map(|(id, follower)| {
            let is_lagging =
                follower.effective_end(self.settings.durability) != Some(self.positions.log_end);
            let deadline = || self.lag_deadline(follower);
            let in_isr = self.committed.isr.contains(id);
            if in_isr && self.isr_state == IsrState::Committed && self.is_excluded(now, *id) {
                let removal = self.earliest_removal();
                let lag_deadline = if is_lagging { deadline() } else { removal };
                return Some(removal.min(lag_deadline).max(self.proposals_resume_at));
            }
            if is_lagging && in_isr && self.isr_state == IsrState::Committed {
                return Some(deadline().max(self.proposals_resume_at));
            }
            (is_lagging && !in_isr && self.is_joining_isr(now, *id, follower)).then(deadline)
        });
        lag_deadlines
            .chain(self.waiters.earliest_deadline())
            .chain(self.pace_deadline())
            .min()
    }
}

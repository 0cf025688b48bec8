//! Back-pressure on producers that do not wait for the ISR.
//!
//! Without it, a fast leader would outrun its followers until all of them dropped out of the ISR.
//! These appends therefore wait while an ISR member lags by too many bytes. A member that has not
//! caught up within the lag time no longer throttles them, even if the controllers are unavailable
//! to remove it.

use trimaran_types::MonotonicTime;

use super::Leader;
use super::progress::FollowerProgress;

impl Leader {
    /// Returns whether an append that does not wait for the ISR must be delayed, given
    /// `pending_bytes` that will be written before it.
    pub fn should_throttle(&self, now: MonotonicTime, pending_bytes: u64) -> bool {
        self.lagging_members(now, pending_bytes).next().is_some()
    }

    /// Returns the earliest time at which the throttle may expire, or `None` if appends are not
    /// throttled.
    pub fn throttled_until(&self, now: MonotonicTime) -> Option<MonotonicTime> {
        let deadlines = self
            .lagging_members(now, 0)
            .map(|follower| self.lag_deadline(follower));
        deadlines.min()
    }

    /// Returns whether every ISR member has fetched in this leader epoch, which shows that it has a
    /// log and is following.
    pub fn all_isr_members_have_fetched(&self) -> bool {
        let mut followers = self.followers.iter();
        followers.all(|(id, follower)| !self.committed.isr.contains(id) || follower.has_fetched())
    }

    fn lagging_members(
        &self,
        now: MonotonicTime,
        pending_bytes: u64,
    ) -> impl Iterator<Item = &FollowerProgress> {
        let (settings, log_end) = (&self.settings, self.positions.log_end);
        self.followers.iter().filter_map(move |(id, follower)| {
            let lag_bytes = self
                .backlog
                .bytes_after(follower.effective_end(settings.durability));
            let lags = self.committed.isr.contains(id)
                && lag_bytes.saturating_add(pending_bytes) >= settings.lag_bytes_max
                && follower.is_caught_up(now, settings, log_end);
            lags.then_some(follower)
        })
    }

    /// Returns the time at which a lagging follower becomes out of sync.
    pub(super) fn lag_deadline(&self, follower: &FollowerProgress) -> MonotonicTime {
        let caught_up = follower.last_caught_up().unwrap_or_default();
        caught_up.plus_ms(self.settings.lag_time_max_ms).plus_ms(1)
    }
}

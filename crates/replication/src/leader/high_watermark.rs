//! Advances the high watermark: the offset that every possible next leader is known to have
//! reached.

use trimaran_types::{BrokerId, MonotonicTime, Offset};

use super::progress::FollowerProgress;
use super::{Action, Leader};

impl Leader {
    /// Returns whether the committed ISR is smaller than the minimum.
    pub(super) fn is_under_min_isr(&self) -> bool {
        self.committed.isr.len() < self.settings.min_isr
    }

    /// Advances the high watermark as far as the replicas allow, and acknowledges the appends below
    /// it.
    pub(super) fn advance_high_watermark(&mut self, now: MonotonicTime, actions: &mut Vec<Action>) {
        self.observe_pace(now, actions);
        // Strict minimum ISR: below the minimum, too few replicas hold a record for it to be
        // durable, so it must be neither acknowledged nor exposed to consumers.
        if self.is_under_min_isr() {
            return;
        }
        let Some(candidate) = self.min_replicated_offset(now) else {
            return;
        };
        if candidate <= self.high_watermark {
            return;
        }
        self.high_watermark = candidate;
        actions.push(Action::AdvanceHighWatermark { to: candidate });
        while let Some(waiter) = self.waiters.pop_committed(candidate) {
            let (waiter, base_offset) = (waiter.id, waiter.base_offset);
            actions.push(Action::Acknowledge {
                waiter,
                base_offset,
            });
        }
    }

    /// Returns the lowest position among the leader, the maximal ISR and joining replicas, or
    /// `None` if one of them has not fetched yet.
    fn min_replicated_offset(&self, now: MonotonicTime) -> Option<Offset> {
        let durability = self.settings.durability;
        let mut end = durability.effective_end(self.positions.flushed_end, self.positions.log_end);
        for (id, follower) in self.followers.iter() {
            if self.is_in_maximal_isr(*id) || self.is_joining_isr(now, *id, follower) {
                end = end.min(follower.effective_end(durability)?);
            }
        }
        Some(end)
    }

    /// Returns whether the replica is outside the ISR but eligible and caught up.
    ///
    /// Such a replica already holds back the high watermark. Only replicas at the high watermark
    /// may join (KIP-966), and on a busy partition it would otherwise never get there.
    pub(super) fn is_joining_isr(
        &self,
        now: MonotonicTime,
        id: BrokerId,
        follower: &FollowerProgress,
    ) -> bool {
        !self.is_in_maximal_isr(id)
            && !self.is_excluded(now, id)
            && self.is_isr_eligible(id, follower)
            && follower.is_caught_up(now, &self.settings, self.positions.log_end)
    }

    /// Returns whether the replica's broker is active and fetched with its current broker epoch
    /// (KIP-841, KIP-903).
    pub(super) fn is_isr_eligible(&self, id: BrokerId, follower: &FollowerProgress) -> bool {
        let peer = self.peers.get(&id);
        peer.is_some_and(|peer| peer.active && follower.broker_epoch() == Some(peer.broker_epoch))
    }
}

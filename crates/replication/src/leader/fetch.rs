//! Handles a follower's fetch: checks for divergence, records the follower's position and may
//! expand the ISR.

use trimaran_types::{KafkaError, LeaderEpoch, MonotonicTime, Offset};

use super::progress::FollowerProgress;
use super::{Action, FetchDecision, FollowerFetch, Leader};

impl Leader {
    /// Handles a follower's fetch request, which also reports the follower's position.
    ///
    /// `end_offset_for_epoch` returns the largest epoch in the leader's log that is not above its
    /// argument, with that epoch's end offset. It returns `None` if the argument is above all known
    /// epochs (KIP-101, KIP-279). The position is recorded only if the follower's log does not
    /// diverge.
    pub fn on_fetch(
        &mut self,
        now: MonotonicTime,
        fetch: &FollowerFetch,
        end_offset_for_epoch: impl FnOnce(LeaderEpoch) -> Option<(LeaderEpoch, Offset)>,
        actions: &mut Vec<Action>,
    ) -> FetchDecision {
        if let Err(error) = self.validate_fetch(fetch) {
            return FetchDecision::Rejected(error);
        }
        if let Some(decision) = check_divergence(fetch, end_offset_for_epoch) {
            return decision;
        }
        let readable = self.positions.log_start..=self.positions.log_end;
        if !readable.contains(&fetch.fetch_offset) {
            return FetchDecision::Rejected(KafkaError::OffsetOutOfRange);
        }
        if let Some(copy_again) = self.check_purges(fetch) {
            // The follower is about to discard its log, so its earlier position must not delay the high watermark.
            if let Some(follower) = self.followers.get_mut(&fetch.replica) {
                *follower = FollowerProgress::unknown(None);
            }
            return copy_again;
        }
        let log_end = self.positions.log_end;
        if let Some(follower) = self.followers.get_mut(&fetch.replica) {
            follower.on_fetch(now, fetch, log_end, self.settings.durability);
        }
        self.propose_expansion(now, fetch.replica, actions);
        self.propose_reassignment_completion(actions);
        self.advance_high_watermark(now, actions);
        self.debug_assert_valid();
        FetchDecision::Read {
            from: fetch.fetch_offset,
            before: log_end,
        }
    }

    /// Returns whether the follower is in the ISR and fetched with its current broker epoch. If so,
    /// a metadata change would not alter the result of its empty fetch.
    pub fn is_follower_in_sync(&self, fetch: &FollowerFetch) -> bool {
        let peer = self.peers.get(&fetch.replica);
        self.committed.isr.contains(&fetch.replica)
            && peer.is_some_and(|peer| peer.broker_epoch == fetch.broker_epoch)
    }

    fn validate_fetch(&self, fetch: &FollowerFetch) -> Result<(), KafkaError> {
        if fetch.leader_epoch < self.committed.leader_epoch {
            return Err(KafkaError::FencedLeaderEpoch);
        }
        if fetch.leader_epoch > self.committed.leader_epoch {
            return Err(KafkaError::UnknownLeaderEpoch);
        }
        let Some(follower) = self.followers.get(&fetch.replica) else {
            return Err(KafkaError::NotLeaderOrFollower);
        };
        // A higher broker epoch belongs to a registration that this broker has not seen yet. The
        // follower may fetch, but joins the ISR only after the metadata shows that epoch.
        let registered_epoch = self.peers.get(&fetch.replica).map(|peer| peer.broker_epoch);
        if Some(fetch.broker_epoch) < registered_epoch
            || Some(fetch.broker_epoch) < follower.broker_epoch()
        {
            return Err(KafkaError::StaleBrokerEpoch);
        }
        Ok(())
    }
}

/// Returns the response to send if the follower's log diverges from the leader's (KIP-595).
fn check_divergence(
    fetch: &FollowerFetch,
    end_offset_for_epoch: impl FnOnce(LeaderEpoch) -> Option<(LeaderEpoch, Offset)>,
) -> Option<FetchDecision> {
    let last_fetched_epoch = fetch.last_fetched_epoch?;
    let Some((epoch, end)) = end_offset_for_epoch(last_fetched_epoch) else {
        // The follower has records from an epoch that is unknown to this leader.
        return Some(FetchDecision::Rejected(KafkaError::UnknownLeaderEpoch));
    };
    (epoch < last_fetched_epoch || end < fetch.fetch_offset)
        .then_some(FetchDecision::Diverging { epoch, end })
}

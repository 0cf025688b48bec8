//! Keeps followers from missing tombstones and transaction markers that compaction purges (ADR 0030).
//!
//! A follower that holds a record but never receives its tombstone or marker would serve a deleted key or an aborted
//! record as a leader. So a follower whose log ends below a purge must copy the log again. A purge that was complete
//! before the follower started from an empty log does not count: the records that it concerned were already gone.

use trimaran_types::{BrokerId, MonotonicTime, Offset};

use super::{FetchDecision, FollowerFetch, Leader};
use crate::RESYNC_EPOCH;

/// A follower that has not fetched for this long no longer delays purges. A throttled copy pauses between fetches
/// for much longer than `replica.lag.time.max.ms`.
const COPY_IDLE_MS_MAX: u64 = 10 * 60 * 1_000;

/// Tracks which purges of the leader's log each follower may have missed.
#[derive(Debug, Default)]
pub(super) struct Purges {
    /// The offset after the last purged tombstone or marker, if there is one.
    end: Option<Offset>,
    /// Followers that started from an empty log in this leader epoch, each with the end of the purges since then.
    copies: Vec<(BrokerId, Offset)>,
}

impl Purges {
    /// Returns the offset that the log of `replica` must reach. A shorter log may have missed a purge.
    fn end_for(&self, replica: BrokerId) -> Option<Offset> {
        let copy = self.copies.iter().find(|(id, _)| *id == replica);
        copy.map(|(_, end)| *end).or(self.end)
    }

    fn begin_copy(&mut self, replica: BrokerId) {
        self.copies.retain(|(id, _)| *id != replica);
        if self.end.is_some() {
            self.copies.push((replica, Offset::ZERO));
        }
    }
}

impl Leader {
    /// Reports that tombstones or markers below `end` are missing from the leader's log. The owner calls this at the
    /// start of a leadership, and after each segment swap that purged something.
    pub fn purged(&mut self, end: Offset) {
        if end <= Offset::ZERO {
            return;
        }
        self.purges.end = self.purges.end.max(Some(end));
        for (_, since_copy_began) in &mut self.purges.copies {
            *since_copy_began = end.max(*since_copy_began);
        }
    }

    /// The offset from which the cleaner should purge nothing, because a live follower is still copying up to there.
    /// Without this limit, a copy that takes longer than `delete.retention.ms` could restart for ever.
    pub fn purge_limit(&self, now: MonotonicTime) -> Option<Offset> {
        let positions = self.followers.iter().filter_map(|(id, follower)| {
            let (fetched_at, fetch_offset) = follower.last_fetch()?;
            let is_active = self.peers.get(id).is_some_and(|peer| peer.active);
            (is_active && now.ms_since(fetched_at) <= COPY_IDLE_MS_MAX).then_some(fetch_offset)
        });
        positions.min()
    }

    /// The response to a follower that may have missed a purge; `None` if it can continue.
    pub(super) fn check_purges(&mut self, fetch: &FollowerFetch) -> Option<FetchDecision> {
        let replica = fetch.replica;
        if fetch.last_fetched_epoch.is_none() {
            self.purges.begin_copy(replica);
            return None;
        }
        // The purged end may be an overestimate, even beyond the log end.
        let purged_end = self.purges.end_for(replica)?.min(self.positions.log_end);
        // An electable replica has every committed record, so it has missed no purged tombstone or marker.
        // It must not discard its log (P-ACKED).
        let is_electable =
            self.is_in_maximal_isr(replica) || self.committed.eligible.contains(&replica);
        (fetch.fetch_offset < purged_end && !is_electable).then_some(FetchDecision::Diverging {
            epoch: RESYNC_EPOCH,
            end: Offset::ZERO,
        })
    }
}

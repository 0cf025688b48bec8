//! [`FollowerProgress`]: the replication progress that one follower reports in its fetches.

use trimaran_types::{BrokerEpoch, MonotonicTime, Offset};

use super::{FollowerFetch, LeaderSettings};
use crate::Durability;

/// The leader's view of one follower.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FollowerProgress {
    /// The broker epoch of the latest fetch.
    broker_epoch: Option<BrokerEpoch>,
    /// The follower's log offsets at its latest fetch, or `None` before the first.
    offsets: Option<ReportedOffsets>,
    /// Earlier log end offsets of the leader that the follower has yet to reach.
    targets: Option<CatchUpTargets>,
    /// The last time that the follower was caught up or joined the ISR.
    last_caught_up: Option<MonotonicTime>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ReportedOffsets {
    start: Offset,
    flushed: Offset,
    log: Offset,
}

/// The leader's log end offset at the time of a fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct CatchUpTarget {
    at: MonotonicTime,
    end: Offset,
}

/// The newest target, and an older one that is retained until the follower reaches it. The older
/// one shows progress for a follower that is always several fetches behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct CatchUpTargets {
    older: CatchUpTarget,
    newest: CatchUpTarget,
}

impl FollowerProgress {
    /// Creates the progress of a follower that has not fetched in this leader epoch.
    pub(super) const fn unknown(last_caught_up: Option<MonotonicTime>) -> Self {
        Self {
            broker_epoch: None,
            offsets: None,
            targets: None,
            last_caught_up,
        }
    }

    /// Returns whether the follower has fetched in this leader epoch.
    pub(super) const fn has_fetched(&self) -> bool {
        self.offsets.is_some()
    }

    pub(super) const fn broker_epoch(&self) -> Option<BrokerEpoch> {
        self.broker_epoch
    }

    pub(super) const fn last_caught_up(&self) -> Option<MonotonicTime> {
        self.last_caught_up
    }

    /// Returns the position that counts towards the high watermark.
    pub(super) fn effective_end(&self, durability: Durability) -> Option<Offset> {
        self.offsets
            .map(|offsets| durability.effective_end(offsets.flushed, offsets.log))
    }

    /// Returns the time and the fetch offset of the follower's last fetch.
    pub(super) fn last_fetch(&self) -> Option<(MonotonicTime, Offset)> {
        Some((self.targets?.newest.at, self.offsets?.log))
    }

    /// Returns the follower's log start offset.
    pub(super) fn log_start(&self) -> Option<Offset> {
        self.offsets.map(|offsets| offsets.start)
    }

    /// Records a fetch from a log that does not diverge from the leader's.
    ///
    /// The follower is caught up now if it has reached the leader's log end offset. Otherwise it
    /// was caught up at the latest earlier fetch whose target it has reached. Kafka (KIP-497)
    /// considers only the previous fetch, so it evicts a follower that keeps pace several fetches
    /// behind, which happens when producers do not use `acks=all`.
    pub(super) fn on_fetch(
        &mut self,
        now: MonotonicTime,
        fetch: &FollowerFetch,
        leader_log_end: Offset,
        durability: Durability,
    ) {
        let flushed = fetch.flushed_end.min(fetch.fetch_offset);
        self.broker_epoch = Some(fetch.broker_epoch);
        self.offsets = Some(ReportedOffsets {
            start: fetch.log_start,
            flushed,
            log: fetch.fetch_offset,
        });
        let effective_end = durability.effective_end(flushed, fetch.fetch_offset);
        let newest = CatchUpTarget {
            at: now,
            end: leader_log_end,
        };
        let is_reached = |target: &CatchUpTarget| effective_end >= target.end;
        let previous = self.targets.unwrap_or(CatchUpTargets {
            older: newest,
            newest,
        });
        let newest_first = [newest, previous.newest, previous.older];
        let caught_up_at = newest_first
            .into_iter()
            .find(is_reached)
            .map(|target| target.at);
        self.last_caught_up = self.last_caught_up.max(caught_up_at);
        let oldest_first = [previous.older, previous.newest, newest];
        let older = oldest_first.into_iter().find(|target| !is_reached(target));
        self.targets = Some(CatchUpTargets {
            older: older.unwrap_or(newest),
            newest,
        });
    }

    /// Records that the follower was caught up at `now`.
    pub(super) fn mark_caught_up(&mut self, now: MonotonicTime) {
        self.last_caught_up = self.last_caught_up.max(Some(now));
    }

    /// Restarts the lag timer because the follower joined the ISR.
    pub(super) fn on_isr_join(&mut self, now: MonotonicTime) {
        self.last_caught_up = self.last_caught_up.max(Some(now));
    }

    /// Returns whether the follower is at the leader's log end offset, or was caught up within the
    /// lag time.
    pub(super) fn is_caught_up(
        &self,
        now: MonotonicTime,
        settings: &LeaderSettings,
        leader_log_end: Offset,
    ) -> bool {
        if self.effective_end(settings.durability) == Some(leader_log_end) {
            return true;
        }
        self.last_caught_up
            .is_some_and(|caught_up_at| now.ms_since(caught_up_at) <= settings.lag_time_max_ms)
    }
}

//! [`Queue`]: tracks which logs are being compacted and which are skipped.
//!
//! A skip applies to one instance of a replica, so a recreated replica starts without it.

use std::collections::HashMap;
use std::time::Instant;

use trimaran_types::TopicIdPartition;

use crate::partition::PartitionHandle;

/// One instance of a replica, from its opening until it is closed or recreated.
pub(super) trait ReplicaInstance: Clone {
    /// The partition.
    fn id(&self) -> TopicIdPartition;
    /// Returns whether both values refer to the same instance.
    fn is_same(&self, other: &Self) -> bool;
}

impl ReplicaInstance for PartitionHandle {
    fn id(&self) -> TopicIdPartition {
        Self::id(self)
    }

    fn is_same(&self, other: &Self) -> bool {
        Self::is_same(self, other)
    }
}

/// Why the cleaner skips a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SkipReason {
    /// A pass failed with a transient error. Retry at this time.
    RetryAt(Instant),
    /// A pass found corruption. Retry at this time to confirm it.
    SuspectedCorrupt(Instant),
    /// A pass failed with a permanent error.
    Uncleanable,
    /// The log is corrupt but stays in service as the last in-sync replica.
    LastInSync,
}

impl SkipReason {
    /// Returns when the log may be retried, if ever.
    const fn retry_at(self) -> Option<Instant> {
        match self {
            Self::RetryAt(until) | Self::SuspectedCorrupt(until) => Some(until),
            Self::Uncleanable | Self::LastInSync => None,
        }
    }
}

/// The state that the cleaner threads share. It has at most one entry per local replica in each
/// map.
#[derive(Debug)]
pub(super) struct Queue<L = PartitionHandle> {
    pub(super) is_stopping: bool,
    /// The logs that are being compacted.
    busy: HashMap<TopicIdPartition, L>,
    instance: HashMap<TopicIdPartition, (L, SkipReason)>,
}

impl<L> Default for Queue<L> {
    fn default() -> Self {
        Self {
            is_stopping: false,
            busy: HashMap::new(),
            instance: HashMap::new(),
        }
    }
}

impl<L: ReplicaInstance> Queue<L> {
    /// Returns whether a thread may compact the log now.
    pub(super) fn is_available(&self, log: &L, now: Instant) -> bool {
        !self.busy.contains_key(&log.id())
            && self
                .skip_reason(log)
                .is_none_or(|reason| reason.retry_at().is_some_and(|until| until <= now))
    }

    fn skip_reason(&self, log: &L) -> Option<SkipReason> {
        let (instance, reason) = self.instance.get(&log.id())?;
        instance.is_same(log).then_some(*reason)
    }

    fn skip(&mut self, log: &L, reason: SkipReason) {
        self.instance.insert(log.id(), (log.clone(), reason));
    }

    /// Marks the log as busy. Returns `false` if another thread already has it.
    pub(super) fn try_acquire(&mut self, log: &L) -> bool {
        let is_available = !self.busy.contains_key(&log.id());
        if is_available {
            self.busy.insert(log.id(), log.clone());
        }
        is_available
    }

    /// Marks the log as no longer busy.
    pub(super) fn release(&mut self, log: &L) {
        self.busy.remove(&log.id());
    }

    /// Returns the logs that are being compacted.
    pub(super) fn busy(&self) -> Vec<L> {
        self.busy.values().cloned().collect()
    }

    /// Clears any skip after a successful pass.
    pub(super) fn mark_cleaned(&mut self, log: &L) {
        self.instance.remove(&log.id());
    }

    /// Skips the log until `retry_at`, preserving any suspicion of corruption.
    pub(super) fn skip_until(&mut self, log: &L, until: Instant) {
        let reason = match self.skip_reason(log) {
            Some(SkipReason::SuspectedCorrupt(_)) => SkipReason::SuspectedCorrupt(until),
            _ => SkipReason::RetryAt(until),
        };
        self.skip(log, reason);
    }

    /// Records suspected corruption and schedules a retry. Returns `false` if the log was already
    /// suspected.
    pub(super) fn mark_suspected(&mut self, log: &L, until: Instant) -> bool {
        let is_new = !matches!(self.skip_reason(log), Some(SkipReason::SuspectedCorrupt(_)));
        self.skip(log, SkipReason::SuspectedCorrupt(until));
        is_new
    }

    /// Skips the log permanently.
    pub(super) fn mark_uncleanable(&mut self, log: &L) {
        self.skip(log, SkipReason::Uncleanable);
    }

    /// Skips a corrupt log that is the last in-sync replica.
    pub(super) fn mark_last_in_sync(&mut self, log: &L) {
        self.skip(log, SkipReason::LastInSync);
    }

    /// Returns the corrupt logs that stay in service as the last in-sync replica.
    pub(super) fn last_in_sync(&self) -> Vec<L> {
        let skipped = self.instance.values();
        skipped
            .filter(|(_, reason)| *reason == SkipReason::LastInSync)
            .map(|(log, _)| log.clone())
            .collect()
    }

    /// Returns the number of logs that are skipped with no retry scheduled.
    pub(super) fn uncleanable_count(&self) -> usize {
        let reasons = self.instance.values();
        reasons
            .filter(|(_, reason)| reason.retry_at().is_none())
            .count()
    }

    /// Drops the entries of replicas that are not in `hosted`.
    pub(super) fn retain(&mut self, hosted: &[L]) {
        if self.instance.is_empty() {
            return;
        }
        let hosted: HashMap<_, _> = hosted.iter().map(|log| (log.id(), log)).collect();
        self.instance
            .retain(|id, (log, _)| hosted.get(id).is_some_and(|current| current.is_same(log)));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use trimaran_types::{PartitionIndex, TopicId};
    use uuid::Uuid;

    use super::*;

    /// A partition index and an instance number.
    #[derive(Debug, Clone, Copy)]
    struct Replica(u32, u32);

    impl ReplicaInstance for Replica {
        fn id(&self) -> TopicIdPartition {
            TopicIdPartition {
                topic_id: TopicId::from_uuid(Uuid::from_u128(7)),
                partition: PartitionIndex(self.0),
            }
        }

        fn is_same(&self, other: &Self) -> bool {
            self.1 == other.1
        }
    }

    #[test]
    fn busy_or_skipped_log_is_not_available() {
        let mut queue = Queue::default();
        let (log, other) = (Replica(0, 0), Replica(1, 0));
        let now = Instant::now();
        let later = now + Duration::from_secs(1);
        assert!(queue.is_available(&log, now) && queue.try_acquire(&log));
        assert!(!queue.is_available(&log, now) && !queue.try_acquire(&log));
        assert!(queue.is_available(&other, now));
        queue.skip_until(&log, later);
        queue.release(&log);
        assert!(!queue.is_available(&log, now) && queue.is_available(&log, later));
        assert_eq!(queue.uncleanable_count(), 0);
        queue.mark_cleaned(&log);
        assert!(queue.is_available(&log, now));
        queue.mark_uncleanable(&log);
        assert!(!queue.is_available(&log, later));
        assert_eq!(queue.uncleanable_count(), 1);
    }

    #[test]
    fn corruption_is_confirmed_by_a_second_pass() {
        let mut queue = Queue::default();
        let (log, recreated) = (Replica(0, 0), Replica(0, 1));
        let now = Instant::now();
        assert!(queue.mark_suspected(&log, now) && queue.is_available(&log, now));
        // A transient failure in between does not clear the suspicion.
        queue.skip_until(&log, now);
        assert!(!queue.mark_suspected(&log, now));
        queue.mark_cleaned(&log);
        assert!(queue.mark_suspected(&log, now));
        assert!(queue.mark_suspected(&recreated, now), "another log");
        queue.mark_last_in_sync(&recreated);
        assert!(!queue.is_available(&recreated, now));
        assert_eq!(
            (queue.last_in_sync().len(), queue.uncleanable_count()),
            (1, 1)
        );
    }

    #[test]
    fn recreated_replica_is_not_skipped() {
        let mut queue = Queue::default();
        let (log, recreated) = (Replica(0, 0), Replica(0, 1));
        let now = Instant::now();
        queue.mark_uncleanable(&log);
        assert!(!queue.is_available(&log, now) && queue.is_available(&recreated, now));
        queue.retain(&[log, Replica(1, 0)]);
        assert_eq!(queue.uncleanable_count(), 1);
        queue.retain(&[recreated]);
        assert_eq!(queue.uncleanable_count(), 0);
        queue.skip_until(&recreated, now + Duration::from_secs(1));
        queue.retain(&[]);
        assert!(queue.is_available(&recreated, now));
    }
}

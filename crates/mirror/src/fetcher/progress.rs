//! [`Progress`]: what this broker knows about the copies of the partitions that it leads.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use trimaran_metadata::record::{MirrorPhase, MirrorStop};
use trimaran_types::{LeaderEpoch, Offset, Timestamp, TopicIdPartition};

use crate::rules::copy::Remedy;
use crate::rules::lag::LagClock;

/// The progress of one mirror on this broker. It outlives the mirror's fetchers.
#[derive(Debug, Default)]
pub struct Progress {
    partitions: Mutex<BTreeMap<TopicIdPartition, PartitionProgress>>,
    /// The bytes of records that this broker has fetched.
    pub fetched_bytes: AtomicU64,
}

/// The progress of one partition.
#[derive(Debug, Clone)]
pub struct PartitionProgress {
    /// When this broker last began to work on the partition, or made progress.
    pub active_at: Timestamp,
    /// The topic's phase, and whether the partition is being copied.
    duty: Option<(MirrorPhase, bool)>,
    /// The source's high watermark, and when it was seen. The source's log continued the copy then.
    pub source_end: Option<(Offset, Timestamp)>,
    /// The source's log start offset when it was last seen.
    pub source_start: Offset,
    /// When the copy was last complete.
    pub clock: LagClock,
    /// The largest timestamp in the last batch that was copied.
    pub last_timestamp: Option<Timestamp>,
    /// When the copy began with an empty log, or an operator accepted a loss.
    pub(super) restarted_at: Option<Timestamp>,
    /// Why the latest attempt failed.
    pub error: Option<String>,
    /// A stop that the controllers have not recorded yet.
    pub stop: Option<MirrorStop>,
    /// How the copy may continue despite that stop, and the leader epoch in which it stopped.
    pub remedy: Option<(Remedy, LeaderEpoch)>,
    /// The `accepts_loss_at` and `skips_until` under which the copy has stopped.
    pub accepted_loss: (Option<Offset>, Option<Offset>),
    /// Since when this leader has copied without a gap.
    pub dense_since: Instant,
    /// The offset up to which a standby's failover point allows deletions.
    pub(super) start_limit: Option<Offset>,
}

impl Progress {
    /// Locks the partitions.
    pub fn partitions(&self) -> MutexGuard<'_, BTreeMap<TopicIdPartition, PartitionProgress>> {
        self.partitions.lock()
    }

    /// Changes a partition's progress, unless this broker no longer leads it.
    pub fn update<T>(
        &self,
        id: TopicIdPartition,
        change: impl FnOnce(&mut PartitionProgress) -> T,
    ) -> Option<T> {
        self.partitions().get_mut(&id).map(change)
    }

    /// Records that a partition has made progress other than by a fetch.
    pub fn advance(&self, id: TopicIdPartition, now: Timestamp) {
        self.update(id, |it| (it.active_at, it.error) = (now, None));
    }

    /// Records why a partition makes no progress.
    pub fn fail(&self, id: TopicIdPartition, cause: &dyn std::fmt::Display) {
        self.update(id, |it| it.error = Some(cause.to_string()));
    }
}

impl PartitionProgress {
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            active_at: now,
            duty: None,
            source_end: None,
            source_start: Offset::ZERO,
            clock: LagClock::default(),
            last_timestamp: None,
            restarted_at: None,
            error: None,
            stop: None,
            remedy: None,
            accepted_loss: (None, None),
            dense_since: Instant::now(),
            start_limit: None,
        }
    }

    /// Notes that a second copy, which has just followed the source, replaces the log.
    pub fn restart(&mut self, now: Timestamp) {
        (self.clock, self.restarted_at) = (LagClock::default(), Some(now));
    }

    /// Forgets the failures of an earlier duty, and the time that the partition was idle.
    pub(super) fn set_duty(&mut self, phase: MirrorPhase, is_copied: bool, now: Timestamp) {
        if self.duty.replace((phase, is_copied)) != self.duty {
            (self.active_at, self.error, self.stop) = (now, None, None);
        }
    }

    /// Records a successful fetch, and the ends of the source and of the committed copy.
    pub(super) fn observe(&mut self, source_end: Offset, copied_end: Offset, now: Timestamp) {
        (self.active_at, self.source_end, self.error) = (now, Some((source_end, now)), None);
        self.clock.observe(source_end, copied_end, now);
    }
}

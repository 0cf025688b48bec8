//! [`LocalReplicaStatus`]: the state that a replica's owner publishes, and the [`StatusPublisher`] that
//! notifies the reads and fetches that wait for it.

use std::sync::Arc;

use tokio::sync::watch;
use trimaran_metadata::record::MirrorPhase;
use trimaran_types::replica::Isolation;
use trimaran_types::{LeaderEpoch, Offset};

use super::broker_shared::Alarms;
use super::parked_fetches::ParkedFetches;

/// The role of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PartitionRole {
    /// The replica accepts appends and serves reads.
    Leader,
    /// The replica fetches from the leader.
    Follower,
    /// The partition has no leader, or the replica was not assigned yet.
    Idle,
    /// The replica is out of service because its log is unusable.
    Failed,
    /// The replica's owner has stopped.
    Stopped,
}

/// A snapshot of a replica's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalReplicaStatus {
    /// The current role.
    pub role: PartitionRole,
    /// The leader epoch in which the replica leads or follows.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The log start offset, which is the first offset that this replica serves.
    pub log_start: Offset,
    /// The first offset on this broker's disk. A leader reads earlier ones from the bucket.
    pub local_start: Offset,
    /// Whether `log_start` is only a lower bound, because this leader has not read its manifest.
    pub is_start_unknown: bool,
    /// Whether the topic uses tiered storage.
    pub is_tiered: bool,
    /// Whether the replica serves no clients until it has the records that the bucket has.
    pub is_restoring: bool,
    /// The high watermark known to this replica. Consumers may read only below it.
    pub high_watermark: Offset,
    /// How far a follower is behind the leader's last reported high watermark.
    pub lag: u64,
    /// Whether the leader rejected this follower's latest fetch.
    pub is_fetch_rejected: bool,
    /// The offset from which this replica keeps committed records that its leader lacks.
    pub kept_from: Option<Offset>,
    /// The offset from which the log has lost its oldest segments, up to `local_start`.
    pub lost_from: Option<Offset>,
    /// The first offset of the earliest transaction that is open or whose marker is not yet
    /// committed. It can be below the log start offset.
    pub first_unstable: Option<Offset>,
    /// The flushed end offset. All records below it are synced to this broker's disk.
    pub flushed_end: Offset,
    /// The log end offset.
    pub log_end: Offset,
    /// The start offset of the leader's epoch. Until the high watermark reaches it, the leader does
    /// not know the true committed offset (KIP-207).
    pub epoch_start: Option<Offset>,
    /// The maximum batch size that the topic accepts, in bytes.
    pub batch_bytes_max: usize,
    /// Whether records are acknowledged only after a sync.
    pub acks_require_sync: bool,
    /// Whether every record must have a key, because the topic is compacted.
    pub needs_keys: bool,
    /// Whether the last append failed for lack of disk space or file descriptors. A successful
    /// append clears it, as does free space detected while not leading. A role change does not.
    pub lacks_space: bool,
    /// The topic's phase in a mirror, while clients cannot write.
    pub mirror: Option<MirrorPhase>,
}

impl LocalReplicaStatus {
    /// Returns whether the log has lost oldest segments whose records are not in the bucket either.
    pub fn lacks_start(&self) -> bool {
        self.lost_from.is_some_and(|from| from < self.log_start)
    }

    /// Returns the first offset that a consumer with this isolation level may not read.
    ///
    /// If the first records of an unstable transaction are deleted, the last stable offset is the log
    /// start offset, so no record is readable until that transaction ends.
    pub fn end_for(&self, isolation: Isolation) -> Offset {
        match (isolation, self.first_unstable) {
            (Isolation::ReadCommitted, Some(unstable)) => {
                self.high_watermark.min(unstable.max(self.log_start))
            }
            _ => self.high_watermark,
        }
    }
}

/// The owner's end of the status channel, and the followers' parked fetches.
#[derive(Debug)]
pub(super) struct StatusPublisher {
    sender: watch::Sender<LocalReplicaStatus>,
    parked_fetches: Arc<ParkedFetches>,
    /// Whether the last append, as leader or follower, failed because the disk was full. It survives
    /// role changes, so that a leader that resigned because of a full disk does not appear healthy
    /// merely because it receives no appends.
    lacks_space: bool,
}

impl StatusPublisher {
    pub(super) fn new(
        initial: LocalReplicaStatus,
        parked_fetches: Arc<ParkedFetches>,
    ) -> (Self, watch::Receiver<LocalReplicaStatus>) {
        let (sender, receiver) = watch::channel(initial);
        let publisher = Self {
            sender,
            parked_fetches,
            lacks_space: initial.lacks_space,
        };
        (publisher, receiver)
    }

    /// Returns the status that was published last.
    pub(super) fn current(&self) -> LocalReplicaStatus {
        *self.sender.borrow()
    }

    pub(super) fn parked_fetches(&self) -> &ParkedFetches {
        &self.parked_fetches
    }

    pub(super) const fn lacks_space(&self) -> bool {
        self.lacks_space
    }

    /// Sets the flag for the next status, and returns whether it changed.
    pub(super) const fn set_lacks_space(&mut self, lacks_space: bool) -> bool {
        std::mem::replace(&mut self.lacks_space, lacks_space) != lacks_space
    }

    /// Publishes `latest`, and then raises the alarms that apply. Watchers are woken only if the
    /// status changed.
    pub(super) fn publish(&self, latest: LocalReplicaStatus, alarms: &Alarms) {
        let bounds = |status: &LocalReplicaStatus| (status.high_watermark, status.local_start);
        let mut bounds_changed = false;
        self.sender.send_if_modified(|published| {
            let differs = *published != latest;
            bounds_changed = bounds(published) != bounds(&latest);
            *published = latest;
            differs
        });
        if bounds_changed {
            self.parked_fetches.mark_bounds_changed();
        }
        if latest.role == PartitionRole::Failed {
            alarms.failed.raise();
        }
        if latest.lacks_space {
            alarms.out_of_space.raise();
        }
    }
}

//! [`PartitionStatus`]: the state that a replica's owner publishes.

use trimaran_types::replica::Isolation;
use trimaran_types::{LeaderEpoch, Offset};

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
pub struct PartitionStatus {
    /// The current role.
    pub role: PartitionRole,
    /// The leader epoch in which the replica leads or follows.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The log start offset.
    pub log_start: Offset,
    /// The high watermark known to this replica. Consumers may read only below it.
    pub high_watermark: Offset,
    /// How far a follower is behind the leader's last reported high watermark.
    pub lag: u64,
    /// The first offset of the earliest transaction that is open or whose marker is not yet
    /// committed.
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
}

impl PartitionStatus {
    /// Returns the first offset that a consumer with this isolation level may not read.
    pub fn end_for(&self, isolation: Isolation) -> Offset {
        match (isolation, self.first_unstable) {
            (Isolation::ReadCommitted, Some(unstable)) => self.high_watermark.min(unstable),
            _ => self.high_watermark,
        }
    }
}

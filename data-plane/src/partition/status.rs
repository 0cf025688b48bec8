//! [`PartitionStatus`]: the state that a replica's owner publishes.

use trimaran_types::replica::Isolation;
use trimaran_types::{LeaderEpoch, Offset};

/// The role of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PartitionRole {
    /// It takes appends and serves reads.
    Leader,
    /// It replicates from the leader.
    Follower,
    /// The partition has no leader, or the replica was not assigned yet.
    Idle,
    /// It is out of service: its log cannot be used.
    Failed,
    /// Its owner has ended.
    Stopped,
}

/// A snapshot of a replica's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionStatus {
    /// The current role.
    pub role: PartitionRole,
    /// The leader epoch that it acts in.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The log start offset.
    pub log_start: Offset,
    /// First offset that consumers may not read yet, as far as this replica knows.
    pub high_watermark: Offset,
    /// How far a follower is behind the leader's last reported high watermark.
    pub lag: u64,
    /// The first offset of a transaction that is open, or whose end is not committed.
    pub first_unstable: Option<Offset>,
    /// Everything below is on this broker's disk.
    pub flushed_end: Offset,
    /// First unwritten offset.
    pub log_end: Offset,
    /// Where a leader's epoch began; while the high watermark is below, the end of what is
    /// committed is not known (KIP-207).
    pub epoch_start: Option<Offset>,
    /// Largest batch that the topic takes.
    pub batch_bytes_max: usize,
    /// Whether records are acknowledged only after a sync.
    pub acks_require_sync: bool,
    /// The topic is compacted, so every record must have a key.
    pub needs_keys: bool,
    /// Whether the last append failed for lack of disk space or file descriptors. A successful
    /// append clears it, as does free space detected while not leading. A role change does not.
    pub lacks_space: bool,
}

impl PartitionStatus {
    /// First offset that a reader may not read yet.
    pub fn end_for(&self, isolation: Isolation) -> Offset {
        match (isolation, self.first_unstable) {
            (Isolation::ReadCommitted, Some(unstable)) => self.high_watermark.min(unstable),
            _ => self.high_watermark,
        }
    }
}

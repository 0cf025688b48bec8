//! [`Follower`]: the state machine of a replica that follows a leader during one leader epoch.
//!
//! It decides which fetched records may be appended, where the log must be truncated first, and how
//! far the high watermark advances. Each leader epoch gets a new `Follower`, even if the leader is
//! unchanged.
//!
//! Invariants, checked after each event in debug builds:
//! - Only the response to the latest fetch of this epoch is applied.
//! - Truncation is based only on leader epochs, never on the high watermark (KIP-101, KIP-279).
//! - The high watermark is the minimum of the leader's high watermark and the local log end offset.
//!   It decreases only if the log is truncated below it, which requires [`TruncationEvidence`] or a
//!   missed purge (ADR 0030).

mod action;
mod fetch_response;
mod local;
mod response;
mod truncation;
mod validate;

use trimaran_types::{LeaderEpoch, Offset};

pub use action::Action;
pub use response::{FetchedRecords, LeaderBounds, LeaderResponse};
pub use truncation::TruncationEvidence;

use crate::LogPositions;

/// The follower's side of a partition during one leader epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Follower {
    leader_epoch: LeaderEpoch,
    positions: LogPositions,
    last_epoch: Option<LeaderEpoch>,
    high_watermark: Offset,
    /// The high watermark that the leader last reported. It is never applied beyond the local log
    /// end offset.
    leader_high_watermark: Offset,
    evidence: TruncationEvidence,
    parked: bool,
}

/// The position that a follower sends in its next fetch request (KIP-595).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FetchPosition {
    /// The follower's current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The follower's log end offset.
    pub fetch_offset: Offset,
    /// The follower's flushed end offset.
    pub flushed_end: Offset,
    /// The leader epoch of the follower's last batch.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// The follower's log start offset.
    pub log_start: Offset,
}

impl Follower {
    /// Creates a follower. `last_epoch` is the epoch of the log's last batch, and `high_watermark`
    /// comes from the replica's previous role or previous run.
    ///
    /// An epoch in which this replica led without writing a record does not count as `last_epoch`:
    /// the new leader's records may have an older epoch, and the log drops the empty epoch when it
    /// appends them.
    pub fn start(
        leader_epoch: LeaderEpoch,
        positions: LogPositions,
        last_epoch: Option<LeaderEpoch>,
        high_watermark: Offset,
    ) -> Self {
        let high_watermark = high_watermark
            .min(positions.log_end)
            .max(positions.log_start);
        let follower = Self {
            leader_epoch,
            positions,
            last_epoch,
            high_watermark,
            leader_high_watermark: high_watermark,
            evidence: TruncationEvidence::default(),
            parked: false,
        };
        follower.debug_assert_valid();
        follower
    }

    /// Returns the position to fetch from, or `None` if fetching is parked until the next leader
    /// epoch.
    pub fn next_fetch(&self) -> Option<FetchPosition> {
        (!self.parked).then_some(FetchPosition {
            leader_epoch: self.leader_epoch,
            fetch_offset: self.positions.log_end,
            flushed_end: self.positions.flushed_end,
            last_fetched_epoch: self.last_epoch,
            log_start: self.positions.log_start,
        })
    }

    /// Returns the current leader epoch.
    pub const fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// Returns the offset below which the local log is known to be committed.
    pub const fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Returns the high watermark that the leader last reported, which may exceed the local log end
    /// offset.
    pub const fn leader_high_watermark(&self) -> Offset {
        self.leader_high_watermark
    }

    /// Returns the offsets of the local log.
    pub const fn positions(&self) -> LogPositions {
        self.positions
    }
}

#[cfg(test)]
mod follower_test;

//! [`Leader`]: the state machine of a partition's leader during one leader epoch.
//!
//! It decides which appends are acknowledged, how far consumers may read, and which replicas are in
//! sync. Each leader epoch gets a new `Leader`: the owner first deposes the current one, or
//! suspends it if the same replica may remain leader.
//!
//! Invariants, checked after each event in debug builds:
//! - The high watermark never decreases and never exceeds the log end offset. It advances only
//!   while the committed ISR has at least the minimum size (KIP-966, strict minimum).
//! - The high watermark never exceeds the position of any member of the maximal ISR (its flushed
//!   end offset, if acknowledgements require a sync). A record is therefore acknowledged only when
//!   every possible next leader has it (P-ACKED).
//! - The maximal ISR is the committed ISR plus any replica proposed to join. A member proposed for
//!   removal still counts until the metadata log confirms the removal (P-ISR).
//! - Committed changes take effect in metadata log order, so an ISR is only used together with the
//!   settings under which it was committed.
//! - A follower that may have missed a purged tombstone or marker receives no records until its log
//!   is empty.
//! - At most one ISR change is in flight.
//! - Waiters are ordered by end offset, and all end above the high watermark.

mod action;
mod append;
mod backlog;
mod changes;
mod depose;
mod fetch;
mod fetch_messages;
mod flush;
mod followers;
mod high_watermark;
mod isr_proposal;
mod isr_response;
mod isr_state;
mod lagging;
mod log_start;
mod progress;
mod purges;
mod settings;
mod stragglers;
mod suspended;
mod tick;
mod validate;
mod waiters;

use trimaran_types::{BrokerId, LeaderEpoch, MonotonicTime, Offset, PartitionEpoch};

pub use action::{Action, Outcome, WaiterId};
pub use append::Appended;
pub use fetch_messages::{FetchDecision, FollowerFetch};
pub use isr_proposal::{IsrChange, IsrProposal, ProposedMember};
pub use isr_response::IsrResponse;
pub use settings::LeaderSettings;
pub use stragglers::Straggler;
pub use suspended::Suspended;

use self::backlog::Backlog;
use self::followers::Followers;
use self::isr_state::IsrState;
use self::progress::FollowerProgress;
use self::purges::Purges;
use self::waiters::Waiters;
use crate::{CommittedState, LogPositions, ReplicaBrokers};

/// The leader's side of a partition during one leader epoch.
#[derive(Debug)]
pub struct Leader {
    local_id: BrokerId,
    committed: CommittedState,
    isr_state: IsrState,
    settings: LeaderSettings,
    peers: ReplicaBrokers,
    positions: LogPositions,
    high_watermark: Offset,
    /// The start offset of this epoch. A follower below it may lack records from earlier leaders.
    epoch_start: Offset,
    /// The high watermark at the time when `Durability::Synced` took effect. It may exceed the
    /// flushed end offset.
    synced_above: Offset,
    followers: Followers,
    purges: Purges,
    pace: stragglers::Pace,
    /// The bytes appended in this leader epoch.
    backlog: Backlog,
    waiters: Waiters,
    /// The earliest time for the next ISR proposal, so that a rejected one is not retried
    /// immediately.
    proposals_resume_at: MonotonicTime,
}

/// The initial state of a leader.
#[derive(Debug, Clone)]
pub struct LeaderStart {
    /// This broker.
    pub local_id: BrokerId,
    /// The committed partition state, which has the new leader epoch.
    pub committed: CommittedState,
    /// The partition's replication settings.
    pub settings: LeaderSettings,
    /// The brokers that host the partition.
    pub peers: ReplicaBrokers,
    /// The offsets of this replica's log.
    pub positions: LogPositions,
    /// The last known high watermark, from the replica's time as a follower or its previous run.
    pub high_watermark: Offset,
}

impl Leader {
    /// Starts a leader epoch at the current log end offset.
    ///
    /// Initially only ISR members count as caught up (KIP-966). The call may already return
    /// actions: for example, the only in-sync replica can advance the high watermark immediately.
    pub fn start(now: MonotonicTime, start: LeaderStart) -> (Self, Vec<Action>) {
        Self::start_with_waiters(now, start, Waiters::default())
    }

    fn start_with_waiters(
        now: MonotonicTime,
        start: LeaderStart,
        waiters: Waiters,
    ) -> (Self, Vec<Action>) {
        let LeaderStart {
            local_id,
            committed,
            settings,
            peers,
            positions,
            high_watermark,
        } = start;
        let followers = committed
            .replicas
            .iter()
            .filter(|replica| **replica != local_id)
            .map(|replica| {
                let in_sync = committed.isr.contains(replica);
                (*replica, FollowerProgress::unknown(in_sync.then_some(now)))
            });
        let followers = Followers::new(followers);
        let effective_end = settings
            .durability
            .effective_end(positions.flushed_end, positions.log_end);
        let high_watermark = high_watermark.min(effective_end).max(positions.log_start);
        let mut leader = Self {
            local_id,
            committed,
            isr_state: IsrState::Committed,
            settings,
            peers,
            positions,
            high_watermark,
            epoch_start: positions.log_end,
            synced_above: high_watermark,
            followers,
            purges: Purges::default(),
            pace: stragglers::Pace::new(now),
            backlog: Backlog::new(positions.log_end),
            waiters,
            proposals_resume_at: now,
        };
        let mut actions = Vec::new();
        leader.propose_reassignment_completion(&mut actions);
        leader.advance_high_watermark(now, &mut actions);
        leader.debug_assert_valid();
        (leader, actions)
    }

    /// Returns the leader epoch.
    pub const fn leader_epoch(&self) -> LeaderEpoch {
        self.committed.leader_epoch
    }

    /// Returns the partition epoch of the committed state.
    pub const fn partition_epoch(&self) -> PartitionEpoch {
        self.committed.partition_epoch
    }

    /// Returns the committed ISR.
    pub fn isr(&self) -> &[BrokerId] {
        &self.committed.isr
    }

    /// Returns the first offset that consumers may not read yet.
    pub const fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Returns the offsets of the leader's log.
    pub const fn positions(&self) -> LogPositions {
        self.positions
    }

    /// Returns the start offset of this epoch. Until the high watermark reaches it, the true end of
    /// the committed records is unknown (KIP-207).
    pub const fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    /// Returns the number of appends that await acknowledgement.
    pub fn waiter_count(&self) -> usize {
        self.waiters.len()
    }
}

#[cfg(test)]
mod leader_test;

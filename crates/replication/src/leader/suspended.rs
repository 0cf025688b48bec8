//! [`Suspended`]: carries pending appends from one leader epoch to a later one on the same replica.

use trimaran_types::{KafkaError, LeaderEpoch, MonotonicTime, Offset};

use super::waiters::Waiters;
use super::{Action, Leader, LeaderStart, Outcome};

/// The pending appends of a leader epoch that has ended, on a replica whose log has not been
/// truncated since.
///
/// None is acknowledged until the replica leads again (P-ONE-LEADER), because this state has no
/// high watermark. Their timeouts still apply.
#[derive(Debug)]
pub struct Suspended {
    leader_epoch: LeaderEpoch,
    log_end: Offset,
    waiters: Waiters,
}

impl Leader {
    /// Ends the leader epoch without failing the pending appends. The owner calls this when the
    /// partition has no leader, or when the same replica leads in a later epoch.
    pub fn suspend(self) -> Suspended {
        Suspended {
            leader_epoch: self.committed.leader_epoch,
            log_end: self.positions.log_end,
            waiters: self.waiters,
        }
    }
}

impl Suspended {
    /// Resumes leadership in a later epoch and keeps the pending appends. The replica's log must
    /// not have been truncated in the meantime.
    ///
    /// This is safe because the records are still at their assigned offsets, and this log is
    /// authoritative in the new epoch, even if another replica led in between. The new high
    /// watermark passes an offset only when every ISR member has the same record there (P-ACKED,
    /// P-ORDER). Follower progress is reset, so positions from earlier epochs do not count.
    pub fn resume(self, now: MonotonicTime, start: LeaderStart) -> (Leader, Vec<Action>) {
        debug_assert!(
            start.positions.log_end >= self.log_end
                && start.committed.leader_epoch > self.leader_epoch,
            "{self:?} is resumed by {start:?}"
        );
        Leader::start_with_waiters(now, start, self.waiters)
    }

    /// Rejects all pending appends with `error`, because another replica leads or this one is
    /// offline.
    pub fn reject_all(mut self, error: KafkaError) -> Vec<Action> {
        let outcome = Outcome::Unknown;
        self.waiters
            .take_all()
            .map(|waiter| Action::Reject {
                waiter: waiter.id,
                error,
                outcome,
            })
            .collect()
    }

    /// Rejects the appends whose deadline has passed.
    pub fn tick(&mut self, now: MonotonicTime, actions: &mut Vec<Action>) {
        self.waiters
            .reject_expired(now, KafkaError::RequestTimedOut, actions);
    }

    /// Returns a time no later than the earliest deadline.
    pub const fn next_deadline(&self) -> Option<MonotonicTime> {
        self.waiters.earliest_deadline()
    }

    /// Returns the number of pending appends.
    pub fn waiter_count(&self) -> usize {
        self.waiters.len()
    }
}

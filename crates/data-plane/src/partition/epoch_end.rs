//! Looks up the end offset of a leader epoch, so that followers and consumers can detect truncation
//! (KIP-320).
//!
//! The log records a leader epoch only with its first record, because an empty epoch would block
//! records of older epochs that a later leader may send. Until then, this module treats the current
//! epoch as starting at the log end offset.

use tokio::sync::oneshot;
use trimaran_commit_log::EpochCache;
use trimaran_types::{KafkaError, LeaderEpoch, Offset};

use super::PartitionHandle;
use super::error::{PartitionError, not_serving};
use super::event::Event;
use super::owner::Owner;
use super::role::Role;

/// An epoch and its end offset, or `None` if the leader's log has no such epoch.
pub type EpochEnd = Option<(LeaderEpoch, Offset)>;

impl PartitionHandle {
    /// Returns the largest epoch in the leader's log that is not above `epoch`, with its end
    /// offset.
    ///
    /// # Errors
    /// Fails if this replica is not the leader.
    pub async fn end_of_epoch(&self, epoch: LeaderEpoch) -> Result<EpochEnd, PartitionError> {
        let _ = self.ensure_leader()?;
        let (reply, receiver) = oneshot::channel();
        let owner_stopped = || not_serving(self.name(), KafkaError::NotLeaderOrFollower);
        if !self.send(Event::EndOfEpoch(epoch, reply)).await {
            return Err(owner_stopped());
        }
        receiver.await.unwrap_or_else(|_| Err(owner_stopped()))
    }
}

impl Owner {
    pub(super) fn reply_end_of_epoch(
        &self,
        epoch: LeaderEpoch,
        reply: oneshot::Sender<Result<EpochEnd, PartitionError>>,
    ) {
        let reject = |error| Err(not_serving(&self.name, error));
        let result = match &self.role {
            Role::Leader(leader) => {
                let (epochs, log_end) = (self.log.epochs(), self.log.log_end());
                Ok(end_offset_for_epoch(
                    epochs,
                    log_end,
                    leader.leader_epoch(),
                    epoch,
                ))
            }
            Role::Failed => reject(KafkaError::KafkaStorageError),
            Role::Idle(_) | Role::Follower(_) => reject(KafkaError::NotLeaderOrFollower),
        };
        // The send fails only if the caller has stopped waiting.
        let _ = reply.send(result);
    }
}

/// Returns the largest epoch in the leader's log that is not above `epoch`, with its end offset, or
/// `None` if `epoch` is above `leader_epoch`. Mirrors Kafka's `endOffsetFor` (KIP-101, KIP-279).
pub(super) fn end_offset_for_epoch(
    epochs: &EpochCache,
    log_end: Offset,
    leader_epoch: LeaderEpoch,
    epoch: LeaderEpoch,
) -> Option<(LeaderEpoch, Offset)> {
    if epoch > leader_epoch {
        return None;
    }
    match epochs.latest() {
        Some(latest) if epoch <= latest => epochs.end_offset_for(epoch, log_end),
        // `epoch` lies between the last record's epoch and the current one, which starts at the log
        // end offset.
        Some(latest) if epoch < leader_epoch => Some((latest, log_end)),
        _ => Some((epoch, log_end)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leaders_own_epoch_counts_before_its_first_record() {
        let mut epochs = EpochCache::default();
        for (epoch, start) in [(2, 0), (4, 20)] {
            epochs.assign(LeaderEpoch(epoch), Offset(start)).unwrap();
        }
        let mut assigned = epochs.clone();
        assigned.assign(LeaderEpoch(7), Offset(35)).unwrap();
        for epoch in 0..10 {
            let actual =
                end_offset_for_epoch(&epochs, Offset(35), LeaderEpoch(7), LeaderEpoch(epoch));
            let expected = assigned.end_offset_for(LeaderEpoch(epoch), Offset(35));
            assert_eq!(actual, expected, "epoch {epoch}");
        }
    }

    #[test]
    fn empty_log_matches_an_eagerly_assigned_epoch() {
        let mut assigned = EpochCache::default();
        assigned.assign(LeaderEpoch(3), Offset(0)).unwrap();
        for epoch in 0..5 {
            let actual = end_offset_for_epoch(
                &EpochCache::default(),
                Offset(0),
                LeaderEpoch(3),
                LeaderEpoch(epoch),
            );
            assert_eq!(
                actual,
                assigned.end_offset_for(LeaderEpoch(epoch), Offset(0))
            );
        }
    }
}

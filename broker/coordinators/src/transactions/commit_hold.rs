//! Holds new commits for the moment in which the backup or a standby takes a consistent cut (ADR 0064).
//!
//! A held commit is retried like one that follows an unfinished transaction. Aborts continue, because a
//! restore aborts every open transaction anyway. A hold is not persisted, so it does not survive a reload.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_coordinator::TransactionState;
use trimaran_types::{Backoff, TopicIdPartition};

use super::{TransactionCoordinators, TransactionShard};
use crate::runtime::{CoordinationError, Request};

/// The longest hold. A broker retries a commit for longer, so no client sees an error.
const HOLD_LIMIT: Duration = Duration::from_secs(4);
/// How long the markers of earlier commits may take.
const MARKERS_LIMIT: Duration = Duration::from_secs(2);
const MARKERS_BACKOFF: Backoff = Backoff::from_millis(2, 50);

/// The deadlines of one coordinator's holds, by id.
#[derive(Debug, Default)]
pub(super) struct CommitHold(BTreeMap<u32, Instant>);

impl CommitHold {
    /// Returns whether a commit may proceed. One that does so breaks an overdue hold.
    pub(super) fn admit(&mut self) -> bool {
        self.expire();
        self.0.is_empty()
    }

    fn expire(&mut self) {
        self.0.retain(|_, deadline| Instant::now() < *deadline);
    }

    fn begin(&mut self, id: u32) {
        self.expire();
        self.0.insert(id, Instant::now() + HOLD_LIMIT);
    }

    /// Returns whether the hold has lasted until now.
    fn release(&mut self, id: u32) -> bool {
        self.0.remove(&id).is_some()
    }
}

/// A step of a hold. Its response is whether the cut may continue.
#[derive(Debug, Clone, Copy)]
enum HoldStep {
    Begin(u32),
    CheckMarkers,
    Release(u32),
}

impl Request<TransactionShard> for HoldStep {
    type Response = bool;

    fn apply(self, shard: &mut TransactionShard) -> Result<bool, CoordinationError> {
        match self {
            Self::Begin(id) => shard.commit_hold.begin(id),
            Self::CheckMarkers => {}
            Self::Release(id) => return Ok(shard.commit_hold.release(id)),
        }
        let mut transactions = shard.transactions.iter();
        Ok(transactions
            .all(|(_, transaction)| transaction.state != TransactionState::PrepareCommit))
    }
}

impl TransactionCoordinators {
    /// Holds the commits of these coordinators. Returns whether all earlier commits got their markers in time.
    ///
    /// # Errors
    /// Fails unless all the coordinators run on this broker and respond.
    pub async fn hold_commits(
        &self,
        coordinators: &[TopicIdPartition],
        id: u32,
    ) -> Result<bool, CoordinationError> {
        let deadline = Instant::now() + MARKERS_LIMIT;
        let mut backoff = MARKERS_BACKOFF;
        let mut has_markers = self.send_step(coordinators, HoldStep::Begin(id)).await?;
        while !has_markers && Instant::now() < deadline {
            tokio::time::sleep(backoff.next_delay()).await;
            has_markers = self.send_step(coordinators, HoldStep::CheckMarkers).await?;
        }
        Ok(has_markers)
    }

    /// Ends a hold, and returns whether none of the coordinators has decided a commit since it began.
    ///
    /// # Errors
    /// Fails like [`Self::hold_commits`].
    pub async fn release_commits(
        &self,
        coordinators: &[TopicIdPartition],
        id: u32,
    ) -> Result<bool, CoordinationError> {
        self.send_step(coordinators, HoldStep::Release(id)).await
    }

    async fn send_step(
        &self,
        coordinators: &[TopicIdPartition],
        step: HoldStep,
    ) -> Result<bool, CoordinationError> {
        Ok(!self
            .send_to_each(coordinators, step)
            .await?
            .contains(&false))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn hold_is_valid_until_a_commit_passes_it() {
        let mut hold = CommitHold::default();
        hold.begin(1);
        assert!(!hold.release(2));
        hold.begin(2);
        assert!(hold.release(2));
        assert!(!hold.admit());
        tokio::time::advance(HOLD_LIMIT).await;
        assert!(hold.release(1));

        hold.begin(3);
        tokio::time::advance(HOLD_LIMIT).await;
        assert!(hold.admit());
        assert!(!hold.release(3));
    }
}

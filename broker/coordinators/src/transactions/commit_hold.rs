//! Holds new commits for the moment in which the backup or a standby takes a consistent cut (ADR 0064).
//!
//! A held commit is retried like one that follows an unfinished transaction. Aborts continue, because a
//! restore aborts every open transaction anyway. A hold is not persisted, so it does not survive a reload.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use trimaran_coordinator::TransactionState;
use trimaran_types::{Backoff, TopicIdPartition, TopicPartition};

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

/// Begins the hold with this id, if there is one, and reports the commits that lack markers.
#[derive(Debug, Clone, Copy)]
struct FindUnmarked(Option<u32>);

/// The partitions that lack the marker of a decided commit.
#[derive(Debug, Default)]
struct Unmarked {
    partitions: BTreeSet<TopicPartition>,
    /// Whether one of those commits is so recent that its markers are worth the wait.
    is_recent: bool,
}

impl Request<TransactionShard> for FindUnmarked {
    type Response = Unmarked;

    fn apply(self, shard: &mut TransactionShard) -> Result<Unmarked, CoordinationError> {
        if let Some(id) = self.0 {
            shard.commit_hold.begin(id);
        }
        let mut unmarked = Unmarked::default();
        for (_, transaction) in shard.transactions.iter() {
            if transaction.state == TransactionState::PrepareCommit {
                let age_ms = shard.wall_time.0.abs_diff(transaction.updated_at.0);
                unmarked.is_recent |= Duration::from_millis(age_ms) < MARKERS_LIMIT;
                unmarked
                    .partitions
                    .extend(shard.marked.unmarked(transaction));
            }
        }
        Ok(unmarked)
    }
}

/// Ends the hold with this id, and responds whether it has lasted.
#[derive(Debug, Clone, Copy)]
struct Release(u32);

impl Request<TransactionShard> for Release {
    type Response = bool;

    fn apply(self, shard: &mut TransactionShard) -> Result<bool, CoordinationError> {
        Ok(shard.commit_hold.release(self.0))
    }
}

impl TransactionCoordinators {
    /// Holds the commits of these coordinators, and returns the partitions that still lack the marker of an earlier
    /// one. It waits only for recent commits, so a stuck partition does not delay the commits of others again.
    ///
    /// # Errors
    /// Fails unless all the coordinators run on this broker and respond.
    pub async fn hold_commits(
        &self,
        coordinators: &[TopicIdPartition],
        id: u32,
    ) -> Result<BTreeSet<TopicPartition>, CoordinationError> {
        let deadline = Instant::now() + MARKERS_LIMIT;
        let (mut backoff, mut begin) = (MARKERS_BACKOFF, Some(id));
        loop {
            let found = self
                .send_to_each(coordinators, FindUnmarked(begin.take()))
                .await?;
            if Instant::now() >= deadline || !found.iter().any(|it| it.is_recent) {
                return Ok(found.into_iter().flat_map(|it| it.partitions).collect());
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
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
        let has_lasted = self.send_to_each(coordinators, Release(id)).await?;
        Ok(!has_lasted.contains(&false))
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

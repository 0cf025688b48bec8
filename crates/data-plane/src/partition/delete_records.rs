//! Handles DeleteRecords, which deletes the oldest records of a partition (KIP-107).
//!
//! The leader raises its log start offset, at most to the high watermark, and followers learn it
//! from their fetches. The request completes when all in-sync replicas have reached that offset, so
//! the records cannot reappear under a new leader. Segments below it are deleted promptly rather
//! than at the next retention check, because the client may be freeing space.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;
use trimaran_types::{KafkaError, MonotonicTime, Offset};

use super::PartitionHandle;
use super::error::{PartitionError, not_serving};
use super::event::{DeleteRecordsRequest, Event};
use super::owner::Owner;
use super::role::Role;

/// The maximum number of pending deletions per partition.
const DELETIONS_MAX: usize = 64;

/// How long the caller waits beyond its timeout before it treats the owner as stuck.
const GRACE: Duration = Duration::from_secs(5);

/// A deletion that waits for the in-sync replicas.
#[derive(Debug)]
pub(super) struct PendingDeletion {
    before: Offset,
    deadline: MonotonicTime,
    reply: oneshot::Sender<Result<Offset, PartitionError>>,
}

impl PartitionHandle {
    /// Deletes the records below `before` and returns the new log start offset, which is not yet
    /// persisted on this broker.
    ///
    /// # Errors
    /// Fails if this replica is not the leader, with `OFFSET_OUT_OF_RANGE` above the high
    /// watermark, and with `POLICY_VIOLATION` if the cleanup policy forbids deletion.
    /// `REQUEST_TIMED_OUT` means that an in-sync replica did not follow in time; the records are
    /// still deleted locally.
    pub async fn delete_records(
        &self,
        before: Offset,
        timeout: Duration,
    ) -> Result<Offset, PartitionError> {
        let _ = self.ensure_leader()?;
        let deadline = Instant::now() + timeout;
        let (reply, receiver) = oneshot::channel();
        let request = DeleteRecordsRequest {
            before,
            deadline,
            reply,
        };
        let owner_stopped = || not_serving(self.name(), KafkaError::NotLeaderOrFollower);
        if !self.send(Event::DeleteRecords(Box::new(request))).await {
            return Err(owner_stopped());
        }
        match tokio::time::timeout_at(deadline + GRACE, receiver).await {
            Ok(result) => result.unwrap_or_else(|_| {
                Err(PartitionError::DeletionUnsettled {
                    partition: Arc::clone(self.name()),
                    error: KafkaError::NotLeaderOrFollower,
                })
            }),
            Err(_) => Err(PartitionError::DeletionTimedOut {
                partition: Arc::clone(self.name()),
            }),
        }
    }
}

impl Owner {
    pub(super) fn delete_records(&mut self, request: DeleteRecordsRequest) {
        let DeleteRecordsRequest {
            before,
            deadline,
            reply,
        } = request;
        match self.start_deletion(before) {
            Err(rejection) => {
                let _ = reply.send(Err(rejection));
            }
            Ok(()) => {
                let remaining = deadline.saturating_duration_since(Instant::now());
                let remaining_ms = u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX);
                self.deletions.push(PendingDeletion {
                    before,
                    deadline: self.now().plus_ms(remaining_ms),
                    reply,
                });
                self.complete_deletions();
            }
        }
    }

    fn start_deletion(&mut self, before: Offset) -> Result<(), PartitionError> {
        let partition = Arc::clone(&self.name);
        let high_watermark = match &self.role {
            Role::Leader(leader) if leader.high_watermark() < leader.epoch_start() => {
                return Err(PartitionError::CommittedEndUnknown { partition });
            }
            Role::Leader(leader) => leader.high_watermark(),
            Role::Failed => return Err(not_serving(&self.name, KafkaError::KafkaStorageError)),
            Role::Idle(_) | Role::Follower(_) => {
                return Err(not_serving(&self.name, KafkaError::NotLeaderOrFollower));
            }
        };
        if self.settings.log.compacted && !self.settings.log.deletes {
            return Err(PartitionError::NotDeletable { partition });
        }
        let log_start = self.log.log_start();
        if before > high_watermark {
            return Err(PartitionError::OffsetOutOfRange {
                partition,
                offset: before,
                log_start,
                high_watermark,
            });
        }
        if self.deletions.len() >= DELETIONS_MAX {
            return Err(PartitionError::TooManyDeletions {
                partition,
                waiting_max: DELETIONS_MAX,
            });
        }
        if before > log_start {
            self.raise_log_start(before);
            tracing::info!(partition = %self.name, %before, "records deleted");
        }
        Ok(())
    }

    /// Completes the deletions that all in-sync replicas have applied, and fails those that timed
    /// out.
    pub(super) fn complete_deletions(&mut self) {
        if self.deletions.is_empty() {
            return;
        }
        let low_watermark = match &self.role {
            Role::Leader(leader) => leader.low_watermark(),
            _ => None,
        };
        let (now, log_start) = (self.now(), self.log.log_start());
        for deletion in std::mem::take(&mut self.deletions) {
            if low_watermark >= Some(deletion.before) {
                let _ = deletion.reply.send(Ok(log_start));
            } else if deletion.deadline <= now {
                let partition = Arc::clone(&self.name);
                let rejection = PartitionError::DeletionTimedOut { partition };
                let _ = deletion.reply.send(Err(rejection));
            } else {
                self.deletions.push(deletion);
            }
        }
    }

    /// Returns the earliest deadline of a pending deletion.
    pub(super) fn deletion_deadline(&self) -> Option<MonotonicTime> {
        self.deletions
            .iter()
            .map(|deletion| deletion.deadline)
            .min()
    }

    /// Fails all pending deletions when leadership ends. The caller must check whether the next
    /// leader has applied them.
    pub(super) fn reject_deletions(&mut self, error: KafkaError) {
        for deletion in self.deletions.drain(..) {
            let partition = Arc::clone(&self.name);
            let rejection = PartitionError::DeletionUnsettled { partition, error };
            let _ = deletion.reply.send(Err(rejection));
        }
    }
}

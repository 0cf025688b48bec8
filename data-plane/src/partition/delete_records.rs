//! A client deletes the oldest records of a partition (KIP-107).
//!
//! The leader's log start rises, at most to the high watermark; followers learn of it with their
//! fetches. Answered when no in-sync replica keeps anything below, so that the records do not come
//! back with the next leader. Whole segments below it go soon after, without waiting for
//! the next look of retention: somebody may need the space.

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

/// Deletions of one partition that may wait at once.
const DELETIONS_MAX: usize = 64;

/// How much longer than asked an answer is waited for before the owner counts as stuck.
const GRACE: Duration = Duration::from_secs(5);

/// A deletion that waits for the in-sync replicas.
#[derive(Debug)]
pub(super) struct Deletion {
    before: Offset,
    deadline: MonotonicTime,
    reply: oneshot::Sender<Result<Offset, PartitionError>>,
}

impl PartitionHandle {
    /// Deletes the records before `before`; answers with the first offset that is left. It is not
    /// on this broker's disk yet.
    ///
    /// # Errors
    /// Not the leader; `OFFSET_OUT_OF_RANGE` beyond the high watermark; `POLICY_VIOLATION` where
    /// the topic deletes nothing; `REQUEST_TIMED_OUT` when an in-sync replica did not follow in
    /// time, and then the records are deleted here all the same.
    pub async fn delete_records(
        &self,
        before: Offset,
        timeout: Duration,
    ) -> Result<Offset, PartitionError> {
        let _ = self.leading()?;
        let deadline = Instant::now() + timeout;
        let (reply, answer) = oneshot::channel();
        let request = DeleteRecordsRequest {
            before,
            deadline,
            reply,
        };
        let gone = || not_serving(self.name(), KafkaError::NotLeaderOrFollower);
        if !self.send(Event::DeleteRecords(Box::new(request))).await {
            return Err(gone());
        }
        match tokio::time::timeout_at(deadline + GRACE, answer).await {
            Ok(answered) => answered.unwrap_or_else(|_| {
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
        match self.begin_deletion(before) {
            Err(refusal) => {
                let _ = reply.send(Err(refusal));
            }
            Ok(()) => {
                let remaining = deadline.saturating_duration_since(Instant::now());
                let remaining_ms = u64::try_from(remaining.as_millis()).unwrap_or(u64::MAX);
                self.deletions.push(Deletion {
                    before,
                    deadline: self.now().plus_ms(remaining_ms),
                    reply,
                });
                self.answer_deletions();
            }
        }
    }

    fn begin_deletion(&mut self, before: Offset) -> Result<(), PartitionError> {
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

    /// Answers the deletions that every in-sync replica has followed, and those that are late.
    pub(super) fn answer_deletions(&mut self) {
        if self.deletions.is_empty() {
            return;
        }
        let least = match &self.role {
            Role::Leader(leader) => leader.least_log_start(),
            _ => None,
        };
        let (now, log_start) = (self.now(), self.log.log_start());
        for deletion in std::mem::take(&mut self.deletions) {
            if least >= Some(deletion.before) {
                let _ = deletion.reply.send(Ok(log_start));
            } else if deletion.deadline <= now {
                let partition = Arc::clone(&self.name);
                let refusal = PartitionError::DeletionTimedOut { partition };
                let _ = deletion.reply.send(Err(refusal));
            } else {
                self.deletions.push(deletion);
            }
        }
    }

    /// When the first deletion has waited long enough.
    pub(super) fn deletion_deadline(&self) -> Option<MonotonicTime> {
        self.deletions
            .iter()
            .map(|deletion| deletion.deadline)
            .min()
    }

    /// The leadership ends: whether the next leader follows is for the caller to find out.
    pub(super) fn refuse_deletions(&mut self, error: KafkaError) {
        for deletion in self.deletions.drain(..) {
            let partition = Arc::clone(&self.name);
            let refusal = PartitionError::DeletionUnsettled { partition, error };
            let _ = deletion.reply.send(Err(refusal));
        }
    }
}

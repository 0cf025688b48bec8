//! The owner's part in maintaining the log: DeleteRecords, retention, compaction (ADR 0030),
//! checkpoints and the handling of a full disk.
//!
//! Only a leader applies retention, and only to committed records (ADR 0069). Segment files are deleted only after the new log
//! start offset is persisted.

use std::fmt::Display;
use std::sync::Arc;

use tokio::sync::oneshot;
use trimaran_commit_log::{
    AppendError, CleanedSegment, DeleteError, DeletedSegments, ReplaceError, ReplacedFiles,
    RetentionOutcome,
};
use trimaran_recovery::hold::Destruction;
use trimaran_types::{KafkaError, Offset};

use super::Owner;
use crate::partition::error::{PartitionError, not_serving};
use crate::partition::mailbox::DeleteRecordsRequest;
use crate::partition::role::Role;

impl Owner {
    /// Deletes the oldest records (KIP-107).
    ///
    /// The leader raises its log start offset, at most to the high watermark, and followers learn it
    /// from their fetches. The request completes when all in-sync replicas have reached that offset, so
    /// the records cannot reappear under a new leader. Segments below it are deleted promptly rather
    /// than at the next retention check, because the client may be freeing space.
    pub(super) fn delete_records(&mut self, request: DeleteRecordsRequest) {
        match self.check_deletion(request.before, request.is_from_mirror) {
            Err(rejection) => {
                let _ = request.reply.send(Err(rejection));
            }
            // The upload task sends the request again, once the manifest has the new start offset.
            Ok(()) if self.needs_remote_deletion(request.before) => {
                self.remote.link.queue_deletion(&self.context.name, request);
            }
            Ok(()) => {
                if request.before > self.log.log_start() {
                    self.raise_log_start(request.before);
                    let before = request.before;
                    tracing::info!(partition = %self.context.name, %before, "records deleted");
                }
                self.deletions.push(request, &self.context.broker.clock);
                self.complete_deletions();
            }
        }
    }

    fn needs_remote_deletion(&self, before: Offset) -> bool {
        self.is_tiered() && before > self.visible_start().unwrap_or(Offset::ZERO)
    }

    fn check_deletion(&self, before: Offset, is_from_mirror: bool) -> Result<(), PartitionError> {
        let partition = Arc::clone(&self.context.name);
        let high_watermark = match self.replication.role() {
            Role::Leader(leader) if leader.high_watermark() < leader.epoch_start() => {
                return Err(PartitionError::CommittedEndUnknown { partition });
            }
            Role::Leader(_) if self.settings.is_closed => {
                return Err(not_serving(&partition, KafkaError::NotLeaderOrFollower));
            }
            Role::Leader(leader) => leader.high_watermark(),
            Role::Failed => {
                return Err(not_serving(
                    &self.context.name,
                    KafkaError::KafkaStorageError,
                ));
            }
            Role::Idle(_) | Role::Follower(_) => {
                return Err(not_serving(
                    &self.context.name,
                    KafkaError::NotLeaderOrFollower,
                ));
            }
        };
        match (self.settings.mirror, is_from_mirror) {
            (Some(phase), false) => return Err(self.read_only_error(phase)),
            (None, true) => return Err(not_serving(&partition, KafkaError::NotLeaderOrFollower)),
            (None, false) if self.settings.log.compacted && !self.settings.log.deletes => {
                return Err(PartitionError::NotDeletable { partition });
            }
            _ => {}
        }
        let log_start = self.visible_start().unwrap_or(Offset::ZERO);
        if before > high_watermark {
            return Err(PartitionError::OffsetOutOfRange {
                partition,
                offset: before,
                log_start,
                high_watermark,
            });
        }
        self.deletions.check_capacity(&self.context.name)
    }

    /// Completes the deletions that all in-sync replicas have applied, and fails those that timed
    /// out.
    pub(super) fn complete_deletions(&mut self) {
        if self.deletions.is_empty() {
            return;
        }
        let low_watermark = match self.replication.role() {
            Role::Leader(leader) => leader.low_watermark(),
            _ => None,
        };
        let (now, log_start) = (
            self.context.now(),
            self.visible_start().unwrap_or(Offset::ZERO),
        );
        self.deletions
            .complete(&self.context.name, low_watermark, log_start, now);
    }

    pub(super) fn retain(&mut self, reply: oneshot::Sender<Option<RetentionOutcome>>) {
        if matches!(self.replication.role(), Role::Failed) {
            return;
        }
        // Appends expire producers too, but an idle partition has none.
        self.log.expire_producers(self.context.wall_time());
        let retained = match self.replication.role() {
            Role::Leader(_) if !self.is_restoring() => self
                .log
                .apply_retention(self.deletable_end(), self.context.expiry_time()),
            _ => self.log.apply_log_start(),
        };
        let retained = self.handle_delete_result(retained);
        if retained.is_some() {
            self.log_start_moved();
        }
        let _ = reply.send(retained);
    }

    pub(super) fn delete_segments(
        &mut self,
        durable_start: Offset,
        reply: oneshot::Sender<Option<DeletedSegments>>,
    ) {
        if matches!(self.replication.role(), Role::Failed) {
            return;
        }
        let limit = self
            .remote
            .link
            .destruction_limit(Destruction::SegmentRemoval);
        let deleted = self.log.delete_segments(durable_start.min(limit));
        let _ = reply.send(self.handle_delete_result(deleted));
    }

    fn handle_delete_result<T>(&mut self, result: Result<Option<T>, DeleteError>) -> Option<T> {
        result.unwrap_or_else(|error| {
            match &error {
                DeleteError::DirFailed(failed) => self.fail(&failed.to_string()),
                DeleteError::Io { .. } => {
                    tracing::error!(
                        partition = %self.context.name,
                        %error,
                        "cannot delete old segments now; trying again at the next check"
                    );
                }
            }
            None
        })
    }

    /// Raises the log start offset on request, and triggers deletion of the segments below it.
    pub(super) fn raise_log_start(&mut self, to: Offset) {
        self.log.advance_log_start(to);
        self.log_start_moved();
        if self.log.has_segment_below_start() {
            self.context.dir.retention.records_deleted(self.context.id);
        }
    }

    /// Passes the new log start offset to the state machine and publishes it.
    fn log_start_moved(&mut self) {
        self.replication.on_log_start_raised(self.log.log_start());
        self.publish();
    }

    /// Swaps in a cleaned segment, blocking for several syncs. Running in the owner excludes a
    /// concurrent truncation.
    pub(super) fn replace_segments(
        &mut self,
        cleaned: &CleanedSegment,
        reply: oneshot::Sender<Result<ReplacedFiles, ReplaceError>>,
    ) {
        // Records may have been hidden since the pass began.
        let compaction = Destruction::Compaction(self.log.log_start());
        let replaced = match self.remote.link.destruction_limit(compaction) {
            Offset::ZERO => Err(ReplaceError::Changed),
            _ => self.log.replace_segments(cleaned),
        };
        if let Err(ReplaceError::DirFailed(failed)) = &replaced {
            self.fail(&failed.to_string());
        }
        if let (Ok(_), Some(end), Role::Leader(leader)) =
            (&replaced, cleaned.purged_end(), self.replication.role_mut())
        {
            leader.purged(end);
        }
        let _ = reply.send(replaced);
    }

    pub(super) fn send_purge_limit(&self, reply: oneshot::Sender<Option<Offset>>) {
        let _ = reply.send(match self.replication.role() {
            Role::Leader(leader) => leader.purge_limit(self.context.now()),
            _ => None,
        });
    }

    /// Writes a recovery point, below which a restart need not scan. `done` receives a value if
    /// there was nothing to write, and is dropped otherwise.
    pub(super) fn checkpoint(&mut self, done: oneshot::Sender<()>) {
        if matches!(self.replication.role(), Role::Failed) {
            return;
        }
        // A busy partition is nearly always flushing, so queue the checkpoint after the current
        // sync of its files.
        if self.flushes.is_syncing_files() {
            self.flushes.defer_checkpoint(done);
            return;
        }
        match self.log.begin_checkpoint() {
            Ok(Some(request)) => {
                self.flushes
                    .submit(&self.context.dir.flusher, request, Some(done))
            }
            // Nothing was written since the last checkpoint.
            Ok(None) => {
                self.log.close_idle_file();
                self.appends.shrink_to_fit();
                // Signal that no further checkpoint is needed.
                let _ = done.send(());
            }
            Err(error) => {
                tracing::error!(
                    partition = %self.context.name,
                    %error,
                    "cannot write a log's indexes and epochs; trying again later"
                );
            }
        }
    }

    /// Handles an append that failed for lack of space.
    pub(super) fn on_no_space(&mut self, error: &AppendError) {
        let failed_bytes = match error {
            AppendError::NoSpace {
                bytes,
                disk_is_full: true,
                ..
            } => Some(*bytes as u64),
            _ => None,
        };
        if let Some(bytes) = failed_bytes {
            self.context
                .dir
                .full_disk_gate
                .record_failure(bytes, self.context.now());
        }
        self.mark_out_of_space(error, failed_bytes.is_some());
    }

    /// Returns whether an append of `bytes` should be attempted. If not, marks the replica as out
    /// of space.
    pub(super) fn may_have_space(&mut self, bytes: u64) -> bool {
        let admits = self
            .context
            .dir
            .full_disk_gate
            .admits(bytes, self.context.now());
        if !admits {
            self.mark_out_of_space(
                &"an append of a similar size recently failed for lack of free space",
                true,
            );
        }
        admits
    }

    /// Marks the replica as out of space, and logs only the first failure.
    fn mark_out_of_space(&mut self, cause: &dyn Display, disk_is_full: bool) {
        if self.status.set_lacks_space(true) {
            if disk_is_full {
                tracing::error!(partition = %self.context.name, %cause, "the disk is full: appends are rejected until there is free space; shorten \
                     retention or delete records");
            } else {
                tracing::error!(partition = %self.context.name, %cause, "appends fail because a system resource is exhausted; if there are too many \
                     open files, raise their limit");
            }
            self.publish();
            self.context.dir.retention.report_disk_full();
        }
    }

    /// Clears the out-of-space state after a successful append.
    pub(super) fn clear_out_of_space(&mut self) {
        if self.status.set_lacks_space(false) {
            tracing::info!(partition = %self.context.name, "there is free space for appends again");
        }
    }
}

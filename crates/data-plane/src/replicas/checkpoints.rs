//! Writes each directory's checkpoints: flushed end offsets every second, high watermarks every 5 s
//! and recovery points every minute.
//!
//! They speed up a restart, and the high watermarks show which records a replica must keep (ADR 0060).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use tokio::sync::oneshot;
use tokio::time::{Instant, MissedTickBehavior};
use trimaran_commit_log::parked_name;
use trimaran_types::{DirectoryId, TopicIdPartition, TopicPartition};

use super::{DataDir, Replicas};
use crate::partition::{Event, LocalReplicaStatus, PartitionHandle, PartitionRole};

/// How stale the recorded flushed end offsets may be after a power loss (ADR 0011).
const FLUSHED_ENDS_INTERVAL: Duration = Duration::from_secs(1);

/// `replica.high.watermark.checkpoint.interval.ms`.
const HIGH_WATERMARKS_INTERVAL: Duration = Duration::from_secs(5);

/// `log.flush.offset.checkpoint.interval.ms`.
const RECOVERY_POINTS_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum number of logs that write a recovery point concurrently. Each syncs small files.
const CONCURRENT_CHECKPOINTS_MAX: usize = 4;

/// How long a round waits for one log's recovery point. After a timeout, the directory's remaining
/// logs are left for the next round, because the disk is too slow.
const CHECKPOINT_WAIT_MAX: Duration = Duration::from_secs(10);

/// The logs whose last checkpoint had nothing to do, with their status at that time.
pub(super) type IdleLogs = HashMap<TopicIdPartition, LocalReplicaStatus>;

impl Replicas {
    /// Writes checkpoints until dropped. Directories are independent, so a hung disk does not delay
    /// the others.
    pub async fn write_checkpoints(self: Arc<Self>) {
        let dirs = self.dirs.ids().into_iter();
        let tasks = dirs.map(|id| Arc::clone(&self).write_checkpoints_in(id));
        let tasks = futures_util::future::join_all(tasks);
        tokio::join!(tasks, self.close_idle_files());
    }

    async fn write_checkpoints_in(self: Arc<Self>, id: DirectoryId) {
        let mut interval = tokio::time::interval(HIGH_WATERMARKS_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        interval.tick().await;
        let mut idle_logs = IdleLogs::default();
        let mut recovery_points_due = Instant::now() + RECOVERY_POINTS_INTERVAL;
        loop {
            let now = interval.tick().await;
            let includes_recovery_points = now >= recovery_points_due;
            if includes_recovery_points {
                recovery_points_due = now + RECOVERY_POINTS_INTERVAL;
                self.advance_recovery_points(id, &mut idle_logs).await;
            }
            let replicas = Arc::clone(&self);
            let written = trimaran_runtime::spawn_blocking(move || {
                if let Some(dir) = replicas.dirs.get(id) {
                    replicas.checkpoint_dir_now(dir, includes_recovery_points);
                }
            });
            if let Err(error) = written.await {
                tracing::error!(
                    %error,
                    "cannot write checkpoints: a task has panicked, please report it"
                );
            }
        }
    }

    /// Checkpoints the logs of a directory. Logs that are unchanged since they were added to
    /// `idle_logs` are not woken.
    pub(super) async fn advance_recovery_points(&self, id: DirectoryId, idle_logs: &mut IdleLogs) {
        let previously_idle = std::mem::take(idle_logs);
        let is_in_directory = |handle: &PartitionHandle| handle.directory_id() == id;
        let (unchanged, others): (Vec<_>, Vec<_>) = self
            .table
            .open_where(is_in_directory)
            .into_iter()
            .map(|handle| (handle.status(), handle))
            .partition(|(status, handle)| previously_idle.get(&handle.id()) == Some(status));
        idle_logs.extend(
            unchanged
                .iter()
                .map(|(status, idle_handle)| (idle_handle.id(), *status)),
        );
        let checkpoints = others
            .into_iter()
            .filter(|(status, _)| {
                !matches!(status.role, PartitionRole::Failed | PartitionRole::Stopped)
            })
            .map(|(status, handle)| async move { (status, checkpoint_log(&handle).await, handle) });
        let mut checkpoints =
            futures_util::stream::iter(checkpoints).buffer_unordered(CONCURRENT_CHECKPOINTS_MAX);
        while let Some((status, outcome, handle)) = checkpoints.next().await {
            match outcome {
                CheckpointOutcome::Idle => drop(idle_logs.insert(handle.id(), status)),
                CheckpointOutcome::Written => {}
                CheckpointOutcome::TooSlow => {
                    tracing::warn!(
                        partition = %handle.topic(),
                        "a log took too long to reach its recovery point; recovery after a crash \
                         will take longer"
                    );
                    return;
                }
            }
        }
    }

    /// Periodically closes idle files and frees idle read buffers, which all directories share.
    async fn close_idle_files(&self) {
        let mut interval = tokio::time::interval(RECOVERY_POINTS_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        interval.tick().await;
        loop {
            interval.tick().await;
            if let Some(dir) = self.dirs.iter().next() {
                let context = dir.dir.context();
                context.files.close_idle();
                context.buffers.free_idle();
            }
        }
    }

    /// Syncs each directory's flushed end offsets whenever they have changed, until dropped.
    pub async fn sync_flushed_ends(self: Arc<Self>) {
        let dirs = self.dirs.ids().into_iter();
        let tasks = dirs.map(|id| Arc::clone(&self).sync_flushed_ends_in(id));
        futures_util::future::join_all(tasks).await;
    }

    async fn sync_flushed_ends_in(self: Arc<Self>, id: DirectoryId) {
        let mut interval = tokio::time::interval(FLUSHED_ENDS_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            interval.tick().await;
            let is_due = |dir: &DataDir| !dir.has_failed() && dir.dir.flushed_ends_are_dirty();
            if !self.dirs.get(id).is_some_and(is_due) {
                continue;
            }
            let replicas = Arc::clone(&self);
            let synced = trimaran_runtime::spawn_blocking(move || {
                let synced = replicas.dirs.get(id).map(|dir| dir.dir.sync_flushed_ends());
                if let Some(Err(error)) = synced {
                    tracing::error!(%error, "cannot sync the checkpoint of flushed end offsets");
                }
            });
            if let Err(error) = synced.await {
                tracing::error!(
                    %error,
                    "cannot sync the checkpoint of flushed end offsets: a task has panicked, \
                     please report it"
                );
            }
        }
    }

    /// Writes a directory's high watermarks if they have changed. Blocks.
    pub(super) fn write_high_watermarks(&self, dir: &DataDir) {
        let is_in_directory = |handle: &PartitionHandle| handle.directory_id() == dir.id();
        let read = || {
            // A replica enters the table before it leaves this map, so it is in at least one copy.
            let closed = self.closed_high_watermarks.lock().clone().into_iter();
            let closed = closed.map(|(id, offset)| (parked_name(id), offset));
            let open = self.table.open_where(is_in_directory).into_iter();
            let open = open.map(|handle| (handle.topic().clone(), handle.status().high_watermark));
            open.chain(closed).collect()
        };
        if let Err(error) = dir.shared.high_watermarks.update(read) {
            tracing::error!(%error, "cannot write the high watermarks");
        }
    }

    /// Takes over the checkpointed high watermark of a log that exists at start-up. The entry under its
    /// parked name is the later one if the log was closed or reopened since the last checkpoint.
    pub(super) fn load_high_watermark(
        &self,
        dir: &DataDir,
        name: &TopicPartition,
        id: TopicIdPartition,
    ) {
        let checkpointed = dir.dir.high_watermark(name);
        if let Some(offset) = checkpointed.max(dir.dir.high_watermark(&parked_name(id))) {
            self.closed_high_watermarks.lock().insert(id, offset);
        }
    }

    /// Writes a directory's changed checkpoints. Blocks. Errors are logged and retried in the next
    /// round, and failed directories are skipped.
    pub(super) fn checkpoint_dir_now(&self, dir: &DataDir, with_recovery_points: bool) {
        if dir.has_failed() {
            return;
        }
        match dir.dir.write_log_starts() {
            Ok(()) => self.write_high_watermarks(dir),
            Err(error) => tracing::error!(%error, "cannot write the log start offsets"),
        }
        if with_recovery_points && let Err(error) = dir.dir.write_recovery_points() {
            tracing::error!(%error, "cannot write the recovery points");
        }
    }
}

/// The result of checkpointing one log.
enum CheckpointOutcome {
    /// The log had data to write or sync, or its owner has stopped.
    Written,
    /// The log had nothing to write.
    Idle,
    /// The checkpoint timed out.
    TooSlow,
}

/// Makes durable what a start would derive from a log's batches: its leader epochs and its producers. Deleted
/// segments could no longer provide them. The wait is bounded, because a full disk needs the deletion.
pub(crate) async fn checkpoint_before_deletion(handle: &PartitionHandle) {
    checkpoint_log(handle).await;
}

async fn checkpoint_log(handle: &PartitionHandle) -> CheckpointOutcome {
    let (done, ended) = oneshot::channel();
    let checkpoint = async { handle.send(Event::Checkpoint(done)).await && ended.await.is_ok() };
    match tokio::time::timeout(CHECKPOINT_WAIT_MAX, checkpoint).await {
        Ok(true) => CheckpointOutcome::Idle,
        Ok(false) => CheckpointOutcome::Written,
        Err(_) => CheckpointOutcome::TooSlow,
    }
}

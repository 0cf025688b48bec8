//! Deletes replicas whose topic was deleted or that were reassigned.

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_commit_log::{LogDirError, RetireReason};
use trimaran_types::{DirectoryId, TopicId, TopicIdPartition, TopicPartition};

use super::Replicas;
use super::table::Replica;
use crate::partition::CloseMode;

/// The name and the topic id of a log whose creation has failed.
type UnfinishedLog = (TopicPartition, TopicId);

impl Replicas {
    /// Stops replicas and renames their logs, which frees the names for a new topic. The files are
    /// removed in the background. Call this only for removals that the metadata log has committed.
    pub async fn delete(self: &Arc<Self>, partitions: &[TopicIdPartition]) {
        self.retire(partitions, RetireReason::Delete).await;
    }

    /// Stops replicas and renames their logs to stray logs, unless their leaders have all their records.
    pub(crate) async fn keep_as_strays(self: &Arc<Self>, partitions: &[TopicIdPartition]) {
        for (reason, partitions) in self.classify_replicas(partitions).await {
            self.retire(&partitions, reason).await;
        }
    }

    async fn retire(self: &Arc<Self>, partitions: &[TopicIdPartition], reason: RetireReason) {
        let (mut handles, mut damaged) = (Vec::new(), Vec::new());
        let mut deleted: BTreeMap<DirectoryId, Vec<TopicPartition>> = BTreeMap::new();
        let mut unfinished: BTreeMap<DirectoryId, Vec<UnfinishedLog>> = BTreeMap::new();
        for id in partitions {
            let Some(replica) = self.table.remove(*id) else {
                continue;
            };
            match replica {
                Replica::Open { handle, .. } => {
                    let topics = deleted.entry(handle.directory_id()).or_default();
                    topics.push(handle.topic().clone());
                    handles.push(handle);
                }
                Replica::Opening { failure, on_disk } => {
                    if let Some((log_dir, _)) = on_disk {
                        deleted.entry(log_dir).or_default().push(failure.name);
                    } else if let Some(log_dir) = failure.log_dir {
                        let logs = unfinished.entry(log_dir).or_default();
                        logs.push((failure.name, id.topic_id));
                    }
                }
                // Corrupt logs are preserved for inspection.
                Replica::Damaged { damage, .. } => damaged.push(damage.name),
            }
        }
        for (log_dir, logs) in unfinished {
            let remains = self.find_remains(log_dir, logs).await;
            deleted.entry(log_dir).or_default().extend(remains);
        }
        if deleted.is_empty() && damaged.is_empty() {
            return;
        }
        for handle in handles {
            let mode = match reason {
                RetireReason::Delete => CloseMode::Discard,
                _ => CloseMode::Clean,
            };
            if let Err(cause) = handle.close(mode).await {
                tracing::warn!(
                    partition = %handle.topic(), cause,
                    "a deleted replica did not close its log"
                );
            }
        }
        let has_strays = !damaged.is_empty() || reason != RetireReason::Delete;
        // A corrupt log's directory is not tracked, so try all of them.
        let renames = self.dirs.ids().into_iter().map(|log_dir| {
            let deleted = deleted.remove(&log_dir).unwrap_or_default();
            self.set_aside(log_dir, deleted, reason, damaged.clone())
        });
        futures_util::future::join_all(renames).await;
        if has_strays {
            let replicas = Arc::clone(self);
            let counted = trimaran_runtime::spawn_blocking(move || replicas.dirs.count_strays());
            // A failed count is corrected by the next one.
            drop(counted.await);
        }
    }

    /// Returns those of `unfinished` whose failed creation has left a directory. A directory with
    /// the segments of another topic is not among them. After an error, the next start finds them.
    async fn find_remains(
        self: &Arc<Self>,
        log_dir: DirectoryId,
        unfinished: Vec<UnfinishedLog>,
    ) -> Vec<TopicPartition> {
        let replicas = Arc::clone(self);
        let found = trimaran_runtime::spawn_blocking(move || {
            let dir = replicas.dirs.get(log_dir).filter(|dir| !dir.has_failed())?;
            let unfinished: BTreeMap<_, _> = unfinished.into_iter().collect();
            let mut logs = dir.dir.partitions().ok()?;
            logs.retain(|log| {
                unfinished.get(&log.partition).is_some_and(|topic_id| {
                    log.topic_id == Some(*topic_id)
                        || matches!(dir.dir.has_segments(&log.partition), Ok(false))
                })
            });
            Some(logs.into_iter().map(|log| log.partition).collect())
        });
        found.await.ok().flatten().unwrap_or_default()
    }

    /// Renames the logs of deleted and corrupt replicas that exist in one log directory.
    async fn set_aside(
        self: &Arc<Self>,
        log_dir: DirectoryId,
        deleted: Vec<TopicPartition>,
        reason: RetireReason,
        damaged: Vec<TopicPartition>,
    ) {
        if deleted.is_empty() && damaged.is_empty() {
            return;
        }
        let replicas = Arc::clone(self);
        let renamed = trimaran_runtime::spawn_blocking(move || -> Result<(), LogDirError> {
            let Some(dir) = replicas.dirs.get(log_dir).filter(|dir| !dir.has_failed()) else {
                return Ok(());
            };
            if !deleted.is_empty() {
                tracing::info!(partitions = deleted.len(), ?reason, "removing replicas");
                dir.dir.retire_logs(&deleted, reason)?;
            }
            if !damaged.is_empty() {
                dir.dir.retire_logs(&damaged, RetireReason::Stray)?;
            }
            Ok(())
        });
        match renamed.await {
            Ok(Ok(())) => self.remove_deleted_in(log_dir),
            Ok(Err(error)) => {
                tracing::error!(%error, "cannot delete replicas now; retrying at the next start")
            }
            Err(error) => {
                tracing::error!(
                    %error,
                    "cannot delete replicas: a task has panicked, please report it"
                )
            }
        }
    }

    /// Removes, in the background, the logs that this run or an earlier one renamed for deletion.
    pub fn remove_deleted(self: &Arc<Self>) {
        for log_dir in self.dirs.ids() {
            self.remove_deleted_in(log_dir);
        }
    }

    /// Removes one directory's deleted logs on a separate thread, so that a hung disk does not
    /// delay the others.
    pub(super) fn remove_deleted_in(self: &Arc<Self>, log_dir: DirectoryId) {
        let replicas = Arc::clone(self);
        trimaran_runtime::spawn_blocking(move || {
            let Some(dir) = replicas.dirs.get(log_dir).filter(|dir| !dir.has_failed()) else {
                return;
            };
            match dir.dir.remove_deleted() {
                Ok(0) => {}
                Ok(removed) => tracing::info!(removed, "removed the files of deleted replicas"),
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "cannot remove deleted replicas; trying again with the next deletion or start"
                    )
                }
            }
        });
    }
}

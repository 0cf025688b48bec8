//! Deletes replicas whose topic was deleted or that were reassigned.

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_commit_log::{LogDirError, RetireReason};
use trimaran_types::{DirectoryId, TopicIdPartition, TopicPartition};

use super::Replicas;
use super::table::Replica;
use crate::partition::CloseMode;

impl Replicas {
    /// Stops replicas and renames their logs, which frees the names for a new topic. The files are
    /// removed in the background. Call this only for removals that the metadata log has committed.
    pub async fn delete(self: &Arc<Self>, partitions: &[TopicIdPartition]) {
        let (mut handles, mut damaged) = (Vec::new(), Vec::new());
        let mut deleted: BTreeMap<DirectoryId, Vec<TopicPartition>> = BTreeMap::new();
        for replica in partitions.iter().filter_map(|id| self.table.remove(*id)) {
            match replica {
                Replica::Open { handle, .. } => {
                    let topics = deleted.entry(handle.directory_id()).or_default();
                    topics.push(handle.topic().clone());
                    handles.push(handle);
                }
                Replica::Opening { failure, on_disk } => {
                    if let Some((log_dir, _)) = on_disk {
                        deleted.entry(log_dir).or_default().push(failure.name);
                    }
                }
                // Corrupt logs are preserved for inspection.
                Replica::Damaged { damage, .. } => damaged.push(damage.name),
            }
        }
        if deleted.is_empty() && damaged.is_empty() {
            return;
        }
        for handle in handles {
            if let Err(cause) = handle.close(CloseMode::Discard).await {
                tracing::warn!(
                    partition = %handle.topic(), cause,
                    "a deleted replica did not close its log"
                );
            }
        }
        let has_damaged = !damaged.is_empty();
        // A corrupt log's directory is not tracked, so try all of them.
        let renames = self.dirs.ids().into_iter().map(|log_dir| {
            let deleted = deleted.remove(&log_dir).unwrap_or_default();
            self.set_aside(log_dir, deleted, damaged.clone())
        });
        futures_util::future::join_all(renames).await;
        if has_damaged {
            let replicas = Arc::clone(self);
            let counted = trimaran_runtime::spawn_blocking(move || replicas.dirs.count_strays());
            // A failed count is corrected by the next one.
            drop(counted.await);
        }
    }

    /// Renames the logs of deleted and corrupt replicas that exist in one log directory.
    async fn set_aside(
        self: &Arc<Self>,
        log_dir: DirectoryId,
        deleted: Vec<TopicPartition>,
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
                tracing::info!(partitions = deleted.len(), "deleting replicas");
                dir.dir.retire_logs(&deleted, RetireReason::Delete)?;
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
    fn remove_deleted_in(self: &Arc<Self>, log_dir: DirectoryId) {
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

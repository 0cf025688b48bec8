//! Controlled shutdown: hands over leadership, closes the logs, writes checkpoints and finally the
//! clean-shutdown markers.
//!
//! A leader change leaves pending appends with an unknown outcome. The broker therefore first
//! rejects new appends, which clients can safely retry, and drains the pending ones.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use tokio_util::task::task_tracker::TaskTrackerToken;
use trimaran_types::{DirectoryId, KafkaError, TopicPartition};

use super::Replicas;
use crate::partition::{CloseMode, PartitionError, not_serving};

/// The maximum number of logs closed concurrently. Each close may sync.
const CONCURRENT_CLOSES_MAX: usize = 16;

impl Replicas {
    /// Rejects new appends and waits up to `timeout` for the pending ones. Returns whether all
    /// completed.
    pub async fn resign(&self, timeout: Duration) -> bool {
        self.appends.close();
        tokio::time::timeout(timeout, self.appends.wait())
            .await
            .is_ok()
    }

    /// Returns whether this broker has started its controlled shutdown.
    pub(crate) fn has_resigned(&self) -> bool {
        self.appends.is_closed()
    }

    /// Tracks an append until the token is dropped. The token is taken before the check, so that
    /// `resign` misses no append.
    ///
    /// # Errors
    /// Fails if this broker is resigning.
    pub(super) fn track_append(
        &self,
        partition: &TopicPartition,
    ) -> Result<TaskTrackerToken, PartitionError> {
        let token = self.appends.token();
        if self.appends.is_closed() {
            let error = KafkaError::NotLeaderOrFollower;
            return Err(not_serving(&partition.to_string(), error));
        }
        Ok(token)
    }

    /// Closes every replica and marks each fully durable directory as cleanly shut down,
    /// independently of the others. Fetchers and assignments must be stopped first. Returns whether
    /// all directories were marked.
    pub async fn shutdown(self: &Arc<Self>) -> bool {
        let shutdowns = self.dirs.ids().into_iter().map(|id| self.shutdown_in(id));
        let marked = futures_util::future::join_all(shutdowns).await;
        marked.into_iter().all(|is_marked| is_marked)
    }

    async fn shutdown_in(self: &Arc<Self>, id: DirectoryId) -> bool {
        let handles = self.table.open_where(|handle| handle.directory_id() == id);
        let mut closing = futures_util::stream::iter(handles)
            .map(|handle| async move {
                let cause = handle.close(CloseMode::Clean).await.err()?;
                tracing::error!(
                    partition = %handle.topic(),
                    cause,
                    "a log was not closed; the next start verifies it"
                );
                Some(())
            })
            .buffer_unordered(CONCURRENT_CLOSES_MAX);
        let mut are_closed = true;
        while let Some(failed) = closing.next().await {
            are_closed &= failed.is_none();
        }
        let replicas = Arc::clone(self);
        let marking = trimaran_runtime::spawn_blocking(move || replicas.mark_clean(id, are_closed));
        marking.await.unwrap_or(false)
    }

    /// Writes the directory's checkpoints, and writes its clean-shutdown marker if all logs are
    /// closed and intact. Returns whether the marker was written. Blocks.
    fn mark_clean(&self, id: DirectoryId, are_closed: bool) -> bool {
        let Some(dir) = self.dirs.get(id) else {
            return false;
        };
        self.checkpoint_dir_now(dir, true);
        let path = dir.dir.data_dir().display();
        // A corrupt log's directory is not tracked, so any corrupt log counts.
        let all_logs_intact = self.table.damaged().is_empty() && !self.table.has_unopened_in(id);
        if !all_logs_intact || !are_closed {
            tracing::warn!(
                %path,
                "a log directory was not closed cleanly; the next start verifies its logs"
            );
            return false;
        }
        let marked = dir
            .dir
            .mark_clean_shutdown(self.context.current_broker_epoch());
        if let Err(error) = &marked {
            tracing::error!(
                %path,
                %error,
                "a log directory was not closed cleanly; the next start verifies its logs"
            );
        }
        marked.is_ok()
    }
}

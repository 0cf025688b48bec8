//! Start-up: opens the logs in all directories concurrently, or sets them aside.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::StreamExt as _;
use tokio::sync::watch;
use trimaran_commit_log::{LogDirError, RetireReason};
use trimaran_metadata::MetadataImage;
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::{DirectoryId, TopicId, TopicPartition};

use super::damage::Damage;
use super::startup_scan::{LogToOpen, LostLog, ScanResult};
use super::table::Replica;
use super::{CreateError, DataDir, Replicas};
use crate::error_chain::error_chain;

/// Progress is logged only if there are at least this many logs.
const PROGRESS_LOG_MIN: usize = 100;

/// An error that prevents the broker from opening its logs at start-up.
#[derive(Debug, thiserror::Error)]
pub enum OpenAllError {
    /// The directory cannot be listed, or strays cannot be set aside.
    #[error("cannot list the logs")]
    Dir(#[from] LogDirError),
    /// A replica exists in two directories, and the broker cannot know which copy is valid.
    #[error(
        "{partition} exists in both {} and {}, possibly because a directory came back after \
         its replicas were copied elsewhere: remove the older copy",
        first.display(),
        second.display()
    )]
    DuplicateLog {
        /// The partition.
        partition: TopicPartition,
        /// The path of the first copy.
        first: PathBuf,
        /// The path of the second copy.
        second: PathBuf,
    },
    /// A log cannot be opened for a reason that concerns the whole directory.
    #[error("cannot open the logs")]
    Log(#[from] CreateError),
}

/// The progress of opening the logs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OpenProgress {
    /// The number of logs opened or found unusable so far.
    pub done: usize,
    /// Logs to open.
    pub total: usize,
}

/// A summary of opening the logs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OpenReport {
    /// Replicas in service.
    pub opened: usize,
    /// Logs whose unsynced end was torn and removed.
    pub torn: usize,
    /// Stray logs that were set aside.
    pub strays: usize,
    /// Logs whose deletion was committed while the broker was down.
    pub ended: usize,
    /// Corrupt logs that were quarantined and will be replicated again.
    pub refetched: usize,
    /// Corrupt logs that stay out of service because they may hold the only copy of some records.
    pub out_of_service: usize,
    /// The bytes read during recovery.
    pub scanned_bytes: u64,
}

impl Replicas {
    /// Opens every log that `image` assigns to this broker, deletes those of the `removed` topics,
    /// and sets the others aside. Each directory opens `concurrency` logs at a time.
    ///
    /// `image` must include this broker's registration, so that after an unclean restart it has
    /// already left the ISRs.
    ///
    /// # Errors
    /// See [`OpenAllError`]. A corrupt log is not an error, nor is a failed directory while another
    /// works.
    pub async fn open_all(
        self: &Arc<Self>,
        image: &MetadataImage,
        removed: &BTreeSet<TopicId>,
        concurrency: usize,
        progress: &watch::Sender<OpenProgress>,
    ) -> Result<OpenReport, OpenAllError> {
        let ScanResult {
            to_open,
            strays,
            deleted: ended,
            misnamed,
            lost,
        } = self.scan_dirs(image, removed)?;
        let mut report = OpenReport {
            strays: strays.values().map(Vec::len).sum(),
            ended: ended.values().map(Vec::len).sum(),
            ..OpenReport::default()
        };
        if !ended.is_empty() {
            tracing::info!(
                ?ended,
                "deleting logs whose removal was committed while this broker was down"
            );
        }
        self.set_aside_all(&ended, RetireReason::Delete)?;
        if !strays.is_empty() {
            tracing::warn!(
                ?strays,
                "renaming logs that the metadata does not assign to this broker to -stray"
            );
        }
        self.set_aside_all(&strays, RetireReason::Stray)?;
        self.drop_stale_creation_records(image)?;
        self.restore_creation_records(&to_open, &lost)?;
        report.out_of_service = lost.len() + misnamed.len();
        let mark_damaged = |id, topic, cause| {
            let (damage, failure) = (Damage::at_opening(topic, cause), None);
            self.table.set(id, Replica::Damaged { damage, failure });
        };
        for LostLog { id, topic, .. } in lost {
            tracing::error!(partition = %topic, "a log is missing and will be replicated again from its leader: check the disk");
            mark_damaged(id, topic, DamageCause::Missing);
        }
        for (id, topic) in misnamed {
            tracing::error!(partition = %topic, "a log's directory has the id of another topic, so the replica is treated as \
                 damaged and will be replicated again");
            mark_damaged(id, topic, DamageCause::Corrupt);
        }
        self.open_logs(to_open, concurrency, progress, &mut report)
            .await?;
        self.record_open_logs()?;
        self.dirs.count_strays();
        self.dirs.count_damaged();
        tracing::info!(?report, "opened all logs");
        Ok(report)
    }

    async fn open_logs(
        self: &Arc<Self>,
        to_open: BTreeMap<DirectoryId, Vec<LogToOpen>>,
        concurrency: usize,
        progress: &watch::Sender<OpenProgress>,
        report: &mut OpenReport,
    ) -> Result<(), CreateError> {
        let total = to_open.values().map(Vec::len).sum();
        progress.send_replace(OpenProgress { done: 0, total });
        // Open all directories in parallel, each with its own concurrency limit.
        let mut opening: futures_util::stream::SelectAll<_> = to_open
            .into_iter()
            .map(|(id, to_open)| {
                let opening = to_open
                    .into_iter()
                    .map(move |to_open| (id, Arc::clone(self), to_open));
                futures_util::stream::iter(opening)
                        .map(|(id, replicas, to_open)| async move {
                            replicas.open_one(id, to_open).await
                        })
                        .buffer_unordered(concurrency.max(1))
                        .boxed()
            })
            .collect();
        let mut logged_tenths = 0;
        for done in 1.. {
            let Some(opened) = opening.next().await else {
                break;
            };
            opened?.add_to(report);
            progress.send_replace(OpenProgress { done, total });
            // Log progress every 10%, but only if there are many logs.
            if total >= PROGRESS_LOG_MIN && done * 10 / total > logged_tenths {
                logged_tenths = done * 10 / total;
                tracing::info!(done, total, "opening logs");
            }
        }
        Ok(())
    }

    /// Rebuilds a missing file of creation records, including the lost logs. If the file omitted
    /// those logs, the next start-up would create them empty while the metadata still relies on
    /// them. A lost log's record is removed when it is quarantined.
    fn restore_creation_records(
        &self,
        to_open: &BTreeMap<DirectoryId, Vec<LogToOpen>>,
        lost: &[LostLog],
    ) -> Result<(), LogDirError> {
        let working = self.dirs.working();
        for dir in working.filter(|dir| !dir.dir.has_checkpoints()) {
            let lost = lost.iter().filter(|lost| lost.log_dir == dir.id());
            let mut names: Vec<TopicPartition> = lost.map(|lost| lost.topic.clone()).collect();
            let existing = to_open.get(&dir.id()).into_iter().flatten();
            // A log without segments may never have been fully created. That is determined when it
            // is opened.
            names.extend(
                existing
                    .map(|to_open| &to_open.topic)
                    .filter(|topic| dir.dir.has_segments(topic).unwrap_or(true))
                    .cloned(),
            );
            if let Err(error) = dir.dir.register_logs(&names) {
                self.fail_directory(dir, error)?;
            }
        }
        Ok(())
    }

    /// Records the open logs, because logs from older versions have no creation record.
    fn record_open_logs(&self) -> Result<(), LogDirError> {
        let open = self.table.all();
        for dir in self.dirs.working() {
            let local_logs = open.iter().filter(|log| log.directory_id() == dir.id());
            let names: Vec<TopicPartition> = local_logs.map(|log| log.topic().clone()).collect();
            if let Err(error) = dir.dir.register_logs(&names) {
                self.fail_directory(dir, error)?;
            }
        }
        Ok(())
    }

    /// Renames `logs` for the given reason. A directory in which that fails is marked as failed.
    fn set_aside_all(
        &self,
        logs: &BTreeMap<DirectoryId, Vec<TopicPartition>>,
        reason: RetireReason,
    ) -> Result<(), LogDirError> {
        for (id, logs) in logs {
            if let Some(dir) = self.dirs.get(*id)
                && let Err(error) = dir.dir.retire_logs(logs, reason)
            {
                self.fail_directory(dir, error)?;
            }
        }
        Ok(())
    }

    /// Marks a directory as failed, and returns `error` if it was the last working one.
    pub(super) fn fail_directory(
        &self,
        dir: &DataDir,
        error: LogDirError,
    ) -> Result<(), LogDirError> {
        let health = &dir.dir.context().health;
        let cause = std::io::Error::other(error_chain(&error));
        if !dir.has_failed() {
            health.fail("use", dir.dir.logs_dir(), &cause);
        }
        if self.dirs.have_all_failed() {
            return Err(error);
        }
        Ok(())
    }
}

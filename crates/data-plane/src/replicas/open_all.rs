//! Start-up: opens the logs in all directories concurrently, or sets them aside. A corrupt log is
//! recreated or kept out of service.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::StreamExt as _;
use tokio::sync::watch;
use trimaran_commit_log::{
    Log, LogDirError, OpenError, RecoveryReport, RetireReason, is_unreadable,
};
use trimaran_metadata::MetadataImage;
use trimaran_types::heartbeat::DamageCause;
use trimaran_types::replica::ReplicaEnd;
use trimaran_types::{DirectoryId, TopicId, TopicPartition};

use super::create::{LogOrigin, lacks_space, open_log};
use super::damage::Damage;
use super::lost_start::describe_incomplete;
use super::moved_logs::LogsByDirectory;
use super::startup_scan::{LogToOpen, LostLog, ScanResult};
use super::table::{OpenFailure, Replica};
use super::{CreateError, DataDir, Replicas};
use crate::error_chain::error_chain;
use crate::partition::TopicSettings;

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
         its replicas were copied elsewhere: compare both with `trimaran log verify`, keep the one \
         that ends at the later offset, and move the other out of its log directory",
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
    /// Logs whose deletion or move was committed while the broker was down.
    pub ended: usize,
    /// Corrupt logs that will be quarantined and replicated again.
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
        for dir in self.dirs.working() {
            if let Err(error) = dir.dir.remove_unfinished_tails() {
                self.fail_directory(dir, error)?;
            }
        }
        self.reconcile_parked(image, removed)?;
        let ScanResult {
            to_open,
            strays,
            deleted: ended,
            misnamed,
            lost,
            uncreated,
        } = self.scan_dirs(image, removed)?;
        let mut report = OpenReport::default();
        let mut unassigned = self.classify_strays(image, strays).await;
        for (directory, logs) in ended {
            let deleted = unassigned.entry(RetireReason::Delete).or_default();
            deleted.entry(directory).or_default().extend(logs);
        }
        self.retire_unassigned(&unassigned, &mut report)?;
        if !uncreated.is_empty() {
            tracing::warn!(
                count = uncreated.len(), first = %uncreated[0],
                "creating empty logs for in-sync replicas that this disk has never had"
            );
        }
        *self.uncreated_at_startup.lock() = uncreated;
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
        // Recovery may have left a log shorter than its checkpointed high watermark.
        for dir in self.dirs.working() {
            self.write_high_watermarks(dir);
        }
        self.dirs.count_strays();
        self.dirs.count_damaged();
        tracing::info!(?report, "opened all logs");
        Ok(report)
    }

    /// Deletes or sets aside the logs that the metadata does not assign to this broker, and counts them.
    fn retire_unassigned(
        &self,
        unassigned: &BTreeMap<RetireReason, LogsByDirectory>,
        report: &mut OpenReport,
    ) -> Result<(), LogDirError> {
        for (reason, logs) in unassigned {
            let count: usize = logs.values().map(Vec::len).sum();
            if *reason == RetireReason::Delete {
                report.ended += count;
                tracing::info!(
                    ?logs,
                    "deleting logs whose removal was committed while this broker was down"
                );
            } else {
                report.strays += count;
                tracing::warn!(
                    ?logs,
                    "renaming logs that the metadata does not assign to this broker to -stray"
                );
            }
            self.set_aside_all(logs, *reason)?;
        }
        Ok(())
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
        logs: &LogsByDirectory,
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

impl Replicas {
    /// Opens an existing log and starts its owner. Corruption is not an error.
    ///
    /// # Errors
    /// Fails if the last working directory fails.
    pub(super) async fn open_one(
        self: &Arc<Self>,
        log_dir: DirectoryId,
        to_open: LogToOpen,
    ) -> Result<OpenOutcome, CreateError> {
        let (topic, id, origin) = (to_open.topic.clone(), to_open.id, to_open.origin);
        let patched = Box::pin(self.patch_from_bucket(log_dir, &topic, id, origin)).await;
        let replicas = Arc::clone(self);
        let opening = trimaran_runtime::spawn_blocking(move || {
            let dir = replicas.dirs.get(log_dir)?;
            Some(replicas.open_blocking(dir, to_open, patched))
        });
        let panicked = |_| CreateError::Panicked {
            partition: topic.clone(),
        };
        let dir = self.dirs.get(log_dir);
        let outcome: Option<Result<RecoveryOutcome, CreateError>> =
            opening.await.map_err(panicked)?;
        let (Some(dir), Some(outcome)) = (dir, outcome) else {
            return Err(CreateError::DirectoryOffline { partition: topic });
        };
        let RecoveryOutcome {
            log,
            report,
            refetched,
            incomplete_end,
        } = match outcome {
            Ok(recovered) => recovered,
            Err(error) if lacks_space(&error) || matches!(error, CreateError::Bucket { .. }) => {
                // Nothing is wrong with the log or its disk.
                tracing::error!(partition = %topic, %error, "cannot open a log; trying again");
                let failure = OpenFailure::from_error(&error, topic, Some(log_dir));
                let on_disk = Some((log_dir, origin));
                self.table.set(id, Replica::Opening { failure, on_disk });
                return Ok(OpenOutcome::DEFERRED);
            }
            Err(error) => {
                // Any other error fails this directory only.
                let cause = std::io::Error::other(error_chain(&error));
                let health = &dir.dir.context().health;
                health.fail("open a log in", dir.dir.logs_dir(), &cause);
                if self.dirs.have_all_failed() {
                    return Err(error);
                }
                RecoveryOutcome::out_of_service(DamageCause::Failed)
            }
        };
        let opened = OpenOutcome {
            in_service: log.is_ok(),
            torn: report.torn_tail.is_some(),
            refetched,
            scanned_bytes: report.scanned_bytes,
        };
        match log {
            Ok((log, settings)) => {
                self.start_replica(dir, topic, id, log, settings, true);
            }
            Err(cause) => {
                let damage = Damage {
                    end: incomplete_end.map(Box::new),
                    ..Damage::at_opening(topic, cause)
                };
                let failure = None;
                self.table.set(id, Replica::Damaged { damage, failure });
            }
        }
        Ok(opened)
    }

    /// Opens an existing log. A corrupt one stays out of service until the placement check admits its
    /// replacement. Blocks.
    fn open_blocking(
        &self,
        log_dir: &DataDir,
        to_open: LogToOpen,
        patched: Result<(), CreateError>,
    ) -> Result<RecoveryOutcome, CreateError> {
        let LogToOpen {
            topic,
            id,
            settings,
            is_spare,
            lost_start,
            origin,
        } = to_open;
        let opened = patched.and_then(|()| open_log(&log_dir.dir, &topic, id, &settings, origin));
        if matches!(origin, LogOrigin::LossAccepted(_)) {
            self.remember_salvage(id);
        }
        let damage = match &opened {
            Err(CreateError::Open { cause, .. }) => {
                damage_of(cause).map(|damage_cause| (damage_cause, cause))
            }
            _ => None,
        };
        let Some((damage_cause, cause)) = damage else {
            let (log, report) = opened?;
            if let Err(cause) = lost_start.apply(&topic, &log) {
                tracing::error!(partition = %topic, %cause, is_spare, "a log is damaged");
                return Ok(RecoveryOutcome {
                    refetched: is_spare,
                    incomplete_end: Some(describe_incomplete(id, &log)),
                    ..RecoveryOutcome::out_of_service(DamageCause::Corrupt)
                });
            }
            return Ok(RecoveryOutcome {
                log: Ok((log, settings)),
                report,
                refetched: false,
                incomplete_end: None,
            });
        };
        tracing::error!(partition = %topic, %cause, is_spare, "a log is damaged");
        Ok(RecoveryOutcome {
            refetched: is_spare,
            ..RecoveryOutcome::out_of_service(damage_cause)
        })
    }
}

/// A recovered log, or the reason why it stays out of service.
struct RecoveryOutcome {
    log: Result<(Log, TopicSettings), DamageCause>,
    report: RecoveryReport,
    refetched: bool,
    /// The end of a log that stays out of service because it has lost its oldest segments.
    incomplete_end: Option<ReplicaEnd>,
}

impl RecoveryOutcome {
    fn out_of_service(cause: DamageCause) -> Self {
        Self {
            log: Err(cause),
            report: RecoveryReport::default(),
            refetched: false,
            incomplete_end: None,
        }
    }
}

/// The outcome of opening one log.
pub(super) struct OpenOutcome {
    in_service: bool,
    torn: bool,
    refetched: bool,
    scanned_bytes: u64,
}

impl OpenOutcome {
    const DEFERRED: Self = Self {
        in_service: false,
        torn: false,
        refetched: false,
        scanned_bytes: 0,
    };

    pub(super) fn add_to(&self, report: &mut OpenReport) {
        report.opened += usize::from(self.in_service);
        report.out_of_service += usize::from(!self.in_service && !self.refetched);
        report.torn += usize::from(self.torn);
        report.refetched += usize::from(self.refetched);
        report.scanned_bytes = report.scanned_bytes.saturating_add(self.scanned_bytes);
    }
}

/// Returns how the log itself is corrupt, or `None` if the directory or the system failed.
pub(super) fn damage_of(cause: &OpenError) -> Option<DamageCause> {
    match cause {
        // Failed writes are reported as a directory failure instead.
        OpenError::Io { source, .. } if is_unreadable(source) => Some(DamageCause::Corrupt),
        OpenError::Corrupt { .. }
        | OpenError::LostStart { .. }
        | OpenError::TopicIdMissing { .. } => Some(DamageCause::Corrupt),
        OpenError::Missing { .. } | OpenError::NoDirectory { .. } => Some(DamageCause::Missing),
        _ => None,
    }
}

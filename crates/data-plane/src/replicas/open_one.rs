//! Opens one existing log at start-up. A corrupt one is recreated or kept out of service.

use std::sync::Arc;

use trimaran_commit_log::{Log, OpenError, RecoveryReport, is_unreadable};
use trimaran_types::DirectoryId;
use trimaran_types::heartbeat::DamageCause;

use super::create::{LogOrigin, lacks_space, open_log};
use super::damage::Damage;
use super::startup_scan::LogToOpen;
use super::table::{OpenFailure, Replica};
use super::{CreateError, DataDir, OpenReport, Replicas};
use crate::error_chain::error_chain;
use crate::partition::TopicSettings;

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
        let replicas = Arc::clone(self);
        let opening = tokio::task::spawn_blocking(move || {
            Some(replicas.open_blocking(replicas.dirs.get(log_dir)?, to_open))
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
        } = match outcome {
            Ok(recovered) => recovered,
            Err(error) if lacks_space(&error) => {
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
                self.start_replica(dir, (topic, id), log, settings, !refetched);
            }
            Err(cause) => {
                let damage = Damage::at_opening(topic, cause);
                let failure = None;
                self.table.set(id, Replica::Damaged { damage, failure });
            }
        }
        Ok(opened)
    }

    /// Opens an existing log, and quarantines and recreates it if it is corrupt and spare. Blocks.
    fn open_blocking(
        &self,
        log_dir: &DataDir,
        to_open: LogToOpen,
    ) -> Result<RecoveryOutcome, CreateError> {
        let LogToOpen {
            topic,
            id,
            settings,
            is_spare,
            origin,
        } = to_open;
        let opened = open_log(&log_dir.dir, &topic, id, &settings, origin);
        let damage = match &opened {
            Err(CreateError::Open { cause, .. }) => {
                damage_of(cause).map(|damage_cause| (damage_cause, cause))
            }
            _ => None,
        };
        let Some((damage_cause, cause)) = damage else {
            let (log, report) = opened?;
            return Ok(RecoveryOutcome {
                log: Ok((log, settings)),
                report,
                refetched: false,
            });
        };
        tracing::error!(partition = %topic, %cause, is_spare, "a log is damaged");
        if !is_spare {
            return Ok(RecoveryOutcome::out_of_service(damage_cause));
        }
        match self.quarantine(log_dir, (id.topic_id, &topic)) {
            Err(error @ CreateError::TooManyDamaged { .. }) => {
                tracing::error!(%error, "a damaged replica stays out of service");
                return Ok(RecoveryOutcome::out_of_service(damage_cause));
            }
            moved => moved?,
        }
        let (log, report) = open_log(&log_dir.dir, &topic, id, &settings, LogOrigin::New)?;
        Ok(RecoveryOutcome {
            log: Ok((log, settings)),
            report,
            refetched: true,
        })
    }
}

/// A recovered log, or the reason why it stays out of service.
struct RecoveryOutcome {
    log: Result<(Log, TopicSettings), DamageCause>,
    report: RecoveryReport,
    refetched: bool,
}

impl RecoveryOutcome {
    fn out_of_service(cause: DamageCause) -> Self {
        Self {
            log: Err(cause),
            report: RecoveryReport::default(),
            refetched: false,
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
        report.out_of_service += usize::from(!self.in_service);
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
        OpenError::Corrupt { .. } | OpenError::TopicIdMissing { .. } => Some(DamageCause::Corrupt),
        OpenError::Missing { .. } | OpenError::NoDirectory { .. } => Some(DamageCause::Missing),
        _ => None,
    }
}

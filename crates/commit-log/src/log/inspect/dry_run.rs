//! [`DryRun`] predicts how the next start recovers a log, by running recovery on an in-memory
//! overlay.
//!
//! This avoids duplicating the recovery rules: how interrupted swaps are resolved, what is
//! truncated as a torn tail or as preallocated space, and what counts as corruption.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_types::{Offset, TopicId};

use super::partition::segments;
use super::{Checkpointed, Finding, Problem, Severity};
use crate::dir::LogOpenParams;
use crate::dir::context::LogContext;
use crate::disk::overlay::OverlayDisk;
use crate::disk::{Disk, is_exhausted};
use crate::log::config::LogConfig;
use crate::log::{Log, OpenError, end_swaps};
use crate::segment::damage::Damage;
use crate::segment::epochs::EpochStart;
use crate::segment::partition_metadata;

/// The maximum bytes that the dry run may write for one log, mostly indexes. Beyond it, the outcome
/// is unknown.
const WRITTEN_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The result of a recovery dry run.
pub(super) struct DryRun {
    /// The log's files after any interrupted swap is resolved.
    pub(super) files: Arc<dyn Disk>,
    pub(super) outcome: RecoveryOutcome,
}

/// The predicted outcome of recovery.
pub(super) enum RecoveryOutcome {
    /// The log opens successfully.
    Opened(RecoveredLog),
    /// The log is reported as corrupt.
    Corrupt(Corruption),
    /// The log has no topic id or no segment, or the dry run exceeded its limit.
    Unknown,
}

/// The state of a log after recovery.
pub(super) struct RecoveredLog {
    /// The size of each segment, by base offset.
    segments: BTreeMap<Offset, u64>,
    /// File and position of a torn tail that was truncated.
    torn_at: Option<(PathBuf, u64)>,
    /// The offsets of the oldest segments, if they are lost.
    pub(super) lost_start: Option<Range<Offset>>,
    pub(super) log_end: Offset,
    pub(super) epochs: Vec<EpochStart>,
}

impl RecoveredLog {
    /// Returns whether recovery truncated `position` in the segment at `base`, or removed that
    /// segment.
    pub(super) fn has_truncated(&self, base: Offset, position: u64) -> bool {
        let bytes = self.segments.get(&base);
        bytes.is_none_or(|bytes| position >= *bytes)
    }

    pub(super) fn has_removed(&self, base: Offset) -> bool {
        !self.segments.contains_key(&base)
    }

    /// Returns whether a torn tail starts at this position.
    pub(super) fn is_torn_at(&self, file: &Path, position: u64) -> bool {
        let torn = self.torn_at.as_ref();
        torn.is_some_and(|(torn, at)| torn == file && *at == position)
    }
}

/// The corruption that makes recovery fail.
pub(super) struct Corruption {
    file: PathBuf,
    position: u64,
    pub(super) offset: Offset,
    cause: Damage,
}

impl Corruption {
    pub(super) fn finding(&self) -> Finding {
        Finding {
            file: self.file.clone(),
            position: Some(self.position),
            offset: Some(self.offset),
            severity: Severity::Damage,
            problem: Problem::RecoveryFails {
                cause: self.cause.clone(),
            },
        }
    }

    fn from_open_error(error: OpenError) -> io::Result<Self> {
        match error {
            OpenError::Corrupt {
                file,
                position,
                offset,
                cause,
            } => Ok(Self {
                file,
                position,
                offset,
                cause,
            }),
            OpenError::Io { source, .. } => Err(source),
            other => Err(io::Error::other(other)),
        }
    }
}

impl DryRun {
    /// Resolves interrupted swaps and opens the log in `dir`, as a start with these checkpoints
    /// would.
    pub(super) fn run(
        disk: &Arc<dyn Disk>,
        dir: &Path,
        checkpointed: &Checkpointed,
    ) -> io::Result<Self> {
        let files = new_overlay(disk);
        let entries = files.list(dir)?;
        let entries = match end_swaps(&context(&files, dir), dir, entries) {
            Ok(entries) => entries,
            Err(error) => {
                return Ok(Self {
                    files: Arc::clone(disk),
                    outcome: RecoveryOutcome::Corrupt(Corruption::from_open_error(error)?),
                });
            }
        };
        let topic_id = partition_metadata::read(files.as_ref(), dir);
        let outcome = match topic_id.filter(|_| !segments(entries).is_empty()) {
            Some(topic_id) => open_log(&files, dir, checkpointed, topic_id)?,
            None => RecoveryOutcome::Unknown,
        };
        Ok(Self { files, outcome })
    }
}

fn open_log(
    files: &Arc<dyn Disk>,
    dir: &Path,
    checkpointed: &Checkpointed,
    topic_id: TopicId,
) -> io::Result<RecoveryOutcome> {
    let overlay = new_overlay(files);
    let params = LogOpenParams {
        topic_id,
        recovery_point: checkpointed.recovery_point.unwrap_or(Offset::ZERO),
        log_start: checkpointed.log_start,
        clean_shutdown: checkpointed.clean_shutdown,
    };
    let context = context(&overlay, dir);
    match Log::open_synced_to(
        &context,
        dir,
        LogConfig::default(),
        params,
        checkpointed.flushed_end,
    ) {
        Ok((log, report)) => Ok(RecoveryOutcome::Opened(RecoveredLog {
            segments: segments(overlay.list(dir)?),
            torn_at: report.torn_tail.map(|torn| (torn.file, torn.position)),
            lost_start: log.lost_from().map(|from| from..log.log_start()),
            log_end: log.log_end(),
            epochs: log.epochs().entries().to_vec(),
        })),
        Err(OpenError::Io { source, .. }) if is_exhausted(&source) => Ok(RecoveryOutcome::Unknown),
        Err(error) => Ok(RecoveryOutcome::Corrupt(Corruption::from_open_error(
            error,
        )?)),
    }
}

fn new_overlay(disk: &Arc<dyn Disk>) -> Arc<dyn Disk> {
    Arc::new(OverlayDisk::new(Arc::clone(disk), WRITTEN_BYTES_MAX))
}

fn context(disk: &Arc<dyn Disk>, dir: &Path) -> LogContext {
    LogContext::standalone(Arc::clone(disk), dir.parent().unwrap_or(dir))
}

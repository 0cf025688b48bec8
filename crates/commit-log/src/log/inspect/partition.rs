//! Inspects all files in one partition directory.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_types::{Offset, TopicId};

use super::dry_run::{DryRun, RecoveryOutcome};
use super::epochs;
use super::indexes::{self, ScannedBatches};
use super::producers;
use super::reporter::{InspectStop, Reporter};
use super::segment::{InspectedSegment, ScanProgress, scan_segment};
use super::{CheckpointFile, Finding, InspectEvent, OnInspectEvent, Problem, Severity};
use crate::disk::{Disk, DiskEntry, OpenMode, atomic_file};
use crate::segment::names::{GAPS_ALLOWED, PARTITION_METADATA, SegmentFile};
use crate::segment::partition_metadata;

/// A summary of the contents of a partition's directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionSummary {
    /// The directory.
    pub dir: PathBuf,
    /// The topic id, if `partition.metadata` is readable.
    pub topic_id: Option<TopicId>,
    /// The number of segments.
    pub segments: usize,
    /// The number of valid batches.
    pub batches: u64,
    /// The number of records in valid batches.
    pub records: u64,
    /// The total size of the valid batches.
    pub bytes: u64,
    /// The base offset of the first segment; `None` when there is none.
    pub start: Option<Offset>,
    /// The end offset of the valid batches.
    pub end: Option<Offset>,
    /// The highest severity found, or `None` if there are no findings.
    pub worst: Option<Severity>,
    /// Whether the inspection ran to completion. `false` if the caller stopped it early.
    pub is_complete: bool,
}

impl PartitionSummary {
    /// Creates an empty summary.
    fn empty(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            topic_id: None,
            segments: 0,
            batches: 0,
            records: 0,
            bytes: 0,
            start: None,
            end: None,
            worst: None,
            is_complete: false,
        }
    }
}

/// The state that the directory's checkpoints hold for one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Checkpointed {
    /// The recovery point. Damage below it is corruption, not a torn tail.
    pub recovery_point: Option<Offset>,
    /// The stored flushed end offset. It is recent enough that damage beyond it counts as a torn
    /// tail, whatever follows (ADR 0011).
    pub flushed_end: Option<Offset>,
    /// The log start offset. Anything missing below it was deleted.
    pub log_start: Option<Offset>,
    /// The number of log bytes that exist only in the journal; see [`crate::ReadThroughJournal`].
    pub journalled_bytes: u64,
    /// Whether the directory was shut down cleanly, which rules out torn tails and preallocated
    /// space.
    pub clean_shutdown: bool,
    /// Whether the directory registers every created log, so that a log without a recovery point
    /// never held data.
    pub has_log_registry: bool,
}

impl Checkpointed {
    /// Returns the offset below which everything was synced.
    pub(super) fn synced_end(&self) -> Option<Offset> {
        self.recovery_point.max(self.flushed_end)
    }

    /// Returns whether all offsets below `before` were deleted.
    fn is_deleted(&self, before: Offset) -> bool {
        Some(before) <= self.log_start
    }

    /// Returns a finding's effective severity. Gaps below the log start offset are harmless.
    pub(super) fn severity_of(&self, finding: &Finding) -> Severity {
        match finding.problem {
            Problem::Gap { before, .. } | Problem::Hole { before, .. }
                if self.is_deleted(before) =>
            {
                Severity::Note
            }
            Problem::NotContiguous { end, .. } if self.is_deleted(end) => Severity::Note,
            _ => finding.severity,
        }
    }
}

/// Inspects every file in `dir` and reports each item to `on_event`.
///
/// An interrupted swap is shown as the next start would resolve it. [`Severity::Damage`] is
/// reported both for corruption that recovery detects and for corruption in data that recovery does
/// not read.
///
/// # Errors
/// Fails only on an I/O error. Problems in the files are reported as findings.
pub fn inspect_partition(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    checkpointed: &Checkpointed,
    on_event: &mut OnInspectEvent<'_>,
) -> io::Result<PartitionSummary> {
    let DryRun {
        files,
        outcome: recovery,
    } = DryRun::run(disk, dir, checkpointed)?;
    let entries = files.list(dir)?;
    let gaps_allowed = entries.iter().any(|entry| entry.name == GAPS_ALLOWED);
    let segments = segments(entries);
    let mut reporter = Reporter {
        on_event,
        checkpointed,
        worst: None,
        is_deleted: false,
    };
    let mut summary = PartitionSummary {
        segments: segments.len(),
        start: segments.keys().next().copied(),
        ..PartitionSummary::empty(dir)
    };
    let mut progress = ScanProgress::default();
    let inspector = PartitionInspector {
        disk: files.as_ref(),
        dir,
        checkpointed,
        recovery: &recovery,
        segments: &segments,
        gaps_allowed,
    };
    let result = inspector.inspect_files(&mut summary.topic_id, &mut progress, &mut reporter);
    summary.is_complete = match result {
        Ok(()) => true,
        Err(InspectStop::ByCaller) => false,
        Err(InspectStop::Io(error)) => return Err(error),
    };
    summary.batches = progress.batches;
    summary.records = progress.records;
    summary.bytes = progress.bytes;
    summary.end = progress.end;
    summary.worst = reporter.worst;
    Ok(summary)
}

/// Returns the base offset and size of each segment in a directory listing.
pub(super) fn segments(entries: Vec<DiskEntry>) -> BTreeMap<Offset, u64> {
    let log = |entry: DiskEntry| match SegmentFile::parse(&entry.name) {
        Some((SegmentFile::Log, base)) if !entry.is_dir => Some((base, entry.bytes)),
        _ => None,
    };
    entries.into_iter().filter_map(log).collect()
}

/// Builds the finding for a log without segments.
fn no_segments(dir: &Path, synced_end: Option<Offset>) -> Finding {
    Finding::new(dir, Severity::Damage, Problem::NoSegments { synced_end })
}

/// Returns the partitions that are registered in the checkpoints `files` of `dir`, but whose
/// directories are not in `existing_dirs`.
pub fn lost_partitions(
    files: &[CheckpointFile],
    dir: &Path,
    existing_dirs: &[PathBuf],
) -> Vec<(PartitionSummary, Finding)> {
    let registered = files.iter().filter_map(CheckpointFile::recovery_points);
    registered
        .flatten()
        .map(|(partition, point)| (dir.join(partition.to_string()), *point))
        .filter(|(log_dir, _)| !existing_dirs.contains(log_dir))
        .map(|(log_dir, point)| {
            let finding = no_segments(&log_dir, Some(point));
            let summary = PartitionSummary {
                worst: Some(finding.severity),
                is_complete: true,
                ..PartitionSummary::empty(&log_dir)
            };
            (summary, finding)
        })
        .collect()
}

/// Inspects the files of one partition.
struct PartitionInspector<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    checkpointed: &'a Checkpointed,
    recovery: &'a RecoveryOutcome,
    segments: &'a BTreeMap<Offset, u64>,
    gaps_allowed: bool,
}

impl PartitionInspector<'_> {
    fn inspect_files(
        &self,
        topic_id: &mut Option<TopicId>,
        progress: &mut ScanProgress,
        reporter: &mut Reporter<'_, '_>,
    ) -> Result<(), InspectStop> {
        let synced_end = self.checkpointed.synced_end();
        let (disk, dir) = (self.disk, self.dir);
        let bytes = self.checkpointed.journalled_bytes;
        if bytes > 0 {
            reporter.report(Finding::new(
                dir,
                Severity::Note,
                Problem::Journalled { bytes },
            ))?;
        }
        *topic_id = inspect_topic_id(disk, dir, !self.segments.is_empty(), reporter)?;
        // A running broker creates a new log's directory before its files.
        let is_unidentified = topic_id.is_none() && !self.checkpointed.has_log_registry;
        if self.segments.is_empty() && (synced_end.is_some() || is_unidentified) {
            reporter.report(no_segments(dir, synced_end))?;
            return self.report_recovery_failure(reporter);
        }
        self.report_lost_start(reporter)?;
        for (&base, &bytes) in self.segments {
            self.inspect_segment(base, bytes, progress, reporter)?;
        }
        reporter.is_deleted = false;
        if let (Some(end), Some(synced_end)) = (progress.end, synced_end)
            && end < synced_end
        {
            let problem = Problem::EndsTooEarly { end, synced_end };
            reporter.report(Finding {
                offset: Some(end),
                ..Finding::new(dir, Severity::Damage, problem)
            })?;
        }
        producers::snapshots(disk, dir, reporter)?;
        epochs::inspect(
            disk,
            dir,
            progress,
            self.checkpointed,
            self.recovery,
            reporter,
        )?;
        self.report_recovery_failure(reporter)
    }

    /// Reports that recovery would fail, unless damage has already been reported.
    fn report_recovery_failure(&self, reporter: &mut Reporter<'_, '_>) -> Result<(), InspectStop> {
        match self.recovery {
            RecoveryOutcome::Corrupt(corruption) if reporter.worst < Some(Severity::Damage) => {
                reporter.report(corruption.finding())
            }
            _ => Ok(()),
        }
    }

    /// Reports lost oldest segments. Without the directory's checkpoints, the log's start is unknown.
    fn report_lost_start(&self, reporter: &mut Reporter<'_, '_>) -> Result<(), InspectStop> {
        if let RecoveryOutcome::Opened(log) = self.recovery
            && let Some(lost) = &log.lost_start
            && (self.checkpointed.log_start)
                .or(self.checkpointed.recovery_point)
                .is_some()
        {
            let (from, before) = (lost.start, lost.end);
            reporter.report(Finding {
                offset: Some(from),
                ..Finding::new(
                    self.dir,
                    Severity::Damage,
                    Problem::LostStart { from, before },
                )
            })?;
        }
        Ok(())
    }

    fn inspect_segment(
        &self,
        base: Offset,
        bytes: u64,
        progress: &mut ScanProgress,
        reporter: &mut Reporter<'_, '_>,
    ) -> Result<(), InspectStop> {
        let (disk, dir) = (self.disk, self.dir);
        let next = self.segments.range(base.next()..).next();
        let next = next.map(|(next, _)| *next);
        reporter.is_deleted = next.is_some_and(|next| self.checkpointed.is_deleted(next));
        let path = SegmentFile::Log.path(dir, base);
        reporter.emit(&InspectEvent::Segment {
            file: &path,
            base,
            bytes,
        })?;
        let file = disk.open(&path, OpenMode::Existing)?;
        let segment = InspectedSegment {
            path: &path,
            file: file.as_ref(),
            base,
            bytes,
            next,
            checkpointed: self.checkpointed,
            start: self.recovery,
            gaps_allowed: self.gaps_allowed,
        };
        let mut scanned = ScannedBatches::default();
        let is_complete = scan_segment(&segment, progress, &mut scanned, reporter)?;
        indexes::inspect(disk, dir, base, &scanned, is_complete, reporter)?;
        producers::aborted(disk, dir, base, reporter)
    }
}

fn inspect_topic_id(
    disk: &dyn Disk,
    dir: &Path,
    has_segments: bool,
    reporter: &mut Reporter<'_, '_>,
) -> Result<Option<TopicId>, InspectStop> {
    let file = dir.join(PARTITION_METADATA);
    let text = atomic_file::read_text(disk, &file)?;
    let id = text.as_deref().and_then(partition_metadata::parse);
    if let Some(id) = id {
        reporter.emit(&InspectEvent::Topic(id))?;
    } else if text.is_some() {
        reporter.report(Finding::new(&file, Severity::Damage, Problem::Unreadable))?;
    } else if has_segments {
        reporter.report(Finding::new(&file, Severity::Damage, Problem::Missing))?;
    }
    Ok(id)
}

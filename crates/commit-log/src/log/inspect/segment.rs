//! Scans and verifies the batches of one segment for inspection.

use std::io;
use std::path::Path;

use trimaran_records::{BatchError, BatchHeader, RecordBatch};
use trimaran_types::{LeaderEpoch, Offset};

use super::contiguity;
use super::dry_run::RecoveryOutcome;
use super::indexes::ScannedBatches;
use super::reporter::{InspectStop, Reporter};
use super::{Checkpointed, Finding, InspectEvent, Problem, Severity};
use crate::disk::{DiskFile, zeros};
use crate::segment::damage::Damage;
use crate::segment::epochs::EpochStart;
use crate::segment::header_iter::{HeaderIter, HeaderIterError, PositionedHeader};
use crate::segment::resync::skip_damage;
use crate::segment::scan::{check_order, has_valid_batch_after};

/// The state of the scan across all segments so far.
#[derive(Debug, Default)]
pub(super) struct ScanProgress {
    /// The end offset of the valid batches; `None` before the first segment.
    pub(super) end: Option<Offset>,
    /// Whether the previous segment's scan stopped early, so that the next segment's start cannot
    /// be checked.
    stopped_early: bool,
    pub(super) latest_epoch: Option<LeaderEpoch>,
    pub(super) epochs: Vec<EpochStart>,
    pub(super) batches: u64,
    pub(super) records: u64,
    pub(super) bytes: u64,
}

impl ScanProgress {
    fn add(&mut self, header: &BatchHeader) {
        if let Some(epoch) = header.leader_epoch
            && self.latest_epoch != Some(epoch)
        {
            self.latest_epoch = Some(epoch);
            self.epochs.push(EpochStart {
                epoch,
                start: header.base_offset,
            });
        }
        self.end = Some(header.next_offset());
        self.batches += 1;
        self.records += u64::from(header.record_count);
        self.bytes += header.total_bytes() as u64;
    }
}

/// A segment file and the context for inspecting it.
pub(super) struct InspectedSegment<'a> {
    pub(super) path: &'a Path,
    pub(super) file: &'a dyn DiskFile,
    pub(super) base: Offset,
    pub(super) bytes: u64,
    /// Where the next segment begins; `None` for the last one.
    pub(super) next: Option<Offset>,
    /// The log's checkpointed state.
    pub(super) checkpointed: &'a Checkpointed,
    /// The predicted outcome of recovery.
    pub(super) start: &'a RecoveryOutcome,
    /// Whether the log has the `gaps-allowed` marker.
    pub(super) gaps_allowed: bool,
}

impl InspectedSegment<'_> {
    /// Returns whether recovery truncates the segment at `position`, where the valid batches end at
    /// offset `end`.
    pub(super) fn is_truncated_at(&self, position: u64, end: Offset) -> bool {
        match self.start {
            RecoveryOutcome::Opened(opened) => opened.has_truncated(self.base, position),
            _ => self
                .checkpointed
                .synced_end()
                .is_none_or(|synced| end >= synced),
        }
    }

    /// Returns whether recovery removes the segment at `next`, given that the valid batches end at
    /// offset `end`.
    pub(super) fn is_removed(&self, next: Offset, end: Offset) -> bool {
        match self.start {
            RecoveryOutcome::Opened(opened) => opened.has_removed(next),
            _ => self
                .checkpointed
                .synced_end()
                .is_some_and(|synced| end >= synced),
        }
    }

    /// Builds a finding for a position and offset in this segment.
    pub(super) fn finding(
        &self,
        (position, offset): (u64, Offset),
        severity: Severity,
        problem: Problem,
    ) -> Finding {
        Finding {
            position: Some(position),
            offset: Some(offset),
            ..Finding::new(self.path, severity, problem)
        }
    }

    /// Classifies a problem as a torn tail or as damage. Calls `looks_torn` only if neither the dry
    /// run nor the checkpoints decide it.
    fn severity_at(
        &self,
        position: u64,
        expected: Offset,
        looks_torn: impl FnOnce() -> io::Result<bool>,
    ) -> io::Result<Severity> {
        let is_torn = match self.start {
            RecoveryOutcome::Opened(opened) => opened.has_truncated(self.base, position),
            RecoveryOutcome::Corrupt(corruption) if corruption.offset == expected => false,
            _ if self.checkpointed.clean_shutdown => false,
            _ if Some(expected) < self.checkpointed.synced_end() => false,
            _ => self.checkpointed.flushed_end.is_some() || looks_torn()?,
        };
        Ok(if is_torn {
            Severity::TornTail
        } else {
            Severity::Damage
        })
    }
}

/// Scans a segment and returns whether it consists entirely of valid batches. The scan continues after
/// damage, but not after a torn tail, because recovery removes the batches that follow one.
pub(super) fn scan_segment(
    segment: &InspectedSegment<'_>,
    progress: &mut ScanProgress,
    scanned: &mut ScannedBatches,
    reporter: &mut Reporter<'_, '_>,
) -> Result<bool, InspectStop> {
    let mut expected = check_segment_start(segment, progress, reporter)?;
    let (mut last, mut is_intact) = (None, true);
    progress.stopped_early = true;
    let mut headers = HeaderIter::new(segment.file, 0, segment.bytes);
    while let Some(positioned) = headers.next() {
        let (mut position, verified) = read_batch(segment, positioned)?;
        let checked = verified.map_err(Damage::from).and_then(|batch| {
            check_order(*batch.header(), expected, progress.latest_epoch, true).map(|_| batch)
        });
        let batch = match checked {
            Ok(batch) => batch,
            Err(cause) => {
                let mut findings =
                    findings_at_stop(segment, progress, last, position, expected, cause)?;
                let resumed = resume(segment, position, findings.last_mut())?;
                let mut findings = findings.into_iter();
                findings.try_for_each(|finding| reporter.report(finding))?;
                let Some((resumed_at, batch)) = resumed else {
                    return Ok(false);
                };
                (position, expected, is_intact) = (resumed_at, batch.header().base_offset, false);
                let next = position + batch.header().total_bytes() as u64;
                headers = HeaderIter::new(segment.file, next, segment.bytes);
                batch
            }
        };
        let header = *batch.header();
        if header.base_offset > expected {
            let gap = gap(segment, position, expected, header.base_offset);
            let before = contiguity::check_before_gap(segment, last, expected, header.base_offset);
            let mut findings = before.into_iter().chain([gap]);
            findings.try_for_each(|finding| reporter.report(finding))?;
        }
        last = Some((position, header.base_offset));
        expected = header.next_offset();
        progress.add(&header);
        if is_intact {
            let (last_offset, timestamp) = (header.last_offset(), header.max_timestamp);
            scanned.add(segment.base, last_offset, position, timestamp);
        }
        reporter.emit(&InspectEvent::Batch {
            position,
            header: &header,
            batch: &batch,
        })?;
    }
    // Even an empty segment's base offset advances the log end.
    progress.end = Some(expected.max(segment.base));
    progress.stopped_early = false;
    if let Some(finding) = contiguity::check_segment_end(segment, last, expected) {
        reporter.report(finding)?;
    }
    Ok(is_intact)
}

/// Returns the position of a batch, and the batch if its checksum is valid.
fn read_batch(
    segment: &InspectedSegment<'_>,
    positioned: Result<PositionedHeader, HeaderIterError>,
) -> io::Result<(u64, Result<RecordBatch, BatchError>)> {
    match positioned {
        Ok(positioned) => Ok((positioned.position, positioned.read(segment.file)?)),
        Err(HeaderIterError::Io(error)) => Err(error),
        Err(HeaderIterError::Batch { position, cause }) => Ok((position, Err(cause))),
    }
}

/// Returns the first batch with a valid checksum from the damage at `position` on, and adds its place to
/// the `finding`. That is the reported batch itself if only its offset or its epoch is out of order.
fn resume(
    segment: &InspectedSegment<'_>,
    position: u64,
    finding: Option<&mut Finding>,
) -> io::Result<Option<(u64, RecordBatch)>> {
    let Some(Finding {
        severity: Severity::Damage,
        problem:
            Problem::Batch {
                skipped_bytes,
                resumes_at,
                ..
            },
        ..
    }) = finding
    else {
        return Ok(None);
    };
    let mut at = position;
    while let Some(positioned) = HeaderIter::new(segment.file, at, segment.bytes).next() {
        if let (_, Ok(batch)) = read_batch(segment, positioned)? {
            (*skipped_bytes, *resumes_at) = (at - position, Some(batch.header().base_offset));
            return Ok(Some((at, batch)));
        }
        at = skip_damage(segment.file, at, segment.bytes)?;
    }
    Ok(None)
}

/// Returns the findings for where the scan stopped: either preallocated space, or an invalid batch
/// and its effect on the previous one.
fn findings_at_stop(
    segment: &InspectedSegment<'_>,
    progress: &mut ScanProgress,
    last: Option<(u64, Offset)>,
    position: u64,
    expected: Offset,
    cause: Damage,
) -> io::Result<Vec<Finding>> {
    // A running broker truncates files that it is removing. The caller retries on `NotFound`.
    if segment.file.bytes()? < segment.bytes {
        return Err(io::ErrorKind::NotFound.into());
    }
    if let Some(preallocated) = preallocated(segment, position, expected)? {
        progress.end = Some(expected.max(segment.base));
        return Ok(vec![preallocated]);
    }
    let before = contiguity::check_before_damage(segment, last, position, expected)?;
    let finding = finding(segment, position, expected, cause)?;
    Ok(before.into_iter().chain([finding]).collect())
}

/// Returns the expected offset of the segment's first batch. Reports any hole before the segment
/// here, because the segment may be empty.
fn check_segment_start(
    segment: &InspectedSegment<'_>,
    progress: &ScanProgress,
    reporter: &mut Reporter<'_, '_>,
) -> Result<Offset, InspectStop> {
    let previous_end = progress.end.filter(|_| !progress.stopped_early);
    let from = previous_end.unwrap_or(segment.base);
    let before = segment.base;
    if before <= from {
        return Ok(from);
    }
    let severity = match segment.start {
        RecoveryOutcome::Opened(opened) if opened.has_removed(before) => Severity::TornTail,
        RecoveryOutcome::Opened(_) => Severity::Damage,
        _ => segment.severity_at(0, from, || Ok(false))?,
    };
    reporter.report(segment.finding((0, from), severity, Problem::Hole { from, before }))?;
    Ok(before)
}

/// Returns a finding if the rest of the file is preallocated space. Zeros do not qualify if they
/// replace synced records, or if recovery would not truncate them.
fn preallocated(
    segment: &InspectedSegment<'_>,
    position: u64,
    expected: Offset,
) -> io::Result<Option<Finding>> {
    let synced_end = segment.checkpointed.synced_end();
    let has_all_records = match segment.next {
        Some(next) => next == expected,
        None => synced_end.is_none_or(|synced| synced <= expected),
    };
    let is_preallocated_space = match segment.start {
        RecoveryOutcome::Opened(opened) => {
            opened.has_truncated(segment.base, position)
                && !opened.has_removed(segment.base)
                && !opened.is_torn_at(segment.path, position)
        }
        RecoveryOutcome::Corrupt(corruption) => {
            corruption.offset != expected && !segment.checkpointed.clean_shutdown
        }
        RecoveryOutcome::Unknown => !segment.checkpointed.clean_shutdown,
    };
    if !has_all_records
        || !is_preallocated_space
        || !zeros::is_zeroed(segment.file, position, segment.bytes)?
    {
        return Ok(None);
    }
    let bytes = segment.bytes - position;
    let problem = Problem::Preallocated { bytes };
    Ok(Some(segment.finding(
        (position, expected),
        Severity::Note,
        problem,
    )))
}

fn finding(
    segment: &InspectedSegment<'_>,
    position: u64,
    expected: Offset,
    cause: Damage,
) -> io::Result<Finding> {
    let looks_torn = || {
        let may_be = segment.next.is_none() && matches!(cause, Damage::Batch(_));
        let has_more = || {
            let (from, end) = (position + 1, segment.bytes);
            has_valid_batch_after(segment.file, from, end, expected)
        };
        Ok(may_be && !has_more()?)
    };
    let severity = segment.severity_at(position, expected, looks_torn)?;
    let problem = Problem::Batch {
        cause,
        skipped_bytes: segment.bytes - position,
        resumes_at: None,
    };
    Ok(segment.finding((position, expected), severity, problem))
}

/// Builds the finding for an offset gap. A power failure cannot cause a gap, except in data that
/// recovery truncates anyway.
fn gap(segment: &InspectedSegment<'_>, position: u64, from: Offset, before: Offset) -> Finding {
    let is_truncated = match segment.start {
        RecoveryOutcome::Opened(opened) => opened.has_truncated(segment.base, position),
        _ => false,
    };
    let severity = match (segment.gaps_allowed, is_truncated) {
        (true, _) => Severity::Note,
        (false, true) => Severity::TornTail,
        (false, false) => Severity::Damage,
    };
    segment.finding((position, from), severity, Problem::Gap { from, before })
}

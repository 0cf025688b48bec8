//! Divides a log's segments into runs of intact batches and the holes between them.
//!
//! No checksum covers a batch's base offset or leader epoch. A batch whose offsets contradict its
//! neighbours becomes part of a hole. A wrong epoch is corrected, because it does not affect the records.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use trimaran_records::{BatchHeader, OFFSET_SPAN_MAX};
use trimaran_types::{LeaderEpoch, Offset};

use super::remains::{Remains, estimate_end};
use crate::disk::{Disk, DiskFile, OpenMode, zeros};
use crate::segment::epochs::EpochCache;
use crate::segment::header_iter::{HeaderIter, HeaderIterError, PositionedHeader};
use crate::segment::names::SegmentFile;
use crate::segment::resync::skip_damage;

/// Adjacent batches with valid checksums and the same leader epoch.
#[derive(Debug, Clone)]
pub(super) struct Run {
    pub bytes: Range<u64>,
    pub offsets: Range<Offset>,
    /// The epoch in the batches.
    pub stored_epoch: Option<LeaderEpoch>,
    /// The epoch that they should have; see [`correct_epochs`].
    pub epoch: LeaderEpoch,
    batches: u64,
}

impl Run {
    fn of_batch(position: u64, header: &BatchHeader) -> Self {
        Self {
            bytes: position..position + header.total_bytes() as u64,
            offsets: header.base_offset..header.next_offset(),
            stored_epoch: header.leader_epoch,
            epoch: header.leader_epoch.unwrap_or(LeaderEpoch::FIRST),
            batches: 1,
        }
    }

    /// Adds `next` to the last of `runs` if it continues that run, and otherwise as a new run.
    fn push(runs: &mut Vec<Self>, next: Self, may_join: impl FnOnce(&Self, &Self) -> bool) {
        match runs.last_mut() {
            Some(last)
                if last.bytes.end == next.bytes.start
                    && last.stored_epoch == next.stored_epoch
                    && may_join(last, &next) =>
            {
                (last.bytes.end, last.offsets.end) = (next.bytes.end, next.offsets.end);
                last.batches += next.batches;
            }
            _ => runs.push(next),
        }
    }

    /// Iterates over the headers of the run's batches.
    pub(super) fn headers<'a>(
        &self,
        file: &'a dyn DiskFile,
    ) -> impl Iterator<Item = io::Result<PositionedHeader>> + 'a {
        let headers = HeaderIter::new(file, self.bytes.start, self.bytes.end);
        headers.map(|header| {
            header.map_err(|error| match error {
                HeaderIterError::Io(error) => error,
                HeaderIterError::Batch { cause, .. } => changed_meanwhile(cause),
            })
        })
    }
}

/// Returns the error for a batch that was valid when it was first read.
pub(super) fn changed_meanwhile(cause: trimaran_records::BatchError) -> io::Error {
    io::Error::other(format!(
        "a batch has changed since it was verified: {cause}"
    ))
}

/// Damaged bytes, missing offsets, or both.
#[derive(Debug)]
pub(super) struct Hole {
    pub bytes: Range<u64>,
    pub offsets: Range<Offset>,
    pub remains: Remains,
}

#[derive(Debug)]
pub(super) enum Part {
    Run(Run),
    Hole(Hole),
}

/// A segment's parts in file order. A missing segment is a hole at the end of the one before it.
#[derive(Debug)]
pub(super) struct SurveyedSegment {
    pub base: Offset,
    /// The length of the file, or `None` if it does not exist.
    pub bytes: Option<u64>,
    pub parts: Vec<Part>,
}

/// The files of a log, and what is known about its extent.
pub(super) struct Survey<'a> {
    pub disk: &'a dyn Disk,
    pub dir: &'a Path,
    /// The length of each segment by base offset, or `None` for one that must be created.
    pub segments: BTreeMap<Offset, Option<u64>>,
    /// The log has reached at least this offset.
    pub known_end: Offset,
    pub gaps_allowed: bool,
}

pub(super) fn open_segment(
    disk: &dyn Disk,
    dir: &Path,
    base: Offset,
) -> io::Result<Arc<dyn DiskFile>> {
    disk.open(&SegmentFile::Log.path(dir, base), OpenMode::Existing)
}

impl Survey<'_> {
    /// Verifies every batch of the log.
    pub(super) fn run(mut self) -> io::Result<Vec<SurveyedSegment>> {
        let mut surveyed = Vec::new();
        while let Some((base, bytes)) = self.segments.pop_first() {
            // An index cannot span more offsets, so a longer hole needs further segments.
            let span_end = base.plus(OFFSET_SPAN_MAX + 1);
            let next = self.segments.keys().next().copied();
            if next.unwrap_or(self.known_end) > span_end {
                self.segments.insert(span_end, None);
            }
            let next = self.segments.keys().next().copied();
            let parts = match bytes {
                Some(bytes) => self.survey_file(base, bytes, next)?,
                None => missing(base..next.unwrap_or(self.known_end)),
            };
            surveyed.push(SurveyedSegment { base, bytes, parts });
        }
        Ok(surveyed)
    }

    fn survey_file(&self, base: Offset, bytes: u64, next: Option<Offset>) -> io::Result<Vec<Part>> {
        let file = open_segment(self.disk, self.dir, base)?;
        let file = file.as_ref();
        file.drop_page_cache();
        let limit = next.unwrap_or(base.plus(OFFSET_SPAN_MAX + 1));
        let runs = self.select(&find_runs(file, bytes, limit)?, base..limit, next.is_none());
        let hole = |bytes: Range<u64>, offsets: Range<Offset>, is_interior| {
            let remains = Remains::read(file, &bytes, &offsets, is_interior, self.gaps_allowed)?;
            io::Result::Ok(Part::Hole(Hole {
                bytes,
                offsets,
                remains,
            }))
        };
        let (mut parts, mut position, mut end) = (Vec::new(), 0, base);
        for run in runs {
            if position < run.bytes.start || (end < run.offsets.start && !self.gaps_allowed) {
                parts.push(hole(
                    position..run.bytes.start,
                    end..run.offsets.start,
                    true,
                )?);
            }
            (position, end) = (run.bytes.end, run.offsets.end);
            parts.push(Part::Run(run));
        }
        let segment_end = match next {
            Some(next) => next,
            None => estimate_end(file, position..bytes, end, self.known_end)?.min(limit),
        };
        // Zeros that replace no record are preallocated space, which recovery removes.
        if end < segment_end || !zeros::is_zeroed(file, position, bytes)? {
            parts.push(hole(position..bytes, end..segment_end, false)?);
        }
        Ok(parts)
    }

    /// Returns the runs whose offsets can be trusted.
    fn select(&self, runs: &[Run], offsets: Range<Offset>, is_last: bool) -> Vec<Run> {
        let mut selected: Vec<Run> = Vec::new();
        for (index, run) in runs.iter().enumerate() {
            let (position, end) = selected
                .last()
                .map_or((0, offsets.start), |it| (it.bytes.end, it.offsets.end));
            if run.offsets.start < end || run.offsets.end > offsets.end {
                continue;
            }
            let is_adjacent = run.bytes.start == position;
            let is_confirmed = is_adjacent && run.offsets.start == end;
            let mut later = runs[index + 1..].iter();
            // A later run that starts before `end` is wrong itself, and proves nothing.
            let is_contradicted = match later.find(|later| later.offsets.start >= end) {
                Some(later) => {
                    later.offsets.start < run.offsets.end && later.batches >= run.batches
                }
                None => is_last && self.has_jumped(run, end, is_adjacent),
            };
            if is_confirmed || !is_contradicted {
                Run::push(&mut selected, run.clone(), |last, next| {
                    self.gaps_allowed || last.offsets.end == next.offsets.start
                });
            }
        }
        selected
    }

    /// Returns whether the log's last run has a wrong offset, although no later batch contradicts it.
    /// The run before it ends at `end`.
    fn has_jumped(&self, run: &Run, end: Offset, is_adjacent: bool) -> bool {
        if run.batches > 1 || self.known_end == Offset::ZERO || run.offsets.end == self.known_end {
            return false;
        }
        // A stale end lies before the run's place, and proves nothing.
        let exceeds_log = end < self.known_end && self.known_end < run.offsets.end;
        is_adjacent && (exceeds_log || !self.gaps_allowed)
    }
}

fn missing(offsets: Range<Offset>) -> Vec<Part> {
    let hole = (!offsets.is_empty()).then(|| Hole {
        bytes: 0..0,
        offsets,
        remains: Remains::unknown(),
    });
    hole.map(Part::Hole).into_iter().collect()
}

/// Returns the runs of contiguous batches in a file. No run crosses the offset `limit`, unless one of
/// its batches does.
fn find_runs(file: &dyn DiskFile, bytes: u64, limit: Offset) -> io::Result<Vec<Run>> {
    let (mut runs, mut position) = (Vec::new(), 0);
    while position < bytes {
        for positioned in HeaderIter::new(file, position, bytes) {
            let header = match positioned {
                Ok(positioned) if positioned.read(file)?.is_ok() => positioned.header,
                Err(HeaderIterError::Io(error)) => return Err(error),
                _ => break,
            };
            let batch = Run::of_batch(position, &header);
            position = batch.bytes.end;
            Run::push(&mut runs, batch, |last, next| {
                last.offsets.end == next.offsets.start && next.offsets.end <= limit
            });
        }
        position = skip_damage(file, position, bytes)?;
    }
    Ok(runs)
}

/// Iterates over the runs of all segments.
pub(super) fn runs(segments: &[SurveyedSegment]) -> impl Iterator<Item = &Run> {
    let parts = segments.iter().flat_map(|segment| &segment.parts);
    parts.filter_map(|part| match part {
        Part::Run(run) => Some(run),
        Part::Hole(_) => None,
    })
}

/// Sets the epoch of each run so that epochs never decrease. `current` is the partition's leader epoch.
pub(super) fn correct_epochs(
    segments: &mut [SurveyedSegment],
    checkpoint: &EpochCache,
    current: LeaderEpoch,
) {
    let stored: Vec<_> = runs(segments).map(|run| run.stored_epoch).collect();
    let mut next_epochs = stored.into_iter().skip(1);
    let mut latest = LeaderEpoch::FIRST;
    for part in segments.iter_mut().flat_map(|segment| &mut segment.parts) {
        let Part::Run(run) = part else {
            continue;
        };
        let next = next_epochs.next().flatten().filter(|next| *next >= latest);
        let ceiling = next.map_or(current, |next| next.min(current)).max(latest);
        let listed = checkpoint.epoch_at(run.offsets.start);
        let is_confirmed = run.batches > 1 || listed == run.stored_epoch;
        run.epoch = match run.stored_epoch {
            Some(epoch) if epoch >= latest && (is_confirmed || epoch <= ceiling) => epoch,
            _ => listed.unwrap_or(latest).clamp(latest, ceiling),
        };
        latest = run.epoch;
    }
}

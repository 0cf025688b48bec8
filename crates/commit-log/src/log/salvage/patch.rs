//! [`Patch`] fills the holes of a damaged log from a copy of its batches, before the salvage gives up the rest.
//!
//! The batches are collected in a temporary file, and each segment is then replaced atomically.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use trimaran_records::{BatchHeader, split};
use trimaran_types::{Offset, TopicPartition};

use super::plan::{Content, Edit};
use super::survey::{Part, SurveyedSegment};
use super::{Salvage, SalvageParams, SurveyedLog};
use crate::dir::LogDir;
use crate::dir::context::LogContext;
use crate::disk::atomic_file::{self, TEMPORARY_SUFFIX};
use crate::disk::change_error::ChangeError;
use crate::disk::{DiskFile, OpenMode};
use crate::log::open::{OpenError, io_error_at, write_error_at};
use crate::log::swap::purged_end;
use crate::segment::epochs::EpochCache;
use crate::segment::names::GAPS_ALLOWED;

/// The number of bytes that a patch adds to one segment. An index cannot address more than 2 GiB.
const ADDED_BYTES_MAX: u64 = 512 * 1024 * 1024;

/// A hole, and the batches that have been found for its first offsets.
#[derive(Debug)]
struct PatchedHole {
    segment: Offset,
    /// The damaged bytes in that segment.
    damaged: Range<u64>,
    /// The offsets that no batch has filled yet.
    unfilled: Range<Offset>,
    is_segment_end: bool,
    is_log_end: bool,
    /// The batches in the temporary file, by the base offset of the segment that gets them.
    pieces: Vec<(Offset, Range<u64>)>,
}

/// The batches of a copy that replace the holes of a closed log. All methods that return a `Result` block.
#[derive(Debug)]
pub struct Patch {
    context: LogContext,
    dir: PathBuf,
    log: SurveyedLog,
    file: Arc<dyn DiskFile>,
    file_bytes: u64,
    /// The holes that still await batches, in offset order.
    pending: VecDeque<PatchedHole>,
    finished: Vec<PatchedHole>,
    /// The offset below which compaction may have removed tombstones and markers, or `None` if that is unknown.
    purged_end: Option<Offset>,
    /// The offset below which compaction may have removed aborted records.
    cleaned_end: Offset,
}

impl Patch {
    /// Verifies the whole log, and finds its holes.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn begin(
        log_dir: &LogDir,
        partition: &TopicPartition,
        params: SalvageParams,
    ) -> Result<Self, OpenError> {
        let (salvage, entries) = Salvage::begin(log_dir, partition, params)?;
        let (context, dir) = (log_dir.context(), salvage.dir.clone());
        let log = salvage.survey(&entries).map_err(io_error_at(&dir))?;
        let purged_end = match log.gaps_allowed {
            true => purged_end::read(context.disk.as_ref(), &dir).map_err(io_error_at(&dir))?,
            false => Some(Offset::ZERO),
        };
        let file = context.open(&temporary_path(&dir), OpenMode::Empty);
        Ok(Self {
            file: file.map_err(write_error_at(context, &dir))?,
            file_bytes: 0,
            pending: holes(&log.segments),
            finished: Vec::new(),
            purged_end,
            cleaned_end: (context.cleaner_offsets.get(partition)).unwrap_or(Offset::ZERO),
            context: context.clone(),
            dir,
            log,
        })
    }

    /// Returns the leader epochs that the log has stored, by which the caller checks that the copy has its history.
    pub const fn epochs(&self) -> &EpochCache {
        &self.log.epochs
    }

    /// Returns the log start offset.
    pub const fn log_start(&self) -> Offset {
        self.log.log_start
    }

    /// Returns the offset from which the next hole needs batches, or `None` if no hole is left.
    pub fn next_offset(&self) -> Option<Offset> {
        self.pending.front().map(|hole| hole.unfilled.start)
    }

    /// Takes the copy's next batches from [`Self::next_offset`] on, as far as they fit that hole.
    ///
    /// # Errors
    /// Fails if the temporary file cannot be written.
    pub fn add(&mut self, batches: Bytes) -> Result<(), OpenError> {
        for batch in split(batches) {
            let Some(hole) = self.pending.front() else {
                break;
            };
            let Ok(batch) = batch else {
                self.skip_hole(Offset::ZERO);
                break;
            };
            let header = *batch.header();
            if !self.fits(hole, &header) {
                self.skip_hole(header.base_offset);
                break;
            }
            let stamped = match self.log.epochs.epoch_at(header.base_offset) {
                Some(epoch) => batch.stamped(header.base_offset, epoch),
                None => batch,
            };
            let written = self.append(&header, stamped.bytes());
            written.map_err(write_error_at(&self.context, &self.dir))?;
            if self.next_offset() == self.pending.front().map(|hole| hole.unfilled.end) {
                self.skip_hole(header.next_offset());
                break;
            }
        }
        Ok(())
    }

    /// Continues with the next hole. The copy has no further batch that begins below `copy_end`.
    pub fn skip_hole(&mut self, copy_end: Offset) {
        if let Some(mut hole) = self.pending.pop_front() {
            if self.log.gaps_allowed && copy_end >= hole.unfilled.end {
                hole.unfilled.start = hole.unfilled.end;
            }
            self.finished.push(hole);
        }
    }

    fn fits(&self, hole: &PatchedHole, batch: &BatchHeader) -> bool {
        // The copy may have a value whose tombstone, or a transaction whose marker, the later segments have lost.
        let is_uncompacted = self.purged_end.is_some_and(|end| batch.base_offset >= end)
            && (batch.base_offset >= self.cleaned_end || !batch.attributes.is_transactional());
        let has_space = hole.is_segment_end
            || (hole.pieces.iter()).all(|(_, bytes)| bytes.end - bytes.start < ADDED_BYTES_MAX);
        batch.base_offset >= hole.unfilled.start
            && batch.next_offset() <= hole.unfilled.end
            && (is_uncompacted || hole.is_log_end)
            && has_space
    }

    fn append(&mut self, header: &BatchHeader, bytes: &[u8]) -> io::Result<()> {
        let Some(hole) = self.pending.front_mut() else {
            return Ok(());
        };
        self.file.write_all_at(self.file_bytes, bytes)?;
        let added = self.file_bytes..self.file_bytes + bytes.len() as u64;
        self.file_bytes = added.end;
        match hole.pieces.last_mut() {
            None => hole.pieces.push((hole.segment, added)),
            Some((_, piece)) if piece.end - piece.start < ADDED_BYTES_MAX => piece.end = added.end,
            Some(_) => hole.pieces.push((hole.unfilled.start, added)),
        }
        hole.unfilled.start = header.next_offset();
        Ok(())
    }

    /// Durably inserts the batches, and returns their size. The damaged bytes of a hole that is not completely
    /// filled remain for the salvage.
    ///
    /// # Errors
    /// Fails on an I/O error, after which a new patch can begin.
    pub fn apply(self) -> Result<u64, OpenError> {
        let applied = self.rewrite_segments();
        applied.map_err(write_error_at(&self.context, &self.dir))?;
        Ok(self.file_bytes)
    }

    fn rewrite_segments(&self) -> Result<(), ChangeError> {
        if let (None, Some(last)) = (self.purged_end, self.finished.last()) {
            // The copy may have gaps, and may lack any tombstone.
            let content = purged_end::format(last.unfilled.end);
            let (disk, path) = (self.context.disk.as_ref(), self.dir.join(GAPS_ALLOWED));
            atomic_file::replace(disk, &path, content.as_bytes())?;
        }
        let content = |bytes: &Range<u64>| Content::File(Arc::clone(&self.file), bytes.clone());
        let edit = |bytes, replacement| Edit {
            bytes,
            replacement,
            saved_as: None,
        };
        for segment in &self.log.segments {
            let (mut edits, mut added_segments) = (Vec::new(), Vec::new());
            for hole in self.finished.iter().filter(|it| it.segment == segment.base) {
                let Some(((_, first), others)) = hole.pieces.split_first() else {
                    continue;
                };
                let replaced = match hole.unfilled.is_empty() {
                    true => hole.damaged.clone(),
                    false => hole.damaged.start..hole.damaged.start,
                };
                edits.push(edit(replaced, content(first)));
                added_segments.extend(others);
            }
            if !edits.is_empty() {
                super::rewrite(
                    &self.context,
                    &self.dir,
                    (segment.base, segment.bytes),
                    edits,
                )?;
            }
            for (base, bytes) in added_segments {
                let edits = vec![edit(0..0, content(bytes))];
                super::rewrite(&self.context, &self.dir, (*base, None), edits)?;
            }
        }
        Ok(())
    }
}

impl Drop for Patch {
    fn drop(&mut self) {
        // Opening the log removes whatever this leaves.
        drop(self.context.disk.remove_file(&temporary_path(&self.dir)));
    }
}

fn temporary_path(dir: &Path) -> PathBuf {
    dir.join(format!("patch{TEMPORARY_SUFFIX}"))
}

/// Returns the holes that have offsets.
fn holes(segments: &[SurveyedSegment]) -> VecDeque<PatchedHole> {
    let mut holes = VecDeque::new();
    let mut is_log_end = true;
    for segment in segments.iter().rev() {
        for (distance_from_end, part) in segment.parts.iter().rev().enumerate() {
            match part {
                Part::Run(_) => is_log_end = false,
                Part::Hole(hole) if hole.offsets.is_empty() => {}
                Part::Hole(hole) => holes.push_front(PatchedHole {
                    segment: segment.base,
                    damaged: hole.bytes.clone(),
                    unfilled: hole.offsets.clone(),
                    is_segment_end: distance_from_end == 0,
                    is_log_end,
                    pieces: Vec::new(),
                }),
            }
        }
    }
    holes
}

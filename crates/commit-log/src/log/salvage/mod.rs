//! Salvages a damaged log whose loss an operator has accepted (ADR 0073).
//!
//! `survey` finds the intact batches and the holes, `plan` decides what replaces each hole, and this
//! module rewrites the segments. Before that, `patch` can fill holes from a copy. The result is an ordinary log, which earlier releases can read.
//!
//! The report is durable before the first segment changes, and each segment is replaced atomically. The
//! file `accept-data-loss` and the checkpoints remain until the end, so the next start completes an
//! interrupted salvage.

mod adopted_losses;
mod evidence;
mod patch;
mod plan;
mod remains;
mod set_aside_log;
mod survey;
mod transactions;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use trimaran_types::limits::LOST_RANGES_MAX;
use trimaran_types::offset_ranges::merged;
use trimaran_types::{LeaderEpoch, Offset, TopicId, TopicPartition};

pub use patch::Patch;
pub use set_aside_log::{BatchOutcome, SetAsideLog, last_intact_record};

use super::open::{OpenError, expected_start, io_error_at, sync_dir, write_error_at};
use super::swap::finish_swap::finish_swap;
use super::swap::gaps::mark_gaps;
use crate::dir::LogDir;
use crate::dir::context::LogContext;
use crate::disk::atomic_file::{self, TEMPORARY_SUFFIX, suffixed};
use crate::disk::change_error::{ChangeError, sync_data};
use crate::disk::{Disk, DiskEntry, DiskFile, OpenMode, ReadOnlyDisk, ignore_not_found};
use crate::segment::epochs::EpochCache;
use crate::segment::loss_report::LossReport;
use crate::segment::names::{
    GAPS_ALLOWED, LEADER_EPOCH_CHECKPOINT, LOST_OFFSETS, PARTITION_METADATA, SWAP_SUFFIX,
    SegmentFile,
};
use crate::segment::{epoch_file, partition_metadata};
use evidence::Evidence;
use plan::{Content, Edit, Plan, Planner};
use survey::{Survey, SurveyedSegment, correct_epochs, open_segment};

const COPY_BYTES: u64 = 1024 * 1024;

/// What the metadata says about the partition of a damaged log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SalvageParams {
    /// The topic of the log.
    pub topic_id: TopicId,
    /// The partition's leader epoch, which no batch can exceed.
    pub leader_epoch: LeaderEpoch,
    /// Whether the topic is compacted, so that missing offsets are no damage.
    pub is_compacted: bool,
    /// Whether the metadata will record the lost offsets, which needs `metadata.version` 12.
    pub shares_losses: bool,
}

/// Replaces the damaged and missing batches of a closed log, and keeps all others at their offsets. The
/// damaged bytes and the report are set aside beside the log. Blocks.
///
/// [`LogDir::accept_loss`] must follow, and then a recovery from offset 0.
///
/// # Errors
/// Fails on an I/O error, after which the call can be repeated.
pub fn salvage_log(
    log_dir: &LogDir,
    partition: &TopicPartition,
    params: SalvageParams,
) -> Result<LossReport, OpenError> {
    let (salvage, entries) = Salvage::begin(log_dir, partition, params)?;
    let (segments, plan) = salvage.plan(&entries).map_err(io_error_at(&salvage.dir))?;
    let applied = salvage.apply(&segments, plan);
    applied.map_err(write_error_at(log_dir.context(), &salvage.dir))
}

/// Resolves an interrupted compaction, and returns the directory's files. A damaged copy that was
/// already replacing segments takes its final name, because some of them may be gone.
fn settle_swaps(context: &LogContext, dir: &Path) -> Result<Vec<DiskEntry>, OpenError> {
    let list = || context.disk.list(dir).map_err(io_error_at(dir));
    match finish_swap(context, dir, list()?) {
        Err(OpenError::Corrupt { .. }) => {}
        settled => return settled,
    }
    for entry in list()? {
        let path = dir.join(&entry.name);
        let settled = match entry.name.strip_suffix(SWAP_SUFFIX) {
            Some(name) if matches!(SegmentFile::parse(name), Some((SegmentFile::Log, _))) => {
                context.disk.rename(&path, &dir.join(name))
            }
            Some(_) => context.disk.remove_file(&path),
            None => Ok(()),
        };
        settled.map_err(write_error_at(context, dir))?;
    }
    sync_dir(context, dir).map_err(write_error_at(context, dir))?;
    list()
}

/// Returns the length of each segment in a directory listing, by base offset.
fn list_segments(entries: &[DiskEntry]) -> BTreeMap<Offset, Option<u64>> {
    let segment = |entry: &DiskEntry| match SegmentFile::parse(&entry.name) {
        Some((SegmentFile::Log, base)) if !entry.is_dir => Some((base, Some(entry.bytes))),
        _ => None,
    };
    entries.iter().filter_map(segment).collect()
}

struct Salvage<'a> {
    log_dir: &'a LogDir,
    partition: &'a TopicPartition,
    params: SalvageParams,
    dir: PathBuf,
    /// The disk for reading the damaged files.
    source: Arc<dyn Disk>,
}

/// The intact batches and the holes of a log, and what its other files show.
#[derive(Debug)]
struct SurveyedLog {
    segments: Vec<SurveyedSegment>,
    epochs: EpochCache,
    log_start: Offset,
    recovery_point: Offset,
    gaps_allowed: bool,
}

impl<'a> Salvage<'a> {
    /// Prepares the log for the replacement of its segments, and returns its files.
    fn begin(
        log_dir: &'a LogDir,
        partition: &'a TopicPartition,
        params: SalvageParams,
    ) -> Result<(Self, Vec<DiskEntry>), OpenError> {
        let (context, dir) = (log_dir.context(), log_dir.partition_dir(partition));
        context.health.check()?;
        // Replaying the journal after a crash would write to positions that have moved.
        if let Some(journal) = &context.journal {
            journal.purge(&[Arc::from(partition.to_string())])?;
        }
        let entries = settle_swaps(context, &dir)?;
        let salvage = Self {
            log_dir,
            partition,
            params,
            dir,
            source: ReadOnlyDisk::wrap(Arc::clone(&context.disk)),
        };
        Ok((salvage, entries))
    }

    fn survey(&self, entries: &[DiskEntry]) -> io::Result<SurveyedLog> {
        let (disk, dir) = (self.source.as_ref(), self.dir.as_path());
        let stored = self
            .log_dir
            .open_params(self.partition, self.params.topic_id);
        let log_start = stored.log_start.unwrap_or(Offset::ZERO);
        let epochs = atomic_file::read_text(disk, &dir.join(LEADER_EPOCH_CHECKPOINT))?;
        let epochs = epochs.as_deref().and_then(epoch_file::parse);
        let start = expected_start(&stored, epochs.as_ref());
        let epochs = epochs.unwrap_or_default();
        let gaps_allowed =
            self.params.is_compacted || entries.iter().any(|entry| entry.name == GAPS_ALLOWED);
        let survey = Survey {
            disk,
            dir,
            segments: live_segments(list_segments(entries), log_start, start),
            known_end: self.known_end(entries, &epochs),
            gaps_allowed,
        };
        let mut segments = survey.run()?;
        correct_epochs(&mut segments, &epochs, self.params.leader_epoch);
        Ok(SurveyedLog {
            segments,
            epochs,
            log_start,
            recovery_point: stored.recovery_point,
            gaps_allowed,
        })
    }

    fn plan(&self, entries: &[DiskEntry]) -> io::Result<(Vec<SurveyedSegment>, Plan)> {
        let (disk, dir) = (self.source.as_ref(), self.dir.as_path());
        let log = self.survey(entries)?;
        let planner = Planner {
            disk,
            dir,
            segments: &log.segments,
            evidence: &Evidence::read(disk, dir, entries, log.recovery_point)?,
            epochs: &log.epochs,
            current_epoch: self.params.leader_epoch,
            log_start: log.log_start,
            gaps_allowed: log.gaps_allowed,
        };
        let plan = planner.run()?;
        Ok((log.segments, plan))
    }

    /// Returns the highest offset that a checkpoint or the name of a file shows the log to have reached.
    fn known_end(&self, entries: &[DiskEntry], epochs: &EpochCache) -> Offset {
        let (context, partition) = (self.log_dir.context(), self.partition);
        let points = &context.recovery_points;
        let checkpoints = [
            points.get(partition),
            points.flushed_end(self.params.topic_id, partition),
            context.log_starts.get(partition),
            context.cleaner_offsets.get(partition),
            self.log_dir.high_watermark(partition),
            epochs.entries().last().map(|entry| entry.start),
        ];
        let files = entries.iter().filter_map(|it| SegmentFile::parse(&it.name));
        let ends = checkpoints
            .into_iter()
            .flatten()
            .chain(files.map(|it| it.1));
        ends.max().unwrap_or(Offset::ZERO)
    }

    fn apply(
        &self,
        segments: &[SurveyedSegment],
        mut plan: Plan,
    ) -> Result<LossReport, ChangeError> {
        if !plan.loss.is_empty() {
            self.save_remains(&plan)?;
            if self.params.shares_losses {
                let lost = merged(plan.loss.unreadable(), LOST_RANGES_MAX).into_iter();
                adopted_losses::add(self.log_dir.context().disk.as_ref(), &self.dir, lost)?;
            }
        }
        if plan.leaves_gaps {
            mark_gaps(self.log_dir.context(), &self.dir)?;
        }
        for segment in segments {
            let edits = plan.edits.remove(&segment.base).unwrap_or_default();
            if !edits.is_empty() || segment.bytes.is_none() {
                rewrite(
                    self.log_dir.context(),
                    &self.dir,
                    (segment.base, segment.bytes),
                    edits,
                )?;
            }
        }
        Ok(plan.loss)
    }

    /// Durably stores the report and the bytes that the edits remove.
    fn save_remains(&self, plan: &Plan) -> Result<(), ChangeError> {
        let (context, topic_id) = (self.log_dir.context(), self.params.topic_id);
        let disk = context.disk.as_ref();
        let remains = self.log_dir.remains_dir(
            topic_id,
            self.partition,
            &plan.loss,
            self.params.shares_losses,
        );
        disk.create_dir(&remains)?;
        for (base, edits) in &plan.edits {
            for edit in edits.iter().filter(|edit| !edit.bytes.is_empty()) {
                let Some(offset) = edit.saved_as else {
                    continue;
                };
                let source = open_segment(self.source.as_ref(), &self.dir, *base)?;
                let copy = disk.open(&SegmentFile::Log.path(&remains, offset), OpenMode::Empty)?;
                copy_bytes(source.as_ref(), edit.bytes.clone(), copy.as_ref(), &mut 0)?;
                sync_data(copy.as_ref())?;
            }
        }
        for (name, text) in [
            (PARTITION_METADATA, partition_metadata::format(topic_id)),
            (LOST_OFFSETS, plan.loss.format()),
        ] {
            atomic_file::replace(disk, &remains.join(name), text.as_bytes())?;
        }
        sync_dir(context, self.log_dir.logs_dir())
    }
}

/// A segment's base offset, and its size if it exists.
type SegmentExtent = (Offset, Option<u64>);

/// Durably replaces a segment with its edited copy.
fn rewrite(
    context: &LogContext,
    dir: &Path,
    segment @ (base, _): SegmentExtent,
    edits: Vec<Edit>,
) -> Result<(), ChangeError> {
    let disk = context.disk.as_ref();
    let path = SegmentFile::Log.path(dir, base);
    let temporary = suffixed(&path, TEMPORARY_SUFFIX);
    if let Err(error) = write_copy(context, dir, segment, edits, &temporary) {
        // On a full disk, the incomplete copy would take the space of all other logs.
        drop(disk.remove_file(&temporary));
        return Err(error);
    }
    for index in [SegmentFile::OffsetIndex, SegmentFile::TimeIndex] {
        ignore_not_found(disk.remove_file(&index.path(dir, base)))?;
    }
    disk.rename(&temporary, &path)?;
    sync_dir(context, dir)
}

fn write_copy(
    context: &LogContext,
    dir: &Path,
    (base, bytes): SegmentExtent,
    mut edits: Vec<Edit>,
    path: &Path,
) -> Result<(), ChangeError> {
    let copy = context.disk.open(path, OpenMode::Empty)?;
    let source_disk = ReadOnlyDisk::wrap(Arc::clone(&context.disk));
    let open = |_| open_segment(source_disk.as_ref(), dir, base);
    let source = bytes.map(open).transpose()?;
    let keep = |bytes: Range<u64>, written: &mut u64| match &source {
        Some(source) => copy_bytes(source.as_ref(), bytes, copy.as_ref(), written),
        None => Ok(()),
    };
    edits.sort_by_key(|edit| (edit.bytes.start, edit.bytes.end));
    let (mut read, mut written) = (0, 0);
    for edit in edits {
        // The correction of an epoch may lie within a batch that is replaced.
        if edit.bytes.start < read {
            continue;
        }
        keep(read..edit.bytes.start, &mut written)?;
        match edit.replacement {
            Content::Bytes(bytes) => {
                copy.write_all_at(written, &bytes)?;
                written += bytes.len() as u64;
            }
            Content::File(file, bytes) => {
                copy_bytes(file.as_ref(), bytes, copy.as_ref(), &mut written)?;
            }
        }
        read = edit.bytes.end;
    }
    keep(read..bytes.unwrap_or(0), &mut written)?;
    sync_data(copy.as_ref())
}

/// Returns the segments from the one that contains `log_start`. If the log should have records from `start`
/// on, but its first segments are missing, one is added.
fn live_segments(
    mut segments: BTreeMap<Offset, Option<u64>>,
    log_start: Offset,
    start: Offset,
) -> BTreeMap<Offset, Option<u64>> {
    if let Some(&first) = segments.range(..=log_start).next_back().map(|it| it.0) {
        return segments.split_off(&first);
    }
    if segments.keys().next().is_none_or(|first| start < *first) {
        segments.insert(start, None);
    }
    segments
}

/// Copies `bytes` of `source` to the position `written` of `target`, and advances that position.
fn copy_bytes(
    source: &dyn DiskFile,
    bytes: Range<u64>,
    target: &dyn DiskFile,
    written: &mut u64,
) -> io::Result<()> {
    let mut chunk = Vec::new();
    for start in bytes.clone().step_by(COPY_BYTES as usize) {
        source.read_over(
            start,
            (bytes.end - start).min(COPY_BYTES) as usize,
            &mut chunk,
        )?;
        target.write_all_at(*written, &chunk)?;
        *written += chunk.len() as u64;
    }
    Ok(())
}

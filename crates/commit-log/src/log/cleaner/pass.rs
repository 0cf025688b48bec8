//! [`Cleaner`] runs a compaction pass over one log.

use std::collections::HashSet;

use trimaran_records::RecordBatch;
use trimaran_types::{Offset, Timestamp};

use super::filter::{BatchFilter, RecordCounts};
use super::group::{GroupBounds, SegmentExtent, groups};
use super::group_copier::GroupCopier;
use super::offset_map::OffsetMap;
use super::planning::sealed;
use super::producers_at_end::producers_at_end;
use super::recode;
use super::segment_batches::SegmentBatches;
use super::transactions::Transactions;
use super::{
    CleanControl, CleanError, CleanInputs, CleanPlan, CleanerSettings, CompactionSettings,
};
use crate::log::config::LogConfig;
use crate::log::open::partition_of;
use crate::log::reader::{LogReader, aborted_between};
use crate::log::shared::{SegmentView, Shared};
use crate::segment::aborted::AbortedTransaction;
use crate::segment::index::{IndexEntry as _, OffsetEntry};
use crate::segment::names::SegmentFile;
use crate::segment::producers::ProducerPosition;

/// Statistics of a completed pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanReport {
    /// The log is clean below this offset: the end of the plan, or lower if the map filled up.
    pub clean_end: Offset,
    /// The number of keys in the offset map.
    pub keys: u64,
    /// The size of the offset map.
    pub map_bytes: u64,
    /// The size of the source segments.
    pub bytes_before: u64,
    /// Their size after compaction.
    pub bytes_after: u64,
    /// The number of source segments.
    pub segments_before: u64,
    /// The number of segments after compaction.
    pub segments_after: u64,
    /// The number of records in the source segments.
    pub records_before: u64,
    /// The number of records removed.
    pub records_dropped: u64,
    /// The number of removed records that had no key.
    pub records_without_key: u64,
}

/// The input for one cleaner pass.
#[derive(Debug, Clone, Copy)]
pub struct CleanJob<'a> {
    /// The log.
    pub log: &'a LogReader,
    /// The log's settings.
    pub config: &'a LogConfig,
    /// The range to clean.
    pub plan: CleanPlan,
    /// The topic's compaction settings.
    pub settings: &'a CompactionSettings,
    /// The positions of the log's live producers ([`crate::Log::producer_positions`]).
    pub producer_ends: &'a [ProducerPosition],
    /// The wall clock, for delete horizons.
    pub now: Timestamp,
}

/// The context of a running pass.
#[derive(Debug, Clone, Copy)]
pub(super) struct PassContext<'a> {
    pub(super) shared: &'a Shared,
    pub(super) plan: CleanPlan,
    /// The aborted transactions, in the order of their markers.
    pub(super) aborted: &'a [AbortedTransaction],
}

/// Compacts logs one at a time, within a fixed memory limit.
#[derive(Debug)]
pub struct Cleaner {
    settings: CleanerSettings,
    map: OffsetMap,
}

impl Cleaner {
    /// Creates a cleaner without allocating its offset map yet.
    pub fn new(settings: CleanerSettings) -> Self {
        Self {
            map: OffsetMap::new(settings.map_bytes_max),
            settings,
        }
    }

    /// Frees the offset map while the cleaner is idle.
    pub fn release_memory(&mut self) {
        self.map.release();
    }

    /// Cleans a log according to its plan, and then durably advances its cleaner offset.
    ///
    /// # Errors
    /// See [`CleanError`]. Segments that were already swapped in remain, and the cleaner offset
    /// does not advance.
    pub fn clean(
        &mut self,
        job: &CleanJob<'_>,
        control: &mut dyn CleanControl,
    ) -> Result<CleanReport, CleanError> {
        let plan = job.plan;
        let shared = job.log.shared.as_ref();
        shared.context.health.check()?;
        let _guard = shared.cleaning.enter().ok_or(CleanError::Stopped)?;
        let aborted = aborted_between(shared, None, Offset::ZERO, plan.end_offset)?;
        let context = PassContext {
            shared,
            plan,
            aborted: &aborted,
        };
        let sources = context.sources()?;
        let cleaned = self.run_pass(job, &context, &sources, control);
        cleaned.map_err(|error| context.classify_error(error, &sources))
    }

    fn run_pass(
        &mut self,
        job: &CleanJob<'_>,
        context: &PassContext<'_>,
        sources: &[SegmentView],
        control: &mut dyn CleanControl,
    ) -> Result<CleanReport, CleanError> {
        let live = job.producer_ends;
        let at_end = producers_at_end(context, live, sources, control)?;
        let aborted = context.aborted.iter().copied();
        let inputs = CleanInputs::new(live.iter().copied(), at_end, aborted);
        let map_end = self.fill_map(context, &inputs, sources, control)?;
        let mut filter = BatchFilter {
            map: &self.map,
            map_end,
            inputs: &inputs,
            now: job.now,
            delete_retention_ms: job.settings.delete_retention_ms,
            transactions: Transactions::default(),
            latest_epoch: None,
            counts: RecordCounts::default(),
            removed_markers: HashSet::new(),
            purge_limit: None,
            purged_end: None,
        };
        let (mut bytes_after, mut segments_after) = (0, 0);
        for group in groups(&context.members(sources), bounds(job.config)) {
            let copier = GroupCopier {
                task: context,
                end: sources
                    .get(group.end)
                    .map_or(context.plan.end_offset, |next| next.base),
                sources: &sources[group],
                io_bytes: self.settings.io_bytes,
                interval_bytes: job.config.index_interval_bytes,
            };
            bytes_after += copier.run(&mut filter, control)?;
            segments_after += 1;
        }
        context.advance_cleaner_offset(map_end)?;
        let counts = filter.counts;
        Ok(CleanReport {
            clean_end: map_end,
            keys: self.map.len() as u64,
            map_bytes: self.map.bytes() as u64,
            bytes_before: sources.iter().map(|source| source.bytes).sum(),
            bytes_after,
            segments_before: sources.len() as u64,
            segments_after,
            records_before: counts.records,
            records_dropped: counts.dropped,
            records_without_key: counts.without_key,
        })
    }

    /// Reads the keys of the dirty range into the map. Returns the offset below which the map is
    /// complete: the end of the plan, or the offset at which the map filled up.
    fn fill_map(
        &mut self,
        context: &PassContext<'_>,
        inputs: &CleanInputs,
        sources: &[SegmentView],
        control: &mut dyn CleanControl,
    ) -> Result<Offset, CleanError> {
        let CleanPlan {
            first_dirty,
            end_offset: before,
            ..
        } = context.plan;
        // The dirty range has at most one key per offset.
        let keys = before.distance_from(first_dirty).unsigned_abs();
        self.map.clear_for(keys);
        let first = sources
            .partition_point(|source| source.base <= first_dirty)
            .saturating_sub(1);
        let end_offsets = context.end_offsets(sources).skip(first);
        for (source, end) in sources[first..].iter().zip(end_offsets) {
            let io_bytes = self.settings.io_bytes;
            let mut batches = SegmentBatches::open(context.shared, source, end, io_bytes)?;
            while let Some(batch) = batches.next()? {
                context.throttle(batches.take_read_bytes(), control)?;
                if let Some(map_end) = self.add_keys(context, inputs, &batches, &batch)? {
                    return Ok(map_end);
                }
            }
        }
        Ok(before)
    }

    /// Adds the keys of a batch to the map. Returns the first offset that did not fit, if any.
    fn add_keys(
        &mut self,
        context: &PassContext<'_>,
        inputs: &CleanInputs,
        batches: &SegmentBatches,
        batch: &RecordBatch,
    ) -> Result<Option<Offset>, CleanError> {
        let header = batch.header();
        if header.next_offset() <= context.plan.first_dirty
            || header.attributes.is_control()
            || header.record_count == 0
            || inputs.is_aborted(header)
        {
            return Ok(None);
        }
        let failed = |cause| CleanError::Records {
            path: batches.path().clone(),
            offset: header.base_offset,
            cause,
        };
        let plain = recode::decompress_records(batch).map_err(|cause| failed(cause.into()))?;
        for record in plain.views() {
            let record = record.map_err(|cause| failed(cause.into()))?;
            if let Some(key) = record.key
                && record.offset >= context.plan.first_dirty
                && self.map.put(key, record.offset).is_err()
            {
                return Ok(Some(record.offset));
            }
        }
        Ok(None)
    }
}

fn bounds(config: &LogConfig) -> GroupBounds {
    GroupBounds {
        segment_bytes: config.segment_bytes,
        entries_max: u64::from(config.index_bytes_max) / OffsetEntry::BYTES as u64,
        interval_bytes: u64::from(config.index_interval_bytes),
    }
}

impl PassContext<'_> {
    /// Returns the segments that the plan covers, starting with the one that contains the log start
    /// offset. Earlier segments were deleted; any that reappeared after a power failure may have
    /// gaps, and are never read.
    fn sources(&self) -> Result<Vec<SegmentView>, CleanError> {
        let state = self.shared.read();
        if state.truncations != self.plan.truncations {
            return Err(CleanError::Changed);
        }
        let sources: Vec<SegmentView> = sealed(&state.segments)
            .skip_while(|(_, end)| *end <= state.log_start)
            .take_while(|(_, end)| *end <= self.plan.end_offset)
            .map(|(view, _)| view)
            .collect();
        if sources.is_empty() {
            return Err(CleanError::Changed);
        }
        Ok(sources)
    }

    fn end_offsets(&self, sources: &[SegmentView]) -> impl Iterator<Item = Offset> {
        let next = sources[1..].iter().map(|source| source.base);
        next.chain([self.plan.end_offset])
    }

    fn members(&self, sources: &[SegmentView]) -> Vec<SegmentExtent> {
        sources
            .iter()
            .zip(self.end_offsets(sources))
            .map(|(source, end)| SegmentExtent {
                base: source.base,
                end,
                bytes: source.bytes,
            })
            .collect()
    }

    pub(super) fn throttle(
        &self,
        bytes: u64,
        control: &mut dyn CleanControl,
    ) -> Result<(), CleanError> {
        if bytes == 0 {
            return Ok(());
        }
        let pause = control.throttle(bytes).ok_or(CleanError::Stopped)?;
        if !self.shared.cleaning.pause(pause) {
            return Err(CleanError::Stopped);
        }
        if self.shared.read().truncations != self.plan.truncations {
            return Err(CleanError::Changed);
        }
        Ok(())
    }

    /// Converts a read error to `Changed` if its segment is no longer in the log. Retention or
    /// truncation then removed the file, and may have reused its name, so the error does not
    /// indicate corruption.
    fn classify_error(&self, error: CleanError, sources: &[SegmentView]) -> CleanError {
        let Some(path) = error.damaged_file() else {
            return error;
        };
        let state = self.shared.read();
        let is_source =
            |source: &&SegmentView| self.shared.path(SegmentFile::Log, source.base) == *path;
        let is_in_log = sources.iter().find(is_source).is_some_and(|source| {
            let current = state
                .segments
                .iter()
                .find(|current| current.id == source.id);
            current.is_some_and(|current| current.bytes == source.bytes)
        });
        if is_in_log && state.truncations == self.plan.truncations {
            error
        } else {
            CleanError::Changed
        }
    }

    /// Advances the cleaner offset, unless the log was truncated in the meantime.
    fn advance_cleaner_offset(&self, end: Offset) -> Result<(), CleanError> {
        // A truncation increments `truncations` under this lock before it lowers the cleaner
        // offset.
        let state = self.shared.read();
        if state.truncations != self.plan.truncations {
            return Err(CleanError::Changed);
        }
        if let Some(partition) = partition_of(&self.shared.dir) {
            self.shared.context.cleaner_offsets.set(&partition, end);
        }
        drop(state);
        let log_context = &self.shared.context;
        let written = log_context.cleaner_offsets.write();
        written.map_err(|error| {
            CleanError::from_write_error(&log_context.health, &self.shared.dir, error)
        })
    }
}

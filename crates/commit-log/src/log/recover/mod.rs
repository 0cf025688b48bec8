//! [`Recovery`] determines a log's content after a clean or unclean shutdown.
//!
//! Invalid bytes are classified as follows (ADR 0011):
//!
//! * Below the synced end offset (the higher of the recovery point and the stored flushed end
//!   offset), and anywhere after a clean shutdown, they are corruption.
//! * Beyond a stored flushed end offset they are a torn tail, which is truncated. A valid batch
//!   after them proves nothing, because a power failure can keep a later unsynced page and lose an
//!   earlier one. Such batches are saved beside the log, in case the disk has lost synced writes.
//! * If there is only a recovery point, which may be a minute old, they are a torn tail **only if
//!   no valid batch follows**. A complete but out-of-order batch is then corruption too.
//! * Trailing zeros that replace no record are preallocated space, which is truncated.
//!
//! On corruption nothing is truncated: the log is not opened, and the replica is fetched again from
//! the leader.
//!
//! All segments must be contiguous, even in a compacted log. Missing offsets within a segment of an
//! uncompacted log are always corruption, because a power failure never moves bytes. The preceding
//! batch is then suspect too, because it may hold a later batch's records (see `Successor`).
//!
//! Recovery scans from the last index entry below the recovery point if the epoch checkpoint
//! matches the batches below it, and otherwise scans the whole log. It first drops the files from
//! the page cache, which after a failed write may hold pages that are not on disk.

mod epochs;
mod indexes;
mod preallocated;
mod torn_tail;

use std::io;
use std::path::Path;
use std::sync::Arc;

use trimaran_types::{Offset, TopicId};

use super::open::{
    Listing, OpenError, SyncedEnd, io_error_at as at_path, sync_dir, write_error_at,
};
use crate::dir::LogOpenParams;
use crate::dir::context::LogContext;
use crate::disk::{DiskFile, OpenMode};
use crate::log::config::LogConfig;
use crate::log::truncate::index_prefix::IndexPrefix;
use crate::segment::damage::Damage;
use crate::segment::epochs::EpochCache;
use crate::segment::index::{IndexTail, Indexer, OffsetEntry, TimeEntry};
use crate::segment::names::SegmentFile;
use crate::segment::scan::{ScanResult, ScanRules, scan};

/// A summary of the work done by recovery.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// The number of bytes whose checksums were verified.
    pub scanned_bytes: u64,
    /// The number of batches whose checksums were verified.
    pub scanned_batches: u64,
    /// The number of segments whose indexes were rebuilt from their batches.
    pub indexes_rebuilt: u64,
    /// The number of preallocated zero bytes that were truncated.
    pub preallocated_bytes: u64,
    /// The torn tail that was truncated, if there was one.
    pub torn_tail: Option<TornTail>,
}

/// A torn tail that was truncated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TornTail {
    /// The file that was truncated; later segments were removed.
    pub file: std::path::PathBuf,
    /// The file position of the truncation.
    pub position: u64,
    /// The log end offset after the truncation.
    pub offset: Offset,
    /// The number of bytes truncated, including removed segments and preallocated space.
    pub bytes: u64,
    /// The problem with the truncated bytes.
    pub cause: Damage,
    /// Whether valid batches followed the damage. That is expected after a power failure; otherwise
    /// the disk should be checked.
    pub valid_batches_follow: bool,
}

/// The recovered state from which a log is built.
#[derive(Debug)]
pub(super) struct RecoveredState {
    pub segments: Vec<(Offset, u64)>,
    pub epochs: EpochCache,
    pub offsets: IndexTail<OffsetEntry>,
    pub times: IndexTail<TimeEntry>,
    pub indexer: Indexer,
    pub log_end: Offset,
    /// The offset at which the scan started. State derived from earlier batches was trusted.
    pub scanned_from: Offset,
    /// Whether any scanned batch has a producer id.
    pub has_producers: bool,
    pub report: RecoveryReport,
}

pub(super) struct Recovery<'a> {
    context: &'a LogContext,
    dir: &'a Path,
    config: &'a LogConfig,
    topic_id: TopicId,
    clean_shutdown: bool,
    /// Indexes and epochs below this offset are durable, so the scan starts here.
    recovery_point: Offset,
    synced: SyncedEnd,
    /// Data below this offset was deleted, and any of its files may be missing.
    log_start: Offset,
    segments: Vec<(Offset, u64)>,
    listing: Listing,
    /// The index of the segment that contains the log start offset. Earlier ones are ignored.
    first_live_segment: usize,
    /// Whether the whole log must be scanned, because no usable epoch checkpoint exists.
    full_scan: bool,
    epochs: EpochCache,
    scanned_from: Option<Offset>,
    has_producers: bool,
    report: RecoveryReport,
}

impl<'a> Recovery<'a> {
    pub(super) fn new(
        context: &'a LogContext,
        dir: &'a Path,
        config: &'a LogConfig,
        params: &LogOpenParams,
        synced: SyncedEnd,
        listing: Listing,
        epochs: Option<EpochCache>,
    ) -> Self {
        Self {
            context,
            dir,
            config,
            topic_id: params.topic_id,
            clean_shutdown: params.clean_shutdown,
            recovery_point: params.recovery_point,
            synced,
            log_start: params.log_start.unwrap_or(Offset::ZERO),
            segments: listing
                .segments
                .iter()
                .map(|(base, bytes)| (*base, *bytes))
                .collect(),
            listing,
            first_live_segment: 0,
            full_scan: epochs.is_none(),
            epochs: epochs.unwrap_or_default(),
            scanned_from: None,
            has_producers: false,
            report: RecoveryReport::default(),
        }
    }

    pub(super) fn run(mut self) -> Result<RecoveredState, OpenError> {
        let target = match (self.full_scan, self.clean_shutdown) {
            (true, _) => Offset::ZERO,
            (false, true) => Offset(i64::MAX),
            (false, false) => self.recovery_point,
        };
        self.first_live_segment = self.segment_index_for(self.log_start);
        if !self.clean_shutdown {
            // The epoch checkpoint is stale beyond the recovery point, so the scan rebuilds those
            // epochs, except any below the log start offset.
            self.epochs.truncate_from(self.recovery_point);
        }
        // If the recovery point is at a segment boundary, start with the earlier segment. It may
        // have been sealed later, so its final time index entry may not be durable.
        let first = self
            .segments
            .partition_point(|(base, _)| *base < target)
            .saturating_sub(1)
            .max(self.first_live_segment);
        self.truncate_preallocated_before(first)?;
        for segment_index in self.first_live_segment..first {
            self.restore_indexes(segment_index)?;
        }
        let mut segment_index = first;
        loop {
            let (base, bytes) = self.segments[segment_index];
            let path = SegmentFile::Log.path(self.dir, base);
            let file = self.open(&path)?;
            if !self.clean_shutdown {
                file.drop_page_cache();
            }
            let next = self.segments.get(segment_index + 1).map(|(base, _)| *base);
            // If the segment ends at the recovery point, none of its index entries may be durable.
            let is_sealed = !self.clean_shutdown && next.is_some_and(|next| next <= target);
            let prefix = if segment_index == first && !is_sealed {
                self.retained_prefix(file.as_ref(), base, bytes, target)?
            } else {
                IndexPrefix::empty(base)
            };
            let check_epochs = segment_index == first && !self.full_scan;
            if check_epochs && !self.epochs_match_below(prefix.expected, (segment_index, &file))? {
                return self.rerun_with_full_scan();
            }
            let (prefix, mut scanned) =
                self.scan_segment(file.as_ref(), &path, base, bytes, prefix)?;
            if check_epochs && self.first_batch_contradicts_epochs(&prefix, &scanned) {
                return self.rerun_with_full_scan();
            }
            self.apply_scan(&prefix, &scanned);
            if check_epochs
                && self.starts_new_epoch(&prefix, &scanned)
                && !self.epochs_match_before(prefix.expected, (segment_index, &file))?
            {
                return self.rerun_with_full_scan();
            }
            self.remove_if_torn(segment_index, file.as_ref(), &path, &scanned)?;
            let is_last = segment_index + 1 == self.segments.len();
            let was_truncated =
                self.report.torn_tail.is_some() || self.report.preallocated_bytes > 0;
            if !self.clean_shutdown && (scanned.end > self.recovery_point || was_truncated) {
                file.sync_data().map_err(|e| self.sync_error(&path, &e))?;
            }
            let (offsets, times) = self.write_indexes(base, &prefix, &mut scanned, is_last)?;
            if is_last {
                return self.finish(scanned, offsets, times);
            }
            segment_index += 1;
        }
    }

    /// Restarts recovery to rebuild the epochs from all batches, because the checkpoint contradicts
    /// them.
    fn rerun_with_full_scan(mut self) -> Result<RecoveredState, OpenError> {
        tracing::warn!(
            dir = %self.dir.display(),
            epochs = ?self.epochs.entries(),
            "the leader epoch checkpoint contradicts the records and will be rebuilt from them: \
             check the disk"
        );
        self.epochs = EpochCache::default();
        self.full_scan = true;
        (self.scanned_from, self.has_producers) = (None, false);
        self.run()
    }

    fn segment_index_for(&self, offset: Offset) -> usize {
        self.segments
            .partition_point(|(base, _)| *base <= offset)
            .saturating_sub(1)
    }

    /// Returns whether the log's very first batch has an older epoch than the checkpoint. In that case
    /// no batch has confirmed the checkpoint.
    fn first_batch_contradicts_epochs(&self, prefix: &IndexPrefix, scanned: &ScanResult) -> bool {
        let is_first = scanned.batches == 0 && prefix.expected <= self.first_readable();
        is_first
            && matches!(
                scanned.damage,
                Some(Damage::EpochOutOfOrder {
                    latest: Some(_),
                    ..
                })
            )
    }

    /// Applies the result of scanning a segment.
    fn apply_scan(&mut self, prefix: &IndexPrefix, scanned: &ScanResult) {
        self.scanned_from.get_or_insert(prefix.expected);
        self.has_producers |= scanned.has_producers;
        self.epochs.truncate_from(prefix.expected);
        for entry in &scanned.epochs {
            // The scan has checked that epochs increase.
            let _ = self.epochs.assign(entry.epoch, entry.start);
        }
    }

    /// Returns whether the first scanned batch may start a new epoch.
    fn starts_new_epoch(&self, prefix: &IndexPrefix, scanned: &ScanResult) -> bool {
        let may_have_gap = self.config.compacted && prefix.position == 0;
        let first = scanned.epochs.first();
        first.is_some_and(|first| first.start == prefix.expected || may_have_gap)
    }

    fn open(&self, path: &Path) -> Result<Arc<dyn DiskFile>, OpenError> {
        self.context
            .open(path, OpenMode::Existing)
            .map_err(at_path(path))
    }

    fn sync_error(&self, path: &Path, error: &io::Error) -> OpenError {
        self.context.health.fail("sync", path, error).into()
    }

    const fn rules(&self) -> ScanRules {
        ScanRules {
            compacted: self.config.compacted,
            index_interval_bytes: self.config.index_interval_bytes,
        }
    }

    fn finish(
        self,
        scanned: ScanResult,
        offsets: IndexTail<OffsetEntry>,
        times: IndexTail<TimeEntry>,
    ) -> Result<RecoveredState, OpenError> {
        let end = scanned.end;
        if end < self.synced.at_least {
            let (base, position) = self.segments[self.segments.len() - 1];
            return Err(OpenError::Corrupt {
                file: SegmentFile::Log.path(self.dir, base),
                position,
                offset: end,
                cause: Damage::EndsTooEarly {
                    end,
                    synced_end: self.synced.at_least,
                },
            });
        }
        if !self.clean_shutdown {
            // The previous process may have exited between creating a segment and syncing the
            // directory.
            sync_dir(self.context, self.dir).map_err(write_error_at(self.context, self.dir))?;
        }
        Ok(RecoveredState {
            segments: self.segments,
            epochs: self.epochs,
            offsets,
            times,
            indexer: scanned.indexer,
            log_end: end,
            scanned_from: self.scanned_from.unwrap_or(end),
            has_producers: self.has_producers,
            report: self.report,
        })
    }

    fn add_to_report(&mut self, prefix: &IndexPrefix, scanned: &ScanResult) {
        self.report.scanned_bytes += scanned.position - prefix.position;
        self.report.scanned_batches += scanned.batches;
    }

    /// Scans a segment, and rescans it from the start if the index entry proves wrong.
    fn scan_segment(
        &mut self,
        file: &dyn DiskFile,
        path: &Path,
        base: Offset,
        bytes: u64,
        prefix: IndexPrefix,
    ) -> Result<(IndexPrefix, ScanResult), OpenError> {
        let mut epochs_before = self.epochs.clone();
        epochs_before.truncate_from(prefix.expected);
        let start = prefix.scan_start(base, epochs_before.latest());
        let scanned = scan(file, bytes, start, self.rules()).map_err(at_path(path))?;
        self.add_to_report(&prefix, &scanned);
        if scanned.damage.is_some() && scanned.batches == 0 && prefix.position > 0 {
            return self.scan_segment(file, path, base, bytes, IndexPrefix::empty(base));
        }
        Ok((prefix, scanned))
    }
}

//! [`Log::apply_retention`] advances the log start offset according to the retention settings.
//!
//! It removes no segment files; [`Log::delete_segments`] does that afterwards.

use std::io;

use trimaran_types::{Offset, Timestamp};

use crate::disk::OpenMode;
use crate::log::reader::largest_timestamp;
use crate::log::retention::{RetentionLimits, SegmentInfo, plan};
use crate::log::shared::SegmentView;
use crate::log::{DeleteError, Log};
use crate::segment::header_iter::HeaderIterError;
use crate::segment::names::SegmentFile;
use crate::segment::open_files::SegmentId;

/// The maximum number of record bytes that one call scans inline. The call runs on the partition's
/// owner task, so larger scans are left to
/// [`LogReader::scan_for_retention`](crate::LogReader::scan_for_retention).
const INLINE_SCAN_BYTES: u64 = 256 * 1024;

/// The cached timestamps of the segment that is next to expire.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CachedAge {
    id: SegmentId,
    /// The segment's size when it was read. The cache is stale once the segment grows.
    bytes: u64,
    largest_timestamp: Option<Timestamp>,
    modified_at: Option<Timestamp>,
}

/// The result of applying retention.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetentionOutcome {
    /// The new log start offset, which must be durable before segments are deleted.
    pub log_start: Offset,
    /// Whether only the active segment remains and its directory entry is not yet durable. It must
    /// be synced before segments are deleted.
    pub rolled: bool,
}

impl Log {
    /// Advances the log start offset past the expired segments, and rolls an empty segment if none
    /// would remain. Returns `None` if no segment can be deleted. `now` is the wall clock.
    ///
    /// # Errors
    /// Fails if the directory has failed, or an empty segment cannot be created.
    pub fn apply_retention(
        &mut self,
        high_watermark: Offset,
        now: Timestamp,
    ) -> Result<Option<RetentionOutcome>, DeleteError> {
        let limits = RetentionLimits {
            log_start: self.log_start,
            high_watermark,
            age_ms_max: self.config.retention_ms.filter(|_| self.config.deletes),
            bytes: self.bytes(),
            bytes_max: self.config.retention_bytes.filter(|_| self.config.deletes),
        };
        self.retain_within(limits, now)
    }

    /// Works like [`Log::apply_retention`] for the segments below the log start offset, which it leaves unchanged.
    /// Only a leader advances that offset, so this is all that its followers do.
    ///
    /// # Errors
    /// Fails if the directory has failed, or an empty segment cannot be created.
    pub fn apply_log_start(&mut self) -> Result<Option<RetentionOutcome>, DeleteError> {
        let limits = RetentionLimits {
            log_start: self.log_start,
            high_watermark: self.log_start,
            age_ms_max: None,
            bytes: 0,
            bytes_max: None,
        };
        // Without a limit on the age, the time has no effect.
        self.retain_within(limits, Timestamp(0))
    }

    fn retain_within(
        &mut self,
        limits: RetentionLimits,
        now: Timestamp,
    ) -> Result<Option<RetentionOutcome>, DeleteError> {
        self.context().health.check()?;
        let segments = self.shared.read().segments.clone();
        let mut oldest = self.oldest_age;
        let (mut scan_budget, mut unscanned) = (INLINE_SCAN_BYTES, None);
        let infos = segments.iter().enumerate().map(|(index, segment)| {
            let end = segments
                .get(index + 1)
                .map_or(self.log_end, |next| next.base);
            let info = self.segment_info(segment, end, &limits, &mut oldest);
            let verified = self.verify_age(segment, info, &limits, now, &mut scan_budget);
            unscanned = verified.is_none().then_some(*segment);
            // A segment of unknown age does not expire.
            verified.unwrap_or(SegmentInfo {
                largest_timestamp: None,
                modified_at: None,
                ..info
            })
        });
        let planned = plan(infos, &limits, now);
        // Only the segment at which planning stopped can be waiting for a scan.
        let unscanned = unscanned.filter(|segment| planned.is_none_or(|end| segment.base >= end));
        self.shared.request_record_scan(unscanned);
        self.oldest_age = oldest;
        let Some(end) = planned else {
            return Ok(None);
        };
        if end > self.active.base {
            self.roll_empty()
                .map_err(|error| self.delete_error("roll a segment in", &error))?;
        }
        self.advance_log_start(end);
        Ok(Some(RetentionOutcome {
            log_start: self.log_start,
            // This also covers a segment that an earlier call rolled but the caller could not sync.
            rolled: end >= self.active.base && self.flush.needs_dir_sync(),
        }))
    }

    /// Returns whether a whole segment is below the log start offset, so that
    /// [`Log::apply_retention`] would delete it.
    pub fn has_segment_below_start(&self) -> bool {
        let state = self.shared.read();
        let Some(oldest) = state.segments.first() else {
            return false;
        };
        let end = state.segments.get(1).map_or(self.log_end, |next| next.base);
        oldest.bytes > 0 && end <= self.log_start
    }

    /// Returns the total size of all segments in bytes, excluding indexes.
    pub fn bytes(&self) -> u64 {
        let state = self.shared.read();
        state.segments.iter().map(|segment| segment.bytes).sum()
    }

    fn segment_info(
        &self,
        segment: &SegmentView,
        end: Offset,
        limits: &RetentionLimits,
        cached: &mut Option<CachedAge>,
    ) -> SegmentInfo {
        let info = SegmentInfo {
            end,
            bytes: segment.bytes,
            largest_timestamp: None,
            modified_at: None,
        };
        let is_below_start = end <= limits.log_start;
        if is_below_start || limits.age_ms_max.is_none() || segment.bytes == 0 {
            return info;
        }
        let age = match *cached {
            Some(age) if age.id == segment.id && age.bytes == segment.bytes => age,
            _ => match self.read_age(segment) {
                Some(age) => age,
                // Do not cache the failure, so that the next round retries.
                None => return info,
            },
        };
        *cached = Some(age);
        SegmentInfo {
            largest_timestamp: age.largest_timestamp,
            modified_at: age.modified_at,
            ..info
        }
    }

    /// Replaces the headers' largest timestamp with that of the records if the segment's expiry depends on it. Returns
    /// `None` if the records cannot be read within the budget.
    fn verify_age(
        &self,
        segment: &SegmentView,
        info: SegmentInfo,
        limits: &RetentionLimits,
        now: Timestamp,
        budget: &mut u64,
    ) -> Option<SegmentInfo> {
        let needs_verification = |age_ms_max| info.expires_by_timestamp_alone(age_ms_max, now);
        if info.end > limits.high_watermark || !limits.age_ms_max.is_some_and(needs_verification) {
            return Some(info);
        }
        let scan_bytes_max = usize::try_from(*budget).unwrap_or(usize::MAX);
        *budget = budget.saturating_sub(segment.bytes);
        // After a read error, the background scan retries and reports it.
        let largest = self
            .shared
            .largest_record_timestamp(segment, scan_bytes_max);
        Some(SegmentInfo {
            largest_timestamp: Some(largest.ok()??),
            ..info
        })
    }

    /// Reads a segment's timestamps. Returns `None` on an error, which keeps the segment for now.
    fn read_age(&self, segment: &SegmentView) -> Option<CachedAge> {
        let result = self.largest_timestamp(segment).and_then(|largest| {
            Ok(CachedAge {
                id: segment.id,
                bytes: segment.bytes,
                largest_timestamp: largest,
                modified_at: self.modified_at(segment)?,
            })
        });
        result
            .inspect_err(|error| {
                tracing::warn!(
                    dir = %self.dir().display(),
                    base = segment.base.0,
                    %error,
                    "cannot read the age of a segment; retention keeps it for now"
                );
            })
            .ok()
    }

    fn modified_at(&self, segment: &SegmentView) -> io::Result<Option<Timestamp>> {
        let last_append = (segment.id == self.active.id).then_some(self.active.last_append);
        if let Some(written) = last_append.flatten() {
            return Ok(Some(written));
        }
        self.shared
            .file(segment, SegmentFile::Log, OpenMode::Existing)?
            .modified_at()
    }

    fn largest_timestamp(&self, segment: &SegmentView) -> io::Result<Option<Timestamp>> {
        if segment.id == self.active.id {
            return Ok(self.active.indexer.largest_timestamp());
        }
        match largest_timestamp(&self.shared, segment) {
            Ok(largest) => Ok(largest),
            Err(HeaderIterError::Io(error)) => Err(error),
            // Corruption is permanent and must not pin the log, so fall back to the modification
            // time.
            Err(HeaderIterError::Batch { .. }) => Ok(None),
        }
    }
}

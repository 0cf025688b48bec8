//! [`Log::retain`]: the log start rises as the settings ask.
//!
//! It only reads segment files; see [`Log::delete_segments`] for what follows.

use std::io;

use trimaran_types::{Offset, Timestamp};

use crate::disk::OpenHow;
use crate::log::reader::largest_timestamp;
use crate::log::retention::{RetentionLimits, SegmentFacts, plan};
use crate::log::shared::SegmentView;
use crate::log::{DeleteError, Log};
use crate::segment::header_hop::HopError;
use crate::segment::names::SegmentFile;
use crate::segment::open_files::SegmentId;

/// The bytes of records that one call may read itself. It runs on the task that serves the partition, so it leaves
/// more to [`LogReader::scan_for_retention`](crate::LogReader::scan_for_retention).
const INLINE_SCAN_BYTES: u64 = 256 * 1024;

/// What a segment's files say about its age, remembered for the one that is next to go.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KnownAge {
    id: SegmentId,
    /// It may still be written: what is known holds while it has this size.
    bytes: u64,
    largest_timestamp: Option<Timestamp>,
    written_at: Option<Timestamp>,
}

/// What retention has decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retained {
    /// Where the log starts now; it must be durable before the segments below are deleted.
    pub log_start: Offset,
    /// Only the segment that is written stays, and its name is not known to be durable; it must be
    /// before, too.
    pub rolled: bool,
}

impl Log {
    /// Raises the log start past the segments that the settings let go, and begins an empty one
    /// where none is left. `None` when no segment may be deleted now.
    ///
    /// `high_watermark` is where committed records end, `now` the wall clock.
    ///
    /// # Errors
    /// The directory has failed, or an empty segment cannot be made now.
    pub fn retain(
        &mut self,
        high_watermark: Offset,
        now: Timestamp,
    ) -> Result<Option<Retained>, DeleteError> {
        self.context().health.check()?;
        let limits = RetentionLimits {
            log_start: self.log_start,
            high_watermark,
            age_ms_max: self.config.retention_ms.filter(|_| self.config.deletes),
            bytes: self.bytes(),
            bytes_max: self.config.retention_bytes.filter(|_| self.config.deletes),
        };
        let segments = self.shared.read().segments.clone();
        let mut oldest = self.oldest_age;
        let (mut scan_budget, mut unscanned) = (INLINE_SCAN_BYTES, None);
        let facts = segments.iter().enumerate().map(|(at, segment)| {
            let end = segments.get(at + 1).map_or(self.log_end, |next| next.base);
            let facts = self.facts(segment, end, &limits, &mut oldest);
            let verified = self.verify_age(segment, facts, &limits, now, &mut scan_budget);
            unscanned = verified.is_none().then_some(*segment);
            // A segment of unknown age does not expire.
            verified.unwrap_or(SegmentFacts {
                largest_timestamp: None,
                written_at: None,
                ..facts
            })
        });
        let planned = plan(facts, &limits, now);
        // Only the segment at which planning stopped can be waiting for a scan.
        let unscanned = unscanned.filter(|segment| planned.is_none_or(|end| segment.base >= end));
        self.shared.request_record_scan(unscanned);
        self.oldest_age = oldest;
        let Some(end) = planned else {
            return Ok(None);
        };
        if end > self.active.base {
            self.roll_empty()
                .map_err(|error| self.delete_error("begin a segment in", &error))?;
        }
        self.raise_log_start(end);
        Ok(Some(Retained {
            log_start: self.log_start,
            // Also where an earlier call has begun it and the caller could not sync it.
            rolled: end >= self.active.base && self.flush.owes_names(),
        }))
    }

    /// Whether a whole segment lies below the log start, so that [`Log::retain`] lets it go.
    pub fn has_segment_below_start(&self) -> bool {
        let state = self.shared.read();
        let Some(oldest) = state.segments.first() else {
            return false;
        };
        let end = state.segments.get(1).map_or(self.log_end, |next| next.base);
        oldest.bytes > 0 && end <= self.log_start
    }

    /// Bytes of all segments, without indexes.
    pub fn bytes(&self) -> u64 {
        let state = self.shared.read();
        state.segments.iter().map(|segment| segment.bytes).sum()
    }

    fn facts(
        &self,
        segment: &SegmentView,
        end: Offset,
        limits: &RetentionLimits,
        known: &mut Option<KnownAge>,
    ) -> SegmentFacts {
        let facts = SegmentFacts {
            end,
            bytes: segment.bytes,
            largest_timestamp: None,
            written_at: None,
        };
        let goes_anyway = end <= limits.log_start;
        if goes_anyway || limits.age_ms_max.is_none() || segment.bytes == 0 {
            return facts;
        }
        let age = match *known {
            Some(age) if age.id == segment.id && age.bytes == segment.bytes => age,
            _ => match self.age_of(segment) {
                Some(age) => age,
                // Not remembered: the next round asks again.
                None => return facts,
            },
        };
        *known = Some(age);
        SegmentFacts {
            largest_timestamp: age.largest_timestamp,
            written_at: age.written_at,
            ..facts
        }
    }

    /// Replaces the headers' largest timestamp with that of the records if the segment's expiry depends on it. Returns
    /// `None` if the records cannot be read within the budget.
    fn verify_age(
        &self,
        segment: &SegmentView,
        facts: SegmentFacts,
        limits: &RetentionLimits,
        now: Timestamp,
        budget: &mut u64,
    ) -> Option<SegmentFacts> {
        let is_in_doubt = |age_ms_max| facts.expires_by_timestamp_alone(age_ms_max, now);
        if facts.end > limits.high_watermark || !limits.age_ms_max.is_some_and(is_in_doubt) {
            return Some(facts);
        }
        let allowed = usize::try_from(*budget).unwrap_or(usize::MAX);
        *budget = budget.saturating_sub(segment.bytes);
        // After a read error, the background scan retries and reports it.
        let largest = self.shared.largest_record_timestamp(segment, allowed);
        Some(SegmentFacts {
            largest_timestamp: Some(largest.ok()??),
            ..facts
        })
    }

    /// Looks into the segment's files. One that cannot be looked into now is kept for now.
    fn age_of(&self, segment: &SegmentView) -> Option<KnownAge> {
        let found = self.largest_timestamp(segment).and_then(|largest| {
            Ok(KnownAge {
                id: segment.id,
                bytes: segment.bytes,
                largest_timestamp: largest,
                written_at: self.written_at(segment)?,
            })
        });
        found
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

    fn written_at(&self, segment: &SegmentView) -> io::Result<Option<Timestamp>> {
        let own = (segment.id == self.active.id).then_some(self.active.last_append);
        if let Some(written) = own.flatten() {
            return Ok(Some(written));
        }
        self.shared
            .file(segment, SegmentFile::Log, OpenHow::Existing)?
            .written_at()
    }

    fn largest_timestamp(&self, segment: &SegmentView) -> io::Result<Option<Timestamp>> {
        if segment.id == self.active.id {
            return Ok(self.active.indexer.largest_timestamp());
        }
        match largest_timestamp(&self.shared, segment) {
            Ok(largest) => Ok(largest),
            Err(HopError::Io(error)) => Err(error),
            // Damage is there in the next round, too, and must not pin the log: the last write counts.
            Err(HopError::Batch { .. }) => Ok(None),
        }
    }
}

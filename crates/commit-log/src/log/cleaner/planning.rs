//! Collects the segment information for planning a cleaner pass over an open log.

use trimaran_types::{Offset, Timestamp};

use super::plan::{CleanPlan, SegmentInfo, first_dirty, plan};
use super::settings::CompactionSettings;
use crate::disk::OpenMode;
use crate::log::open::partition_of;
use crate::log::reader::LogReader;
use crate::log::shared::{SegmentView, Shared};
use crate::segment::header_iter::HeaderIter;
use crate::segment::names::SegmentFile;

/// Returns the sealed segments with their end offsets, oldest first.
pub(super) fn sealed(segments: &[SegmentView]) -> impl Iterator<Item = (SegmentView, Offset)> {
    segments.windows(2).map(|pair| (pair[0], pair[1].base))
}

impl LogReader {
    /// Plans a pass over the log below `limit`. Returns `None` if nothing there is dirty or the log
    /// is not compacted. `limit` must not exceed the high watermark, the last stable offset or the
    /// flushed end offset.
    pub fn plan_cleaning(
        &self,
        limit: Offset,
        settings: &CompactionSettings,
        now: Timestamp,
    ) -> Option<CleanPlan> {
        let shared = &self.shared;
        if !shared.gaps_allowed() {
            return None;
        }
        let (segments, log_start, log_end, truncations) = {
            let state = shared.read();
            (
                state.segments.clone(),
                state.log_start,
                state.log_end,
                state.truncations,
            )
        };
        let partition = partition_of(&shared.dir)?;
        let checkpoint = shared.context.cleaner_offsets.get(&partition);
        let first_dirty = first_dirty(checkpoint, log_start, log_end);
        let facts: Vec<SegmentInfo> = sealed(&segments)
            .take_while(|(_, end)| *end <= limit)
            .map(|(view, end)| {
                let is_dirty = end > first_dirty;
                let should_read = |is_needed: bool| is_dirty && is_needed;
                SegmentInfo {
                    end,
                    bytes: view.bytes,
                    first_timestamp: should_read(settings.lag_ms_max < i64::MAX.unsigned_abs())
                        .then(|| first_timestamp(shared, &view))
                        .flatten(),
                    largest_timestamp: should_read(settings.lag_ms_min > 0)
                        .then(|| shared.compaction_lag_start(&view, settings.lag_ms_min, now))
                        .flatten(),
                }
            })
            .collect();
        plan(&facts, first_dirty, limit, settings, now).map(|plan| CleanPlan {
            truncations,
            ..plan
        })
    }
}

fn first_timestamp(shared: &Shared, segment: &SegmentView) -> Option<Timestamp> {
    let file = shared.file(segment, SegmentFile::Log, OpenMode::Existing);
    let file = file.ok()?;
    let first = HeaderIter::new(file.as_ref(), 0, segment.bytes).next()?;
    first.ok().map(|positioned| positioned.header.max_timestamp)
}

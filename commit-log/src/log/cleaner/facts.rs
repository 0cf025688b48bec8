//! Planning a pass over a log that is in use.

use trimaran_types::{Offset, Timestamp};

use super::plan::{CleanPlan, SegmentFacts, first_dirty, plan};
use super::settings::CompactionSettings;
use crate::disk::OpenHow;
use crate::log::open::partition_of;
use crate::log::reader::LogReader;
use crate::log::shared::{SegmentView, Shared};
use crate::segment::header_hop::HeaderHop;
use crate::segment::names::SegmentFile;

/// The finished segments with their ends, oldest first.
pub(super) fn sealed(segments: &[SegmentView]) -> impl Iterator<Item = (SegmentView, Offset)> {
    segments.windows(2).map(|pair| (pair[0], pair[1].base))
}

impl LogReader {
    /// What of the log could be cleaned below `limit`; `None` when nothing is dirty there, or the
    /// log is not compacted. `limit` must be no higher than the high watermark, the last stable
    /// offset, and the end of what is durable.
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
        let facts: Vec<SegmentFacts> = sealed(&segments)
            .take_while(|(_, end)| *end <= limit)
            .map(|(view, end)| {
                let is_dirty = end > first_dirty;
                let looks = |wanted: bool| is_dirty && wanted;
                SegmentFacts {
                    end,
                    bytes: view.bytes,
                    first_timestamp: looks(settings.lag_ms_max < i64::MAX.unsigned_abs())
                        .then(|| first_timestamp(shared, &view))
                        .flatten(),
                    largest_timestamp: looks(settings.lag_ms_min > 0)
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
    let file = shared.file(segment, SegmentFile::Log, OpenHow::Existing);
    let file = file.ok()?;
    let first = HeaderHop::new(file.as_ref(), 0, segment.bytes).next()?;
    first.ok().map(|placed| placed.header.max_timestamp)
}

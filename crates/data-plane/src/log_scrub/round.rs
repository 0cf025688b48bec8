//! [`ScrubRound`]: one pass over a log's closed segments, which starts at a random segment and wraps around.

use trimaran_commit_log::{LogReader, ScrubCursor};
use trimaran_types::{Offset, TopicIdPartition};

/// The progress of one pass. It holds no file or replica handle, because it may be idle for hours.
#[derive(Debug, Clone, Copy)]
pub(super) struct ScrubRound {
    id: TopicIdPartition,
    /// The base offset of the segment where the pass started.
    first_segment: Offset,
    /// Whether the pass has wrapped around to the log start.
    has_wrapped: bool,
    position: ScrubCursor,
}

impl ScrubRound {
    /// Starts at the segment that `random` selects. Returns `None` if the log has no closed
    /// segment.
    pub(super) fn start(id: TopicIdPartition, reader: &LogReader, random: u64) -> Option<Self> {
        let segments = reader.sealed_segments();
        let number = random.checked_rem(segments.len() as u64)?;
        let first_segment = segments.get(usize::try_from(number).ok()?)?.base;
        Some(Self {
            id,
            first_segment,
            has_wrapped: false,
            position: reader.scrub_cursor(first_segment)?,
        })
    }

    pub(super) const fn id(&self) -> TopicIdPartition {
        self.id
    }

    pub(super) const fn position(&self) -> ScrubCursor {
        self.position
    }

    /// Moves to `next`, where the last step ended. Returns `None` when the pass is complete.
    pub(super) fn advance(self, next: Option<ScrubCursor>, reader: &LogReader) -> Option<Self> {
        let mut round = self;
        let next = match next {
            Some(next) => next,
            None if round.has_wrapped => return None,
            None => {
                round.has_wrapped = true;
                reader.scrub_cursor(reader.log_start())?
            }
        };
        round.position = next;
        (!round.has_wrapped || next.base() < round.first_segment).then_some(round)
    }
}

//! [`PollResponses`]: which records a client has certainly received for its latest poll number.
//!
//! A poll that repeats a number is either a retry or a delayed attempt that the client gave up, and the
//! coordinator cannot distinguish them. The client's next poll therefore acknowledges only the records that
//! were in every response. To avoid duplicates, a repeated poll reads no further than the earlier ones.

use std::collections::BTreeMap;

use trimaran_types::{Offset, TopicIdPartition};

use super::position::HeldPosition;

type Positions = BTreeMap<TopicIdPartition, HeldPosition>;
type Offsets = BTreeMap<TopicIdPartition, Offset>;

/// The responses to the attempts with the latest poll number.
#[derive(Debug, Default)]
pub(super) struct PollResponses {
    /// Whether the latest attempt has produced a response, which may be empty.
    pub(super) has_responded: bool,
    /// Whether there was more than one attempt.
    is_repeated: bool,
    /// The lowest end of the earlier attempts' responses in each partition. `None` if none responded.
    ends: Option<Offsets>,
}

impl PollResponses {
    /// Records the start of another attempt. Call it before the positions are rewound.
    pub(super) fn repeat(&mut self, positions: &Positions) {
        self.is_repeated = true;
        if std::mem::take(&mut self.has_responded) {
            let ends = positions.iter().filter_map(|(id, held)| {
                Some((*id, self.limit(*id, held, held.delivered_offset()?)))
            });
            self.ends = Some(ends.collect());
        }
    }

    /// Ends the poll number, and moves the positions back over the records that only some responses contained.
    /// Returns whether the number was repeated, in which case a delayed attempt may still be running.
    pub(super) fn finish(&mut self, positions: &mut Positions) -> bool {
        for (id, held) in positions {
            held.position = held.position.map(|it| self.limit(*id, held, it));
        }
        std::mem::take(self).is_repeated
    }

    /// Returns where the current attempt must stop in each partition. It is unlimited if the earlier
    /// responses have no unacknowledged records, so that a client that keeps its number still advances.
    pub(super) fn read_ends(&self, positions: &Positions) -> Option<Offsets> {
        self.ends.as_ref()?;
        let ends = positions.iter().filter_map(|(id, held)| {
            let processed = held.processed_offset?;
            Some((*id, processed, self.limit(*id, held, Offset(i64::MAX))))
        });
        let has_records = ends.clone().any(|(_, processed, end)| end > processed);
        has_records.then(|| ends.map(|(id, _, end)| (id, end)).collect())
    }

    /// Forgets the earlier responses in a partition in which the client has sought.
    pub(super) fn forget(&mut self, id: TopicIdPartition) {
        if let Some(ends) = &mut self.ends {
            ends.remove(&id);
        }
    }

    /// Lowers `offset` to the end of the records that the client has acknowledged, or that were in every
    /// earlier response.
    fn limit(&self, id: TopicIdPartition, held: &HeldPosition, offset: Offset) -> Offset {
        let ends = self.ends.as_ref();
        let end = ends.and_then(|ends| ends.get(&id).copied().max(held.processed_offset));
        end.map_or(offset, |end| end.min(offset))
    }
}

//! Resumes a stream after the last event that its client has received.
//!
//! A delivery lists its records by partition and offset, so one record's place shows all that precede it.
//! The stream's recent ranges are only in memory. After an unknown event, the stream repeats records.

use std::collections::VecDeque;

use trimaran_types::{Offset, TopicIdPartition};

use super::{CheckpointDue, ConsumerProgress, DeliveryId, DeliveryRanges, OffsetsByPartition};
use crate::OffsetRange;

/// The most ranges that a stream remembers, unless one delivery has more.
const RANGES_MAX: usize = 1_024;

/// The latest ranges of the current stream, in the order in which they were sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct StreamHistory(VecDeque<(DeliveryId, TopicIdPartition, OffsetRange)>);

impl StreamHistory {
    pub(super) fn record(&mut self, delivery: DeliveryId, ranges: &DeliveryRanges) {
        let excess = (self.0.len() + ranges.len()).saturating_sub(RANGES_MAX);
        self.0.drain(..excess.min(self.0.len()));
        self.0
            .extend(ranges.iter().map(|(id, range)| (delivery, *id, *range)));
    }

    /// Forgets the ranges of partitions whose positions no longer follow from them.
    pub(super) fn forget(&mut self, is_selected: impl Fn(&TopicIdPartition) -> bool) {
        self.0.retain(|(_, id, _)| !is_selected(id));
    }

    /// Returns where the partitions in the history stood after the record at `offset`, if that is in it.
    fn positions_after(
        &self,
        delivery: DeliveryId,
        partition: TopicIdPartition,
        offset: Offset,
    ) -> Option<OffsetsByPartition> {
        let event = self.0.iter().position(|(sent_in, id, range)| {
            (*sent_in, *id) == (delivery, partition) && (range.first..range.end).contains(&offset)
        })?;
        let earlier = self.0.range(..event);
        let mut positions: OffsetsByPartition =
            earlier.map(|(_, id, range)| (*id, range.end)).collect();
        positions.insert(partition, offset.next());
        for (_, id, range) in self.0.range(event..) {
            positions.entry(*id).or_insert(range.first);
        }
        Some(positions)
    }
}

impl ConsumerProgress {
    /// Acknowledges the stream's records up to the one at `offset` in `delivery`, so that the next read
    /// continues after it. Does nothing if the stream no longer knows that record.
    pub fn acknowledge_event(
        &mut self,
        delivery: DeliveryId,
        partition: TopicIdPartition,
        offset: Offset,
    ) {
        let Some(positions) = self.history.positions_after(delivery, partition, offset) else {
            return;
        };
        for (id, position) in &mut self.positions {
            let end = positions.get(id).copied().or(position.received);
            if position.received.is_some() && end > position.processed {
                position.processed = end;
                position.received = position.received.max(end);
                position.has_uncommitted_records |= end > position.committed;
                self.due = CheckpointDue::Now;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::PartitionIndex;

    use super::*;
    use crate::http_consumer::interleavings_test;
    use crate::{DeliveryVerdict, ReadAttempt, ReadKind};

    fn partition(index: u32) -> TopicIdPartition {
        TopicIdPartition {
            partition: PartitionIndex(index),
            ..interleavings_test::partition()
        }
    }

    fn stream(id: u64) -> ReadAttempt {
        ReadAttempt {
            id: DeliveryId(id),
            kind: ReadKind::Stream,
        }
    }

    /// Streams three deliveries, numbered from 1. The verdict on the last is missing.
    fn streamed() -> ConsumerProgress {
        let mut progress = ConsumerProgress::new(false);
        progress.assign(&[0, 1, 2].map(partition).into(), |_| None);
        (0..3).for_each(|index| progress.seek(partition(index), Offset(0)));
        progress.start(stream(1)).unwrap();
        let deliveries: [&[(u32, i64, i64)]; 3] = [
            &[(0, 0, 5), (2, 0, 3)],
            &[(0, 5, 8), (1, 0, 4), (2, 3, 6)],
            &[(0, 8, 9), (1, 4, 7)],
        ];
        for (id, ranges) in (1..).map(DeliveryId).zip(deliveries) {
            let ranges = ranges.iter().map(|&(index, first, end)| {
                (
                    partition(index),
                    OffsetRange::new(Offset(first), Offset(end)),
                )
            });
            progress.deliver(stream(1), id, ranges.collect()).unwrap();
            if id.0 < 3 {
                progress.judge(id, DeliveryVerdict::Written);
            }
        }
        progress
    }

    fn resume(progress: &mut ConsumerProgress, delivery: u64, index: u32, offset: i64) -> Vec<i64> {
        progress.acknowledge_event(DeliveryId(delivery), partition(index), Offset(offset));
        progress.start(stream(100)).unwrap();
        progress
            .read_bounds()
            .map(|(_, start, _)| start.unwrap().0)
            .collect()
    }

    #[test]
    fn stream_resumes_after_exactly_the_events_up_to_the_last_one() {
        assert_eq!(resume(&mut streamed(), 1, 0, 2), [3, 0, 0]);
        assert_eq!(resume(&mut streamed(), 2, 1, 1), [8, 2, 3]);
        assert_eq!(resume(&mut streamed(), 3, 1, 6), [9, 7, 6]);
    }

    #[test]
    fn unknown_event_acknowledges_nothing_and_a_repeated_one_changes_nothing() {
        assert_eq!(resume(&mut streamed(), 9, 0, 2), [0, 0, 0]);
        assert_eq!(resume(&mut streamed(), 1, 0, 7), [0, 0, 0]);
        let mut progress = streamed();
        resume(&mut progress, 2, 1, 1);
        assert_eq!(resume(&mut progress, 2, 1, 1), [8, 2, 3]);
    }

    #[test]
    fn event_does_not_undo_a_seek_or_a_reassignment() {
        let mut progress = streamed();
        progress.seek(partition(0), Offset(1));
        progress.revoke(partition(2));
        progress.assign(&[partition(2)].into(), |_| {
            Some((Offset(2), trimaran_types::Timestamp(0)))
        });
        assert_eq!(resume(&mut progress, 3, 1, 6), [1, 7, 2]);
    }
}

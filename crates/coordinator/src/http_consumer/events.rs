//! Resumes a stream after the last event that its client has received.
//!
//! A delivery lists its records by partition and offset, so one record's place shows all that precede it.
//! The stream's recent ranges are only in memory. After an unknown event, the stream repeats records.

use std::cmp::Ordering;
use std::collections::VecDeque;

use trimaran_types::{Offset, TopicIdPartition};

use super::{CheckpointDue, ConsumerProgress, DeliveryId, DeliveryRanges, OffsetsByPartition};
use crate::OffsetRange;

/// The number of ranges that a stream remembers, besides [`RANGES_PER_PARTITION`].
const RANGES_BASE: usize = 1_024;
/// A delivery has a range for each partition with records, so a wide consumer needs a longer history.
const RANGES_PER_PARTITION: usize = 32;

/// The records of one partition in one delivery.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct SentRange {
    delivery: DeliveryId,
    partition: TopicIdPartition,
    offsets: OffsetRange,
    /// Whether the partition's position no longer follows from this range. Its events still show which
    /// records of other partitions the client has.
    is_outdated: bool,
    /// Whether the client has resumed a stream after this range.
    is_acknowledged: bool,
}

impl SentRange {
    fn contains(&self, delivery: DeliveryId, offset: Offset) -> bool {
        self.delivery == delivery && (self.offsets.first..self.offsets.end).contains(&offset)
    }
}

/// Where the partitions in the history stood after an event.
#[derive(Debug)]
struct ResumePoint {
    positions: OffsetsByPartition,
    /// Whether the client has already resumed after a later event.
    is_behind: bool,
}

/// The latest ranges of the current stream and of those that it continues, in the order in which they were sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct StreamHistory {
    ranges: VecDeque<SentRange>,
    /// The acknowledged event after which the next stream begins.
    last_event: Option<SentRange>,
}

impl StreamHistory {
    /// Adds a delivery to a consumer that has `partition_count` partitions.
    pub(super) fn record(
        &mut self,
        delivery: DeliveryId,
        ranges: &DeliveryRanges,
        partition_count: usize,
    ) {
        let ranges_max = RANGES_BASE + RANGES_PER_PARTITION * partition_count;
        let excess = (self.ranges.len() + ranges.len()).saturating_sub(ranges_max);
        self.ranges.drain(..excess.min(self.ranges.len()));
        self.ranges
            .extend(ranges.iter().map(|(partition, offsets)| SentRange {
                delivery,
                partition: *partition,
                offsets: *offsets,
                is_outdated: false,
                is_acknowledged: false,
            }));
    }

    /// Marks the ranges of partitions whose positions no longer follow from them.
    pub(super) fn invalidate(&mut self, is_selected: impl Fn(&TopicIdPartition) -> bool) {
        for sent in &mut self.ranges {
            sent.is_outdated |= is_selected(&sent.partition);
        }
    }

    /// Begins the history of a read that starts at `positions`. If none of its events arrives, the client
    /// resumes after the same event again.
    pub(super) fn begin(&mut self, positions: impl Iterator<Item = (TopicIdPartition, Offset)>) {
        let Self { ranges, last_event } = std::mem::take(self);
        let Some(last_event) = last_event else {
            self.ranges = ranges;
            self.ranges.retain(|sent| sent.is_acknowledged);
            return;
        };
        for mut sent in ranges
            .into_iter()
            .filter(|sent| sent.offsets.first < sent.offsets.end)
        {
            sent.is_acknowledged = true;
            if sent.partition == last_event.partition
                && sent.contains(last_event.delivery, last_event.offsets.first)
            {
                sent.offsets.end = last_event.offsets.end;
                self.ranges.push_back(sent);
                break;
            }
            self.ranges.push_back(sent);
        }
        self.ranges
            .extend(positions.map(|(partition, offset)| SentRange {
                delivery: last_event.delivery,
                partition,
                offsets: OffsetRange::new(offset, offset),
                is_outdated: false,
                is_acknowledged: false,
            }));
        self.ranges.push_back(last_event);
    }

    /// Returns the point after the record at `offset`, if that is in the history.
    fn resume_after(
        &mut self,
        delivery: DeliveryId,
        is_partition: impl Fn(TopicIdPartition) -> bool,
        offset: Offset,
    ) -> Option<ResumePoint> {
        let matches =
            self.ranges.iter().enumerate().filter(|(_, sent)| {
                sent.contains(delivery, offset) && is_partition(sent.partition)
            });
        let (event, _) = matches.min_by_key(|(_, sent)| sent.is_acknowledged)?;
        self.last_event = Some(SentRange {
            offsets: OffsetRange::new(offset, offset.next()),
            is_outdated: true,
            is_acknowledged: false,
            ..self.ranges[event]
        });
        let is_behind = self.ranges[event].is_acknowledged;
        let mut positions = OffsetsByPartition::new();
        for (index, sent) in self
            .ranges
            .iter()
            .enumerate()
            .filter(|(_, sent)| !sent.is_outdated && (is_behind || !sent.is_acknowledged))
        {
            let position = positions
                .entry(sent.partition)
                .or_insert(sent.offsets.first);
            match index.cmp(&event) {
                Ordering::Less => *position = sent.offsets.end,
                Ordering::Equal => *position = offset.next(),
                Ordering::Greater => {}
            }
        }
        Some(ResumePoint {
            positions,
            is_behind,
        })
    }
}

impl ConsumerProgress {
    /// Acknowledges the stream's records up to the one at `offset` in `delivery`, so that the next read
    /// continues after it. If the stream no longer knows that record, a client with manual commits
    /// receives all uncommitted records again.
    pub fn acknowledge_event(
        &mut self,
        delivery: DeliveryId,
        is_partition: impl Fn(TopicIdPartition) -> bool,
        offset: Offset,
    ) {
        let Some(point) = self.history.resume_after(delivery, is_partition, offset) else {
            return self.restart();
        };
        if point.is_behind && self.commits_manually {
            return self.restart();
        }
        for (id, position) in &mut self.positions {
            let end = point.positions.get(id).copied().or(position.received);
            let direction = if point.is_behind {
                Ordering::Less
            } else {
                Ordering::Greater
            };
            if position.received.is_some() && end.cmp(&position.processed) == direction {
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
        progress.acknowledge_event(
            DeliveryId(delivery),
            |id| id == partition(index),
            Offset(offset),
        );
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
        progress.record_commit(partition(0), Offset(2));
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

    #[test]
    fn event_of_a_revoked_partition_acknowledges_the_others() {
        let mut progress = streamed();
        progress.revoke(partition(1));
        assert_eq!(resume(&mut progress, 2, 1, 1), [8, 3]);
    }

    #[test]
    fn history_grows_with_the_partitions() {
        let mut history = StreamHistory::default();
        for delivery in 0..30 {
            let offsets = OffsetRange::new(Offset(delivery), Offset(delivery + 1));
            let ranges = (0..300).map(|index| (partition(index), offsets)).collect();
            history.record(DeliveryId(delivery.unsigned_abs()), &ranges, 300);
        }
        let point = history.resume_after(DeliveryId(0), |id| id == partition(299), Offset(0));
        assert!(
            point
                .unwrap()
                .positions
                .values()
                .all(|position| *position == Offset(1))
        );
    }

    #[test]
    fn event_from_before_the_last_reconnection_skips_no_uncommitted_record() {
        let mut progress = streamed();
        progress.commits_manually = true;
        resume(&mut progress, 3, 1, 6);
        assert_eq!(resume(&mut progress, 1, 0, 2), [0, 0, 0]);
    }

    #[test]
    fn event_from_before_the_last_reconnection_undoes_automatic_acknowledgements() {
        let mut progress = streamed();
        resume(&mut progress, 3, 1, 6);
        let remembered = progress.history.ranges.len();
        assert_eq!(resume(&mut progress, 3, 1, 6), [9, 7, 6]);
        assert_eq!(progress.history.ranges.len(), remembered);
        assert_eq!(resume(&mut progress, 2, 1, 1), [8, 2, 3]);
        progress.start(stream(101)).unwrap();
        assert_eq!(resume(&mut progress, 1, 0, 2), [3, 0, 0]);
    }

    #[test]
    fn stream_with_manual_commits_ends_when_a_topic_with_uncommitted_records_is_deleted() {
        let mut progress = streamed();
        progress.commits_manually = true;
        progress.retain_existing(|_| true);
        assert!(progress.check_reader(stream(1)).is_ok());
        progress.retain_existing(|_| false);
        assert!(progress.check_reader(stream(1)).is_err());
    }
}

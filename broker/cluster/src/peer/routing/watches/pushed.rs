//! [`PushedCache`]: the records that leaders have pushed for the waiting readers of this broker.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Bytes, BytesMut};
use trimaran_api::replica::read_stream::PushedRecords;
use trimaran_api::replica::{Isolation, ReadBounds, ReadQuery};
use trimaran_types::TopicIdPartition;

use crate::peer::routing::PartitionRecords;

/// The most pushes that are kept of one partition. A reader that is further behind reads from the leader.
const PUSHES_MAX: usize = 8;
/// The cache is emptied when it exceeds this size, in bytes.
const BYTES_MAX: usize = 4 * 1024 * 1024;
/// The memory that a push needs besides its batches.
const PUSH_OVERHEAD_BYTES: usize = 256;

/// The latest pushes of each partition. They are contiguous, and from one leader epoch.
#[derive(Debug, Default)]
pub(super) struct PushedCache {
    partitions: BTreeMap<TopicIdPartition, VecDeque<PushedRecords>>,
    bytes: usize,
}

fn memory_bytes(push: &PushedRecords) -> usize {
    push.batches.len() + size_of_val(&push.aborted[..]) + PUSH_OVERHEAD_BYTES
}

impl PushedCache {
    pub(super) fn insert(&mut self, push: PushedRecords) {
        if self.bytes > BYTES_MAX {
            *self = Self::default();
        }
        if push.batches.is_empty() {
            return;
        }
        let pushes = self.partitions.entry(push.partition).or_default();
        let continues = pushes.back().is_some_and(|last| {
            (last.bounds.leader_epoch, last.bounds.last_stable)
                == (push.bounds.leader_epoch, push.offset)
        });
        let kept = if continues { PUSHES_MAX - 1 } else { 0 };
        let dropped = pushes.drain(..pushes.len().saturating_sub(kept));
        self.bytes -= dropped.map(|it| memory_bytes(&it)).sum::<usize>();
        self.bytes += memory_bytes(&push);
        pushes.push_back(push);
    }

    /// Returns what the leader would respond to `query` while its log has `bounds`, if the cache has those records.
    pub(super) fn read(
        &self,
        partition: TopicIdPartition,
        bounds: ReadBounds,
        query: &ReadQuery,
    ) -> Option<PartitionRecords> {
        let pushes = self.partitions.get(&partition)?;
        let latest = pushes.back()?.bounds;
        let is_current =
            (latest.leader_epoch, latest.last_stable) == (bounds.leader_epoch, bounds.last_stable);
        if !is_current || query.offset < bounds.log_start {
            return None;
        }
        let index = pushes.iter().position(|it| it.offset == query.offset)?;
        let first = &pushes[index];
        // Each list of aborted transactions covers only its own batches.
        let mut bytes = first.batches.len();
        let later = pushes.range(index + 1..).take_while(|it| {
            bytes += it.batches.len();
            bytes <= query.bytes_max && first.aborted.is_empty() && it.aborted.is_empty()
        });
        Some(PartitionRecords {
            bytes: join(&first.batches, later.map(|it| &it.batches)),
            high_watermark: bounds.high_watermark,
            last_stable: bounds.last_stable,
            aborted: match query.isolation {
                Isolation::ReadCommitted => first.aborted.clone(),
                Isolation::ReadUncommitted => Vec::new(),
            },
            log_start: bounds.log_start,
            lost_from: None,
            leader_epoch: bounds.leader_epoch,
        })
    }
}

fn join<'a>(first: &Bytes, later: impl Iterator<Item = &'a Bytes>) -> Bytes {
    let mut later = later.peekable();
    if later.peek().is_none() {
        return first.clone();
    }
    let mut joined = BytesMut::from(&first[..]);
    later.for_each(|batches| joined.extend_from_slice(batches));
    joined.freeze()
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::partition;
    use trimaran_types::{LeaderEpoch, Offset};

    use super::*;

    fn bounds(epoch: i32, start: i64, end: i64) -> ReadBounds {
        ReadBounds {
            leader_epoch: LeaderEpoch(epoch),
            log_start: Offset(start),
            last_stable: Offset(end),
            high_watermark: Offset(end),
        }
    }

    /// Pushes one byte for each offset, which is that offset.
    fn push(cache: &mut PushedCache, epoch: i32, offsets: std::ops::Range<u8>) {
        cache.insert(PushedRecords {
            partition: partition(1, 0),
            offset: Offset(offsets.start.into()),
            bounds: bounds(epoch, 0, offsets.end.into()),
            aborted: Vec::new(),
            batches: offsets.collect(),
        });
    }

    fn read(cache: &PushedCache, bounds: ReadBounds, offset: i64) -> Option<Vec<u8>> {
        let query = ReadQuery {
            offset: Offset(offset),
            bytes_max: 4,
            bytes_min: 1,
            wait_ms: 0,
            isolation: Isolation::ReadCommitted,
        };
        Some(cache.read(partition(1, 0), bounds, &query)?.bytes.into())
    }

    #[test]
    fn only_current_records_of_the_same_leader_are_served() {
        let mut cache = PushedCache::default();
        for offsets in [2..4, 4..5, 5..7] {
            push(&mut cache, 1, offsets);
        }
        let table = [
            (bounds(1, 0, 7), 2, Some(vec![2, 3, 4])),
            (bounds(1, 0, 7), 4, Some(vec![4, 5, 6])),
            (bounds(1, 0, 7), 0, None),
            (bounds(1, 0, 7), 3, None),
            (bounds(1, 0, 7), 7, None),
            (bounds(1, 3, 7), 2, None),
            (bounds(1, 0, 8), 5, None),
            (bounds(2, 0, 7), 5, None),
        ];
        for (bounds, offset, expected) in table {
            assert_eq!(
                read(&cache, bounds, offset),
                expected,
                "{bounds:?} {offset}"
            );
        }
    }

    #[test]
    fn a_gap_or_another_leader_drops_the_earlier_pushes() {
        for (epoch, offsets) in [(1, 3..4), (2, 2..4)] {
            let mut cache = PushedCache::default();
            push(&mut cache, 1, 0..2);
            push(&mut cache, epoch, offsets.clone());
            assert_eq!(read(&cache, bounds(epoch, 0, 4), 0), None);
            assert_eq!(cache.bytes, offsets.len() + PUSH_OVERHEAD_BYTES);
        }
    }
}

//! [`RecentWrites`]: the partitions with active producers, which get new leaders first if this broker fails.

use std::collections::{BTreeMap, HashMap};

use parking_lot::Mutex;
use tokio::sync::Notify;
use trimaran_types::limits::WRITTEN_REPORTED_MAX;
use trimaran_types::{MonotonicTime, PartitionIndex, TopicId, TopicIdPartition};

use super::owner::Owner;

/// The minimum interval between recorded writes of one partition.
const RECORD_INTERVAL_MS: u64 = 1_000;
/// How long a partition counts as recently written after a write.
const EXPIRY_MS: u64 = 10_000;

/// The time of the last recorded write to each local leader.
#[derive(Debug, Default)]
pub struct RecentWrites {
    last_write: Mutex<HashMap<TopicIdPartition, MonotonicTime>>,
    notify: Notify,
}

impl RecentWrites {
    fn record(&self, partition: TopicIdPartition, now: MonotonicTime) {
        let mut last_write = self.last_write.lock();
        if last_write.insert(partition, now).is_none() {
            self.notify.notify_one();
        }
    }

    /// Waits for a write to a partition that is not tracked yet.
    pub(crate) async fn wait_for_new_partition(&self) {
        self.notify.notified().await;
    }

    /// Returns the recently written partitions by topic, keeping the most recent if there are too
    /// many.
    pub(crate) fn snapshot(&self, now: MonotonicTime) -> BTreeMap<TopicId, Vec<PartitionIndex>> {
        let mut last_write = self.last_write.lock();
        last_write.retain(|_, at| now.ms_since(*at) < EXPIRY_MS);
        let mut newest: Vec<_> = last_write.iter().map(|(id, at)| (*at, *id)).collect();
        drop(last_write);
        if newest.len() > WRITTEN_REPORTED_MAX {
            newest.sort_unstable_by(|one, other| other.cmp(one));
            newest.truncate(WRITTEN_REPORTED_MAX);
        }
        let mut by_topic = BTreeMap::<_, Vec<_>>::new();
        for (_, id) in newest {
            by_topic.entry(id.topic_id).or_default().push(id.partition);
        }
        by_topic
            .values_mut()
            .for_each(|partitions| partitions.sort_unstable());
        by_topic
    }
}

impl Owner {
    /// Records a client write, at most once per interval.
    pub(super) fn record_write(&mut self) {
        let now = self.now();
        let is_recent = |at: MonotonicTime| now.ms_since(at) < RECORD_INTERVAL_MS;
        if !self.write_recorded_at.is_some_and(is_recent) {
            self.write_recorded_at = Some(now);
            self.broker.written.record(self.id, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_lists_recent_writes_up_to_the_heartbeat_limit() {
        let written = RecentWrites::default();
        let topic_id = TopicId::from_uuid(uuid::Uuid::from_u128(7));
        let record = |number, at| {
            let partition = PartitionIndex(number);
            let id = TopicIdPartition {
                topic_id,
                partition,
            };
            written.record(id, MonotonicTime(at));
        };
        let snapshot = |at| {
            let reported = written.snapshot(MonotonicTime(at)).remove(&topic_id);
            let reported = reported.unwrap_or_default().into_iter();
            reported.map(|partition| partition.0).collect::<Vec<_>>()
        };
        record(1, 0);
        record(2, 5_000);
        assert_eq!(snapshot(9_999), [1, 2]);
        assert_eq!(snapshot(10_000), [2]);
        let many = u32::try_from(WRITTEN_REPORTED_MAX).unwrap();
        (10..10 + many).for_each(|number| record(number, 6_000));
        let reported = snapshot(10_000);
        assert_eq!((reported.len(), reported[0]), (WRITTEN_REPORTED_MAX, 10));
        assert_eq!(snapshot(20_000), [0; 0]);
    }
}

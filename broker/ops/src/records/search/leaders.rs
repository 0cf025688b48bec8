//! [`Leaders`]: queries and reads the partitions of one search request at their leaders.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use trimaran_api::replica::{Isolation, ReadQuery, TimestampQuery};
use trimaran_api::rest::search::{ResolvedRange, SearchRange};
use trimaran_types::{
    BrokerId, KafkaError, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicIdPartition,
};

use super::scan::Window;
use crate::leaders::Route;
use crate::records::{PartitionRecords, RecordOps};
use crate::{OpError, OpResult};

/// How long a leader may take to report its offsets. It covers a failover.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a leader may take to find the offset at a time, for which it reads from its disk.
const TIME_LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The leaders of a topic's partitions. A broker that has not responded to any call is not called
/// again after a failure, so it delays the request only once, however many partitions it leads.
#[derive(Debug)]
pub(super) struct Leaders<'a> {
    ops: &'a RecordOps,
    topic_id: TopicId,
    isolation: Isolation,
    reachability: Reachability,
    /// The leader epoch in which each partition's range was resolved.
    epochs: Mutex<BTreeMap<PartitionIndex, LeaderEpoch>>,
}

impl<'a> Leaders<'a> {
    pub(super) fn new(ops: &'a RecordOps, topic_id: TopicId, isolation: Isolation) -> Self {
        Self {
            ops,
            topic_id,
            isolation,
            reachability: Reachability::default(),
            epochs: Mutex::default(),
        }
    }

    /// Returns the leader epoch of each of these results of [`Self::resolve`].
    pub(super) fn epochs_of(&self, ranges: &[ResolvedRange]) -> Vec<LeaderEpoch> {
        let epochs = self.epochs.lock();
        ranges
            .iter()
            .map(|range| epochs[&range.partition])
            .collect()
    }

    /// Clamps a range to the visible offsets at or after `from_time`.
    pub(super) async fn resolve(
        &self,
        range: SearchRange,
        from_time: Option<Timestamp>,
    ) -> OpResult<ResolvedRange> {
        let id = self.id(range.partition);
        let timeout = from_time.map_or(OFFSETS_TIMEOUT, |_| TIME_LOOKUP_TIMEOUT);
        let query = async move {
            let time = from_time.map(TimestampQuery::AtLeast);
            let query = self.ops.offsets_at_leader(id, time, Route::AnyLeader);
            match tokio::time::timeout(timeout, query).await {
                Ok(result) => result,
                Err(_) => Err(timeout_error(timeout)),
            }
        };
        let offsets = self.call(id, query.boxed()).await?;
        self.epochs
            .lock()
            .insert(range.partition, offsets.leader_epoch);
        let visible_end = offsets.end_for(self.isolation);
        let log_start = offsets.log_start.min(visible_end);
        let first = match from_time {
            Some(_) => offsets.found.map_or(visible_end, |found| found.offset),
            None => log_start,
        };
        let end = range.end.unwrap_or(visible_end);
        let end = end.clamp(log_start, visible_end);
        Ok(ResolvedRange {
            partition: range.partition,
            start: range
                .start
                .unwrap_or(first)
                .max(first)
                .clamp(log_start, end),
            end,
        })
    }

    /// Reads a window without waiting for records.
    pub(super) async fn read(&self, window: &Window) -> OpResult<PartitionRecords> {
        let id = self.id(window.partition);
        let query = ReadQuery {
            offset: Offset(window.from),
            bytes_max: window.bytes_max,
            bytes_min: 1,
            wait_ms: 0,
            isolation: self.isolation,
        };
        let read = async move {
            let records = self.ops.router.read(id, query).await;
            records.map_err(OpError::from)
        };
        self.call(id, read.boxed()).await
    }

    /// Returns the log start offset, if `error` shows that it has moved past the start of `window`.
    pub(super) async fn moved_log_start(&self, window: &Window, error: &OpError) -> Option<Offset> {
        if error.code != KafkaError::OffsetOutOfRange {
            return None;
        }
        let log_start = self.ops.router.log_start(self.id(window.partition));
        let log_start = log_start.boxed().await.ok()?;
        (log_start.0 > window.from).then_some(log_start)
    }

    const fn id(&self, partition: PartitionIndex) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: self.topic_id,
            partition,
        }
    }

    /// Runs `request`, unless the partition has no leader or an unreachable one.
    async fn call<T>(
        &self,
        id: TopicIdPartition,
        request: BoxFuture<'_, OpResult<T>>,
    ) -> OpResult<T> {
        let leader = self
            .ops
            .metadata
            .image()
            .partition(id)
            .and_then(|it| it.leader);
        let Some(leader) = leader else {
            let message = "the partition has no leader; `trimaran health` shows the cause";
            return Err(OpError::new(KafkaError::LeaderNotAvailable, message));
        };
        self.reachability.call(leader, request).await
    }
}

/// For each broker that has been called, `Ok` if it has ever responded, or else its first failure.
#[derive(Debug, Default)]
struct Reachability(Mutex<BTreeMap<BrokerId, OpResult<()>>>);

impl Reachability {
    /// Runs `request`, unless `broker` is unreachable.
    async fn call<T>(&self, broker: BrokerId, request: BoxFuture<'_, OpResult<T>>) -> OpResult<T> {
        let known = self.0.lock().get(&broker).cloned();
        known.transpose()?;
        let result = request.await;
        let mut brokers = self.0.lock();
        match &result {
            Ok(_) => {
                brokers.insert(broker, Ok(()));
            }
            // If the broker has responded before, the failure may concern only one partition.
            Err(error) if error.code == KafkaError::BrokerNotAvailable => {
                brokers.entry(broker).or_insert_with(|| Err(error.clone()));
            }
            Err(_) => {}
        }
        result
    }
}

fn timeout_error(timeout: Duration) -> OpError {
    let message = format!(
        "the partition's leader did not report its offsets within {} s; try again in a moment",
        timeout.as_secs()
    );
    OpError::new(KafkaError::BrokerNotAvailable, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_broker_that_has_never_responded_is_unreachable() {
        let reachability = Reachability::default();
        let call = |broker, result: OpResult<()>| {
            reachability.call(BrokerId(broker), std::future::ready(result).boxed())
        };
        assert!(call(1, Ok(())).await.is_ok());
        for (broker, is_reachable) in [(1, true), (2, false)] {
            let timeout = Err(timeout_error(OFFSETS_TIMEOUT));
            assert!(call(broker, timeout).await.is_err());
            assert_eq!(call(broker, Ok(())).await.is_ok(), is_reachable);
        }
    }
}

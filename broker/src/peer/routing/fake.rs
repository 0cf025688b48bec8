//! Test doubles for routing: in-memory partitions and metadata image builders.

mod images;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::{BoxFuture, FutureExt as _};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use trimaran_api::replica::{
    AppendResponse, IncrementalFetchRequest, Isolation, OffsetAndTimestamp, PartitionOffsets,
    ReadQuery, ReplicaEnd, ReplicaFetchResponse, ReplicaSize, RequiredAcks, TimestampQuery,
};
use trimaran_commit_log::{EpochCache, Sequence, SnapshotProducer};
use trimaran_data_plane::partition::{
    AppendOrder, AppendOrigin, EpochEnd, PartitionError, ReadBounds, not_serving,
};
use trimaran_data_plane::replicas::{
    FollowerSession, LogDirContent, MarkerWriter, ReplicaInDir, ReplicaState, marker_in,
};
use trimaran_records::{EndMarker, RecordBatch, validate_forwarded_batch};
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::{LocalPartitions, Records};

pub(crate) use images::{
    image, image_with, partition, uuid, with_address, with_fenced, with_topic,
};

/// In-memory logs. Every partition exists, and every append is committed immediately.
#[derive(Debug, Default)]
pub(crate) struct FakePartitions {
    logs: Mutex<BTreeMap<TopicIdPartition, Vec<RecordBatch>>>,
    append_errors: Mutex<BTreeMap<TopicIdPartition, PartitionError>>,
    opening: Mutex<BTreeSet<TopicIdPartition>>,
    /// The first offset of each partition's earliest open transaction.
    unstable: Mutex<BTreeMap<TopicIdPartition, Offset>>,
    /// Dropping a sender wakes the fetch that waits for its partition to change.
    watchers: Mutex<Vec<(TopicIdPartition, oneshot::Sender<()>)>>,
    /// The leaders from which fetches have just begun to fail.
    pub(crate) lost_leaders: Mutex<Vec<BrokerId>>,
    /// The maximum number of batches per read, or 0 for no limit.
    pub(crate) batches_max: AtomicUsize,
    /// Whether to reject appends whose timeout has expired, as a partition's `Owner` does.
    pub(crate) rejects_expired: AtomicBool,
    /// Whether reads fail, as after a disk failure.
    pub(crate) fails_reads: AtomicBool,
    /// The number of reads so far.
    pub(crate) reads: AtomicUsize,
    /// Whether offset queries fail because there is no lease and no controller confirms the leader.
    pub(crate) controllers_unreachable: AtomicBool,
    /// The leader epoch that offset queries report, if it is not 0.
    pub(crate) leader_epoch: OnceLock<LeaderEpoch>,
    /// Writes the transaction markers of the partitions that it manages.
    pub(crate) marker_keeper: OnceLock<Arc<dyn MarkerWriter>>,
}

impl FakePartitions {
    /// Makes all further appends to the partition fail with `error`.
    pub(crate) fn fail_appends(&self, partition: TopicIdPartition, error: PartitionError) {
        self.append_errors.lock().insert(partition, error);
    }

    /// Sets whether the replica has finished opening. Until then, this broker does not lead the
    /// partition.
    pub(crate) fn set_open(&self, partition: TopicIdPartition, is_open: bool) {
        let mut opening = self.opening.lock();
        if is_open {
            opening.remove(&partition);
        } else {
            opening.insert(partition);
        }
        self.notify_change(partition);
    }

    fn notify_change(&self, partition: TopicIdPartition) {
        self.watchers.lock().retain(|(id, _)| *id != partition);
    }

    /// Sets the first offset of the partition's open transaction, or clears it.
    pub(crate) fn set_open_transaction(&self, partition: TopicIdPartition, offset: Option<Offset>) {
        let mut unstable = self.unstable.lock();
        match offset {
            Some(offset) => unstable.insert(partition, offset),
            None => unstable.remove(&partition),
        };
        self.notify_change(partition);
    }

    fn last_stable(&self, partition: TopicIdPartition, high_watermark: Offset) -> Offset {
        let unstable = self.unstable.lock();
        unstable.get(&partition).copied().unwrap_or(high_watermark)
    }

    /// Returns the batches in a partition's log.
    pub(crate) fn stored(&self, partition: TopicIdPartition) -> Vec<RecordBatch> {
        let logs = self.logs.lock();
        logs.get(&partition).cloned().unwrap_or_default()
    }

    fn append_in_time(
        &self,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        timeout: Duration,
    ) -> Result<AppendResponse, PartitionError> {
        if timeout.is_zero() && self.rejects_expired.load(Ordering::Relaxed) {
            return Err(not_serving("t-0", KafkaError::RequestTimedOut));
        }
        self.append_now(AppendOrigin::Client, partition, batches)
    }

    fn append_now(
        &self,
        author: AppendOrigin,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
    ) -> Result<AppendResponse, PartitionError> {
        if !self.leads(partition) {
            return Err(PartitionError::NoReplica { partition });
        }
        let append_errors = self.append_errors.lock();
        if let Some(error) = append_errors.get(&partition) {
            return Err(error.clone());
        }
        let mut logs = self.logs.lock();
        let log = logs.entry(partition).or_default();
        let base = log_end_offset(log);
        for batch in batches {
            let is_client_batch = !author.is_coordinator() && EndMarker::read(&batch).is_none();
            let batch = match is_client_batch {
                true => validate_forwarded_batch(batch)
                    .expect("the batch passes the leader's validation"),
                false => batch,
            };
            let next = log_end_offset(log);
            log.push(batch.stamped(next, LeaderEpoch(0)));
        }
        self.notify_change(partition);
        Ok(AppendResponse {
            base_offset: Some(base),
            log_append_time: None,
            leader_epoch: LeaderEpoch(0),
            is_duplicate: false,
        })
    }

    fn read_now(
        &self,
        partition: TopicIdPartition,
        query: &ReadQuery,
    ) -> Result<Records, PartitionError> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        if !self.leads(partition) {
            return Err(not_serving("t-0", KafkaError::NotLeaderOrFollower));
        }
        if self.fails_reads.load(Ordering::Relaxed) {
            return Err(not_serving("t-0", KafkaError::KafkaStorageError));
        }
        let logs = self.logs.lock();
        let log = logs.get(&partition).map_or(&[][..], Vec::as_slice);
        let high_watermark = log_end_offset(log);
        if query.offset > high_watermark {
            return Err(PartitionError::OffsetOutOfRange {
                partition: Arc::from("t-0"),
                offset: query.offset,
                log_start: Offset::ZERO,
                high_watermark,
            });
        }
        let last_stable = self.last_stable(partition, high_watermark);
        let end = match query.isolation {
            Isolation::ReadUncommitted => high_watermark,
            Isolation::ReadCommitted => last_stable,
        };
        let mut bytes = BytesMut::new();
        let batches_max = match self.batches_max.load(Ordering::Relaxed) {
            0 => usize::MAX,
            bound => bound,
        };
        for batch in log
            .iter()
            .filter(|b| b.header().last_offset() >= query.offset && b.header().base_offset < end)
            .take(batches_max)
        {
            if !bytes.is_empty() && bytes.len() + batch.bytes().len() > query.bytes_max {
                break;
            }
            bytes.extend_from_slice(batch.bytes());
        }
        Ok(Records {
            bytes: Bytes::from(bytes),
            high_watermark,
            last_stable,
            aborted: Vec::new(),
            log_start: Offset::ZERO,
            leader_epoch: LeaderEpoch(0),
        })
    }

    fn offsets_now(
        &self,
        partition: TopicIdPartition,
        timestamp_query: Option<TimestampQuery>,
    ) -> PartitionOffsets {
        let logs = self.logs.lock();
        let log = logs.get(&partition).map_or(&[][..], Vec::as_slice);
        let log_end = log_end_offset(log);
        PartitionOffsets {
            log_start: Offset::ZERO,
            high_watermark: log_end,
            last_stable: Some(self.last_stable(partition, log_end)),
            log_end,
            leader_epoch: self.leader_epoch.get().copied().unwrap_or(LeaderEpoch(0)),
            found: timestamp_query.and_then(|timestamp_query| search(log, timestamp_query)),
        }
    }
}

fn log_end_offset(log: &[RecordBatch]) -> Offset {
    log.last()
        .map_or(Offset::ZERO, |batch| batch.header().last_offset().next())
}

fn search(log: &[RecordBatch], timestamp_query: TimestampQuery) -> Option<OffsetAndTimestamp> {
    let records = log.iter().flat_map(|batch| {
        let records = batch.records().expect("not compressed");
        records.map(|record| record.expect("a good record"))
    });
    let mut candidates = records.map(|record| OffsetAndTimestamp {
        offset: record.offset,
        timestamp: record.timestamp,
    });
    match timestamp_query {
        TimestampQuery::AtLeast(at_least) => candidates.find(|it| it.timestamp >= at_least),
        TimestampQuery::Max => candidates.min_by_key(|it| std::cmp::Reverse(it.timestamp)),
    }
}

impl LocalPartitions for FakePartitions {
    fn append(
        &self,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        _acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        let keeper = self.marker_keeper.get();
        let keeper = keeper.filter(|keeper| keeper.handles(partition));
        if let (Some(keeper), Some((writer, marker))) = (keeper, marker_in(&batches)) {
            let is_bumped = batches.iter().any(EndMarker::is_bumped);
            return keeper.write(partition, writer, marker, is_bumped);
        }
        std::future::ready(self.append_in_time(partition, batches, timeout)).boxed()
    }

    fn append_from(
        &self,
        author: AppendOrigin,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        _acks: RequiredAcks,
        _timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        std::future::ready(self.append_now(author, partition, batches)).boxed()
    }

    fn append_in_order(
        &self,
        _turn: AppendOrder,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        _acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        std::future::ready(self.append_in_time(partition, batches, timeout)).boxed()
    }

    fn producers(
        &self,
        partition: TopicIdPartition,
    ) -> BoxFuture<'_, Result<Vec<SnapshotProducer>, PartitionError>> {
        let producers = self.stored(partition).into_iter().filter_map(|batch| {
            let (writer, marker) = marker_in(&[batch])?;
            Some(SnapshotProducer {
                producer: writer.id,
                epoch: writer.epoch,
                last_sequence: Sequence::NONE,
                last_batch: None,
                last_timestamp: marker.timestamp,
                coordinator_epoch: Some(marker.coordinator_epoch),
                transaction_start: None,
            })
        });
        std::future::ready(Ok(producers.collect())).boxed()
    }

    fn read(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> BoxFuture<'_, Result<Records, PartitionError>> {
        std::future::ready(self.read_now(partition, &query)).boxed()
    }

    fn offsets(
        &self,
        partition: TopicIdPartition,
        timestamp_query: Option<TimestampQuery>,
    ) -> BoxFuture<'_, Result<PartitionOffsets, PartitionError>> {
        let offsets = match self.controllers_unreachable.load(Ordering::Relaxed) {
            true => Err(PartitionError::Unconfirmed),
            false if !self.leads(partition) => {
                Err(not_serving("t-0", KafkaError::NotLeaderOrFollower))
            }
            false => Ok(self.offsets_now(partition, timestamp_query)),
        };
        std::future::ready(offsets).boxed()
    }

    fn unconfirmed_offsets(
        &self,
        partition: TopicIdPartition,
    ) -> Result<PartitionOffsets, PartitionError> {
        Ok(self.offsets_now(partition, None))
    }

    fn delete_records(
        self: Arc<Self>,
        _partition: TopicIdPartition,
        before: Offset,
        _timeout: Duration,
    ) -> BoxFuture<'static, Result<Offset, PartitionError>> {
        std::future::ready(Ok(before)).boxed()
    }

    fn end_of_epoch(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
    ) -> BoxFuture<'_, Result<EpochEnd, PartitionError>> {
        let logs = self.logs.lock();
        let log_end = log_end_offset(logs.get(&partition).map_or(&[][..], Vec::as_slice));
        // The fake has only epoch 0.
        let epoch_end = (epoch == LeaderEpoch(0)).then_some((epoch, log_end));
        std::future::ready(Ok(epoch_end)).boxed()
    }

    fn replica_state(&self, partition: TopicIdPartition) -> Result<ReplicaState, PartitionError> {
        if !self.leads(partition) {
            return Err(PartitionError::NoReplica { partition });
        }
        Ok(ReplicaState {
            is_leader: true,
            offsets: self.offsets_now(partition, None),
        })
    }

    fn leader_epochs(&self, _: TopicIdPartition) -> Result<EpochCache, PartitionError> {
        let mut epochs = EpochCache::default();
        let assigned = epochs.assign(LeaderEpoch(0), Offset::ZERO);
        assigned.expect("an empty cache accepts any epoch");
        Ok(epochs)
    }

    fn read_replica(
        &self,
        partition: TopicIdPartition,
        query: ReadQuery,
    ) -> BoxFuture<'_, Result<Records, PartitionError>> {
        self.read(partition, query)
    }

    fn wait_for_change(
        &self,
        partition: TopicIdPartition,
        _: ReadBounds,
        _: Offset,
    ) -> BoxFuture<'static, ()> {
        let (sender, changed) = oneshot::channel();
        self.watchers.lock().push((partition, sender));
        changed.map(drop).boxed()
    }

    fn leaders_lost_within(&self, _: Duration) -> Vec<BrokerId> {
        self.lost_leaders.lock().clone()
    }

    fn delegate_read(&self, _: TopicIdPartition, _: BrokerId, _: Offset) -> bool {
        false
    }

    fn is_replicating(&self, _: TopicIdPartition, _: BrokerId) -> bool {
        false
    }

    fn record_follower_read(&self, _: BrokerId, _: Duration) {}

    fn search_replica(
        &self,
        partition: TopicIdPartition,
        query: TimestampQuery,
    ) -> BoxFuture<'_, Result<Option<OffsetAndTimestamp>, PartitionError>> {
        std::future::ready(Ok(self.offsets_now(partition, Some(query)).found)).boxed()
    }

    fn leads(&self, partition: TopicIdPartition) -> bool {
        let opening = self.opening.lock();
        !opening.contains(&partition)
    }

    fn log_bytes(&self, partition: TopicIdPartition) -> Option<u64> {
        let logs = self.logs.lock();
        let batches = logs.get(&partition).into_iter().flatten();
        Some(batches.map(|batch| batch.bytes().len() as u64).sum())
    }

    fn log_dirs(&self) -> Vec<LogDirContent> {
        let logs = self.logs.lock();
        let in_dir = |(partition, log): (&TopicIdPartition, &Vec<RecordBatch>)| ReplicaInDir {
            partition: *partition,
            bytes: log.iter().map(|batch| batch.bytes().len() as u64).sum(),
            lag: 0,
        };
        vec![LogDirContent {
            path: "/data".into(),
            has_failed: false,
            space: Some((100, 50)),
            replicas: logs.iter().map(in_dir).collect(),
        }]
    }

    fn reassigning_replicas(&self) -> Vec<ReplicaSize> {
        let logs = self.logs.lock();
        let size = |(partition, log): (&TopicIdPartition, &Vec<_>)| ReplicaSize {
            partition: *partition,
            bytes: u64::try_from(log.len()).unwrap_or(u64::MAX),
            bytes_per_second: 0,
        };
        logs.iter().map(size).collect()
    }

    fn replica_ends(&self, _: Vec<TopicIdPartition>) -> BoxFuture<'_, Vec<ReplicaEnd>> {
        std::future::ready(Vec::new()).boxed()
    }

    fn fetch<'a>(
        &'a self,
        _follower: &'a mut FollowerSession,
        _request: IncrementalFetchRequest,
    ) -> BoxFuture<'a, ReplicaFetchResponse> {
        let partitions = Vec::new();
        std::future::ready(ReplicaFetchResponse { partitions }).boxed()
    }
}

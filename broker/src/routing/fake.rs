//! What unit tests route to: partitions in memory, and images made by hand.

mod images;
mod replica_reads;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::{BoxFuture, FutureExt as _};
use parking_lot::Mutex;
use trimaran_api::replica::{
    AppendResponse, FetchQuestion, Isolation, OffsetAndTimestamp, PartitionOffsets, ReadQuery,
    ReplicaEnd, ReplicaFetchResponse, ReplicaSize, RequiredAcks, TimestampQuery,
};
use trimaran_commit_log::{Sequence, SnapshotProducer};
use trimaran_data_plane::partition::{Author, EpochEnd, PartitionError, Turn, not_serving};
use trimaran_data_plane::replicas::{
    FollowerSession, LogDirContent, MarkerKeeper, ReplicaInDir, marker_in,
};
use trimaran_records::{EndMarker, RecordBatch, validate_forwarded_batch};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::{LocalPartitions, Records};
pub(crate) use images::{
    image, image_with, partition, uuid, with_address, with_fenced, with_topic,
};

/// Logs in memory; every partition exists and everything is committed at once.
#[derive(Debug, Default)]
pub(crate) struct FakePartitions {
    logs: Mutex<BTreeMap<TopicIdPartition, Vec<RecordBatch>>>,
    refusals: Mutex<BTreeMap<TopicIdPartition, PartitionError>>,
    opening: Mutex<BTreeSet<TopicIdPartition>>,
    /// Where the first open transaction of a partition begins.
    unstable: Mutex<BTreeMap<TopicIdPartition, Offset>>,
    /// Most batches that one read gives; 0 is no bound.
    pub(crate) batches_max: AtomicUsize,
    /// Whether what comes too late is refused, as by the owner of a partition.
    pub(crate) refuses_late: AtomicBool,
    /// Its disk has failed.
    pub(crate) gives_no_records: AtomicBool,
    /// How often something was read.
    pub(crate) reads: AtomicUsize,
    /// Nobody has a lease, and no controller says who leads.
    pub(crate) controllers_are_silent: AtomicBool,
    /// Who writes the ends of transactions itself.
    pub(crate) marker_keeper: OnceLock<Arc<dyn MarkerKeeper>>,
}

impl FakePartitions {
    /// Every append to the partition is refused from now on.
    pub(crate) fn refuse(&self, partition: TopicIdPartition, refusal: PartitionError) {
        self.refusals.lock().insert(partition, refusal);
    }

    /// The partition is to be led here, and is not yet; or is by now.
    pub(crate) fn open(&self, partition: TopicIdPartition, is_open: bool) {
        let mut opening = self.opening.lock();
        if is_open {
            opening.remove(&partition);
        } else {
            opening.insert(partition);
        }
    }

    /// A transaction that began at `offset` is open; or none is any more.
    pub(crate) fn hold(&self, partition: TopicIdPartition, offset: Option<Offset>) {
        let mut unstable = self.unstable.lock();
        match offset {
            Some(offset) => unstable.insert(partition, offset),
            None => unstable.remove(&partition),
        };
    }

    fn last_stable(&self, partition: TopicIdPartition, high_watermark: Offset) -> Offset {
        let unstable = self.unstable.lock();
        unstable.get(&partition).copied().unwrap_or(high_watermark)
    }

    /// The batches of a partition, as they lie in its log.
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
        if timeout.is_zero() && self.refuses_late.load(Ordering::Relaxed) {
            return Err(not_serving("t-0", KafkaError::RequestTimedOut));
        }
        self.append_now(Author::Client, partition, batches)
    }

    fn append_now(
        &self,
        author: Author,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
    ) -> Result<AppendResponse, PartitionError> {
        if !self.leads(partition) {
            return Err(PartitionError::NoReplica { partition });
        }
        let refusals = self.refusals.lock();
        if let Some(refusal) = refusals.get(&partition) {
            return Err(refusal.clone());
        }
        let mut logs = self.logs.lock();
        let log = logs.entry(partition).or_default();
        let base = end(log);
        for batch in batches {
            let is_clients = !author.is_coordinator() && EndMarker::read(&batch).is_none();
            let batch = match is_clients {
                true => validate_forwarded_batch(batch).expect("a batch that a leader takes"),
                false => batch,
            };
            let next = end(log);
            log.push(batch.stamped(next, LeaderEpoch(0)));
        }
        Ok(AppendResponse {
            base_offset: Some(base),
            log_append_time: None,
            leader_epoch: LeaderEpoch(0),
            is_repetition: false,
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
        if self.gives_no_records.load(Ordering::Relaxed) {
            return Err(not_serving("t-0", KafkaError::KafkaStorageError));
        }
        let logs = self.logs.lock();
        let log = logs.get(&partition).map_or(&[][..], Vec::as_slice);
        let high_watermark = end(log);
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
        wanted: Option<TimestampQuery>,
    ) -> PartitionOffsets {
        let logs = self.logs.lock();
        let log = logs.get(&partition).map_or(&[][..], Vec::as_slice);
        let log_end = end(log);
        PartitionOffsets {
            log_start: Offset::ZERO,
            high_watermark: log_end,
            last_stable: Some(self.last_stable(partition, log_end)),
            log_end,
            leader_epoch: LeaderEpoch(0),
            found: wanted.and_then(|wanted| search(log, wanted)),
        }
    }
}

fn end(log: &[RecordBatch]) -> Offset {
    log.last()
        .map_or(Offset::ZERO, |batch| batch.header().last_offset().next())
}

fn search(log: &[RecordBatch], wanted: TimestampQuery) -> Option<OffsetAndTimestamp> {
    let records = log.iter().flat_map(|batch| {
        let records = batch.records().expect("not compressed");
        records.map(|record| record.expect("a good record"))
    });
    let mut found = records.map(|record| OffsetAndTimestamp {
        offset: record.offset,
        timestamp: record.timestamp,
    });
    match wanted {
        TimestampQuery::AtLeast(at_least) => found.find(|it| it.timestamp >= at_least),
        TimestampQuery::Max => found.min_by_key(|it| std::cmp::Reverse(it.timestamp)),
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
        let keeper = keeper.filter(|keeper| keeper.keeps(partition));
        if let (Some(keeper), Some((writer, marker))) = (keeper, marker_in(&batches)) {
            return keeper.write(partition, writer, marker);
        }
        std::future::ready(self.append_in_time(partition, batches, timeout)).boxed()
    }

    fn append_from(
        &self,
        author: Author,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        _acks: RequiredAcks,
        _timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        std::future::ready(self.append_now(author, partition, batches)).boxed()
    }

    fn append_in_turn(
        &self,
        _turn: Turn,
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
        let ends = self.stored(partition).into_iter().filter_map(|batch| {
            let (writer, marker) = marker_in(&[batch])?;
            Some(SnapshotProducer {
                producer: writer.id,
                epoch: writer.epoch,
                last_sequence: Sequence::NONE,
                last_batch: None,
                last_timestamp: marker.timestamp,
                coordinator_epoch: Some(marker.coordinator_epoch),
                transaction_first: None,
            })
        });
        std::future::ready(Ok(ends.collect())).boxed()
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
        wanted: Option<TimestampQuery>,
    ) -> BoxFuture<'_, Result<PartitionOffsets, PartitionError>> {
        let offsets = match self.controllers_are_silent.load(Ordering::Relaxed) {
            true => Err(PartitionError::Unconfirmed),
            false if !self.leads(partition) => {
                Err(not_serving("t-0", KafkaError::NotLeaderOrFollower))
            }
            false => Ok(self.offsets_now(partition, wanted)),
        };
        std::future::ready(offsets).boxed()
    }

    fn own_offsets(&self, partition: TopicIdPartition) -> Result<PartitionOffsets, PartitionError> {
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
        let log_end = end(logs.get(&partition).map_or(&[][..], Vec::as_slice));
        // There is one epoch only.
        let found = (epoch == LeaderEpoch(0)).then_some((epoch, log_end));
        std::future::ready(Ok(found)).boxed()
    }

    fn leads(&self, partition: TopicIdPartition) -> bool {
        let opening = self.opening.lock();
        !opening.contains(&partition)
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

    fn moving(&self) -> Vec<ReplicaSize> {
        let logs = self.logs.lock();
        let size = |(partition, log): (&TopicIdPartition, &Vec<_>)| ReplicaSize {
            partition: *partition,
            bytes: u64::try_from(log.len()).unwrap_or(u64::MAX),
            bytes_per_second: 0,
        };
        logs.iter().map(size).collect()
    }

    fn ends(&self, _: Vec<TopicIdPartition>) -> BoxFuture<'_, Vec<ReplicaEnd>> {
        std::future::ready(Vec::new()).boxed()
    }

    fn fetch<'a>(
        &'a self,
        _follower: &'a mut FollowerSession,
        _question: FetchQuestion,
    ) -> BoxFuture<'a, ReplicaFetchResponse> {
        let partitions = Vec::new();
        std::future::ready(ReplicaFetchResponse { partitions }).boxed()
    }
}

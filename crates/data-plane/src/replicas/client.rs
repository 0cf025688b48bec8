//! The client operations on this broker's replicas, including the reads that a follower serves as
//! well as the leader (KIP-392).
//!
//! A follower returns only records below its own high watermark, so they are committed. Its offsets can lag behind
//! the leader's, which is why they need no proof of leadership.
//!
//! The large futures are boxed, so that the crates which await them neither embed nor compile them.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use trimaran_commit_log::{EpochCache, ReadError, SnapshotProducer};
use trimaran_records::{BatchProducer, EndMarker, RecordBatch};
use trimaran_types::replica::AppendCondition;
use trimaran_types::replica::{
    AppendResponse, Isolation, OffsetAndTimestamp, PartitionOffsets, ReadBounds, ReadQuery,
    RequiredAcks, TimestampQuery,
};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::Replicas;
use super::timestamp_search::search;
use crate::partition::{
    AppendOrder, AppendOrigin, EpochEnd, PartitionError, PartitionHandle, PartitionRecords,
    PartitionRole, not_serving,
};

impl Replicas {
    /// Appends to a partition that this broker leads. A transaction marker is written as a
    /// coordinator append. Transactional records must come from their coordinator too.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::append`], and with `NOT_LEADER_OR_FOLLOWER` if this broker has
    /// no replica or is resigning.
    pub fn append(
        &self,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        Box::pin(async move {
            match marker_in(&batches) {
                None => {
                    let is_transactional = batches
                        .iter()
                        .any(|batch| batch.header().attributes.is_transactional());
                    let origin = if is_transactional {
                        AppendOrigin::CoordinatedClient
                    } else {
                        AppendOrigin::Client
                    };
                    self.append_from(origin, partition, batches, acks, timeout)
                        .await
                }
                Some((writer, marker)) => {
                    let keeper = self.marker_writer.get();
                    if let Some(keeper) = keeper.filter(|keeper| keeper.handles(partition)) {
                        let is_bumped = batches.iter().any(EndMarker::is_bumped);
                        return keeper.write(partition, writer, marker, is_bumped).await;
                    }
                    let origin = AppendOrigin::Coordinator(None);
                    self.append_from(origin, partition, batches, acks, timeout)
                        .await
                }
            }
        })
    }

    /// Appends a client's batches if the log is in the state `expected`.
    ///
    /// # Errors
    /// Fails like [`Replicas::append`]. It reports another end only once that is committed and the leadership is
    /// confirmed. Otherwise a writer could lose against records that the next leader does not have.
    pub fn append_at(
        &self,
        expected: AppendCondition,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        Box::pin(async move {
            let deadline = tokio::time::Instant::now() + timeout;
            let origin = AppendOrigin::ConditionalClient(expected);
            let result = self
                .append_from(origin, partition, batches, RequiredAcks::All, timeout)
                .await;
            let Err(PartitionError::UnexpectedEnd {
                partition: name,
                end,
                leader_epoch,
                ..
            }) = &result
            else {
                return result;
            };
            let handle = self.local_replica(partition)?;
            let mut statuses = handle.watch();
            let settled = statuses.wait_for(|status| {
                status.high_watermark >= *end
                    || status.role != PartitionRole::Leader
                    || status.leader_epoch != Some(*leader_epoch)
            });
            if tokio::time::timeout_at(deadline, settled).await.is_err() {
                return Err(not_serving(name, KafkaError::NotEnoughReplicas));
            }
            let confirmed = self.offsets_of(&handle).await?;
            if confirmed.leader_epoch != *leader_epoch || confirmed.high_watermark < *end {
                return Err(not_serving(name, KafkaError::NotLeaderOrFollower));
            }
            result
        })
    }

    /// Appends batches from the given origin.
    ///
    /// # Errors
    /// Fails like [`Replicas::append`].
    pub fn append_from(
        &self,
        origin: AppendOrigin,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        Box::pin(async move {
            let handle = self.local_replica(partition)?;
            let _in_flight = self.track_append(handle.topic())?;
            let order = AppendOrder::default();
            let appended = handle.append_ordered(order, origin, batches, acks, timeout);
            let result = appended.await;
            self.observe_append(partition, acks, timeout, &result);
            result
        })
    }

    /// Appends a client's batches, and releases `order` once no later append can overtake them.
    ///
    /// # Errors
    /// Fails like [`Replicas::append`].
    pub fn append_ordered(
        &self,
        order: AppendOrder,
        partition: TopicIdPartition,
        batches: Vec<RecordBatch>,
        acks: RequiredAcks,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>> {
        Box::pin(async move {
            let handle = self.local_replica(partition)?;
            let _in_flight = self.track_append(handle.topic())?;
            let appended =
                handle.append_ordered(order, AppendOrigin::Client, batches, acks, timeout);
            let result = appended.await;
            self.observe_append(partition, acks, timeout, &result);
            result
        })
    }

    /// Returns the producer state of this broker's replica, whether it is the leader or a follower.
    ///
    /// # Errors
    /// Fails if this broker has no replica of the partition or the replica has failed.
    pub async fn producers(
        &self,
        partition: TopicIdPartition,
    ) -> Result<Vec<SnapshotProducer>, PartitionError> {
        self.local_replica(partition)?.producers().await
    }

    /// Reads from a partition that this broker leads.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::read`], and with `NOT_LEADER_OR_FOLLOWER` if this broker has
    /// no replica. An offset beyond the log end is reported as out of range only after the
    /// controllers or the followers confirm this broker's leadership. If neither can, the read
    /// fails with `OFFSET_NOT_AVAILABLE`.
    pub fn read<'a>(
        &'a self,
        partition: TopicIdPartition,
        query: &'a ReadQuery,
    ) -> BoxFuture<'a, Result<PartitionRecords, PartitionError>> {
        Box::pin(async move {
            self.read_count.fetch_add(1, Ordering::Relaxed);
            let handle = self.local_replica(partition)?;
            let status = handle.status();
            match handle.read(query).await {
                Err(error @ PartitionError::OffsetOutOfRange { .. })
                    if query.offset > status.log_start =>
                {
                    let epoch = status.leader_epoch;
                    self.leader_proof.confirm(&handle, epoch).await?;
                    Err(error)
                }
                Err(error) if error.kafka_error() == KafkaError::KafkaStorageError => {
                    let before = handle.status().high_watermark;
                    self.verify_corruption(&handle, query.offset, before).await;
                    Err(error)
                }
                result => result,
            }
        })
    }

    /// Rereads a range after a failed read, and takes the replica out of service if it is corrupt.
    pub(crate) async fn verify_corruption(
        &self,
        handle: &PartitionHandle,
        from: Offset,
        before: Offset,
    ) {
        // Report only after the read has completed; see `Replicas::report_suspect`.
        if is_damaged(handle, from, before).await {
            self.report_suspect(handle);
        }
    }

    /// Returns the offsets of a partition that this broker leads.
    ///
    /// The end offset is never lower than one that another reader saw before this call. To
    /// guarantee that without a lease, the controllers or the followers must confirm that this
    /// broker is still the leader.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::offsets`], with `NOT_LEADER_OR_FOLLOWER` if this broker has no
    /// replica or is no longer the leader, and with `OFFSET_NOT_AVAILABLE` if its leadership cannot
    /// be confirmed.
    pub fn offsets(
        &self,
        partition: TopicIdPartition,
    ) -> BoxFuture<'_, Result<PartitionOffsets, PartitionError>> {
        Box::pin(async move { self.offsets_of(&self.local_replica(partition)?).await })
    }

    /// Returns the offsets and, with a `query`, the record that matches it.
    ///
    /// # Errors
    /// Fails like [`Replicas::offsets`] or [`Replicas::offsets_by_time`].
    pub async fn query_offsets(
        &self,
        partition: TopicIdPartition,
        query: Option<TimestampQuery>,
    ) -> Result<PartitionOffsets, PartitionError> {
        match query {
            None => self.offsets(partition).await,
            Some(query) => Box::pin(self.offsets_by_time(partition, query)).await,
        }
    }

    /// Returns the offsets without confirming the leadership, so they are stale if this broker has been
    /// deposed.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::offsets`], or if this broker has no replica.
    pub fn unconfirmed_offsets(
        &self,
        partition: TopicIdPartition,
    ) -> Result<PartitionOffsets, PartitionError> {
        self.local_replica(partition)?.offsets()
    }

    /// Returns [`Replicas::unconfirmed_offsets`] with a log start offset that is exact. Elsewhere it is
    /// zero while the leader of a tiered partition cannot read its manifest.
    ///
    /// # Errors
    /// Fails like that method and like [`Replicas::log_start`].
    pub async fn offsets_with_start(
        &self,
        partition: TopicIdPartition,
    ) -> Result<PartitionOffsets, PartitionError> {
        self.log_start(partition).await?;
        self.unconfirmed_offsets(partition)
    }

    /// Returns whether the local replica is the leader, or has failed and stays offline until the next
    /// start.
    pub fn leads(&self, partition: TopicIdPartition) -> bool {
        let role = self.get(partition).map(|it| it.status().role);
        matches!(role, Some(PartitionRole::Leader | PartitionRole::Failed))
    }

    /// Returns the bounds of a partition, if this broker serves its reads as the leader.
    pub fn leader_bounds(&self, partition: TopicIdPartition) -> Option<ReadBounds> {
        self.get(partition)?.leader_bounds()
    }

    /// Completes when a read at `offset` would no longer report `seen`, or would fail.
    pub fn wait_for_change(
        &self,
        partition: TopicIdPartition,
        seen: ReadBounds,
        offset: Offset,
    ) -> BoxFuture<'static, ()> {
        match self.get(partition) {
            Some(handle) => Box::pin(handle.wait_for_change(seen, offset)),
            None => Box::pin(std::future::ready(())),
        }
    }

    /// Completes when a read at `offset` that is not ready should be abandoned in favour of other
    /// partitions: at once if it waits for the bucket, or else when its log directory is stalled and the
    /// broker has others.
    pub async fn read_stalled(&self, partition: TopicIdPartition, offset: Offset) {
        match self.get(partition) {
            Some(handle) if handle.status().is_tiered && offset < handle.status().local_start => {}
            Some(handle) => handle.directory_stalled().await,
            None => std::future::pending().await,
        }
    }

    /// Returns the log start offset of a partition that this broker leads.
    ///
    /// # Errors
    /// Fails if this broker has no replica, or cannot read the manifest of a tiered partition.
    pub async fn log_start(&self, partition: TopicIdPartition) -> Result<Offset, PartitionError> {
        let handle = self.local_replica(partition)?;
        handle.wait_for_log_start().await;
        match handle.status() {
            status if status.is_start_unknown => Err(handle.manifest_unknown()),
            status => Ok(status.log_start),
        }
    }

    /// Returns the number of calls to [`Replicas::read`] and [`Replicas::read_replica`] since start-up.
    pub fn read_count(&self) -> u64 {
        self.read_count.load(Ordering::Relaxed)
    }

    /// Implements [`Replicas::offsets`] for a given replica.
    pub(super) async fn offsets_of(
        &self,
        handle: &PartitionHandle,
    ) -> Result<PartitionOffsets, PartitionError> {
        handle.wait_for_log_start().await;
        let offsets = handle.offsets()?;
        if self
            .leader_proof
            .by_lease(handle.id(), offsets.leader_epoch)
        {
            return Ok(offsets);
        }
        let epoch = Some(offsets.leader_epoch);
        self.leader_proof.confirm(handle, epoch).await?;
        Ok(offsets)
    }

    /// Returns the end offset of a leader epoch in a partition that this broker leads.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::end_of_epoch`], and with `NOT_LEADER_OR_FOLLOWER` if this
    /// broker has no replica.
    pub async fn end_of_epoch(
        &self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
    ) -> Result<EpochEnd, PartitionError> {
        let handle = self.local_replica(partition)?;
        let end = handle.end_of_epoch(epoch).await?;
        let first_local = handle
            .reader()
            .epochs()
            .entries()
            .first()
            .map(|it| it.epoch);
        if handle.tiered_manifest().is_none() || first_local.is_some_and(|first| first <= epoch) {
            return Ok(end);
        }
        let epochs = self.leader_epochs(partition)?;
        Ok(epochs.end_offset_for(epoch, handle.status().log_end))
    }

    /// Deletes the records below `before`, and returns the new log start offset once it is
    /// persisted.
    ///
    /// # Errors
    /// Fails like [`PartitionHandle::delete_records`], and with `KAFKA_STORAGE_ERROR` if the offset
    /// cannot be written.
    pub async fn delete_records(
        self: &Arc<Self>,
        partition: TopicIdPartition,
        before: Offset,
        timeout: Duration,
    ) -> Result<Offset, PartitionError> {
        let handle = self.local_replica(partition)?;
        let log_start = handle.delete_records(before, timeout).await?;
        let replicas = Arc::clone(self);
        let id = handle.directory_id();
        let written = trimaran_runtime::spawn_blocking(move || match replicas.dirs.get(id) {
            Some(dir) => dir.dir.write_log_starts(),
            None => Ok(()),
        });
        let cause = match written.await {
            Ok(Ok(())) => return Ok(log_start),
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        Err(PartitionError::LogStartNotWritten { cause })
    }

    /// Returns this broker's replica of a partition, if it has one.
    #[must_use]
    pub fn get(&self, partition: TopicIdPartition) -> Option<PartitionHandle> {
        self.table.get(partition)
    }

    pub(super) fn local_replica(
        &self,
        partition: TopicIdPartition,
    ) -> Result<PartitionHandle, PartitionError> {
        self.table
            .get(partition)
            .ok_or_else(|| self.not_open_error(partition))
    }
}

/// Retries a failed read, and returns whether it finds corruption again.
pub(super) async fn is_damaged(handle: &PartitionHandle, from: Offset, before: Offset) -> bool {
    let reread = handle.read_log(move |log| log.read(from, before, 1)).await;
    let error = reread.ok().and_then(Result::err);
    let Some(error) = error.filter(ReadError::is_damage) else {
        return false;
    };
    tracing::error!(
        partition = %handle.topic(),
        %error,
        "a read found damaged records: check the disk"
    );
    true
}

/// The role and offsets of a local replica that leads or follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaState {
    /// Whether the replica leads, according to this broker's metadata.
    pub is_leader: bool,
    /// The replica's own offsets and its current leader epoch.
    pub offsets: PartitionOffsets,
}

impl Replicas {
    /// Returns the role and offsets of the local replica, without contacting another node.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` if this broker has no replica or the partition has no leader, and
    /// `KAFKA_STORAGE_ERROR` if the replica has failed.
    pub fn replica_state(
        &self,
        partition: TopicIdPartition,
    ) -> Result<ReplicaState, PartitionError> {
        state_of(&self.local_replica(partition)?)
    }

    /// Returns the leader epochs of the local replica and of its records in the bucket. A leader's own epoch is included before its first record.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` if this broker has no replica.
    pub fn leader_epochs(&self, partition: TopicIdPartition) -> Result<EpochCache, PartitionError> {
        let handle = self.local_replica(partition)?;
        let status = handle.status();
        let mut epochs = handle.reader().epochs();
        if let Some(manifest) = handle.tiered_manifest() {
            let remote = manifest
                .epochs
                .iter()
                .filter(|it| it.start < status.local_start);
            let remote = remote.map(|it| (it.epoch, it.start));
            let local = std::mem::take(&mut epochs);
            for (epoch, start) in
                remote.chain(local.entries().iter().map(|it| (it.epoch, it.start)))
            {
                // Both lists have the epoch at the local start offset.
                let _ = epochs.assign(epoch, start);
            }
        }
        if let (Some(epoch), Some(start)) = (status.leader_epoch, status.epoch_start) {
            // `assign` fails only if the log already has a later epoch, whose start is the end of
            // this epoch.
            let _ = epochs.assign(epoch, start);
        }
        Ok(epochs)
    }

    /// Reads committed records from the local replica, whether it leads or follows.
    ///
    /// # Errors
    /// See [`Replicas::read`]. A follower's `OFFSET_OUT_OF_RANGE` describes only its own log.
    pub fn read_replica<'a>(
        &'a self,
        partition: TopicIdPartition,
        query: &'a ReadQuery,
    ) -> BoxFuture<'a, Result<PartitionRecords, PartitionError>> {
        Box::pin(async move {
            match self.read(partition, query).await {
                Err(error) if error.kafka_error() == KafkaError::NotLeaderOrFollower => {}
                result => return result,
            }
            let handle = self.local_replica(partition)?;
            let result = handle.read_as(PartitionRole::Follower, query).await;
            if result.as_ref().err().map(PartitionError::kafka_error)
                == Some(KafkaError::KafkaStorageError)
            {
                let high_watermark = handle.status().high_watermark;
                self.verify_corruption(&handle, query.offset, high_watermark)
                    .await;
            }
            result
        })
    }

    /// Searches the whole local log by timestamp, including records that are not committed yet.
    ///
    /// # Errors
    /// Those of [`Replicas::replica_state`], and those of the search in [`Replicas::offsets_by_time`].
    pub fn search_replica(
        &self,
        partition: TopicIdPartition,
        query: TimestampQuery,
    ) -> BoxFuture<'_, Result<Option<OffsetAndTimestamp>, PartitionError>> {
        Box::pin(async move {
            let handle = self.local_replica(partition)?;
            let log_end = state_of(&handle)?.offsets.log_end;
            let reader = handle.reader().clone();
            let search = move || search(&reader, query, log_end);
            match self.searches.run(&handle, search).await? {
                Ok(found) => Ok(found),
                Err(error) => Err(self.search_failed(&handle, log_end, error).await),
            }
        })
    }
}

fn state_of(handle: &PartitionHandle) -> Result<ReplicaState, PartitionError> {
    let status = handle.status();
    let error = match (status.role, status.leader_epoch) {
        (PartitionRole::Leader | PartitionRole::Follower, Some(leader_epoch)) => {
            return Ok(ReplicaState {
                is_leader: status.role == PartitionRole::Leader,
                offsets: PartitionOffsets {
                    log_start: status.log_start,
                    high_watermark: status.high_watermark,
                    last_stable: Some(status.end_for(Isolation::ReadCommitted)),
                    log_end: status.log_end,
                    leader_epoch,
                    found: None,
                    lacks_start: status.lacks_start(),
                },
            });
        }
        (PartitionRole::Failed, _) => KafkaError::KafkaStorageError,
        _ => KafkaError::NotLeaderOrFollower,
    };
    Err(not_serving(&handle.topic().to_string(), error))
}

/// Writes transaction markers for some partitions. Group coordinators implement it, because markers
/// commit or abort their pending offsets.
pub trait MarkerWriter: Debug + Send + Sync + 'static {
    /// Returns whether this writer handles the partition's markers.
    fn handles(&self, partition: TopicIdPartition) -> bool;

    /// Writes the marker that ends the transaction of `writer`. `is_bumped` is the result of
    /// [`EndMarker::is_bumped`].
    fn write(
        &self,
        partition: TopicIdPartition,
        writer: BatchProducer,
        marker: EndMarker,
        is_bumped: bool,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>>;
}

impl Replicas {
    /// Installs the marker writer. Only the first call has an effect.
    pub fn set_marker_writer(&self, writer: Arc<dyn MarkerWriter>) {
        let _ = self.marker_writer.set(writer);
    }
}

/// Returns the producer and marker if `batches` is a single transaction marker.
pub fn marker_in(batches: &[RecordBatch]) -> Option<(BatchProducer, EndMarker)> {
    let [batch] = batches else { return None };
    Some((batch.header().producer?, EndMarker::read(batch)?))
}

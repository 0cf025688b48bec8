//! Reads that bypass the owner: the long polls of consumers, and the limits on disk reads.
//!
//! Data in memory, including the page cache, is read on the calling thread. Other reads wait for the disk on a
//! blocking thread. Each log directory has its own limits, so that a hung disk cannot use up those of the others.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use trimaran_commit_log::{AbortedTransaction, FileRange, LogReader, ReadError, without_blocking};
use trimaran_records::BatchHeader;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};
use trimaran_types::replica::{AbortedRange, Isolation, ReadBounds, ReadQuery, ReplicaEnd};
use trimaran_types::{KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::error::{PartitionError, not_serving};
use super::handle::PartitionHandle;
use super::status::{LocalReplicaStatus, PartitionRole};
use crate::blocking;
use crate::blocking::BlockingTaskError;

/// The number of leader epochs that a replica reports for a comparison of the logs.
const EPOCHS_REPORTED_MAX: usize = 32;
/// The size of the reads that pass a run of empty batches.
const SKIPPED_BYTES_PER_READ: usize = 256 * 1024;

/// Describes the end of a log, without the state of its replica. May block on the disk.
pub(crate) fn describe_end(partition: TopicIdPartition, log: &LogReader) -> ReplicaEnd {
    let (log_start, log_end, epochs) = (log.log_start(), log.log_end(), log.epochs());
    let last = Offset(log_end.0.saturating_sub(1)).max(log_start);
    let batch = log.read(last, log_end, 1).ok();
    let header = batch.and_then(|bytes| BatchHeader::parse(&bytes).ok());
    let entries = epochs.entries();
    let latest = &entries[entries.len().saturating_sub(EPOCHS_REPORTED_MAX)..];
    ReplicaEnd {
        partition,
        last_epoch: epochs.latest(),
        log_end,
        last_timestamp: header.map(|header| header.max_timestamp),
        high_watermark: None,
        kept_from: None,
        log_start: Some(log_start),
        epochs: latest
            .iter()
            .map(|entry| (entry.epoch, entry.start))
            .collect(),
        lacks_start: false,
    }
}

/// The result of a read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionRecords {
    /// Whole batches, of which the first may start before the requested offset. Empty on timeout.
    pub bytes: Bytes,
    /// The high watermark, which is the first offset that consumers may not read.
    pub high_watermark: Offset,
    /// The last stable offset, which bounds `read_committed` reads.
    pub last_stable: Offset,
    /// The aborted transactions that overlap the batches, for `read_committed` reads.
    pub aborted: Vec<AbortedRange>,
    /// The log start offset.
    pub log_start: Offset,
    /// The offset from which this broker's replica has lost the records before `log_start`, although nothing has deleted them.
    pub lost_from: Option<Offset>,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
}

impl PartitionRecords {
    /// Returns the state of the replica in which these records were read.
    #[must_use]
    pub const fn bounds(&self) -> ReadBounds {
        ReadBounds {
            leader_epoch: self.leader_epoch,
            log_start: self.log_start,
            last_stable: self.last_stable,
            high_watermark: self.high_watermark,
        }
    }

    /// Returns the offsets of a replica that leads or follows, without any records.
    fn of_status(status: &LocalReplicaStatus) -> Option<Self> {
        let serves = matches!(status.role, PartitionRole::Leader | PartitionRole::Follower);
        let leader_epoch = status.leader_epoch.filter(|_| serves)?;
        Some(Self::without_records(status, leader_epoch))
    }

    fn without_records(status: &LocalReplicaStatus, leader_epoch: LeaderEpoch) -> Self {
        Self {
            bytes: Bytes::new(),
            high_watermark: status.high_watermark,
            last_stable: status.end_for(Isolation::ReadCommitted),
            aborted: Vec::new(),
            log_start: status.log_start,
            lost_from: status.lost_from.filter(|_| status.lacks_start()),
            leader_epoch,
        }
    }
}

impl PartitionHandle {
    /// Returns the bounds of the log, if this replica serves reads as the leader.
    #[must_use]
    pub fn leader_bounds(&self) -> Option<ReadBounds> {
        let status = self.status();
        let is_serving = status.role == PartitionRole::Leader && !status.is_restoring;
        let records = PartitionRecords::of_status(&status).filter(|_| is_serving)?;
        Some(records.bounds())
    }

    /// Completes when a read at `offset` would no longer report `seen`, or would fail. The future
    /// does not keep the replica open.
    pub fn wait_for_change(
        &self,
        seen: ReadBounds,
        offset: Offset,
    ) -> impl Future<Output = ()> + use<> {
        let mut watch = self.watch();
        async move {
            let has_changed = |status: &LocalReplicaStatus| {
                let bounds = PartitionRecords::of_status(status).map(|records| records.bounds());
                bounds != Some(seen) || status.log_end < offset
            };
            // An error means that the owner has exited, which is a change too.
            let _ = watch.wait_for(has_changed).await;
        }
    }

    /// Locates committed records that can be sent from their file, as leader or follower, and returns
    /// them with the replica's offsets. Returns `None` if the caller must read the records instead.
    #[must_use]
    pub fn locate_verified(&self, query: &ReadQuery) -> Option<(PartitionRecords, FileRange)> {
        let status = self.status();
        let (from, end) = (query.offset, status.end_for(query.isolation));
        let mut records = PartitionRecords::of_status(&status).filter(|_| from < end)?;
        if status.is_restoring || from < status.log_start {
            return None;
        }
        let bytes_max = query.bytes_max.min(READ_BYTES_MAX);
        let range = self.reader().locate_verified(from, end, bytes_max)?;
        if query.isolation == Isolation::ReadCommitted {
            let aborted = self.read_cached(|log| aborted_since(log, from, range.offsets().end));
            records.aborted = to_ranges(aborted?.ok()?);
        }
        self.check_history(&status).ok()?;
        Some((records, range))
    }

    /// Reads committed records starting at `query.offset`, waiting up to `query.wait_ms` for them.
    ///
    /// # Errors
    /// Fails with `OFFSET_OUT_OF_RANGE` (including the log's bounds) or `KAFKA_STORAGE_ERROR`.
    /// Fails with `NOT_LEADER_OR_FOLLOWER` if the replica is not the leader or loses leadership
    /// while the read waits.
    pub async fn read(&self, query: &ReadQuery) -> Result<PartitionRecords, PartitionError> {
        self.read_as(PartitionRole::Leader, query).await
    }

    /// Reads as [`Self::read`] does, and fails with `NOT_LEADER_OR_FOLLOWER` unless the replica has `role`
    /// throughout.
    pub(crate) async fn read_as(
        &self,
        role: PartitionRole,
        query: &ReadQuery,
    ) -> Result<PartitionRecords, PartitionError> {
        let wait = Duration::from_millis(query.wait_ms.min(LONG_POLL_MS_MAX));
        let deadline = Instant::now() + wait;
        let mut watch = self.watch();
        loop {
            let status = *watch.borrow_and_update();
            let leader_epoch = self.check_readable(role, &status, query.offset)?;
            let end = status.end_for(query.isolation);
            let empty = PartitionRecords::without_records(&status, leader_epoch);
            if query.offset < status.local_start {
                match Box::pin(self.read_remote(query, &status, empty)).await? {
                    Some(records) => return self.check_history(&status).map(|()| records),
                    None => continue,
                }
            }
            let read = self.read_local(query, &status, empty, deadline).await;
            if self.has_left_disk(query.offset, &status) {
                // The owner is about to publish the new local start offset.
                tokio::time::sleep(Duration::from_millis(1)).await;
                continue;
            }
            if let Some(records) = read? {
                return Ok(records);
            }
            let changed = watch.wait_for(|latest| {
                latest.end_for(query.isolation) > end
                    || latest.role != status.role
                    || latest.log_end < query.offset
                    || latest.log_start > query.offset
            });
            if matches!(tokio::time::timeout_at(deadline, changed).await, Ok(Err(_))) {
                return Err(not_serving(self.name(), KafkaError::NotLeaderOrFollower));
            }
        }
    }

    /// Reads from the local log. Returns `None` if the caller should wait for more records.
    async fn read_local(
        &self,
        query: &ReadQuery,
        status: &LocalReplicaStatus,
        empty: PartitionRecords,
        deadline: Instant,
    ) -> Result<Option<PartitionRecords>, PartitionError> {
        let end = status.end_for(query.isolation);
        let bytes = self.read_below(query, end, status).await?;
        let bytes_end = end_offset_of(&bytes);
        let enough = bytes.len() >= query.bytes_min.min(query.bytes_max) || bytes_end < Some(end);
        if (!enough || bytes.is_empty()) && Instant::now() < deadline {
            return Ok(None);
        }
        Ok(Some(PartitionRecords {
            aborted: self.aborted(query, bytes_end, status).await?,
            bytes,
            ..empty
        }))
    }

    /// Returns whether `offset` of a tiered log was deleted from the disk since `status`. The read may
    /// then have missed records or aborted transactions that the bucket has.
    fn has_left_disk(&self, offset: Offset, status: &LocalReplicaStatus) -> bool {
        status.is_tiered && self.reader().log_start() > offset
    }

    /// Returns the log end offset and details of the last batch. May block on the disk.
    #[must_use]
    pub fn end(&self) -> ReplicaEnd {
        let end = describe_end(self.id(), self.reader());
        let status = self.status();
        ReplicaEnd {
            high_watermark: Some(status.high_watermark),
            kept_from: status.kept_from,
            ..end
        }
    }

    fn check_readable(
        &self,
        role: PartitionRole,
        status: &LocalReplicaStatus,
        offset: Offset,
    ) -> Result<LeaderEpoch, PartitionError> {
        let leader_epoch = match (status.role, status.leader_epoch) {
            (current, Some(epoch)) if current == role => epoch,
            (PartitionRole::Failed, _) => {
                return Err(self.failed_replica_error());
            }
            _ => return Err(not_serving(self.name(), KafkaError::NotLeaderOrFollower)),
        };
        // Only the leader knows whether the bucket has the offset.
        let may_be_remote = status.is_tiered && offset < status.local_start;
        if status.is_restoring || (may_be_remote && role == PartitionRole::Follower) {
            return Err(not_serving(self.name(), KafkaError::NotLeaderOrFollower));
        }
        // An offset between the high watermark and the log end is valid: the reader waits there.
        if offset < status.log_start || offset > status.log_end {
            let (log_start, high_watermark) = (status.log_start, status.high_watermark);
            return Err(PartitionError::OffsetOutOfRange {
                partition: Arc::clone(self.name()),
                offset,
                log_start,
                high_watermark,
            });
        }
        Ok(leader_epoch)
    }

    /// Reads the records from `query.offset` up to `end` (exclusive), within the byte limit of one
    /// read.
    async fn read_below(
        &self,
        query: &ReadQuery,
        end: Offset,
        status: &LocalReplicaStatus,
    ) -> Result<Bytes, PartitionError> {
        if query.offset >= end {
            return Ok(Bytes::new());
        }
        let (from, bytes_max) = (query.offset, query.bytes_max.min(READ_BYTES_MAX));
        self.read_in_epoch(status, move |log| {
            read_past_empty_batches(log, from, end, bytes_max)
        })
        .await
    }

    /// Returns the aborted transactions in the range that was read, for `read_committed` reads.
    async fn aborted(
        &self,
        query: &ReadQuery,
        bytes_end: Option<Offset>,
        status: &LocalReplicaStatus,
    ) -> Result<Vec<AbortedRange>, PartitionError> {
        let Some(end) = bytes_end.filter(|_| query.isolation == Isolation::ReadCommitted) else {
            return Ok(Vec::new());
        };
        let from = query.offset;
        let result = self
            .read_in_epoch(status, move |log| aborted_since(log, from, end))
            .await?;
        Ok(to_ranges(result))
    }

    /// Runs `read`, and discards its result if the replica's role or leader epoch no longer matches `status`.
    async fn read_in_epoch<T: Send + 'static>(
        &self,
        status: &LocalReplicaStatus,
        read: impl Fn(&LogReader) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, PartitionError> {
        let result = self.read_log(read).await?;
        self.check_history(status)?;
        result.map_err(|error| self.map_read_error(error, status))
    }

    /// Checks that what was read since `status` was published belongs to the history that it describes.
    fn check_history(&self, status: &LocalReplicaStatus) -> Result<(), PartitionError> {
        // A leader's log is truncated only after its new role is published. A follower truncates committed records
        // only after an unclean election, and publishes its lower high watermark before it appends again. In both
        // cases an unchanged status proves that the records belong to the history that `status` describes.
        let latest = self.status();
        if latest.role == PartitionRole::Failed {
            return Err(self.failed_replica_error());
        }
        if (latest.role, latest.leader_epoch) != (status.role, status.leader_epoch)
            || latest.high_watermark < status.high_watermark
        {
            return Err(not_serving(self.name(), KafkaError::NotLeaderOrFollower));
        }
        Ok(())
    }

    fn map_read_error(&self, error: ReadError, status: &LocalReplicaStatus) -> PartitionError {
        match error {
            ReadError::OutOfRange {
                offset, log_start, ..
            } => PartitionError::OffsetOutOfRange {
                partition: Arc::clone(self.name()),
                offset,
                log_start,
                high_watermark: status.high_watermark,
            },
            error => {
                tracing::error!(partition = %self.name(), %error, "cannot read a log");
                not_serving(self.name(), KafkaError::KafkaStorageError)
            }
        }
    }
}

/// Reads like [`LogReader::read`], but returns only empty batches just if no other follows.
///
/// Compaction leaves an empty batch for each idempotency key, from which replicas learn it. KafkaJS never gets
/// past a response that has nothing else.
fn read_past_empty_batches(
    log: &LogReader,
    from: Offset,
    end: Offset,
    bytes_max: usize,
) -> Result<Bytes, ReadError> {
    let first = log.read(from, end, bytes_max)?;
    let mut skipped = EmptyPrefix::measure(&first);
    if !skipped.is_whole {
        return Ok(first);
    }
    let mut last_base = from;
    while let Some(last) = skipped.last {
        last_base = last.base_offset.max(from);
        if !skipped.is_whole {
            return log.read(last.next_offset(), end, bytes_max);
        }
        let next = log.read(last.next_offset(), end, SKIPPED_BYTES_PER_READ)?;
        skipped = EmptyPrefix::measure(&next);
        if skipped.last.is_none() && !next.is_empty() {
            return log.read(last.next_offset(), end, bytes_max);
        }
    }
    log.read(last_base, end, bytes_max)
}

/// The batches without records at the start of a read.
struct EmptyPrefix {
    last: Option<BatchHeader>,
    /// Whether the read has such batches, and no others.
    is_whole: bool,
}

impl EmptyPrefix {
    fn measure(mut bytes: &[u8]) -> Self {
        let mut last = None;
        while let Ok(header) = BatchHeader::parse(bytes)
            && header.record_count == 0
            && header
                .producer
                .is_some_and(|producer| producer.id.is_key_derived())
        {
            last = Some(header);
            bytes = bytes.get(header.total_bytes()..).unwrap_or_default();
        }
        Self {
            last,
            is_whole: last.is_some() && bytes.is_empty(),
        }
    }
}

/// Returns the aborted transactions of records that were just read. Fails if the owner has deleted
/// those records since, because the lookup then omits their transactions.
fn aborted_since(
    log: &LogReader,
    from: Offset,
    end: Offset,
) -> Result<Vec<AbortedTransaction>, ReadError> {
    let aborted = log.aborted_transactions(from, end)?;
    log.read(from, from, 0).map(|_| aborted)
}

pub(crate) fn to_ranges(transactions: Vec<AbortedTransaction>) -> Vec<AbortedRange> {
    let ranges = transactions.into_iter().map(|transaction| AbortedRange {
        producer: transaction.producer,
        first: transaction.first,
        last: transaction.last,
    });
    ranges.collect()
}

/// Returns the end offset of the last batch. A read may stop below the high watermark, for example
/// at a segment boundary, and then must not wait for more data.
fn end_offset_of(bytes: &Bytes) -> Option<Offset> {
    last_batch(bytes).map(|last| last.next_offset())
}

/// Returns the header of the last batch in `bytes`, which must hold whole batches.
#[must_use]
pub fn last_batch(bytes: &Bytes) -> Option<BatchHeader> {
    let mut rest: &[u8] = bytes;
    let mut last = None;
    while let Ok(header) = BatchHeader::parse(rest) {
        last = Some(header);
        rest = rest.get(header.total_bytes()..).unwrap_or_default();
    }
    last
}

/// The maximum concurrent disk reads per directory. It saturates a disk, yet a hung disk occupies
/// few of the runtime's 512 blocking threads.
const CONCURRENT_READS_MAX: usize = 32;

/// A log directory counts as stalled while one of its reads has been running for this long.
const STALLED_AFTER: Duration = Duration::from_millis(500);

/// The reads that wait for one log directory. Cheap to clone; clones share the limit.
#[derive(Debug, Clone)]
pub struct DiskReads {
    permits: Arc<Semaphore>,
    /// When each running read started, oldest first.
    running: Arc<Mutex<Vec<Instant>>>,
    /// Whether the broker has other log directories. If not, a request gains nothing by giving up on this one.
    has_siblings: bool,
}

impl Default for DiskReads {
    fn default() -> Self {
        Self::new(false)
    }
}

impl DiskReads {
    /// Creates the read limit for one log directory. `has_siblings` is true if the broker has other
    /// log directories.
    pub(crate) fn new(has_siblings: bool) -> Self {
        Self {
            permits: Arc::new(Semaphore::new(CONCURRENT_READS_MAX)),
            running: Arc::default(),
            has_siblings,
        }
    }

    async fn run<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, BlockingTaskError> {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let permit = permit.map_err(blocking::task_error)?;
        let running = RunningRead::start(&self.running);
        blocking::run_with_permit(permit, move || {
            let _running = running;
            read()
        })
        .await
    }

    async fn stalled(&self) {
        if !self.has_siblings {
            return std::future::pending().await;
        }
        loop {
            let now = Instant::now();
            let oldest = self.running.lock().first().copied();
            let stalls_at = oldest.unwrap_or(now) + STALLED_AFTER;
            if stalls_at <= now {
                return;
            }
            tokio::time::sleep_until(stalls_at).await;
        }
    }
}

/// A guard that marks a read as running until its thread finishes, even if the request has stopped waiting.
struct RunningRead {
    running: Arc<Mutex<Vec<Instant>>>,
    started: Instant,
}

impl RunningRead {
    fn start(running: &Arc<Mutex<Vec<Instant>>>) -> Self {
        let mut starts = running.lock();
        let started = Instant::now();
        starts.push(started);
        let running = Arc::clone(running);
        Self { running, started }
    }
}

impl Drop for RunningRead {
    fn drop(&mut self) {
        let mut starts = self.running.lock();
        if let Some(index) = starts.iter().position(|at| *at == self.started) {
            starts.remove(index);
        }
    }
}

impl PartitionHandle {
    /// Returns the result of `read` if it needs no disk I/O.
    pub(crate) fn read_cached<T>(&self, read: impl Fn(&LogReader) -> T) -> Option<T> {
        without_blocking(|| read(self.reader()))
    }

    /// Runs `read` inline, or reruns it on a blocking thread if it needs disk I/O.
    ///
    /// # Errors
    /// Fails if the runtime is shutting down or `read` panics.
    pub async fn read_log<T: Send + 'static>(
        &self,
        read: impl Fn(&LogReader) -> T + Send + 'static,
    ) -> Result<T, BlockingTaskError> {
        if let Some(cached) = self.read_cached(&read) {
            return Ok(cached);
        }
        let reader = self.reader().clone();
        self.disk_reads().run(move || read(&reader)).await
    }

    /// Completes when reads from this partition's log directory are stalled, so that a request can
    /// continue with the partitions in other directories. Never completes on a broker with one log
    /// directory.
    pub async fn directory_stalled(&self) {
        self.disk_reads().stalled().await;
    }

    /// Returns whether the broker has another log directory besides this partition's.
    pub(crate) fn has_sibling_directories(&self) -> bool {
        self.disk_reads().has_siblings
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_directory_is_stalled_while_an_abandoned_read_is_overdue() {
        for has_siblings in [true, false] {
            let reads = DiskReads::new(has_siblings);
            let is_stalled = || reads.stalled().now_or_never().is_some();
            let (release, released) = std::sync::mpsc::channel::<()>();
            assert!(reads.run(move || released.recv()).now_or_never().is_none());
            assert!(!is_stalled());
            tokio::time::advance(STALLED_AFTER).await;
            assert_eq!(is_stalled(), has_siblings);
            release.send(()).unwrap();
            let all = u32::try_from(CONCURRENT_READS_MAX).unwrap();
            drop(reads.permits.acquire_many(all).await.unwrap());
            assert!(!is_stalled());
        }
    }
}

//! Consumer reads: long polls that bypass the owner.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use trimaran_commit_log::{LogReader, ReadError};
use trimaran_records::BatchHeader;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};
use trimaran_types::replica::{AbortedRange, Isolation, ReadQuery, ReplicaEnd};
use trimaran_types::{KafkaError, LeaderEpoch, Offset};

use super::PartitionHandle;
use super::error::{PartitionError, not_serving};
use super::status::{PartitionRole, PartitionStatus};

/// The result of a read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Records {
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
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
}

impl PartitionHandle {
    /// Reads committed records starting at `query.offset`, waiting up to `query.wait_ms` for them.
    ///
    /// # Errors
    /// Fails with `OFFSET_OUT_OF_RANGE` (including the log's bounds) or `KAFKA_STORAGE_ERROR`.
    /// Fails with `NOT_LEADER_OR_FOLLOWER` if the replica is not the leader or loses leadership
    /// while the read waits.
    pub async fn read(&self, query: &ReadQuery) -> Result<Records, PartitionError> {
        self.read_as(PartitionRole::Leader, query).await
    }

    /// Reads as [`Self::read`] does, and fails with `NOT_LEADER_OR_FOLLOWER` unless the replica has `role`
    /// throughout.
    pub(crate) async fn read_as(
        &self,
        role: PartitionRole,
        query: &ReadQuery,
    ) -> Result<Records, PartitionError> {
        let wait = Duration::from_millis(query.wait_ms.min(LONG_POLL_MS_MAX));
        let deadline = Instant::now() + wait;
        let mut watch = self.watch();
        loop {
            let status = *watch.borrow_and_update();
            let leader_epoch = self.check_readable(role, &status, query.offset)?;
            let end = status.end_for(query.isolation);
            let bytes = self.read_below(query, end, &status).await?;
            let bytes_end = end_offset_of(&bytes);
            let enough =
                bytes.len() >= query.bytes_min.min(query.bytes_max) || bytes_end < Some(end);
            if (enough && !bytes.is_empty()) || Instant::now() >= deadline {
                return Ok(Records {
                    aborted: self.aborted(query, bytes_end, &status).await?,
                    bytes,
                    high_watermark: status.high_watermark,
                    last_stable: status.end_for(Isolation::ReadCommitted),
                    log_start: status.log_start,
                    leader_epoch,
                });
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

    /// Returns the log end offset and details of the last batch. May block on the disk.
    #[must_use]
    pub fn end(&self) -> ReplicaEnd {
        let reader = self.reader();
        let log_end = reader.log_end();
        let last = Offset(log_end.0.saturating_sub(1)).max(reader.log_start());
        let batch = reader.read(last, log_end, 1).ok();
        let header = batch.and_then(|bytes| BatchHeader::parse(&bytes).ok());
        ReplicaEnd {
            partition: self.id(),
            last_epoch: reader.last_epoch(),
            log_end,
            last_timestamp: header.map(|header| header.max_timestamp),
        }
    }

    fn check_readable(
        &self,
        role: PartitionRole,
        status: &PartitionStatus,
        offset: Offset,
    ) -> Result<LeaderEpoch, PartitionError> {
        let leader_epoch = match (status.role, status.leader_epoch) {
            (current, Some(epoch)) if current == role => epoch,
            (PartitionRole::Failed, _) => {
                return Err(not_serving(self.name(), KafkaError::KafkaStorageError));
            }
            _ => return Err(not_serving(self.name(), KafkaError::NotLeaderOrFollower)),
        };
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
        status: &PartitionStatus,
    ) -> Result<Bytes, PartitionError> {
        if query.offset >= end {
            return Ok(Bytes::new());
        }
        let (from, bytes_max) = (query.offset, query.bytes_max.min(READ_BYTES_MAX));
        self.read_in_epoch(status, move |log| log.read(from, end, bytes_max))
            .await
    }

    /// Returns the aborted transactions in the range that was read, for `read_committed` reads.
    async fn aborted(
        &self,
        query: &ReadQuery,
        bytes_end: Option<Offset>,
        status: &PartitionStatus,
    ) -> Result<Vec<AbortedRange>, PartitionError> {
        let Some(end) = bytes_end.filter(|_| query.isolation == Isolation::ReadCommitted) else {
            return Ok(Vec::new());
        };
        let from = query.offset;
        let result = self
            .read_in_epoch(status, move |log| log.aborted_transactions(from, end))
            .await?;
        let aborted = result.into_iter().map(|transaction| AbortedRange {
            producer: transaction.producer,
            first: transaction.first,
            last: transaction.last,
        });
        Ok(aborted.collect())
    }

    /// Runs `read`, and discards its result if the replica's role or leader epoch no longer matches `status`.
    async fn read_in_epoch<T: Send + 'static>(
        &self,
        status: &PartitionStatus,
        read: impl Fn(&LogReader) -> Result<T, ReadError> + Send + 'static,
    ) -> Result<T, PartitionError> {
        let result = self.read_log(read).await?;
        // A leader's log is truncated only after its new role is published. A follower truncates committed records
        // only after an unclean election, and publishes its lower high watermark before it appends again. In both
        // cases an unchanged status proves that the records belong to the history that `status` describes.
        let latest = self.status();
        if latest.role == PartitionRole::Failed {
            return Err(not_serving(self.name(), KafkaError::KafkaStorageError));
        }
        if (latest.role, latest.leader_epoch) != (status.role, status.leader_epoch)
            || latest.high_watermark < status.high_watermark
        {
            return Err(not_serving(self.name(), KafkaError::NotLeaderOrFollower));
        }
        result.map_err(|error| self.map_read_error(error, status))
    }

    fn map_read_error(&self, error: ReadError, status: &PartitionStatus) -> PartitionError {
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

//! Builds one partition's result in a fetch response.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot::{self, error::TryRecvError};
use trimaran_commit_log::{LogReader, ReadError};
use trimaran_records::BatchHeader;
use trimaran_replication::leader::{FetchDecision, FollowerFetch};
use trimaran_types::limits::{REPLICA_FETCH_BYTES_MAX, REPLICA_FETCH_PARTITION_BYTES_MAX};
use trimaran_types::replica::{DivergingEpoch, FetchPartition, FetchPartitionResult};
use trimaran_types::{BrokerEpoch, BrokerId, KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::client::is_damaged;
use crate::partition::{FetchReply, FetchWaiter, PartitionHandle, PartitionRole};

/// The remaining bytes of a response. The first batch always fits, so that replication makes
/// progress.
pub(super) struct ResponseBudget {
    bytes_left: usize,
    is_first: bool,
}

impl ResponseBudget {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_left: bytes_max.min(REPLICA_FETCH_BYTES_MAX),
            is_first: true,
        }
    }

    /// Returns the byte limit for the next partition, or `None` if the response is full.
    pub(super) fn next_limit(&self) -> Option<usize> {
        (self.is_first || self.bytes_left > 0)
            .then(|| self.bytes_left.min(REPLICA_FETCH_PARTITION_BYTES_MAX))
    }

    pub(super) const fn bytes_left(&self) -> usize {
        self.bytes_left
    }

    pub(super) fn consume(&mut self, bytes: usize) {
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        self.is_first &= bytes == 0;
    }
}

/// The fetch result to send, and whether it shows that the replica is damaged.
pub(super) type CheckedResult = (FetchPartitionResult, bool);

/// Builds the result of a fetch in `epoch`, or returns `None` if there is nothing to send now.
/// Completes on the first poll unless `may_wait` is set and the records are not cached.
pub(super) async fn checked_result(
    handle: PartitionHandle,
    epoch: LeaderEpoch,
    reply: FetchReply,
    bytes_max: Option<usize>,
    may_wait: bool,
) -> Option<CheckedResult> {
    let result = result_of(&handle, epoch, &reply, bytes_max, may_wait).await?;
    let is_damaged = match reply.decision {
        FetchDecision::Read { from, before } => {
            result.error == Some(KafkaError::KafkaStorageError)
                && is_damaged(&handle, from, before).await
        }
        _ => false,
    };
    Some((result, is_damaged))
}

/// Returns the bytes that accompany a divergence at `end`. For a compacted log they are the end of its
/// last batch below that offset, with which the follower tells a gap from other records. Returns `None`
/// if that needs the disk and the caller may not wait.
async fn encode_records_end(
    handle: &PartitionHandle,
    end: Offset,
    may_wait: bool,
) -> Option<Bytes> {
    if !handle.status().needs_keys {
        return Some(Bytes::new());
    }
    let search = move |log: &LogReader| records_end_before(log, end);
    let found = match may_wait {
        true => handle.read_log(search).await.ok(),
        false => Some(handle.read_cached(search)?),
    };
    // Without proof of a gap, the follower must keep its committed records.
    let records_end = found.and_then(Result::ok).unwrap_or(end);
    Some(Bytes::copy_from_slice(&records_end.0.to_be_bytes()))
}

/// Returns the end of the last batch below `before`, or the log start offset if there is none.
fn records_end_before(log: &LogReader, before: Offset) -> Result<Offset, ReadError> {
    // The result lies between these two offsets. The first probe succeeds unless there is a gap.
    let (mut lowest, mut highest) = (log.log_start(), before);
    let mut probe = before.plus(-1);
    while lowest < highest {
        match BatchHeader::parse(&log.read(probe, before, 1)?) {
            Ok(header) => lowest = header.next_offset(),
            Err(_) => highest = probe,
        }
        probe = lowest.plus((highest.0 - lowest.0) / 2);
    }
    Ok(lowest)
}

async fn result_of(
    handle: &PartitionHandle,
    epoch: LeaderEpoch,
    reply: &FetchReply,
    bytes_max: Option<usize>,
    may_wait: bool,
) -> Option<FetchPartitionResult> {
    let bounds = Some((reply.high_watermark, reply.log_start));
    let success = |diverging, records| FetchPartitionResult {
        partition: handle.id(),
        error: None,
        high_watermark: reply.high_watermark,
        log_start: reply.log_start,
        diverging,
        records,
    };
    match reply.decision {
        // A follower that skips deleted records, or those in the bucket, must still recognise their retries.
        FetchDecision::Rejected(error @ KafkaError::OffsetOutOfRange) => {
            let producers = match may_wait && bytes_max.is_some() {
                true => handle.start_producers(reply.log_start).await?,
                false => return None,
            };
            Some(FetchPartitionResult {
                records: producers,
                ..error_result(handle.id(), error, bounds)
            })
        }
        FetchDecision::Rejected(error) => Some(error_result(handle.id(), error, bounds)),
        FetchDecision::Diverging { epoch, end } => {
            let diverging = DivergingEpoch {
                epoch,
                end_offset: end,
            };
            let records_end = encode_records_end(handle, end, may_wait).await?;
            Some(success(Some(diverging), records_end))
        }
        FetchDecision::Read { from, before } if from == before => None,
        FetchDecision::Read { from, before } => {
            let bytes_max = bytes_max?;
            let read = move |log: &LogReader| log.read(from, before, bytes_max);
            let read = match may_wait {
                true => handle.read_log(read).await,
                false => Ok(handle.read_cached(read)?),
            };
            // The runtime is shutting down, or a panic was already logged.
            let Ok(read) = read else {
                return Some(error_result(
                    handle.id(),
                    KafkaError::UnknownServerError,
                    bounds,
                ));
            };
            match read {
                // Leadership ended before or during the read, so the bytes may come from a
                // truncated log. A role change is always published before a truncation.
                Ok(_) if !leads_in(handle, epoch) => Some(error_result(
                    handle.id(),
                    KafkaError::NotLeaderOrFollower,
                    bounds,
                )),
                // The cleaner may have purged tombstones or markers since the owner replied, so the
                // owner must check the follower's position again.
                Ok(_) if is_overtaken_by_purge(handle.reader(), reply, from) => None,
                Ok(records) => Some(success(None, records)),
                // The log was truncated during the read. The follower learns of it from its next
                // fetch.
                Err(ReadError::OutOfRange { .. } | ReadError::Truncating) => Some(error_result(
                    handle.id(),
                    KafkaError::NotLeaderOrFollower,
                    bounds,
                )),
                Err(error) => {
                    tracing::error!(partition = %handle.topic(), %error, "cannot read for a follower");
                    Some(error_result(
                        handle.id(),
                        KafkaError::KafkaStorageError,
                        bounds,
                    ))
                }
            }
        }
    }
}

/// Whether the cleaner may have purged a tombstone or marker at or after `from` since the owner sent `reply`.
fn is_overtaken_by_purge(log: &LogReader, reply: &FetchReply, from: Offset) -> bool {
    log.purge_count() != reply.purge_count && from < log.purged_end()
}

/// A background disk read for a follower.
#[derive(Debug)]
pub(super) struct PendingRead {
    pub(super) handle: PartitionHandle,
    receiver: oneshot::Receiver<Option<CheckedResult>>,
}

impl PendingRead {
    /// Runs `read` in a task, and wakes `waiter` when it completes.
    pub(super) fn spawn(
        handle: PartitionHandle,
        read: BoxFuture<'static, Option<CheckedResult>>,
        waiter: Arc<FetchWaiter>,
    ) -> Self {
        let (sender, receiver) = oneshot::channel();
        tokio::spawn(async move {
            // The send fails if the follower has moved to another position.
            let _ = sender.send(read.await);
            waiter.wake_poll();
        });
        Self { handle, receiver }
    }

    /// Returns the result if the read has finished.
    pub(super) fn try_result(&mut self) -> Option<Option<CheckedResult>> {
        match self.receiver.try_recv() {
            Err(TryRecvError::Empty) => None,
            received => Some(received.ok().flatten()),
        }
    }
}

/// Whether the replica leads in this epoch now.
pub(crate) fn leads_in(handle: &PartitionHandle, epoch: LeaderEpoch) -> bool {
    let status = handle.status();
    status.role == PartitionRole::Leader && status.leader_epoch == Some(epoch)
}

pub(super) fn error_result(
    partition: TopicIdPartition,
    error: KafkaError,
    bounds: Option<(Offset, Offset)>,
) -> FetchPartitionResult {
    let (high_watermark, log_start) = bounds.unwrap_or((Offset::ZERO, Offset::ZERO));
    FetchPartitionResult {
        partition,
        error: Some(error),
        high_watermark,
        log_start,
        diverging: None,
        records: Bytes::new(),
    }
}

/// Returns the due partitions in order, starting at `first` and wrapping around.
pub(super) fn rotate_from(
    due: &BTreeSet<TopicIdPartition>,
    first: Option<TopicIdPartition>,
) -> Vec<TopicIdPartition> {
    let Some(first) = first else {
        return due.iter().copied().collect();
    };
    let (from, before) = (due.range(first..), due.range(..first));
    from.chain(before).copied().collect()
}

pub(super) fn follower_fetch(
    replica: BrokerId,
    broker_epoch: BrokerEpoch,
    requested: &FetchPartition,
) -> FollowerFetch {
    FollowerFetch {
        replica,
        broker_epoch,
        leader_epoch: requested.current_leader_epoch,
        fetch_offset: requested.fetch_offset,
        flushed_end: requested.flushed_end,
        last_fetched_epoch: requested.last_fetched_epoch,
        log_start: requested.log_start,
    }
}

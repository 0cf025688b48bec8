//! One partition's part of the answer to a follower.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot::{self, error::TryRecvError};
use trimaran_commit_log::{LogReader, ReadError};
use trimaran_replication::leader::{FetchAnswer, FollowerFetch};
use trimaran_types::limits::{REPLICA_FETCH_BYTES_MAX, REPLICA_FETCH_PARTITION_BYTES_MAX};
use trimaran_types::replica::{DivergingEpoch, FetchPartition, FetchPartitionResult};
use trimaran_types::{BrokerEpoch, BrokerId, KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::client::is_damaged;
use crate::partition::{FetchReply, FetchWaiter, PartitionHandle, PartitionRole};

/// What is left of an answer's bytes. The first batch of the first partition always fits, so that
/// there is progress however large it is.
pub(super) struct AnswerBytes {
    bytes_left: usize,
    is_first: bool,
}

impl AnswerBytes {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            bytes_left: bytes_max.min(REPLICA_FETCH_BYTES_MAX),
            is_first: true,
        }
    }

    /// How much the next partition may send; `None` when the answer is full.
    pub(super) fn next(&self) -> Option<usize> {
        (self.is_first || self.bytes_left > 0)
            .then(|| self.bytes_left.min(REPLICA_FETCH_PARTITION_BYTES_MAX))
    }

    pub(super) fn take(&mut self, bytes: usize) {
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        self.is_first &= bytes == 0;
    }
}

/// The result to send of a fetch, and whether it shows that the replica is damaged.
pub(super) type Said = (FetchPartitionResult, bool);

/// What there is to say of a fetch in this epoch; `None` when that is nothing, or cannot be said now. The first poll
/// ends it, unless the records have to come from the disk and that `may_wait`.
pub(super) async fn checked_result(
    (handle, epoch, reply): (PartitionHandle, LeaderEpoch, FetchReply),
    bytes_max: Option<usize>,
    may_wait: bool,
) -> Option<Said> {
    let result = result_of((&handle, epoch, &reply), bytes_max, may_wait).await?;
    let is_damaged = match reply.answer {
        FetchAnswer::Read { from, before } => {
            result.error == Some(KafkaError::KafkaStorageError)
                && is_damaged(&handle, from, before).await
        }
        _ => false,
    };
    Some((result, is_damaged))
}

async fn result_of(
    (handle, epoch, reply): (&PartitionHandle, LeaderEpoch, &FetchReply),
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
    match reply.answer {
        FetchAnswer::Refused(error) => Some(refused(handle.id(), error, bounds)),
        FetchAnswer::Diverging { epoch, end } => Some(success(
            Some(DivergingEpoch {
                epoch,
                end_offset: end,
            }),
            Bytes::new(),
        )),
        FetchAnswer::Read { from, before } if from == before => None,
        FetchAnswer::Read { from, before } => {
            let bytes_max = bytes_max?;
            let read = move |log: &LogReader| log.read(from, before, bytes_max);
            let read = match may_wait {
                true => handle.read_log(read).await,
                false => Ok(handle.read_cached(read)?),
            };
            // The process stops, or a panic was told already.
            let Ok(read) = read else {
                return Some(refused(handle.id(), KafkaError::UnknownServerError, bounds));
            };
            match read {
                // The history that the follower's was compared with ended before or while it was
                // read, so the bytes may be of another one. A log is truncated only after its role was
                // shown to have changed.
                Ok(_) if !leads_in(handle, epoch) => Some(refused(
                    handle.id(),
                    KafkaError::NotLeaderOrFollower,
                    bounds,
                )),
                // The owner must check the follower's position against the new purge first.
                Ok(_) if is_overtaken_by_purge(handle.reader(), reply, from) => None,
                Ok(records) => Some(success(None, records)),
                // Cut meanwhile: the follower asks again and hears of it.
                Err(ReadError::OutOfRange { .. } | ReadError::Truncating) => Some(refused(
                    handle.id(),
                    KafkaError::NotLeaderOrFollower,
                    bounds,
                )),
                Err(error) => {
                    tracing::error!(partition = %handle.topic(), %error, "cannot read for a follower");
                    Some(refused(handle.id(), KafkaError::KafkaStorageError, bounds))
                }
            }
        }
    }
}

/// Whether the cleaner may have purged a tombstone or marker at or after `from` since the owner sent `reply`.
fn is_overtaken_by_purge(log: &LogReader, reply: &FetchReply, from: Offset) -> bool {
    log.purge_count() != reply.purge_count && from < log.purged_end()
}

/// What comes from a disk for a follower, beside everything else.
#[derive(Debug)]
pub(super) struct Reading {
    pub(super) handle: PartitionHandle,
    said: oneshot::Receiver<Option<Said>>,
}

impl Reading {
    /// Goes on with it. The `waiter` hears of the end.
    pub(super) fn begin(
        handle: PartitionHandle,
        said: BoxFuture<'static, Option<Said>>,
        waiter: Arc<FetchWaiter>,
    ) -> Self {
        let (tell, told) = oneshot::channel();
        tokio::spawn(async move {
            // Nobody listens if the follower has asked for something else since.
            let _ = tell.send(said.await);
            waiter.ring();
        });
        Self { handle, said: told }
    }

    /// What it has come to, if it has ended.
    pub(super) fn ended(&mut self) -> Option<Option<Said>> {
        match self.said.try_recv() {
            Err(TryRecvError::Empty) => None,
            said => Some(said.ok().flatten()),
        }
    }
}

/// Whether the replica leads in this epoch now.
pub(super) fn leads_in(handle: &PartitionHandle, epoch: LeaderEpoch) -> bool {
    let status = handle.status();
    status.role == PartitionRole::Leader && status.leader_epoch == Some(epoch)
}

pub(super) fn refused(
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

/// The partitions from `first` on, then those before it.
pub(super) fn in_turn(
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
    (replica, broker_epoch): (BrokerId, BrokerEpoch),
    wanted: &FetchPartition,
) -> FollowerFetch {
    FollowerFetch {
        replica,
        broker_epoch,
        leader_epoch: wanted.current_leader_epoch,
        fetch_offset: wanted.fetch_offset,
        flushed_end: wanted.flushed_end,
        last_fetched_epoch: wanted.last_fetched_epoch,
        log_start: wanted.log_start,
    }
}

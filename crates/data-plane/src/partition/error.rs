//! [`PartitionError`]: the errors of partition operations, with their Kafka error codes.
//!
//! Each error also states whether anything may have been written, because an append can be retried
//! elsewhere only if nothing was. The front ends format errors for clients.

use std::sync::Arc;

use trimaran_limits::Limit;
use trimaran_replication::leader::Outcome;
use trimaran_types::{KafkaError, LeaderEpoch, Offset, TopicIdPartition};

use super::VerificationGuard;
use crate::blocking::BlockingTaskError;

/// The reason why a replica failed a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PartitionError {
    /// An error that its Kafka error code describes fully.
    #[error("{partition}: {}; {}", describe_error(*error), describe_outcome(*outcome))]
    Rejected {
        /// The partition.
        partition: Arc<str>,
        /// The Kafka error code.
        error: KafkaError,
        /// Whether the records may have been written.
        outcome: Outcome,
    },
    /// The replica's owner has panicked. A retry reaches the next leader.
    #[error(
        "{partition}: the replica's task has panicked, which is a bug in Trimaran; {}: try again",
        describe_outcome(*outcome)
    )]
    Panicked {
        /// The partition.
        partition: Arc<str>,
        /// Whether the records may have been written.
        outcome: Outcome,
    },
    /// The disk is full and the log is unchanged. Retries fail until space is freed.
    #[error(
        "{partition}: the leader's disk is full, or the process has no file descriptor left; nothing was written: shorten retention, delete records or raise the limit on open files"
    )]
    NoSpace {
        /// The partition.
        partition: Arc<str>,
    },
    /// Pending appends exceed the memory limit.
    #[error(
        "{partition}: {used_bytes} bytes of appends are not acknowledged yet, and the limit is \
         queued.append.max.bytes; nothing was written: try again in a moment"
    )]
    Overloaded {
        /// The partition.
        partition: Arc<str>,
        /// The bytes of pending appends.
        used_bytes: usize,
    },
    /// The append timed out while throttled by a lagging ISR member.
    #[error(
        "{partition}: an in-sync replica is replica.lag.bytes.max behind the leader and did not \
         catch up in time; nothing was written: try again in a moment, or check that replica's \
         broker"
    )]
    Throttled {
        /// The partition.
        partition: Arc<str>,
    },
    /// The append timed out while waiting for unflushed data to reach the disk.
    #[error(
        "{partition}: the leader's disk is far behind on flushing acknowledged records \
         (flush.messages); nothing was written: try again in a moment"
    )]
    DiskIsBehind {
        /// The partition.
        partition: Arc<str>,
    },
    /// The append timed out while the replicas of a new partition were being created.
    #[error(
        "{partition}: the partition is new and its replicas are still being created; nothing was \
         written: try again in a moment"
    )]
    ReplicasBeingCreated {
        /// The partition.
        partition: Arc<str>,
    },
    /// Another replica keeps committed records whose offsets the append would reuse.
    #[error(
        "{partition}: the leader lacks committed records that another replica keeps; nothing was \
         written: see `trimaran health`"
    )]
    LacksCommittedRecords {
        /// The partition.
        partition: Arc<str>,
    },
    /// The append would open a transaction that its coordinator must verify first.
    #[error(
        "{partition}: the partition is not known to be part of the transaction; nothing was written"
    )]
    UnverifiedTransaction {
        /// The partition.
        partition: Arc<str>,
        /// The guard to pass with the retry after verification.
        guard: VerificationGuard,
    },
    /// The log does not end where a conditional append expects.
    #[error(
        "{partition} ends at offset {end}, not at the expected offset {expected}; nothing was written"
    )]
    UnexpectedEnd {
        /// The partition.
        partition: Arc<str>,
        /// The offset in the condition.
        expected: Offset,
        /// The log end offset.
        end: Offset,
        /// The epoch of the leader that has checked the condition.
        leader_epoch: LeaderEpoch,
    },
    /// The log has another batch with the same idempotency key.
    #[error("{partition} has stored another batch with this idempotency key; nothing was written")]
    KeyInUse {
        /// The partition.
        partition: Arc<str>,
        /// The number of records in that batch, if it belongs to the same request.
        stored_records: u32,
    },
    /// An append without batches.
    #[error("{partition}: no record batch to append")]
    NoBatches {
        /// The partition.
        partition: Arc<str>,
    },
    /// A record is invalid for this topic.
    #[error("{partition}: {cause}; nothing was written")]
    InvalidRecord {
        /// The partition.
        partition: Arc<str>,
        /// The record's index within the append.
        record: usize,
        /// The reason why the record is invalid.
        cause: String,
    },
    /// The requested offset is outside the readable range of the log.
    #[error(
        "{partition} has no offset {offset}: it holds {log_start} up to, not including, \
         {high_watermark}"
    )]
    OffsetOutOfRange {
        /// The partition.
        partition: Arc<str>,
        /// The requested offset.
        offset: Offset,
        /// The log start offset.
        log_start: Offset,
        /// The high watermark: the first offset that is not readable yet.
        high_watermark: Offset,
    },
    /// A new leader's high watermark has not reached the start of its epoch yet.
    #[error("{partition}: the new leader has not established its high watermark yet")]
    CommittedEndUnknown {
        /// The partition.
        partition: Arc<str>,
    },
    /// This broker hosts no replica of the partition.
    #[error("this broker hosts no replica of {partition}; nothing was written")]
    NoReplica {
        /// The partition.
        partition: TopicIdPartition,
    },
    /// The controllers report that another broker is the leader.
    #[error("this broker does not lead {partition} any more")]
    Deposed {
        /// The partition.
        partition: TopicIdPartition,
    },
    /// The request needs confirmed leadership, and no controller confirmed it.
    #[error("no controller confirms that this broker still leads, try again")]
    Unconfirmed,
    /// The topic's cleanup policy does not allow deletion.
    #[error(
        "{partition}: the topic's cleanup.policy does not include 'delete', so its records \
         cannot be deleted"
    )]
    NotDeletable {
        /// The partition.
        partition: Arc<str>,
    },
    /// The topic is read-only, because a mirror copies it from another cluster.
    #[error(
        "{partition}: the topic is a read-only mirror of a topic in another cluster; nothing was \
         written: write to that cluster, or run `trimaran mirror promote`"
    )]
    Mirrored {
        /// The partition.
        partition: Arc<str>,
    },
    /// Too many deletions are pending.
    #[error(
        "{partition}: {waiting_max} record deletions are already pending; try again in a moment"
    )]
    TooManyDeletions {
        /// The partition.
        partition: Arc<str>,
        /// The maximum number of pending deletions.
        waiting_max: usize,
    },
    /// Leadership ended during a deletion, which is safe to retry.
    #[error(
        "{partition}: this broker does not lead the partition any more, and some replicas may \
         not have deleted the records: try again"
    )]
    DeletionUnsettled {
        /// The partition.
        partition: Arc<str>,
        /// The error with which the leadership ended.
        error: KafkaError,
    },
    /// An in-sync replica has not applied the deletion in time.
    #[error(
        "{partition}: the records are deleted at the leader, but not every in-sync replica has \
         deleted them in time: try again"
    )]
    DeletionTimedOut {
        /// The partition.
        partition: Arc<str>,
    },
    /// The new log start offset was not persisted, so a restart may undo the deletion.
    #[error("the new log start offset cannot be written to the disk: {cause}")]
    LogStartNotWritten {
        /// The operating system's error message.
        cause: String,
    },
    /// A timestamp lookup reached an unreadable batch.
    #[error(
        "{partition}: the batch at offset {offset} cannot be read, so its timestamps are not known: \
         {cause}"
    )]
    TimestampsUnreadable {
        /// The partition.
        partition: Arc<str>,
        /// The base offset of the batch.
        offset: Offset,
        /// The reason why the batch cannot be read.
        cause: String,
    },
    /// The request needs the bucket, which has failed or lacks an object.
    #[error("{partition}: {cause}")]
    Remote {
        /// The partition.
        partition: Arc<str>,
        /// The store's error, which names the object.
        cause: String,
    },
    /// Too many timestamp lookups are running.
    #[error(
        "this log directory has reached its limit of {running_max} concurrent searches by time; \
         try again in a moment"
    )]
    TooManySearches {
        /// The maximum number of concurrent lookups.
        running_max: usize,
    },
    /// A blocking task failed.
    #[error(transparent)]
    WorkFailed(#[from] BlockingTaskError),
}

impl PartitionError {
    /// Reports that `limit` has caused this error.
    pub(crate) fn reported_as(self, limit: Limit) -> Self {
        limit.report(&self);
        self
    }

    /// Returns the Kafka error code.
    pub const fn kafka_error(&self) -> KafkaError {
        match self {
            Self::Rejected { error, .. } | Self::DeletionUnsettled { error, .. } => *error,
            Self::NoSpace { .. } | Self::LogStartNotWritten { .. } | Self::Remote { .. } => {
                KafkaError::KafkaStorageError
            }
            Self::Overloaded { .. }
            | Self::Throttled { .. }
            | Self::DiskIsBehind { .. }
            | Self::TooManyDeletions { .. }
            | Self::TooManySearches { .. } => KafkaError::ThrottlingQuotaExceeded,
            Self::ReplicasBeingCreated { .. } | Self::LacksCommittedRecords { .. } => {
                KafkaError::NotEnoughReplicas
            }
            Self::UnverifiedTransaction { .. } => KafkaError::InvalidTxnState,
            Self::NoBatches { .. } | Self::UnexpectedEnd { .. } => KafkaError::InvalidRequest,
            Self::KeyInUse { .. } => KafkaError::OutOfOrderSequenceNumber,
            Self::InvalidRecord { .. } => KafkaError::InvalidRecord,
            Self::OffsetOutOfRange { .. } => KafkaError::OffsetOutOfRange,
            Self::CommittedEndUnknown { .. } | Self::Unconfirmed => KafkaError::OffsetNotAvailable,
            Self::NoReplica { .. } | Self::Panicked { .. } | Self::Deposed { .. } => {
                KafkaError::NotLeaderOrFollower
            }
            Self::NotDeletable { .. } | Self::Mirrored { .. } => KafkaError::PolicyViolation,
            Self::DeletionTimedOut { .. } => KafkaError::RequestTimedOut,
            Self::TimestampsUnreadable { .. } => KafkaError::CorruptMessage,
            Self::WorkFailed(_) => KafkaError::UnknownServerError,
        }
    }

    /// Returns whether the request may have taken effect despite the error.
    pub const fn outcome(&self) -> Outcome {
        match self {
            Self::Rejected { outcome, .. } | Self::Panicked { outcome, .. } => *outcome,
            Self::DeletionUnsettled { .. }
            | Self::DeletionTimedOut { .. }
            | Self::LogStartNotWritten { .. } => Outcome::Unknown,
            _ => Outcome::NothingWritten,
        }
    }
}

/// Returns the error for a rejected append.
pub(super) fn append_rejected(
    partition: &str,
    error: KafkaError,
    outcome: Outcome,
) -> PartitionError {
    PartitionError::Rejected {
        partition: Arc::from(partition),
        error,
        outcome,
    }
}

/// Returns the error for a replica that cannot serve clients.
pub fn not_serving(partition: &str, error: KafkaError) -> PartitionError {
    append_rejected(partition, error, Outcome::NothingWritten)
}

fn describe_error(error: KafkaError) -> &'static str {
    match error {
        KafkaError::NotEnoughReplicas => {
            "fewer replicas are in sync than min.insync.replicas requires: start the brokers of \
             the other replicas"
        }
        KafkaError::NotEnoughReplicasAfterAppend => {
            "too few replicas were in sync to acknowledge the records in time"
        }
        KafkaError::NotLeaderOrFollower => "this broker does not lead the partition",
        KafkaError::RequestTimedOut => "the records were not acknowledged in time",
        KafkaError::KafkaStorageError => "the log of this broker is out of service",
        KafkaError::MessageTooLarge => "a record batch is larger than max.message.bytes",
        KafkaError::CorruptMessage => "a record batch is damaged",
        _ => "the append was rejected",
    }
}

/// Describes the outcome, so that the client knows whether a retry may create duplicates.
fn describe_outcome(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::NothingWritten => "nothing was written",
        Outcome::Unknown => "the records may have been written",
    }
}

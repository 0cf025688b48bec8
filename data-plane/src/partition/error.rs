//! [`PartitionError`]: what went wrong with a partition, by Kafka's names and with the facts.
//!
//! Whoever forwards an append may try again elsewhere only when surely nothing was written, so each
//! error tells that too. How a client reads it is up to the listener that it came by.

use std::sync::Arc;

use trimaran_replication::leader::Outcome;
use trimaran_types::{KafkaError, Offset, TopicIdPartition};

use super::ProducerMark;
use crate::blocking::WorkFailed;

/// Why a replica did not do what it was asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PartitionError {
    /// No more to be said than Kafka's name does.
    #[error("{partition}: {}; {}", cause_of(*error), fate_of(*outcome))]
    Refused {
        /// The partition.
        partition: Arc<str>,
        /// What went wrong.
        error: KafkaError,
        /// What it means for the records.
        outcome: Outcome,
    },
    /// The disk takes no more now; the log is as it was. No other broker can do better, and this one
    /// only when somebody has made space.
    #[error(
        "{partition}: the leader's disk is full, or the process has no file descriptor left; nothing was written: shorten retention, delete records or raise `ulimit -n`"
    )]
    NoSpace {
        /// The partition.
        partition: Arc<str>,
    },
    /// More waits than the bounds allow.
    #[error(
        "{partition}: {used_bytes} bytes of appends are not acknowledged yet, and the limit is \
         queued.append.max.bytes; nothing was written: try again in a moment"
    )]
    Overloaded {
        /// The partition.
        partition: Arc<str>,
        /// What waits.
        used_bytes: usize,
    },
    /// The records would leave a follower too far behind, and it did not come closer in time.
    #[error(
        "{partition}: an in-sync replica is replica.lag.bytes.max behind the leader and did not \
         come closer in time; nothing was written: try again in a moment, or look at that replica's \
         broker"
    )]
    HeldBack {
        /// The partition.
        partition: Arc<str>,
    },
    /// The disk is far behind what was acknowledged in memory, and did not catch up in time.
    #[error(
        "{partition}: the leader's disk is far behind what was acknowledged in memory \
         (flush.messages); nothing was written: try again in a moment"
    )]
    DiskIsBehind {
        /// The partition.
        partition: Arc<str>,
    },
    /// The partition was created a moment ago, and not every replica in sync was made in time.
    #[error(
        "{partition}: the partition is new and its replicas are still being made; nothing was \
         written: try again in a moment"
    )]
    ReplicasInTheMaking {
        /// The partition.
        partition: Arc<str>,
    },
    /// The first records of a transaction in this partition: its coordinator is to be asked first.
    #[error(
        "{partition}: the partition is not known to be part of the transaction; nothing was written"
    )]
    UncheckedTransaction {
        /// The partition.
        partition: Arc<str>,
        /// To be brought along when it was asked.
        mark: ProducerMark,
    },
    /// An append without batches.
    #[error("{partition}: no record batch to append")]
    NoBatches {
        /// The partition.
        partition: Arc<str>,
    },
    /// A record that the topic does not take.
    #[error("{partition}: {cause}; nothing was written")]
    InvalidRecord {
        /// The partition.
        partition: Arc<str>,
        /// Its place among the records of the append.
        record: usize,
        /// What is wrong with it.
        cause: String,
    },
    /// An offset that the log does not have.
    #[error(
        "{partition} has no offset {offset}: it holds {log_start} up to, not including, \
         {high_watermark}"
    )]
    OffsetOutOfRange {
        /// The partition.
        partition: Arc<str>,
        /// What was asked for.
        offset: Offset,
        /// First offset kept.
        log_start: Offset,
        /// First offset that may not be read yet.
        high_watermark: Offset,
    },
    /// A new leader that has not heard from enough followers yet.
    #[error("{partition}: the new leader does not know yet how far the records are committed")]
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
    /// The controllers say that another broker leads.
    #[error("this broker does not lead {partition} any more")]
    Deposed {
        /// The partition.
        partition: TopicIdPartition,
    },
    /// Whether this broker still leads is not known, and the answer depends on it.
    #[error("no controller confirms that this broker still leads, ask again")]
    Unconfirmed,
    /// The topic keeps its records for good.
    #[error(
        "{partition}: the topic's cleanup.policy does not name 'delete', so its records cannot be \
         deleted"
    )]
    NotDeletable {
        /// The partition.
        partition: Arc<str>,
    },
    /// More deletions wait than may.
    #[error("{partition}: {waiting_max} deletions of records wait already; try again in a moment")]
    TooManyDeletions {
        /// The partition.
        partition: Arc<str>,
        /// The bound.
        waiting_max: usize,
    },
    /// The leadership ended during a deletion. Doing it again does no more than doing it once.
    #[error(
        "{partition}: this broker does not lead any more; the records may not be deleted on every \
         replica: ask again"
    )]
    DeletionUnsettled {
        /// The partition.
        partition: Arc<str>,
        /// How it ended.
        error: KafkaError,
    },
    /// An in-sync replica keeps the deleted records still.
    #[error(
        "{partition}: the records are deleted at the leader, but not every in-sync replica has \
         followed in time: ask again"
    )]
    DeletionTimedOut {
        /// The partition.
        partition: Arc<str>,
    },
    /// The records are deleted, but a restart might not know.
    #[error("the new log start offset cannot be written to the disk: {cause}")]
    LogStartNotWritten {
        /// The system's word.
        cause: String,
    },
    /// A search by time met records that nobody can read.
    #[error(
        "{partition}: the batch at offset {offset} cannot be read, so its timestamps are not known: \
         {cause}"
    )]
    TimestampsUnreadable {
        /// The partition.
        partition: Arc<str>,
        /// Where the batch begins.
        offset: Offset,
        /// What is wrong with it.
        cause: String,
    },
    /// More searches by time than may run at once.
    #[error(
        "{running_max} searches by time run in this log directory, the most that may; try again in a moment"
    )]
    TooManySearches {
        /// The bound.
        running_max: usize,
    },
    /// Work on a thread of its own came to nothing.
    #[error(transparent)]
    WorkFailed(#[from] WorkFailed),
}

impl PartitionError {
    /// Kafka's name for it.
    pub const fn kafka_error(&self) -> KafkaError {
        match self {
            Self::Refused { error, .. } | Self::DeletionUnsettled { error, .. } => *error,
            Self::NoSpace { .. } | Self::LogStartNotWritten { .. } => KafkaError::KafkaStorageError,
            Self::Overloaded { .. }
            | Self::HeldBack { .. }
            | Self::DiskIsBehind { .. }
            | Self::TooManyDeletions { .. }
            | Self::TooManySearches { .. } => KafkaError::ThrottlingQuotaExceeded,
            Self::ReplicasInTheMaking { .. } => KafkaError::NotEnoughReplicas,
            Self::UncheckedTransaction { .. } => KafkaError::InvalidTxnState,
            Self::NoBatches { .. } => KafkaError::InvalidRequest,
            Self::InvalidRecord { .. } => KafkaError::InvalidRecord,
            Self::OffsetOutOfRange { .. } => KafkaError::OffsetOutOfRange,
            Self::CommittedEndUnknown { .. } | Self::Unconfirmed => KafkaError::OffsetNotAvailable,
            Self::NoReplica { .. } | Self::Deposed { .. } => KafkaError::NotLeaderOrFollower,
            Self::NotDeletable { .. } => KafkaError::PolicyViolation,
            Self::DeletionTimedOut { .. } => KafkaError::RequestTimedOut,
            Self::TimestampsUnreadable { .. } => KafkaError::CorruptMessage,
            Self::WorkFailed(_) => KafkaError::UnknownServerError,
        }
    }

    /// Whether the request may have taken effect all the same.
    pub const fn outcome(&self) -> Outcome {
        match self {
            Self::Refused { outcome, .. } => *outcome,
            Self::DeletionUnsettled { .. }
            | Self::DeletionTimedOut { .. }
            | Self::LogStartNotWritten { .. } => Outcome::Unknown,
            _ => Outcome::NothingWritten,
        }
    }
}

/// A refused append.
pub(super) fn append_refused(
    partition: &str,
    error: KafkaError,
    outcome: Outcome,
) -> PartitionError {
    PartitionError::Refused {
        partition: Arc::from(partition),
        error,
        outcome,
    }
}

/// The replica is not one that serves clients.
pub fn not_serving(partition: &str, error: KafkaError) -> PartitionError {
    append_refused(partition, error, Outcome::NothingWritten)
}

fn cause_of(error: KafkaError) -> &'static str {
    match error {
        KafkaError::NotEnoughReplicas => {
            "fewer replicas are in sync than min.insync.replicas asks for: start the others' brokers"
        }
        KafkaError::NotEnoughReplicasAfterAppend => {
            "too few replicas were in sync to acknowledge the records in time"
        }
        KafkaError::NotLeaderOrFollower => "this broker does not lead the partition",
        KafkaError::RequestTimedOut => "the records were not acknowledged in time",
        KafkaError::KafkaStorageError => "the log of this broker is out of service",
        KafkaError::MessageTooLarge => "a record batch is larger than max.message.bytes",
        KafkaError::CorruptMessage => "a record batch is damaged",
        _ => "the append was refused",
    }
}

/// Whatever the cause, the caller must know whether a second try may write a second copy.
fn fate_of(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::NothingWritten => "nothing was written",
        Outcome::Unknown => "the records may have been written",
    }
}

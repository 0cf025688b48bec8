//! [`CoordinationError`]: errors of requests to a group or transaction coordinator.

use std::time::Duration;

use trimaran_api::limits::Limit;
use trimaran_coordinator::{GroupError, PollConflict, TransactionError, UnknownDeliveries};
use trimaran_data_plane::partition::PartitionError;
use trimaran_types::{KafkaError, TopicPartition};

/// The reason why a request to a coordinator failed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum CoordinationError {
    /// The group coordinator rejected the request.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// The transaction coordinator rejected the request.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
    /// Another broker is the coordinator now.
    #[error("this broker is no longer the coordinator")]
    NotCoordinator,
    /// The marker belongs to an earlier transaction.
    #[error("the marker belongs to an earlier transaction")]
    StaleMarker,
    /// The marker comes from a transaction coordinator that has been replaced.
    #[error("the marker comes from a transaction coordinator that has been replaced")]
    DeposedCoordinator,
    /// The coordinator did not respond in time. The request may still take effect.
    #[error("the coordinator did not respond within {} s", waited.as_secs())]
    TimedOut {
        /// The timeout that expired.
        waited: Duration,
    },
    /// Reading or writing the coordinator's log failed.
    #[error("cannot access the coordinator's log: {0}")]
    Log(PartitionError),
    /// The coordinator's log is corrupt.
    #[error("the coordinator's log is corrupt: {cause}")]
    Damaged {
        /// The decoding error.
        cause: String,
    },
    /// The records of one operation do not fit into a batch.
    #[error("the change has {bytes} bytes, which exceeds the maximum size of a record batch")]
    TooLarge {
        /// The size in bytes.
        bytes: usize,
    },
    /// The HTTP consumer was never created, was deleted, or has expired.
    #[error(
        "Consumer instance not found: '{instance}' of group '{group}' was deleted or expired \
         after being idle; create it again"
    )]
    UnknownInstance {
        /// The group.
        group: String,
        /// The instance.
        instance: String,
    },
    /// The group already has an HTTP consumer of this name.
    #[error(
        "Consumer with specified consumer ID already exists in the specified consumer group: \
         '{instance}' of group '{group}'"
    )]
    InstanceExists {
        /// The group.
        group: String,
        /// The instance.
        instance: String,
    },
    /// The group already has an HTTP consumer of this name, whose settings are not the requested ones.
    #[error(
        "Consumer with specified consumer ID already exists in the specified consumer group: \
         '{instance}' of group '{group}'; it keeps its earlier {}, so delete it and create it again",
        settings.join(", ")
    )]
    InstanceDiffers {
        /// The group.
        group: String,
        /// The instance.
        instance: String,
        /// The names of the settings that differ.
        settings: Vec<&'static str>,
    },
    /// A request under `/v1` names a consumer of the REST Proxy API, or the reverse.
    #[error(
        "/v1/groups and the REST Proxy API cannot use the same member of a group; choose another name"
    )]
    OtherConsumerApi,
    /// A member has records of another topic, or waits for them.
    #[error(
        "this member is reading another topic; give each worker its own `member` name, or finish its records first"
    )]
    ReadsOtherTopic,
    /// The records of a receipt are no longer leased to its member.
    #[error(
        "the lease has ended, so these records are delivered again: receive without the receipt. If the work took \
         too long, request fewer max_records or a longer lease_ms, or extend the lease"
    )]
    LeaseEnded,
    /// The HTTP consumer belongs to another principal.
    #[error("this consumer belongs to another user; create a consumer of your own")]
    NotOwner,
    /// The partition of `__consumer_offsets` has reached its limit of HTTP consumers.
    #[error(
        "this coordinator has reached its limit of {count} consumer instances; delete unused \
         instances"
    )]
    TooManyInstances {
        /// The number of existing consumers.
        count: usize,
    },
    /// The partition of `__consumer_offsets` has reached its limit of share groups.
    #[error("this coordinator has reached its limit of {count} queues; delete unused queues")]
    TooManyQueues {
        /// The limit.
        count: usize,
    },
    /// The request would mix topic names, a pattern and manual assignment.
    #[error("Subscription to topics, partitions and pattern are mutually exclusive")]
    ConflictingSubscription,
    /// The consumer has no subscription or assignment.
    #[error(
        "the consumer has no subscription or assignment; subscribe it to topics, or assign \
         partitions to it"
    )]
    NotSubscribed,
    /// A newer poll or stream has taken over the consumer.
    #[error(
        "another request took over this consumer, or one of its topics was deleted; a consumer has one reader at a time"
    )]
    ReaderReplaced,
    /// A broker has not yet reported whether it wrote the consumer's previous response.
    #[error("the consumer's previous response is still being sent")]
    VerdictPending,
    /// A commit without offsets cannot tell which records the client has.
    #[error("nothing was committed: {0}")]
    UnknownDeliveries(#[from] UnknownDeliveries),
    /// The consumer has already received a poll that follows this one.
    #[error(
        "read={number} is older than this consumer's latest poll; continue with the next number, or \
         start again at 1"
    )]
    OutdatedPoll {
        /// The number of the rejected poll.
        number: u64,
    },
    /// A stream's event id comes from an earlier consumer, whose positions are lost.
    #[error(
        "the stream cannot continue after this event, because the consumer is new and its group lacks \
         committed offsets; seek in every partition, or open the stream without an event id"
    )]
    CannotResume,
    /// A transaction cannot commit the consumer's poll.
    #[error("{0}; nothing was written: discard the outputs, and poll with ?token=start")]
    PollConflict(#[from] PollConflict),
    /// A transaction names a consumer that also commits without one.
    #[error("a transaction needs a consumer that was created with auto.commit.enable=false")]
    CommitsAutomatically,
    /// A transaction must wait for the outcome of another, which has offsets of the same partitions.
    #[error("an earlier transaction with offsets of this group has not ended yet; try again")]
    PendingOffsets,
    /// The coordinator has reached its limit of running or remembered HTTP transactions.
    #[error(
        "the cluster has too many running or recent transactions; try again in a moment, and send larger ones"
    )]
    TooManyTransactions,
    /// The partition is not assigned to the consumer.
    #[error(
        "No current assignment for partition {partition}: another member of the group has it, or it \
         was never assigned"
    )]
    NotAssigned {
        /// The partition.
        partition: TopicPartition,
    },
    /// The group rejected an offset.
    #[error("the offset of {partition} was not committed: {message}")]
    OffsetRejected {
        /// The partition.
        partition: TopicPartition,
        /// The Kafka error.
        error: KafkaError,
        /// A human-readable explanation.
        message: String,
    },
}

impl CoordinationError {
    pub(super) fn damaged(error: &dyn std::error::Error) -> Self {
        Self::Damaged {
            cause: error.to_string(),
        }
    }

    /// Returns the limit that has caused this error, if any.
    pub const fn limit(&self) -> Option<Limit> {
        match self {
            Self::Group(GroupError::GroupFull { .. }) => Some(Limit::GroupMembers),
            Self::TooLarge { .. } => Some(Limit::RecordSize),
            Self::TooManyInstances { .. } => Some(Limit::HttpConsumers),
            Self::TooManyQueues { .. } => Some(Limit::Queues),
            Self::TooManyTransactions => Some(Limit::HttpTransactions),
            _ => None,
        }
    }

    /// Returns the corresponding Kafka error.
    pub fn kafka_error(&self) -> KafkaError {
        match self {
            Self::UnknownDeliveries(_) | Self::PollConflict(_) | Self::LeaseEnded => {
                KafkaError::IllegalGeneration
            }
            Self::CommitsAutomatically => KafkaError::InvalidRequest,
            Self::PendingOffsets => KafkaError::CoordinatorLoadInProgress,
            Self::TooManyTransactions => KafkaError::ThrottlingQuotaExceeded,
            Self::Group(error) => error.kafka_error(),
            Self::Transaction(error) => error.kafka_error(),
            Self::NotCoordinator => KafkaError::NotCoordinator,
            Self::StaleMarker => KafkaError::InvalidProducerEpoch,
            Self::DeposedCoordinator => KafkaError::TransactionCoordinatorFenced,
            Self::TimedOut { .. } => KafkaError::RequestTimedOut,
            // Like Kafka's coordinator, report a failed append as a retriable error.
            Self::Log(_) => KafkaError::CoordinatorNotAvailable,
            Self::Damaged { .. } => KafkaError::UnknownServerError,
            Self::TooLarge { .. } => KafkaError::MessageTooLarge,
            Self::UnknownInstance { .. } => KafkaError::UnknownMemberId,
            Self::NotOwner => KafkaError::GroupAuthorizationFailed,
            Self::TooManyInstances { .. } | Self::TooManyQueues { .. } => {
                KafkaError::ThrottlingQuotaExceeded
            }
            Self::InstanceExists { .. }
            | Self::InstanceDiffers { .. }
            | Self::OtherConsumerApi
            | Self::ReadsOtherTopic
            | Self::ConflictingSubscription
            | Self::NotSubscribed
            | Self::ReaderReplaced
            | Self::VerdictPending
            | Self::OutdatedPoll { .. }
            | Self::CannotResume
            | Self::NotAssigned { .. } => KafkaError::InvalidRequest,
            Self::OffsetRejected { error, .. } => *error,
        }
    }
}

//! [`RoutingError`]: the ways in which a routed request can fail.

use trimaran_api::rest::WriteOutcome;
use trimaran_api::rpc::CallError;
use trimaran_api::write_outcome;
use trimaran_data_plane::partition::PartitionError;
use trimaran_metadata::ChangeReason;
use trimaran_replication::leader::Outcome;
use trimaran_types::{BrokerId, KafkaError, Offset, PartitionIndex, TopicId, TopicName};

/// The error of a routed request.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum RoutingError {
    /// The topic does not exist or has been deleted.
    #[error("topic {0} does not exist")]
    UnknownTopic(TopicId),
    /// The topic has no such partition.
    #[error("topic {topic} has no partition {partition}")]
    UnknownPartition {
        /// The topic.
        topic: TopicName,
        /// The requested partition index.
        partition: PartitionIndex,
    },
    /// The partition currently has no leader.
    #[error(
        "partition {topic}-{partition} has no leader since its last change ({since}); run \
         'trimaran explain partition {topic}-{partition}' for remedies"
    )]
    NoLeader {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// The change that left the partition without a leader.
        since: ChangeReason,
    },
    /// The partition's leader has no address.
    #[error("partition {topic}-{partition} is led by broker {leader}, which is not registered")]
    LeaderNotRegistered {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
        /// The partition's leader.
        leader: BrokerId,
    },
    /// The request failed on this broker, which leads the partition.
    #[error(transparent)]
    Local(#[from] PartitionError),
    /// The remote leader rejected the request or did not respond.
    #[error(transparent)]
    Remote(#[from] CallError),
    /// The idempotency key was already used for different records.
    #[error("the idempotency key was already used for a request with other records or parameters")]
    KeyReused,
    /// The records were stored, but the query for their offsets failed.
    #[error("the records were stored, but their offsets are unknown; send the request again")]
    NotLocated,
    /// The records could not be compressed with the topic's codec.
    #[error("{cause}")]
    CompressionFailed {
        /// The corresponding Kafka error.
        error: KafkaError,
        /// The codec's error message.
        cause: String,
    },
}

impl RoutingError {
    /// Returns the corresponding Kafka error.
    pub fn kafka_error(&self) -> KafkaError {
        match self {
            Self::UnknownTopic(_) | Self::UnknownPartition { .. } => {
                KafkaError::UnknownTopicOrPartition
            }
            Self::NoLeader { .. } | Self::LeaderNotRegistered { .. } => {
                KafkaError::LeaderNotAvailable
            }
            Self::Local(error) => error.kafka_error(),
            Self::Remote(CallError::Refused(api_error)) => match api_error.body.kafka_error {
                Some(error) => error,
                // A full disk is reported as HTTP 507 without a Kafka error.
                None if api_error.status.as_u16() == 507 => KafkaError::KafkaStorageError,
                None => KafkaError::UnknownServerError,
            },
            Self::Remote(CallError::Unreachable { .. }) => KafkaError::BrokerNotAvailable,
            Self::Remote(CallError::TimedOut { .. }) => KafkaError::RequestTimedOut,
            Self::Remote(CallError::Broken { .. } | CallError::Unreadable { .. }) => {
                KafkaError::NetworkException
            }
            Self::NotLocated => KafkaError::RequestTimedOut,
            Self::KeyReused => KafkaError::OutOfOrderSequenceNumber,
            Self::CompressionFailed { error, .. } => *error,
        }
    }

    /// Returns the committed end of the log, if a conditional append expected another.
    pub fn actual_end(&self) -> Option<Offset> {
        match self {
            Self::Local(PartitionError::UnexpectedEnd { end, .. }) => Some(*end),
            Self::Remote(CallError::Refused(error))
                if error.status == http::StatusCode::PRECONDITION_FAILED =>
            {
                error.body.details.as_ref()?["end_offset"]
                    .as_i64()
                    .map(Offset)
            }
            _ => None,
        }
    }

    /// If the log has another batch with the same idempotency key, returns how many records that has, provided
    /// that it belongs to the same request.
    pub fn stored_records(&self) -> Option<usize> {
        match self {
            Self::Local(PartitionError::KeyInUse { stored_records, .. }) => {
                usize::try_from(*stored_records).ok()
            }
            Self::Remote(CallError::Refused(error)) => {
                usize::try_from(error.body.details.as_ref()?["stored_records"].as_u64()?).ok()
            }
            _ => None,
        }
    }

    /// Returns whether a retry may succeed, on a new leader or shortly on the same one.
    pub(super) fn is_leadership_error(&self) -> bool {
        match self {
            // Report a full disk to the client immediately.
            Self::Local(PartitionError::NoSpace { .. }) => false,
            Self::Remote(CallError::Refused(api_error)) if api_error.body.kafka_error.is_none() => {
                false
            }
            other => matches!(
                other.kafka_error(),
                KafkaError::NotLeaderOrFollower
                    | KafkaError::LeaderNotAvailable
                    | KafkaError::BrokerNotAvailable
                    | KafkaError::FencedLeaderEpoch
                    | KafkaError::UnknownLeaderEpoch
                    | KafkaError::KafkaStorageError
                    | KafkaError::UnknownTopicId
                    | KafkaError::OffsetNotAvailable
            ),
        }
    }

    /// Returns whether a failed append may have written its records.
    pub fn outcome(&self) -> WriteOutcome {
        match self {
            Self::Local(error) => match error.outcome() {
                Outcome::NothingWritten => WriteOutcome::NothingWritten,
                Outcome::Unknown => WriteOutcome::Unknown,
            },
            Self::Remote(CallError::Refused(api_error)) => write_outcome(api_error),
            Self::Remote(error) if !error.is_surely_without_effect() => WriteOutcome::Unknown,
            Self::NotLocated => WriteOutcome::Unknown,
            _ => WriteOutcome::NothingWritten,
        }
    }
}

//! Converts internal errors to the error codes and messages of Kafka responses.

use trimaran_broker_ops::OpError;
use trimaran_kafka_wire::ErrorCode;
use trimaran_types::KafkaError;

/// Replaces `KAFKA_STORAGE_ERROR` (KIP-112) with `NOT_LEADER_OR_FOLLOWER` for old clients, so that
/// they look up the new leader. They do not know the storage error and would retry on this broker.
pub(super) const fn downgrade_storage_error(
    error: KafkaError,
    supports_storage_error: bool,
) -> KafkaError {
    match error {
        KafkaError::KafkaStorageError if !supports_storage_error => KafkaError::NotLeaderOrFollower,
        error => error,
    }
}

/// An error code and its message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ResponseError {
    pub(super) error: KafkaError,
    pub(super) message: String,
}

impl ResponseError {
    pub(super) fn new(error: KafkaError, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { error, message }
    }
}

impl From<OpError> for ResponseError {
    fn from(error: OpError) -> Self {
        let code = match error.code {
            // No controller could decide. A Kafka broker that cannot forward a request reports a timeout,
            // which clients treat as retriable.
            KafkaError::NotController
            | KafkaError::BrokerNotAvailable
            | KafkaError::NetworkException => KafkaError::RequestTimedOut,
            code => code,
        };
        Self::new(code, error.message)
    }
}

/// Returns the `error_code` and `error_message` fields for a result.
pub(super) fn error_fields<T>(result: &Result<T, ResponseError>) -> (ErrorCode, Option<String>) {
    match result {
        Ok(_) => (ErrorCode::NONE, None),
        Err(failure) => (failure.error.into(), Some(failure.message.clone())),
    }
}

/// Converts the code for admin requests, which report an unknown group as such.
pub(super) const fn admin_error(code: KafkaError) -> KafkaError {
    match code {
        // Older clients treat timeouts and an unavailable coordinator as fatal. `NOT_COORDINATOR`
        // makes all clients look up the coordinator and retry.
        KafkaError::RequestTimedOut | KafkaError::CoordinatorNotAvailable => {
            KafkaError::NotCoordinator
        }
        code => code,
    }
}

/// Converts the code for the requests of group members.
pub(super) const fn member_error(code: KafkaError) -> KafkaError {
    match code {
        // A deleted group has no members, so the client must rejoin.
        KafkaError::GroupIdNotFound => KafkaError::UnknownMemberId,
        code => admin_error(code),
    }
}

/// Converts the code for commit requests whose version cannot report an unknown group.
pub(super) const fn legacy_commit_error(code: KafkaError) -> KafkaError {
    match code {
        KafkaError::GroupIdNotFound => KafkaError::IllegalGeneration,
        code => admin_error(code),
    }
}

//! Converts internal errors to the error codes and messages of Kafka responses.

use trimaran_api::ApiError;
use trimaran_data_plane::partition::PartitionError;
use trimaran_kafka_wire::ErrorCode;
use trimaran_types::KafkaError;

use crate::ops::OpError;

// TRANSITION: remove when no handler writes fields by position.
/// Returns the error code of a result, which is 0 for success.
pub(super) fn error_code<T>(result: &Result<T, KafkaError>) -> i16 {
    result.as_ref().err().map_or(0, |error| error.code())
}

/// Maps a partition error to a code that Kafka clients can recover from.
pub(super) const fn to_kafka_error(error: &PartitionError) -> KafkaError {
    match error.kafka_error() {
        // Clients expect this error only from admin requests, and treat it as fatal elsewhere.
        KafkaError::ThrottlingQuotaExceeded => KafkaError::RequestTimedOut,
        error => error,
    }
}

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

impl From<PartitionError> for ResponseError {
    fn from(error: PartitionError) -> Self {
        Self::new(to_kafka_error(&error), error.to_string())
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

// TRANSITION: remove when no handler receives a REST error.
/// Converts an error of the operations that the HTTP and Kafka front ends share.
impl From<ApiError> for ResponseError {
    fn from(api_error: ApiError) -> Self {
        let error = match api_error.body.kafka_error {
            // No controller could decide. A Kafka broker that cannot forward a request reports a timeout,
            // which clients treat as retriable.
            Some(
                KafkaError::NotController
                | KafkaError::BrokerNotAvailable
                | KafkaError::NetworkException,
            ) => KafkaError::RequestTimedOut,
            error => error.unwrap_or(KafkaError::UnknownServerError),
        };
        Self {
            error,
            message: api_error.body.message,
        }
    }
}

/// Returns the `error_code` and `error_message` fields for a result.
pub(super) fn error_fields<T>(result: &Result<T, ResponseError>) -> (ErrorCode, Option<String>) {
    match result {
        Ok(_) => (ErrorCode::NONE, None),
        Err(failure) => (failure.error.into(), Some(failure.message.clone())),
    }
}

// TRANSITION: remove when no handler writes fields by position.
/// Returns the error code and message of a result, which are 0 and `None` for success.
pub(super) fn error_code_and_message<T>(result: &Result<T, ResponseError>) -> (i16, Option<&str>) {
    match result {
        Ok(_) => (0, None),
        Err(failure) => (failure.error.code(), Some(&failure.message)),
    }
}

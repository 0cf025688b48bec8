//! [`ResponseError`]: the error fields of a Kafka response.

use trimaran_kafka_wire::ErrorCode;
use trimaran_types::KafkaError;

/// An error code and its message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResponseError {
    /// The code that the client receives.
    pub error: KafkaError,
    /// The cause and the remedy.
    pub message: String,
}

impl ResponseError {
    /// Creates an error.
    pub fn new(error: KafkaError, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { error, message }
    }
}

/// Returns the `error_code` and `error_message` fields for a result.
pub fn error_fields<T>(result: &Result<T, ResponseError>) -> (ErrorCode, Option<String>) {
    match result {
        Ok(_) => (ErrorCode::NONE, None),
        Err(failure) => (failure.error.into(), Some(failure.message.clone())),
    }
}

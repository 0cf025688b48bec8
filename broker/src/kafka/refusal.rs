//! What a client of Kafka's protocol is told when something was not done: a number, which its library
//! acts on, and where there is room for it a sentence.

use trimaran_api::ApiError;
use trimaran_data_plane::partition::PartitionError;
use trimaran_types::KafkaError;

/// The number of a result that may be a refusal.
pub(super) fn code<T>(result: &Result<T, KafkaError>) -> i16 {
    result.as_ref().err().map_or(0, |error| error.code())
}

/// The error as Kafka's clients know how to go on after it.
pub(super) const fn for_kafka_clients(error: &PartitionError) -> KafkaError {
    match error.kafka_error() {
        // For quotas of admin calls only: other requests do not expect it, and would fail for good.
        KafkaError::ThrottlingQuotaExceeded => KafkaError::RequestTimedOut,
        error => error,
    }
}

/// The error for a client that may know no failed disks (KIP-112): to others it seems that another broker leads, and
/// they look for it. Of a number that they do not know they would ask here again.
pub(super) const fn with_disks(error: KafkaError, are_known: bool) -> KafkaError {
    match error {
        KafkaError::KafkaStorageError if !are_known => KafkaError::NotLeaderOrFollower,
        error => error,
    }
}

/// A refusal with words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Refused {
    pub(super) error: KafkaError,
    pub(super) message: String,
}

impl Refused {
    pub(super) fn new(error: KafkaError, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { error, message }
    }
}

impl From<PartitionError> for Refused {
    fn from(error: PartitionError) -> Self {
        Self::new(for_kafka_clients(&error), error.to_string())
    }
}

/// Converts an error of the operations that the HTTP and Kafka front ends share.
impl From<ApiError> for Refused {
    fn from(refusal: ApiError) -> Self {
        let error = match refusal.body.kafka_error {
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
            message: refusal.body.message,
        }
    }
}

/// Number and words of a result that may be a refusal.
pub(super) fn told<T>(result: &Result<T, Refused>) -> (i16, Option<&str>) {
    match result {
        Ok(_) => (0, None),
        Err(refused) => (refused.error.code(), Some(&refused.message)),
    }
}

//! [`OpError`]: the error of an operation.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, with_outcome};
use trimaran_kafka_admin::ResponseError;
use trimaran_mirror::rules::selection::InvalidPattern;
use trimaran_mirror::source::SourceError;
use trimaran_remote_log::RemoteError;
use trimaran_types::KafkaError;

/// The result of an operation.
pub type OpResult<T> = Result<T, OpError>;

/// The error of an operation: Kafka's error code, a message, and what a front end needs to know
/// beyond the code.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct OpError {
    /// Kafka's code for the error.
    pub code: KafkaError,
    /// The cause, with the values concerned.
    pub message: String,
    /// Whether the same request may succeed later.
    pub is_retriable: bool,
    /// A more specific cause than `code` can express.
    pub reason: Option<Reason>,
    /// For a failed write, whether it may have taken effect.
    pub outcome: Option<WriteOutcome>,
    /// Values with which a program can correct its request.
    pub details: Option<Box<Value>>,
}

/// A cause that Kafka's error codes do not distinguish.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    /// The topic does not exist.
    UnknownTopic,
    /// The topic exists, but the partition does not.
    UnknownPartition,
    /// Something other than a topic, a partition or an HTTP consumer does not exist.
    NotFound,
    /// The log directory is full.
    NoSpace,
    /// A record or its timestamp cannot be read.
    UnreadableRecord,
    /// A key or value cannot be represented in the requested format.
    FormatMismatch,
    /// The bytes of the log are corrupt.
    CorruptLog,
    /// An idempotency key was used before with other records.
    IdempotencyKeyReused,
    /// The log does not end at the offset that a conditional append expects.
    UnexpectedEnd,
    /// Records at a reader's cursor, or those of a retried transaction, no longer exist.
    RecordsGone,
    /// The request may or may not have taken effect.
    OutcomeUnknown,
    /// No controller is active, or none can be reached.
    NoController,
    /// The HTTP consumer does not exist.
    UnknownConsumer,
    /// An HTTP consumer of this name exists already.
    ConsumerExists,
    /// The state of the HTTP consumer or of its group does not allow the request.
    ConsumerConflict,
    /// The records of a group's receipt are no longer leased.
    LeaseEnded,
    /// A topic exists with other values than the requested ones.
    TopicDiffers,
    /// The state of a mirror or of its source does not allow the request.
    MirrorConflict,
    /// The broker has no bucket, or the backup does not allow the request.
    BackupConflict,
    /// Running clients prevent the restoration of a topic.
    TopicInUse,
    /// A request to a mirror's source failed.
    SourceFailed,
    /// The schema registry rejected the request.
    Registry {
        /// The `error_code` of Confluent's registry API.
        error_code: u32,
    },
    /// Another node rejected the request.
    Relayed {
        /// The `error_code` of that node's response, which the REST API passes on.
        error_code: u32,
        /// Whether that node named a Kafka error.
        has_kafka_error: bool,
    },
}

impl OpError {
    /// Creates an error that is retriable if Kafka considers `code` retriable.
    pub fn new(code: KafkaError, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            is_retriable: code.is_retriable(),
            reason: None,
            outcome: None,
            details: None,
        }
    }

    /// Converts the error response of a controller or another broker.
    pub fn relayed(response: ApiError) -> Self {
        let body = *response.body;
        Self {
            code: body.kafka_error.unwrap_or(KafkaError::UnknownServerError),
            message: body.message,
            is_retriable: body.retriable,
            reason: Some(Reason::Relayed {
                error_code: body.error_code,
                has_kafka_error: body.kafka_error.is_some(),
            }),
            outcome: (body.details.as_ref())
                .and_then(|details| WriteOutcome::deserialize(details.get("outcome")?).ok()),
            details: body.details.map(Box::new),
        }
    }

    /// Returns whether a leader could not read or write its log.
    pub(crate) const fn is_storage_failure(&self) -> bool {
        matches!(
            self.code,
            KafkaError::KafkaStorageError | KafkaError::CorruptMessage
        )
    }

    /// Sets the specific cause.
    #[must_use]
    pub const fn with_reason(mut self, reason: Reason) -> Self {
        self.reason = Some(reason);
        self
    }

    /// Overrides whether the same request may succeed later.
    #[must_use]
    pub const fn with_retriable(mut self, is_retriable: bool) -> Self {
        self.is_retriable = is_retriable;
        self
    }

    /// States whether the failed write may have taken effect.
    #[must_use]
    pub const fn with_outcome(mut self, outcome: WriteOutcome) -> Self {
        self.outcome = Some(outcome);
        self
    }

    /// Adds structured details for programs.
    #[must_use]
    pub(crate) fn with_details(mut self, details: Value) -> Self {
        self.details = Some(Box::new(details));
        self
    }
}

/// Chooses the status and the error code of the REST API for the error of an operation. Other nodes
/// receive the same form.
impl From<ResponseError> for OpError {
    fn from(failure: ResponseError) -> Self {
        Self::new(failure.error, failure.message)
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

impl From<OpError> for ApiError {
    fn from(error: OpError) -> Self {
        let mut response = Self::kafka(error.code, error.message);
        response.body.retriable = error.is_retriable;
        response.body.details = error.details.map(|details| *details);
        if let Some(reason) = error.reason {
            let (error_code, names_kafka_error) = rest_error_code(reason);
            response = response.with_code(error_code);
            response.body.kafka_error = names_kafka_error.then_some(error.code);
        }
        match error.outcome {
            Some(outcome) => with_outcome(response, outcome),
            None => response,
        }
    }
}

/// Returns the REST error code for a reason, and whether the response also names Kafka's error.
const fn rest_error_code(reason: Reason) -> (u32, bool) {
    match reason {
        Reason::UnknownTopic | Reason::UnknownConsumer => (40403, true),
        Reason::UnknownPartition => (40402, true),
        Reason::NotFound => (404, false),
        // HTTP's own status, because retrying on another broker would not help.
        Reason::NoSpace => (507, false),
        Reason::UnreadableRecord => (42203, true),
        Reason::FormatMismatch => (42203, false),
        Reason::CorruptLog => (50002, true),
        Reason::IdempotencyKeyReused => (422, false),
        Reason::OutcomeUnknown => (50003, true),
        Reason::UnexpectedEnd => (412, false),
        Reason::RecordsGone => (410, false),
        Reason::NoController => (50302, true),
        Reason::ConsumerExists => (40902, true),
        Reason::ConsumerConflict => (40903, true),
        Reason::MirrorConflict
        | Reason::BackupConflict
        | Reason::TopicInUse
        | Reason::LeaseEnded
        | Reason::TopicDiffers => (409, false),
        Reason::SourceFailed => (502, false),
        Reason::Registry { error_code } => (error_code, false),
        Reason::Relayed {
            error_code,
            has_kafka_error,
        } => (error_code, has_kafka_error),
    }
}

impl From<RemoteError> for OpError {
    fn from(error: RemoteError) -> Self {
        match error {
            RemoteError::Unavailable { .. } | RemoteError::Conflict { .. } => {
                Self::new(KafkaError::KafkaStorageError, error.to_string())
            }
            _ => Self::new(KafkaError::InvalidRequest, error.to_string())
                .with_reason(Reason::BackupConflict),
        }
    }
}

impl From<InvalidPattern> for OpError {
    fn from(error: InvalidPattern) -> Self {
        Self::new(KafkaError::InvalidRequest, error.to_string())
    }
}

impl From<SourceError> for OpError {
    fn from(error: SourceError) -> Self {
        let invalid = || Self::new(KafkaError::InvalidRequest, error.to_string());
        match &error {
            SourceError::Config(_) => invalid(),
            SourceError::OtherCluster { .. } => invalid().with_reason(Reason::MirrorConflict),
            SourceError::Client(cause) => {
                let message = format!("a request to the source failed: {error}");
                Self::new(KafkaError::NetworkException, message)
                    .with_reason(Reason::SourceFailed)
                    .with_retriable(cause.is_retriable())
            }
        }
    }
}

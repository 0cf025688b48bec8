//! Converts the errors of produce requests and of their records into REST errors.

use trimaran_api::ApiError;
use trimaran_types::KafkaError;

use crate::ops::records::produce::RecordError;
use crate::ops::{OpError, Reason};

/// Confluent's error code for an unknown topic in a produce request.
const UNKNOWN_TOPIC_ON_PRODUCE: u32 = 40401;

/// Converts the error with which a produce request fails before any record is sent.
pub(super) fn produce_error(error: OpError) -> ApiError {
    match error.reason {
        Some(Reason::UnknownTopic) => ApiError::from(error).with_code(UNKNOWN_TOPIC_ON_PRODUCE),
        _ => error.into(),
    }
}

impl RecordError {
    /// Creates the error for a field that is not one of `expected`.
    pub(crate) fn unknown_field(name: &str, expected: impl Into<String>) -> Self {
        Self::UnknownField {
            field: name.chars().take(64).collect(),
            expected: expected.into(),
        }
    }

    /// Converts a JSON parse error if it reports an unknown field.
    pub(crate) fn from_unknown_field(error: &serde_json::Error) -> Option<Self> {
        let text = error.to_string();
        let (name, rest) = text
            .strip_prefix("unknown field `")?
            .rsplit_once("`, expected ")?;
        let expected = rest.split(" at line ").next()?;
        Some(Self::unknown_field(name, expected))
    }

    /// Returns the REST error code, from Confluent's table of error codes.
    pub(crate) const fn error_code(&self) -> u32 {
        match self {
            Self::Malformed { .. } => 400,
            Self::TooLarge { .. } => 413,
            Self::Timestamp(_) => 40002,
            Self::TooManyHeaders { .. } | Self::UnknownField { .. } => 422,
            Self::NoSuchPartition { .. } | Self::InvalidPartitionIndex { .. } => 40402,
            Self::SchemaRegistryRequired => 42206,
        }
    }

    /// Converts this error into an API error. `index` is the record's position in its request.
    pub(crate) fn to_api_error(&self, index: Option<usize>) -> ApiError {
        let message = match index {
            Some(index) => format!("record {index}: {self}"),
            None => self.to_string(),
        };
        let mut error = ApiError::new(self.error_code(), message);
        error.body.kafka_error = match self {
            Self::TooLarge { .. } => Some(KafkaError::MessageTooLarge),
            Self::NoSuchPartition { .. } | Self::InvalidPartitionIndex { .. } => {
                Some(KafkaError::UnknownTopicOrPartition)
            }
            Self::Timestamp(_) => Some(KafkaError::InvalidTimestamp),
            _ => None,
        };
        if let Some(index) = index {
            error = error.with_details(serde_json::json!({ "record": index }));
        }
        error
    }
}

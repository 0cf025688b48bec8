//! [`RecordError`]: validation errors for a single record.

use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_records::TimestampOutOfBounds;
use trimaran_types::limits::RECORD_HEADERS_MAX;
use trimaran_types::schemas::SchemaId;
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

/// The reason why a record was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// A field does not match its declared format.
    #[error("{what} is not usable: {cause}")]
    Malformed {
        /// The invalid field: key, value or timestamp.
        what: &'static str,
        /// Why the field is invalid.
        cause: String,
    },
    /// The record does not fit a batch of its topic, or its JSON key is too large to normalise.
    #[error("it has {bytes} bytes, the limit is {bytes_max} ({limit})")]
    TooLarge {
        /// The record's size in bytes.
        bytes: usize,
        /// The maximum size in bytes.
        bytes_max: usize,
        /// The name of the limit that was exceeded.
        limit: &'static str,
    },
    /// The timestamp is further from the current time than the topic allows.
    #[error(transparent)]
    Timestamp(#[from] TimestampOutOfBounds),
    /// The record has too many headers.
    #[error("it has {headers} headers, the limit is {RECORD_HEADERS_MAX}")]
    TooManyHeaders {
        /// The number of headers.
        headers: usize,
    },
    /// The requested partition does not exist.
    #[error("topic {topic} has no partition {partition}")]
    NoSuchPartition {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
    },
    /// The JSON of a key or value cannot be encoded with its schema.
    #[error("the {what} does not match schema {id}: {cause}")]
    SchemaMismatch {
        /// The invalid field: key or value.
        what: &'static str,
        /// The schema.
        id: SchemaId,
        /// The location of the offending value, and what is wrong with it.
        cause: String,
    },
    /// The record fails its topic's schema validation, for this reason.
    #[error("{0}")]
    SchemaValidation(String),
    /// The record has an unknown field, whose content would be lost if it were ignored.
    #[error("Unrecognized field: {field}; expected {expected}")]
    UnknownField {
        /// The field name, truncated to 64 characters.
        field: String,
        /// The valid field names.
        expected: String,
    },
    /// The partition index is outside the valid range.
    #[error("there is no partition {number}")]
    InvalidPartitionIndex {
        /// The requested index.
        number: i64,
    },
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
    pub const fn error_code(&self) -> u32 {
        match self {
            Self::Malformed { .. } => 400,
            Self::TooLarge { .. } => 413,
            Self::Timestamp(_) | Self::SchemaValidation(_) => 40002,
            Self::TooManyHeaders { .. } | Self::UnknownField { .. } => 422,
            Self::NoSuchPartition { .. } | Self::InvalidPartitionIndex { .. } => 40402,
            Self::SchemaMismatch { .. } => 42203,
        }
    }

    /// Converts this error into an API error. `index` is the record's position in its request.
    pub fn to_api_error(&self, index: Option<usize>) -> ApiError {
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
            Self::SchemaValidation(_) => Some(KafkaError::InvalidRecord),
            _ => None,
        };
        if let Self::TooManyHeaders { .. } = self {
            error = error.with_limit(Limit::RequestItems);
        }
        if let Some(index) = index {
            error = error.with_details(serde_json::json!({ "record": index }));
        }
        error
    }
}

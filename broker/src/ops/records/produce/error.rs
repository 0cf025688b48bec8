//! [`RecordError`]: validation errors for a single record.

use trimaran_records::TimestampOutOfBounds;
use trimaran_types::limits::RECORD_HEADERS_MAX;
use trimaran_types::{PartitionIndex, TopicName};

/// The reason why a record was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RecordError {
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
    /// The format requires a schema registry.
    #[error("Payload error. Schema Registry must be configured when using schemas.")]
    SchemaRegistryRequired,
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

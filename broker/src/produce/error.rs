//! [`RecordError`]: what can be wrong with one record.

use trimaran_records::TimestampOutOfBounds;
use trimaran_types::limits::RECORD_HEADERS_MAX;
use trimaran_types::{PartitionIndex, TopicName};

/// Why a record cannot be taken.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// A part of it is not what its format asks for.
    #[error("{what} is not usable: {cause}")]
    Malformed {
        /// The part: key, value, timestamp.
        what: &'static str,
        /// What is wrong with it.
        cause: String,
    },
    /// The record does not fit a batch of its topic, or its JSON key is too large to normalise.
    #[error("it has {bytes} bytes, the limit is {bytes_max} ({limit})")]
    TooLarge {
        /// Bytes of it.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
        /// Where the limit comes from.
        limit: &'static str,
    },
    /// Its topic takes no timestamp so far from the clock.
    #[error(transparent)]
    Timestamp(#[from] TimestampOutOfBounds),
    /// More headers than a record may have.
    #[error("it has {headers} headers, the limit is {RECORD_HEADERS_MAX}")]
    TooManyHeaders {
        /// How many.
        headers: usize,
    },
    /// The partition that it asks for does not exist.
    #[error("topic {topic} has no partition {partition}")]
    NoSuchPartition {
        /// The topic.
        topic: TopicName,
        /// The partition.
        partition: PartitionIndex,
    },
    /// A format that only a schema registry could serve.
    #[error("Payload error. Schema Registry must be configured when using schemas.")]
    NeedsSchemas,
    /// A field that nobody knows: what it was meant to say would be lost.
    #[error("Unrecognized field: {field}; expected {known}")]
    UnknownField {
        /// Its name, cut short.
        field: String,
        /// The fields that could stand in its place.
        known: String,
    },
    /// A number that no partition has.
    #[error("there is no partition {number}")]
    ImpossiblePartition {
        /// The number.
        number: i64,
    },
}

impl RecordError {
    /// A field that is not among `known`.
    pub fn unknown_field(name: &str, known: impl Into<String>) -> Self {
        Self::UnknownField {
            field: name.chars().take(64).collect(),
            known: known.into(),
        }
    }

    /// What the parser complains of, where that is an unknown field.
    pub fn of_unknown_field(error: &serde_json::Error) -> Option<Self> {
        let text = error.to_string();
        let (name, rest) = text
            .strip_prefix("unknown field `")?
            .rsplit_once("`, expected ")?;
        let known = rest.split(" at line ").next()?;
        Some(Self::unknown_field(name, known))
    }
}

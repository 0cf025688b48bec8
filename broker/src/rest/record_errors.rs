//! Converts the validation error of a record into a REST error.

use trimaran_api::ApiError;
use trimaran_types::KafkaError;

use crate::ops::records::produce::RecordError;

impl RecordError {
    /// Returns the REST error code, from Confluent's table of error codes.
    pub const fn error_code(&self) -> u32 {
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
            _ => None,
        };
        if let Some(index) = index {
            error = error.with_details(serde_json::json!({ "record": index }));
        }
        error
    }
}

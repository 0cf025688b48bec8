//! The errors that a broker returns to another broker about its partitions.
//!
//! The calling broker passes their codes and details on to its client.

use axum::extract::rejection::QueryRejection;
use axum::response::{IntoResponse, Response};
use serde_json::json;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, describe_query_error, with_outcome};
use trimaran_data_plane::partition::PartitionError;
use trimaran_replication::leader::Outcome;
use trimaran_types::KafkaError;

/// The result of a request handler.
pub(super) type PeerResult<T = Response> = Result<T, PeerError>;

/// An error that converts into a response with its status and JSON body.
#[derive(Debug)]
pub(super) struct PeerError(ApiError);

impl From<ApiError> for PeerError {
    fn from(error: ApiError) -> Self {
        Self(error)
    }
}

impl From<PartitionError> for PeerError {
    fn from(error: PartitionError) -> Self {
        Self(partition_error(&error))
    }
}

impl From<QueryRejection> for PeerError {
    fn from(error: QueryRejection) -> Self {
        let message = describe_query_error(&error.body_text());
        Self(ApiError::kafka(KafkaError::InvalidRequest, message))
    }
}

impl IntoResponse for PeerError {
    fn into_response(self) -> Response {
        self.0.to_response()
    }
}

/// Converts the error of a read, an offset query or a deletion.
pub fn partition_error(error: &PartitionError) -> ApiError {
    let message = error.to_string();
    let api_error = match error {
        // Use HTTP's own status, because retrying on another broker would not help.
        PartitionError::NoSpace { .. } => ApiError::new(507, message).retriable(),
        PartitionError::UnexpectedEnd { end, .. } => {
            ApiError::new(412, message).with_details(json!({ "end_offset": end }))
        }
        PartitionError::TimestampsUnreadable { .. } => {
            let mut api_error = ApiError::new(42203, message);
            api_error.body.kafka_error = Some(error.kafka_error());
            api_error
        }
        PartitionError::Rejected {
            outcome: Outcome::Unknown,
            ..
        }
        | PartitionError::Panicked {
            outcome: Outcome::Unknown,
            ..
        } => ApiError::kafka(error.kafka_error(), message).with_code(50003),
        _ => ApiError::kafka(error.kafka_error(), message),
    };
    match error {
        PartitionError::OffsetOutOfRange {
            log_start,
            high_watermark,
            ..
        } => api_error
            .with_details(json!({ "log_start": log_start, "high_watermark": high_watermark })),
        PartitionError::TimestampsUnreadable { offset, .. } => {
            api_error.with_details(json!({ "offset": offset }))
        }
        PartitionError::KeyInUse { stored_records, .. } => {
            api_error.with_details(json!({ "stored_records": stored_records }))
        }
        PartitionError::InvalidRecord { record, .. } => {
            api_error.with_details(json!({ "record": record }))
        }
        PartitionError::Rejected { .. }
        | PartitionError::Panicked { .. }
        | PartitionError::NoReplica { .. }
        | PartitionError::DeletionUnsettled { .. } => with_outcome(api_error, write_outcome(error)),
        _ => api_error,
    }
}

/// Converts the error of an append. The result always states whether the records may have been
/// written.
pub(super) fn append_error(error: &PartitionError) -> ApiError {
    with_outcome(partition_error(error), write_outcome(error))
}

/// States that the request was rejected before anything was written.
pub(super) fn nothing_written(api_error: ApiError) -> ApiError {
    with_outcome(api_error, WriteOutcome::NothingWritten)
}

fn write_outcome(error: &PartitionError) -> WriteOutcome {
    match error.outcome() {
        Outcome::NothingWritten => WriteOutcome::NothingWritten,
        Outcome::Unknown => WriteOutcome::Unknown,
    }
}

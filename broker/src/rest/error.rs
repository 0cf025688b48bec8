//! [`HttpError`]: converts an [`OpError`] or an [`ApiError`] into an HTTP response.

use axum::response::{IntoResponse, Response};
use serde::Serialize;
use trimaran_api::rest::schemas::error_codes;
use trimaran_api::{ApiError, with_outcome};

use crate::ops::{OpError, Reason};

/// The result of a request handler.
pub(crate) type HttpResult = Result<Response, HttpError>;

/// An API error that converts into a response with its status and JSON body.
#[derive(Debug)]
pub(crate) struct HttpError(pub ApiError);

impl<E: Into<ApiError>> From<E> for HttpError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

/// Chooses the status and the error code of the REST API for the error of an operation.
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
        Reason::NoController => (50302, true),
        Reason::ConsumerExists => (40902, true),
        Reason::ConsumerConflict => (40903, true),
        Reason::Registry { error_code } => (error_code, false),
        Reason::Relayed {
            error_code,
            has_kafka_error,
        } => (error_code, has_kafka_error),
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        self.0.to_response()
    }
}

/// Serialises a successful response as JSON.
///
/// # Errors
/// Returns 500 if the value has no JSON form.
pub(super) fn json_bytes<T: Serialize>(value: &T) -> Result<Vec<u8>, ApiError> {
    serde_json::to_vec(value).map_err(|error| ApiError::new(500, error.to_string()))
}

/// Confluent's error code for an unknown topic in a produce request.
const UNKNOWN_TOPIC_ON_PRODUCE: u32 = 40401;

/// Converts the error with which a produce request fails before any record is sent.
pub(super) fn produce_error(error: OpError) -> ApiError {
    match error.reason {
        Some(Reason::UnknownTopic) => ApiError::from(error).with_code(UNKNOWN_TOPIC_ON_PRODUCE),
        _ => error.into(),
    }
}

/// The REST Proxy's error code for an invalid schema.
const INVALID_SCHEMA_ON_PRODUCE: u32 = 42205;

/// Converts the error with which a produce request fails to find or register a schema. The registry's
/// codes mean other things in the REST Proxy's API, so `lookup_code` replaces them.
pub(super) fn schema_error(error: OpError, lookup_code: u32) -> ApiError {
    let Some(Reason::Registry { error_code }) = error.reason else {
        return error.into();
    };
    ApiError::from(error).with_code(match error_code {
        error_codes::INVALID_SCHEMA | error_codes::SCHEMA_TOO_LARGE => INVALID_SCHEMA_ON_PRODUCE,
        _ => lookup_code,
    })
}

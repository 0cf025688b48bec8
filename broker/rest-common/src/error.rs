//! [`HttpError`]: converts an [`OpError`] or an [`ApiError`] into an HTTP response.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use trimaran_api::ApiError;
use trimaran_api::rest::schemas::error_codes;
use trimaran_broker_ops::{OpError, Reason};

/// The result of a request handler.
pub type HttpResult = Result<Response, HttpError>;

/// An API error that converts into a response with its status and JSON body.
#[derive(Debug)]
pub struct HttpError(pub ApiError);

impl<E: Into<ApiError>> From<E> for HttpError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        self.0.to_response()
    }
}

/// Confluent's error code for an unknown topic in a produce request.
const UNKNOWN_TOPIC_ON_PRODUCE: u32 = 40401;

/// Converts the error with which a produce request fails before any record is sent.
pub fn produce_error(error: OpError) -> ApiError {
    match error.reason {
        Some(Reason::UnknownTopic) => ApiError::from(error).with_code(UNKNOWN_TOPIC_ON_PRODUCE),
        _ => error.into(),
    }
}

/// The REST Proxy's error code for an invalid schema.
const INVALID_SCHEMA_ON_PRODUCE: u32 = 42205;

/// Converts the error with which a produce request fails to find or register a schema. The registry's
/// codes mean other things in the REST Proxy's API, so `lookup_code` replaces them.
pub fn schema_error(error: OpError, lookup_code: u32) -> ApiError {
    let Some(Reason::Registry { error_code }) = error.reason else {
        return error.into();
    };
    ApiError::from(error).with_code(match error_code {
        error_codes::INVALID_SCHEMA | error_codes::SCHEMA_TOO_LARGE => INVALID_SCHEMA_ON_PRODUCE,
        _ => lookup_code,
    })
}

/// Responds with 404 on the client listener.
pub async fn unknown_path(request: Request) -> HttpError {
    let path: String = request.uri().path().chars().take(256).collect();
    ApiError::new(404, format!("no resource exists at {path}")).into()
}

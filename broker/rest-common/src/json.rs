//! Builds successful JSON responses.

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;
use trimaran_api::ApiError;

use crate::HttpResult;

/// Serialises a successful response as JSON.
///
/// # Errors
/// Returns 500 if the value has no JSON form.
pub fn json_bytes<T: Serialize>(value: &T) -> Result<Vec<u8>, ApiError> {
    serde_json::to_vec(value).map_err(|error| ApiError::new(500, error.to_string()))
}

/// Returns `value` as a JSON response with `status`.
pub fn json_with_status<T: Serialize>(status: StatusCode, value: &T) -> Result<Response, ApiError> {
    let bytes = json_bytes(value)?;
    Ok((status, [(CONTENT_TYPE, "application/json")], bytes).into_response())
}

/// Returns `value` as a JSON response with status 200.
pub fn json_response<T: Serialize>(value: &T) -> HttpResult {
    Ok(json_with_status(StatusCode::OK, value)?)
}

/// Returns `value` as a JSON response with status 200 and a final line feed, as terminals expect.
pub fn json_line<T: Serialize>(value: &T) -> HttpResult {
    let mut line = json_bytes(value)?;
    line.push(b'\n');
    Ok(([(CONTENT_TYPE, "application/json")], line).into_response())
}

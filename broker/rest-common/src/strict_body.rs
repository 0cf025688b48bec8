//! Parses the bodies of v3 change requests, which must be a single JSON object without unknown
//! fields.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{FromRequest, Request};
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use serde::de::DeserializeOwned;
use trimaran_api::ApiError;
use trimaran_broker_ops::App;
use trimaran_rest_body::json_error;

use crate::{HttpError, request_body};

/// Extracts a JSON request body, subject to the body limits.
///
/// Fails with 415 if the content type is not JSON, with 422 if the body is empty or has an unknown
/// field, and with 400 if it is otherwise invalid.
#[derive(Debug)]
pub struct StrictBody<T>(pub T);

impl<T: DeserializeOwned + Send> FromRequest<Arc<App>> for StrictBody<T> {
    type Rejection = HttpError;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, HttpError> {
        let (parts, body) = request.into_parts();
        Ok(Self(read(app, &parts.headers, body).await?))
    }
}

/// Like [`StrictBody`], except that an empty body of any content type stands for `T::default()`.
#[derive(Debug)]
pub struct OptionalStrictBody<T>(pub T);

impl<T: DeserializeOwned + Default + Send> FromRequest<Arc<App>> for OptionalStrictBody<T> {
    type Rejection = HttpError;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, HttpError> {
        let (parts, body) = request.into_parts();
        let body = request_body::read(app, &parts.headers, body).await?;
        if body.bytes.trim_ascii().is_empty() {
            return Ok(Self(T::default()));
        }
        check_content_type(&parts.headers)?;
        Ok(Self(parse(&body.bytes)?))
    }
}

/// Reads and parses a body like `StrictBody`, for a request that has already been split into
/// headers and body.
pub async fn read<T: DeserializeOwned>(
    app: &App,
    headers: &HeaderMap,
    body: Body,
) -> Result<T, ApiError> {
    check_content_type(headers)?;
    let body = request_body::read(app, headers, body).await?;
    parse(&body.bytes)
}

pub fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ApiError> {
    if matches!(bytes.trim_ascii(), b"" | b"null") {
        let message = "Payload error. Request body is empty. Data is required.";
        return Err(ApiError::new(42206, message));
    }
    // Reject arrays, which serde would otherwise accept as the struct's fields in order.
    let first = bytes.iter().find(|byte| !byte.is_ascii_whitespace());
    if first == Some(&b'[') {
        return Err(ApiError::new(
            400,
            "invalid request body: expected an object, not an array",
        ));
    }
    serde_json::from_slice(bytes).map_err(|error| match json_error::unknown_field(&error) {
        Some(field) => ApiError::new(422, format!("Unrecognized field: {field}")),
        None => json_error::invalid_json(&error),
    })
}

/// Rejects any content type other than JSON. A missing content type is accepted.
pub fn check_content_type(headers: &HeaderMap) -> Result<(), ApiError> {
    let Some(content_type) = headers.get(CONTENT_TYPE) else {
        return Ok(());
    };
    let text = content_type.to_str().unwrap_or("unreadable");
    let essence = text.split(';').next().unwrap_or_default().trim();
    if essence.is_empty() || essence.eq_ignore_ascii_case("application/json") {
        return Ok(());
    }
    let truncated: String = text.chars().take(100).collect();
    Err(ApiError::new(
        415,
        format!("content type '{truncated}' is not supported; send application/json"),
    ))
}

//! [`HttpError`]: converts an [`ApiError`] into an HTTP response.

use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use trimaran_api::ApiError;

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
        let ApiError { status, body } = self.0;
        let bytes = serde_json::to_vec(&body).unwrap_or_else(|error| {
            tracing::error!(%error, "failed to encode an error response; please report this bug");
            Vec::new()
        });
        let mut response = Response::new(Body::from(bytes));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/json"),
        );
        let is_transient = [
            StatusCode::SERVICE_UNAVAILABLE,
            StatusCode::TOO_MANY_REQUESTS,
        ]
        .contains(&status);
        if is_transient {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

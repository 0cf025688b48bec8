//! Decodes requests and encodes responses: JSON by default, MessagePack on request.

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_api::limits::Limit;
use trimaran_api::{ApiError, body, describe_json_error, headers};
use trimaran_types::KafkaError;

/// The maximum body size of non-Raft requests, such as a registration, a topic creation or a list
/// of ISR changes.
pub(crate) const REQUEST_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The result of an HTTP handler.
pub(super) type HandlerResult = Result<Response, HttpError>;

/// An API error that converts into an HTTP response.
#[derive(Debug)]
pub(super) struct HttpError(pub ApiError);

impl<E: Into<ApiError>> From<E> for HttpError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let ApiError { status, body } = self.0;
        match serde_json::to_vec(&body) {
            Ok(bytes) => response(status, "application/json", bytes.into()),
            Err(error) => {
                tracing::error!(%error, "cannot encode a response; please report this as a bug");
                status.into_response()
            }
        }
    }
}

fn response(status: StatusCode, content_type: &'static str, bytes: Bytes) -> Response {
    let mut response = Response::new(Body::from(bytes));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// The encoding of a success response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    MessagePack,
}

impl Format {
    /// Returns the format that the caller accepts.
    pub(super) fn accepted(request_headers: &HeaderMap) -> Self {
        let accepts_msgpack = request_headers
            .get_all(header::ACCEPT)
            .iter()
            .filter_map(|value| value.to_str().ok())
            .any(|value| value.contains(headers::MSGPACK));
        if accepts_msgpack {
            Self::MessagePack
        } else {
            Self::Json
        }
    }

    pub(super) fn encode<T: Serialize>(self, value: &T) -> Result<Bytes, HttpError> {
        let bytes = match self {
            Self::Json => serde_json::to_vec(value).map_err(|error| encoding_error(&error)),
            Self::MessagePack => body::to_msgpack(value).map_err(|error| encoding_error(&error)),
        };
        bytes.map(Bytes::from)
    }

    /// Builds a success response from a body in this format.
    pub(super) fn response(self, body: Bytes) -> Response {
        let content_type = match self {
            Self::Json => "application/json",
            Self::MessagePack => headers::MSGPACK,
        };
        response(StatusCode::OK, content_type, body)
    }
}

/// Builds a MessagePack success response.
pub(super) fn msgpack_response<T: Serialize>(value: &T) -> HandlerResult {
    let format = Format::MessagePack;
    Ok(format.response(format.encode(value)?))
}

/// Builds a success response in the format that the caller accepts.
pub(super) fn encode_response<T: Serialize>(
    request_headers: &HeaderMap,
    value: &T,
) -> HandlerResult {
    let format = Format::accepted(request_headers);
    Ok(format.response(format.encode(value)?))
}

fn encoding_error(error: &dyn std::error::Error) -> HttpError {
    tracing::error!(%error, "cannot encode a response; please report this as a bug");
    ApiError::kafka(KafkaError::UnknownServerError, error.to_string()).into()
}

/// Reads the whole request body, up to `REQUEST_BYTES_MAX` bytes.
pub(super) async fn read_body(body: Body) -> Result<Bytes, HttpError> {
    axum::body::to_bytes(body, REQUEST_BYTES_MAX)
        .await
        .map_err(|error| {
            let message =
                format!("cannot read the body (at most {REQUEST_BYTES_MAX} bytes): {error}");
            // The body also fails if the client disconnects, and axum does not export the limit's error type.
            if message.ends_with("length limit exceeded") {
                Limit::RequestSize.report(&message);
            }
            ApiError::new(413, message).into()
        })
}

/// Decodes a request body as JSON, or as MessagePack if the content type specifies it.
pub(super) fn decode_body<T: DeserializeOwned>(
    request_headers: &HeaderMap,
    bytes: &[u8],
) -> Result<T, HttpError> {
    let is_msgpack = request_headers
        .get(header::CONTENT_TYPE)
        .is_some_and(|content_type| {
            content_type
                .as_bytes()
                .starts_with(headers::MSGPACK.as_bytes())
        });
    let invalid = |cause: String| {
        HttpError::from(
            ApiError::kafka(
                KafkaError::InvalidRequest,
                format!("the body is not usable: {cause}"),
            )
            .with_code(400),
        )
    };
    if is_msgpack {
        body::from_msgpack(bytes).map_err(|error| invalid(error.to_string()))
    } else {
        serde_json::from_slice(bytes).map_err(|error| invalid(describe_json_error(&error)))
    }
}

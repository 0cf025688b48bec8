//! Sends one HTTP request, and reads its response or error within a size limit.

use bytes::{Bytes, BytesMut};
use futures_util::StreamExt as _;
use http::{HeaderMap, StatusCode};
use serde::de::DeserializeOwned;

use super::CallError;
use crate::{ApiError, ErrorBody, body, headers};

/// Maximum size of a response body, in bytes. The limit fits the largest record encoded as base64.
const RESPONSE_BYTES_MAX: usize = 2 * trimaran_types::limits::BATCH_BYTES_MAX;

/// Sends `request` and decodes the response as JSON or MessagePack, according to its content type.
pub async fn call<T: DeserializeOwned>(
    request: reqwest::RequestBuilder,
    address: &str,
) -> Result<T, CallError> {
    let (_, decoded) = call_with_headers(request, address).await?;
    Ok(decoded)
}

/// Sends `request` as [`call`] does, and also returns the response headers.
pub async fn call_with_headers<T: DeserializeOwned>(
    request: reqwest::RequestBuilder,
    address: &str,
) -> Result<(HeaderMap, T), CallError> {
    let mut response = call_bytes(request, address).await?;
    let response_headers = std::mem::take(response.headers_mut());
    let is_msgpack = response_headers
        .get(http::header::CONTENT_TYPE)
        .is_some_and(|content_type| {
            content_type
                .as_bytes()
                .starts_with(headers::MSGPACK.as_bytes())
        });
    let bytes = read_body(response, address).await?;
    let unreadable = |cause: String| CallError::Unreadable {
        address: address.to_owned(),
        cause,
    };
    let decoded = if is_msgpack {
        body::from_msgpack(&bytes).map_err(|error| unreadable(error.to_string()))
    } else {
        // An empty response (204) is decoded as null, so that the caller can expect `()`.
        let json: &[u8] = if bytes.is_empty() { b"null" } else { &bytes };
        serde_json::from_slice(json).map_err(|error| unreadable(error.to_string()))
    };
    Ok((response_headers, decoded?))
}

/// Sends `request` and returns the response with its body unread, if it is a success or accepts the
/// requested upgrade.
///
/// # Errors
/// Returns [`CallError::Refused`] for any other status, and another [`CallError`] if no response
/// arrives.
pub async fn call_bytes(
    request: reqwest::RequestBuilder,
    address: &str,
) -> Result<reqwest::Response, CallError> {
    let response = request
        .send()
        .await
        .map_err(|error| CallError::of(&error, address))?;
    if response.status().is_success() || response.status() == StatusCode::SWITCHING_PROTOCOLS {
        return Ok(response);
    }
    let status = response.status();
    let bytes = read_body(response, address).await?;
    let api_error = match serde_json::from_slice::<ErrorBody>(&bytes) {
        Ok(body) => ApiError {
            status,
            body: Box::new(body),
        },
        Err(_) => {
            let text: String = String::from_utf8_lossy(&bytes).chars().take(200).collect();
            ApiError::new(u32::from(status.as_u16()), format!("{status}: {text}"))
        }
    };
    Err(CallError::Refused(api_error))
}

/// Reads a response body of at most 256 MiB.
///
/// # Errors
/// Fails if the connection breaks, the request times out, or the body exceeds the limit.
pub async fn read_body(response: reqwest::Response, address: &str) -> Result<Bytes, CallError> {
    let mut buffer = BytesMut::new();
    let mut stream = response.bytes_stream();
    while let Some(chunk) = stream.next().await {
        let chunk = chunk.map_err(|error| CallError::of(&error, address))?;
        if buffer.len() + chunk.len() > RESPONSE_BYTES_MAX {
            let cause = format!("the response is larger than {RESPONSE_BYTES_MAX} bytes");
            return Err(CallError::Unreadable {
                address: address.to_owned(),
                cause,
            });
        }
        buffer.extend_from_slice(&chunk);
    }
    Ok(buffer.freeze())
}

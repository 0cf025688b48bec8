//! Sends one HTTP request, and reads its response or error within a size limit.

use bytes::Bytes;
use futures_util::StreamExt as _;
use http::{HeaderMap, StatusCode};
use serde::de::DeserializeOwned;

use super::CallError;
use crate::rpc::response::{collect_body, decode_body, decode_error};

/// Converts the headers and the body of a successful response from the given address.
pub type BodyDecoder<T> = fn(&HeaderMap, &[u8], &str) -> Result<T, CallError>;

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
    let response = request.send().await;
    let response = response.map_err(|error| CallError::of(&error, address))?;
    decode_response(response, address).await
}

/// Returns the headers and the decoded body of a response from `address`.
///
/// # Errors
/// Returns [`CallError::Refused`] for an error status, and another [`CallError`] if the body cannot
/// be read or is not a `T`.
pub async fn decode_response<T: DeserializeOwned>(
    response: reqwest::Response,
    address: &str,
) -> Result<(HeaderMap, T), CallError> {
    decode_response_with(response, address, decode_body::<T>).await
}

/// Returns the headers and the body of a response from `address`, as [`decode_response`] does, but
/// converts the body of a success with `decode`.
///
/// # Errors
/// Returns [`CallError::Refused`] for an error status, and another [`CallError`] if the body cannot
/// be read or `decode` fails.
pub async fn decode_response_with<T>(
    response: reqwest::Response,
    address: &str,
    decode: BodyDecoder<T>,
) -> Result<(HeaderMap, T), CallError> {
    let mut response = require_success(response, address).await?;
    let response_headers = std::mem::take(response.headers_mut());
    let bytes = read_body(response, address).await?;
    let decoded = decode(&response_headers, &bytes, address);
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
    require_success(response, address).await
}

async fn require_success(
    response: reqwest::Response,
    address: &str,
) -> Result<reqwest::Response, CallError> {
    if response.status().is_success() || response.status() == StatusCode::SWITCHING_PROTOCOLS {
        return Ok(response);
    }
    let status = response.status();
    let bytes = read_body(response, address).await?;
    Err(CallError::Refused(decode_error(status, &bytes)))
}

/// Reads a response body of at most 256 MiB.
///
/// # Errors
/// Fails if the connection breaks, the request times out, or the body exceeds the limit.
pub async fn read_body(response: reqwest::Response, address: &str) -> Result<Bytes, CallError> {
    let chunks = response.bytes_stream();
    let chunks = chunks.map(|chunk| chunk.map_err(|error| CallError::of(&error, address)));
    collect_body(chunks, address).await
}

impl CallError {
    /// Classifies a `reqwest` error from a request to `address`.
    pub fn of(error: &reqwest::Error, address: &str) -> Self {
        let address = address.to_owned();
        if error.is_connect() {
            Self::Unreachable {
                address,
                cause: root_cause(error),
            }
        } else if error.is_timeout() {
            Self::TimedOut { address }
        } else {
            Self::Broken {
                address,
                cause: root_cause(error),
            }
        }
    }
}

pub(super) fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

//! Reads an HTTP response or its error within a size limit.

use bytes::Bytes;
use futures_util::StreamExt as _;
use http::StatusCode;
use trimaran_transport::root_cause;

use super::{BufferedResponse, CallError};
use crate::rpc::response::{collect_body, decode_error};

/// Reads a whole response from `address`.
///
/// # Errors
/// Returns [`CallError::Refused`] for an error status, and another [`CallError`] if the body cannot
/// be read.
pub async fn buffer_response(
    response: reqwest::Response,
    address: &str,
) -> Result<BufferedResponse, CallError> {
    let mut response = require_success(response, address).await?;
    Ok(BufferedResponse {
        headers: std::mem::take(response.headers_mut()),
        body: read_body(response, address).await?,
        address: address.to_owned(),
    })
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

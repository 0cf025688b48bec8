//! [`Response`]: reads and decodes another node's response or error, within a size limit.

use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt as _};
use http::{HeaderMap, StatusCode};
use trimaran_transport::{ResponseBody, Upgraded};

use super::{BufferedResponse, CallError};
use crate::{ApiError, ErrorBody};

/// Maximum size of a response body, in bytes. The limit fits the largest record encoded as base64.
const RESPONSE_BYTES_MAX: usize = 2 * trimaran_types::limits::BATCH_BYTES_MAX;

/// A response whose body has not been read yet. The request's timeout still applies to the body.
#[derive(Debug)]
pub struct Response {
    address: String,
    // Boxed, because many futures hold a response.
    http: Box<http::Response<ResponseBody>>,
}

impl Response {
    pub(super) fn new(address: &str, http: http::Response<ResponseBody>) -> Self {
        Self {
            address: address.to_owned(),
            http: Box::new(http),
        }
    }

    /// Returns the address of the node that responded.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the status.
    pub fn status(&self) -> StatusCode {
        self.http.status()
    }

    /// Returns the headers.
    pub fn headers(&self) -> &HeaderMap {
        self.http.headers()
    }

    /// Returns the length of the unread body in bytes, if the response stated it.
    pub fn content_length(&self) -> Option<u64> {
        self.http.body().remaining_bytes()
    }

    /// Returns the error for a response that is not the expected message.
    pub fn unreadable(&self, cause: impl Into<String>) -> CallError {
        CallError::Unreadable {
            address: self.address.clone(),
            cause: cause.into(),
        }
    }

    /// Reads the whole body, for decoding. The future is boxed to keep it out of the future of
    /// every operation.
    ///
    /// # Errors
    /// Fails as [`Response::bytes`] does.
    pub fn buffer(mut self) -> BoxFuture<'static, Result<BufferedResponse, CallError>> {
        Box::pin(async move {
            let body = self.read_body().await?;
            Ok(self.with_body(body))
        })
    }

    /// Reads the body like [`Response::buffer`], however long it takes to arrive.
    ///
    /// # Errors
    /// Also fails if no part of the body arrives for `stall_timeout`.
    pub async fn buffer_unless_stalled(
        mut self,
        stall_timeout: Duration,
    ) -> Result<BufferedResponse, CallError> {
        let body = self.bytes_unless_stalled(stall_timeout).await?;
        Ok(self.with_body(body))
    }

    fn with_body(mut self, body: Bytes) -> BufferedResponse {
        BufferedResponse {
            headers: std::mem::take(self.http.headers_mut()),
            body,
            address: self.address,
        }
    }

    /// Reads the body like [`Response::bytes`], however long it takes to arrive.
    ///
    /// # Errors
    /// Also fails if no part of the body arrives for `stall_timeout`.
    pub async fn bytes_unless_stalled(
        &mut self,
        stall_timeout: Duration,
    ) -> Result<Bytes, CallError> {
        let address = &self.address;
        let to_call_error = |error| CallError::from_transport(error, address);
        let chunks = self.http.body_mut().map(|it| it.map_err(to_call_error));
        collect_unless_stalled(chunks, stall_timeout, address).await
    }

    /// Reads a body of at most 256 MiB.
    ///
    /// # Errors
    /// Fails if the connection breaks, the request times out, or the body exceeds the limit.
    pub async fn bytes(mut self) -> Result<Bytes, CallError> {
        self.read_body().await
    }

    /// Returns the next chunk of the body, or `None` at its end. This method is cancel safe.
    ///
    /// # Errors
    /// Fails if the connection breaks or the request times out.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, CallError> {
        let chunk = self.http.body_mut().next().await.transpose();
        chunk.map_err(|error| CallError::from_transport(error, &self.address))
    }

    /// Returns the body as a stream of chunks, without a size limit.
    pub fn into_body(self) -> ResponseBody {
        self.http.into_body()
    }

    async fn read_body(&mut self) -> Result<Bytes, CallError> {
        let address = &self.address;
        let to_call_error = |error| CallError::from_transport(error, address);
        let chunks = self.http.body_mut().map(|it| it.map_err(to_call_error));
        collect_body(chunks, address).await
    }

    /// Turns any status other than a success or an accepted upgrade into [`CallError::Refused`].
    pub(super) async fn require_success(self) -> Result<Self, CallError> {
        let status = self.status();
        if status.is_success() || status == StatusCode::SWITCHING_PROTOCOLS {
            return Ok(self);
        }
        Err(decode_error(status, &self.bytes().await?).into())
    }

    pub(super) async fn into_upgraded(self) -> Result<Upgraded, CallError> {
        let upgraded = trimaran_transport::upgrade(*self.http).await;
        upgraded.map_err(|error| CallError::from_transport(error, &self.address))
    }
}

/// Joins the chunks of a body from `address`, up to the size limit.
pub(crate) async fn collect_body(
    mut chunks: impl Stream<Item = Result<Bytes, CallError>> + Unpin,
    address: &str,
) -> Result<Bytes, CallError> {
    let mut buffer = BytesMut::new();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk?;
        if buffer.len() + chunk.len() > RESPONSE_BYTES_MAX {
            return Err(CallError::Unreadable {
                address: address.to_owned(),
                cause: format!("the response is larger than {RESPONSE_BYTES_MAX} bytes"),
            });
        }
        buffer.extend_from_slice(&chunk);
    }
    Ok(buffer.freeze())
}

async fn collect_unless_stalled(
    chunks: impl Stream<Item = Result<Bytes, CallError>> + Unpin,
    stall_timeout: Duration,
    address: &str,
) -> Result<Bytes, CallError> {
    let chunks = futures_util::stream::unfold(chunks, |mut chunks| async move {
        let chunk = tokio::time::timeout(stall_timeout, chunks.next()).await;
        let chunk = chunk.unwrap_or_else(|_| {
            let address = address.to_owned();
            Some(Err(CallError::TimedOut { address }))
        });
        Some((chunk?, chunks))
    });
    collect_body(pin!(chunks), address).await
}

/// Decodes the body of an error response. Any other text becomes the message, shortened.
pub(crate) fn decode_error(status: StatusCode, bytes: &[u8]) -> ApiError {
    match serde_json::from_slice::<ErrorBody>(bytes) {
        Ok(body) => ApiError {
            status,
            body: Box::new(body),
        },
        Err(_) => {
            let text: String = String::from_utf8_lossy(bytes).chars().take(200).collect();
            ApiError::new(u32::from(status.as_u16()), format!("{status}: {text}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_body_times_out_only_if_it_stalls() {
        let collect = async |pauses_ms: Vec<u64>| {
            let chunks = futures_util::stream::iter(pauses_ms).then(async |ms| {
                tokio::time::sleep(Duration::from_millis(ms)).await;
                Ok(Bytes::from_static(b"x"))
            });
            collect_unless_stalled(pin!(chunks), Duration::from_secs(2), "a:1").await
        };
        assert_eq!(collect(vec![1_900; 100]).await.unwrap().len(), 100);
        let address = "a:1".to_owned();
        let stalled = collect(vec![10, 2_100, 10]).await;
        assert_eq!(stalled, Err(CallError::TimedOut { address }));
    }

    #[test]
    fn error_body_of_another_server_becomes_the_message() {
        let own = ApiError::new(40403, "no topic");
        let bytes = serde_json::to_vec(&own.body).unwrap();
        assert_eq!(decode_error(own.status, &bytes), own);
        let foreign = decode_error(StatusCode::BAD_GATEWAY, b"<html>");
        assert_eq!(foreign, ApiError::new(502, "502 Bad Gateway: <html>"));
    }
}

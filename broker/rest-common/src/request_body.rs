//! Reads request bodies, which are text except in the native API.
//!
//! [`TextBody`] converts a body to UTF-8 as it arrives. [`read`] also buffers it, subject to a size
//! limit, the memory budget and a timeout.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::http::{HeaderMap, HeaderValue, header};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use http_body_util::combinators::MapErr;
use hyper::body::Frame;
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_broker_ops::{App, ByteBudget, ByteShare};
use trimaran_rest_body::TextDecoder;
use trimaran_types::limits::REQUEST_BODY_BYTES_MAX;

use super::memory;

/// How long a body may take to arrive.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Limits on how much of a rejected body is still drained from the connection, and for how long.
const DISCARDED_BYTES_MAX: usize = 4 * REQUEST_BODY_BYTES_MAX;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(5);

/// A fully buffered body. It counts against the memory budget until it is dropped.
#[derive(Debug)]
pub struct BufferedBody {
    pub bytes: Bytes,
    share: ByteShare,
}

impl BufferedBody {
    /// Replaces the bytes with their decoded form, and charges the growth to the budget.
    pub fn replace(&mut self, decoded: Bytes, bytes_max: usize) -> Result<(), ApiError> {
        let growth = decoded.len().saturating_sub(self.bytes.len());
        charge_budget(&mut self.share, self.bytes.len(), growth, bytes_max)?;
        self.bytes = decoded;
        Ok(())
    }

    /// Splits the body into its bytes and its budget share, so that the share can cover data
    /// derived from the bytes.
    pub fn into_parts(self) -> (Bytes, ByteShare) {
        (self.bytes, self.share)
    }
}

/// Reads the JSON body of a request that carries no records, and reserves the memory for parsing it.
pub async fn read(app: &App, headers: &HeaderMap, body: Body) -> Result<BufferedBody, ApiError> {
    let budget = app.memory.for_bodies(&memory::principal());
    let body = read_up_to(REQUEST_BODY_BYTES_MAX, &budget, headers, body).await?;
    memory::reserve_for_json(app, &body.bytes)?;
    Ok(body)
}

/// Reads a body of at most `bytes_max`. A body that declares a greater length is rejected without being read.
pub async fn read_up_to(
    bytes_max: usize,
    budget: &Arc<ByteBudget>,
    headers: &HeaderMap,
    body: Body,
) -> Result<BufferedBody, ApiError> {
    if let Err(error) = check_content_encoding(headers) {
        discard(body);
        return Err(error);
    }
    buffer(bytes_max, budget, headers, TextBody::new(headers, body)?).await
}

/// Reads a body like [`read_up_to`], but leaves its bytes unchanged.
pub fn read_unchanged(
    bytes_max: usize,
    budget: &Arc<ByteBudget>,
    headers: &HeaderMap,
    body: Body,
) -> impl Future<Output = Result<BufferedBody, ApiError>> {
    buffer(bytes_max, budget, headers, body.map_err(into_api_error))
}

/// Returns the size limit of a body. A retry could never succeed for one that exceeds the whole budget.
pub fn limit_within(budget: &ByteBudget, bytes_max: usize) -> usize {
    bytes_max.min(budget.bytes_max().max(REQUEST_BODY_BYTES_MAX))
}

/// A body whose chunks are being buffered.
trait Chunks: HttpBody<Data = Bytes, Error = ApiError> + Unpin {
    /// Returns the unread remainder of the original body.
    fn into_unread(self) -> Body;
}

impl Chunks for TextBody {
    fn into_unread(self) -> Body {
        self.body
    }
}

impl<F: FnMut(axum::Error) -> ApiError> Chunks for MapErr<Body, F> {
    fn into_unread(self) -> Body {
        self.into_inner()
    }
}

async fn buffer(
    bytes_max: usize,
    budget: &Arc<ByteBudget>,
    headers: &HeaderMap,
    mut text: impl Chunks,
) -> Result<BufferedBody, ApiError> {
    let bytes_max = limit_within(budget, bytes_max);
    if declared_bytes(headers).is_some_and(|bytes| bytes > bytes_max as u64) {
        discard(text.into_unread());
        return Err(too_large(bytes_max));
    }
    let mut share = budget.share();
    let reading = collect(&mut share, &mut text, bytes_max);
    match tokio::time::timeout(READ_TIMEOUT, reading).await {
        Ok(Ok(bytes)) => Ok(BufferedBody { bytes, share }),
        Ok(Err(error)) => {
            discard(text.into_unread());
            Err(error)
        }
        Err(_) => {
            let seconds = READ_TIMEOUT.as_secs();
            let message = format!("the body did not arrive within {seconds} s");
            // The request has had no effect, so the client can safely send it again.
            Err(ApiError::new(408, message).retriable())
        }
    }
}

async fn collect(
    share: &mut ByteShare,
    text: &mut impl Chunks,
    bytes_max: usize,
) -> Result<Bytes, ApiError> {
    // Charge the budget as bytes arrive, not up front, because the declared length cannot be
    // trusted.
    let Some(first) = next_chunk(text).await? else {
        return Ok(Bytes::new());
    };
    charge_budget(share, 0, first.len(), bytes_max)?;
    if text.is_end_stream() {
        return Ok(first);
    }
    let mut buffer = BytesMut::with_capacity(first.len().saturating_mul(2));
    buffer.extend_from_slice(&first);
    drop(first);
    while let Some(chunk) = next_chunk(text).await? {
        charge_budget(share, buffer.len(), chunk.len(), bytes_max)?;
        buffer.extend_from_slice(&chunk);
    }
    Ok(buffer.freeze())
}

async fn next_chunk(text: &mut impl Chunks) -> Result<Option<Bytes>, ApiError> {
    let frame = text.frame().await.transpose()?;
    Ok(frame.and_then(|frame| frame.into_data().ok()))
}

/// Drains a rejected body in the background, within limits, while the error response is sent.
///
/// If the connection closes while the client is still sending, the client may never see the
/// response, because the operating system discards it together with the unread data.
pub fn discard(body: Body) {
    if body.is_end_stream() {
        return;
    }
    let reading = async move {
        let mut body = body;
        let mut drained_bytes = 0_usize;
        while let Some(Ok(frame)) = body.frame().await {
            drained_bytes = drained_bytes.saturating_add(frame.data_ref().map_or(0, Bytes::len));
            if drained_bytes > DISCARDED_BYTES_MAX {
                return;
            }
        }
    };
    tokio::spawn(tokio::time::timeout(DISCARD_TIMEOUT, reading));
}

fn charge_budget(
    share: &mut ByteShare,
    buffered: usize,
    additional: usize,
    bytes_max: usize,
) -> Result<(), ApiError> {
    if buffered.saturating_add(additional) > bytes_max {
        return Err(too_large(bytes_max));
    }
    if share.grow_part(additional) {
        return Ok(());
    }
    let message = "queued.max.request.bytes is exhausted by other requests; try again in a moment";
    Limit::RequestMemory.report(message);
    Err(ApiError::throttled(message))
}

/// Rejects any `Content-Encoding` other than `identity`, because a compressed body would be misread
/// as plain text.
///
/// # Errors
/// Returns 415 for such an encoding.
pub fn check_content_encoding(headers: &HeaderMap) -> Result<(), ApiError> {
    let codings = headers.get_all(header::CONTENT_ENCODING);
    let is_identity = |coding: &HeaderValue| coding.as_bytes().eq_ignore_ascii_case(b"identity");
    match codings.iter().find(|coding| !is_identity(coding)) {
        None => Ok(()),
        Some(coding) => {
            let truncated: String = String::from_utf8_lossy(coding.as_bytes())
                .chars()
                .take(64)
                .collect();
            let message = format!(
                "Content-Encoding '{truncated}' is not supported: send the body without it (the topic's \
                 compression.type compresses what is stored)"
            );
            Err(ApiError::new(415, message))
        }
    }
}

/// Returns the `Content-Length` header, if it is a number.
pub fn declared_bytes(headers: &HeaderMap) -> Option<u64> {
    headers
        .get(header::CONTENT_LENGTH)?
        .to_str()
        .ok()?
        .trim()
        .parse()
        .ok()
}

fn too_large(bytes_max: usize) -> ApiError {
    let message = format!(
        "the body is larger than {bytes_max} bytes; for a produce request, the limit follows the topic's \
         max.message.bytes, up to the broker's queued.max.request.bytes"
    );
    ApiError::new(413, message)
}

/// A request body that is converted from its character set to UTF-8 without a byte order mark.
pub struct TextBody {
    body: Body,
    decoder: TextDecoder,
    is_finished: bool,
}

impl TextBody {
    /// Wraps a body, using the character set declared in `headers`.
    ///
    /// # Errors
    /// Returns 400 if the character set is not supported.
    pub fn new(headers: &HeaderMap, body: Body) -> Result<Self, ApiError> {
        match TextDecoder::from_headers(headers) {
            Ok(decoder) => Ok(Self {
                body,
                decoder,
                is_finished: false,
            }),
            Err(api_error) => {
                discard(body);
                Err(api_error)
            }
        }
    }
}

/// Recovers the API error from the error of a [`TextBody`] that was wrapped in a [`Body`].
pub fn into_api_error(error: axum::Error) -> ApiError {
    match error.into_inner().downcast::<ApiError>() {
        Ok(api_error) => *api_error,
        Err(error) => ApiError::new(400, format!("failed to read the request body: {error}")),
    }
}

impl HttpBody for TextBody {
    type Data = Bytes;
    type Error = ApiError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, ApiError>>> {
        let text = self.get_mut();
        while !text.is_finished {
            let chunk = match ready!(Pin::new(&mut text.body).poll_frame(cx)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(chunk) => text.decoder.push(chunk),
                    // Ignore trailers.
                    Err(_) => continue,
                },
                Some(Err(error)) => Err(ApiError::new(
                    400,
                    format!("failed to read the request body: {error}"),
                )),
                None => {
                    text.is_finished = true;
                    text.decoder.finish()
                }
            };
            if !chunk.as_ref().is_ok_and(Bytes::is_empty) {
                return Poll::Ready(Some(chunk.map(Frame::data)));
            }
        }
        Poll::Ready(None)
    }

    fn is_end_stream(&self) -> bool {
        self.is_finished || (self.body.is_end_stream() && self.decoder.is_drained())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn stalled_body_gets_a_retriable_408() {
        let chunks = futures_util::stream::pending::<Result<Bytes, std::io::Error>>();
        let budget = ByteBudget::new(1024);
        let headers = HeaderMap::new();
        let result = read_up_to(1024, &budget, &headers, Body::from_stream(chunks)).await;
        let error = result.unwrap_err();
        assert_eq!((error.body.error_code, error.body.retriable), (408, true));
    }

    #[test]
    fn compressed_content_encoding_is_rejected() {
        let with_encoding = |coding: &[u8]| {
            let mut headers = HeaderMap::new();
            let coding = HeaderValue::from_bytes(coding).unwrap();
            headers.append(header::CONTENT_ENCODING, coding);
            headers
        };
        assert!(check_content_encoding(&HeaderMap::new()).is_ok());
        assert!(check_content_encoding(&with_encoding(b"Identity")).is_ok());
        for coding in [&b"gzip"[..], b"br", b"identity, gzip", b"\xff", b""] {
            assert_eq!(
                check_content_encoding(&with_encoding(coding))
                    .unwrap_err()
                    .body
                    .error_code,
                415
            );
        }
        let mut two_encodings = with_encoding(b"identity");
        two_encodings.append(header::CONTENT_ENCODING, HeaderValue::from_static("zstd"));
        assert!(check_content_encoding(&two_encodings).is_err());
    }
}

//! Streams between brokers, which start as an HTTP request and upgrade to a framed protocol.
//!
//! The client opens a stream with an ordinary inter-node request, so the usual checks apply. The
//! server accepts a bounded number of streams. A frame is a big-endian `u32` length followed by that
//! many bytes, and a message is a frame that holds MessagePack with field names.

use std::io::{self, IoSlice};
use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CONNECTION, UPGRADE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use hyper_util::rt::TokioIo;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::Semaphore;
use trimaran_api::body::{self, BodyError};
use trimaran_api::limits::Limit;
use trimaran_api::replica::fetch_stream::FetchFrameError;
use trimaran_api::replica::frame::{FrameTooLong, LENGTH_BYTES, split_frame};
use trimaran_api::rest::WriteOutcome;
use trimaran_api::{ApiError, with_outcome};
use trimaran_transport::Upgraded;

/// Returns whether the request is for an upgrade to `protocol`.
pub(super) fn requests_upgrade(headers: &HeaderMap, protocol: &str) -> bool {
    headers
        .get(UPGRADE)
        .is_some_and(|requested| requested.as_bytes() == protocol.as_bytes())
}

/// Accepts the upgrade and runs `serve` in a new task. The task holds one of the `permits`, because
/// an upgraded connection no longer counts towards the listener's limit. `serve` returns the reason
/// why the stream ended.
///
/// # Errors
/// Fails if the request is not for an upgrade to `protocol`, or no permit is available.
pub(super) fn accept<S, F>(
    mut request: Request,
    protocol: &'static str,
    permits: &Arc<Semaphore>,
    serve: S,
) -> Result<Response, ApiError>
where
    S: FnOnce(Upgraded) -> F + Send + 'static,
    F: Future<Output = String> + Send + 'static,
{
    let reject = |api_error| with_outcome(api_error, WriteOutcome::NothingWritten);
    if !requests_upgrade(request.headers(), protocol) {
        let message = format!("this endpoint requires an upgrade to {protocol}");
        return Err(reject(ApiError::new(426, message)));
    }
    let Ok(permit) = Arc::clone(permits).try_acquire_owned() else {
        let message = "too many open broker streams; try again in a moment";
        Limit::PeerStreams.report(message);
        return Err(reject(ApiError::new(503, message).retriable()));
    };
    let upgrade = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        match upgrade.await {
            Ok(stream) => {
                let cause = serve(TokioIo::new(stream)).await;
                tracing::debug!(protocol, cause, "broker stream closed");
            }
            Err(error) => tracing::debug!(protocol, %error, "broker stream upgrade failed"),
        }
        drop(permit);
    });
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static(protocol));
    Ok(response)
}

/// A failure to read or write a message. The stream is unusable afterwards.
#[derive(Debug, thiserror::Error)]
pub(super) enum MessageError {
    /// The peer closed the stream.
    #[error("the stream was closed")]
    Closed,
    /// The connection broke.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The message exceeds the reader's size limit.
    #[error(transparent)]
    TooLong(#[from] FrameTooLong),
    /// The message could not be encoded or decoded.
    #[error(transparent)]
    Body(#[from] BodyError),
    /// The frame is not a valid replica fetch request or response.
    #[error(transparent)]
    Fetch(#[from] FetchFrameError),
    /// The message names another sender than the connection's certificate does.
    #[error(transparent)]
    Denied(ApiError),
}

/// The output buffer retains up to this capacity between messages, enough for a fetch response with
/// 1 MiB of one partition. Allocating new memory costs more than filling it.
const RETAINED_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Writes a message, using `output` as a reusable scratch buffer.
///
/// # Errors
/// Fails if the message cannot be encoded or the connection breaks.
pub(super) async fn write_message<T: Serialize>(
    stream: &mut (impl AsyncWrite + Unpin),
    output: &mut Vec<u8>,
    message: &T,
) -> Result<(), MessageError> {
    encode_message(output, message)?;
    stream.write_all(output).await?;
    output.clear();
    output.shrink_to(RETAINED_BYTES_MAX);
    Ok(())
}

/// Replaces the contents of `output` with the frame of a message.
pub(super) fn encode_message<T: Serialize>(
    output: &mut Vec<u8>,
    message: &T,
) -> Result<(), MessageError> {
    output.clear();
    output.extend_from_slice(&[0; LENGTH_BYTES]);
    body::append_msgpack(message, output)?;
    let bytes = output.len() - LENGTH_BYTES;
    let length = u32::try_from(bytes).map_err(|_| FrameTooLong {
        bytes,
        bytes_max: usize::try_from(u32::MAX).unwrap_or(usize::MAX),
    })?;
    output[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());

    Ok(())
}

/// Writes the buffers in order, using vectored writes.
///
/// # Errors
/// Fails if the connection breaks.
pub(super) async fn write_buffers<'a>(
    stream: &mut (impl AsyncWrite + Unpin),
    buffers: impl Iterator<Item = &'a [u8]>,
) -> io::Result<()> {
    let mut buffers: Vec<IoSlice<'_>> = buffers.map(IoSlice::new).collect();
    let mut remaining = buffers.as_mut_slice();
    IoSlice::advance_slices(&mut remaining, 0);
    while !remaining.is_empty() {
        match stream.write_vectored(remaining).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => IoSlice::advance_slices(&mut remaining, written),
        }
    }
    Ok(())
}

/// Reads a message; see [`read_frame`].
pub(super) async fn read_message<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
    bytes_max: usize,
) -> Result<T, MessageError> {
    let frame = read_frame(stream, input, bytes_max).await?;
    Ok(body::from_msgpack(&frame)?)
}

/// Reads one length-prefixed frame of at most `bytes_max` bytes, leaving any further data in
/// `input`. It is cancel-safe: a partial frame stays in `input` for the next call.
pub(super) async fn read_frame(
    stream: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
    bytes_max: usize,
) -> Result<Bytes, MessageError> {
    read_frame_with_progress(stream, input, bytes_max, || {}).await
}

/// Like [`read_frame`], and calls `on_progress` whenever bytes arrive.
pub(super) async fn read_frame_with_progress(
    stream: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
    bytes_max: usize,
    on_progress: impl Fn(),
) -> Result<Bytes, MessageError> {
    loop {
        if let Some(frame) = split_frame(input, bytes_max)? {
            return Ok(frame);
        }
        if stream.read_buf(input).await? == 0 {
            return Err(MessageError::Closed);
        }
        on_progress();
    }
}

/// The minimum spare capacity for a read. With less, a read is unlikely to get all the available
/// data.
const SPACE_BYTES_MIN: usize = 8 * 1024;

/// Reserves `bytes` more capacity, but only when little is left. Frames that were split off still
/// reference the old allocation, so reserving before every read would allocate every time.
pub(super) fn reserve_input(input: &mut BytesMut, bytes: usize) {
    if input.capacity() - input.len() < SPACE_BYTES_MIN.min(bytes) {
        input.reserve(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn small_and_large_messages_round_trip() {
        let (mut sender, mut receiver) = tokio::io::duplex(1_000);
        let messages = [vec![1_u8; 3], Vec::new(), vec![2; 100_000]];
        let writing = async {
            let mut output = Vec::new();
            for message in &messages {
                write_message(&mut sender, &mut output, message)
                    .await
                    .unwrap();
            }
            drop(sender);
        };
        let reading = async {
            let mut input = BytesMut::new();
            let mut read = Vec::new();
            loop {
                match read_message::<Vec<u8>>(&mut receiver, &mut input, 1 << 20).await {
                    Ok(message) => read.push(message),
                    Err(MessageError::Closed) => return read,
                    Err(error) => panic!("{error}"),
                }
            }
        };
        let ((), read) = tokio::join!(writing, reading);
        assert_eq!(read, messages);
    }

    #[tokio::test]
    async fn partial_writes_preserve_buffer_order() {
        let (mut sender, mut receiver) = tokio::io::duplex(7);
        let writing = async move {
            let buffers = [&b""[..], b"0123456789", b"", b"abc", b"defghijklmnop", b""];
            write_buffers(&mut sender, buffers.into_iter())
                .await
                .unwrap();
        };
        let mut read = String::new();
        let ((), length) = tokio::join!(writing, receiver.read_to_string(&mut read));
        assert_eq!(
            (length.unwrap(), &*read),
            (26, "0123456789abcdefghijklmnop")
        );
    }

    #[tokio::test]
    async fn oversized_length_is_rejected_without_allocating() {
        let (mut write, mut receiver) = tokio::io::duplex(64);
        write.write_all(&u32::MAX.to_be_bytes()).await.unwrap();
        let mut input = BytesMut::new();
        let read = read_message::<u8>(&mut receiver, &mut input, 1 << 20).await;
        assert!(matches!(read, Err(MessageError::TooLong(_))), "{read:?}");
        assert!(input.capacity() < 1 << 16);
        let mut output = Vec::new();
        let write = write_message(&mut write, &mut output, &7_u8);
        write.await.unwrap();
    }

    #[test]
    fn buffer_is_reallocated_only_when_nearly_full() {
        let mut input = BytesMut::new();
        reserve_input(&mut input, 64 * 1024);
        assert!(input.capacity() >= 64 * 1024);
        let start = input.as_ptr();
        let mut frames = Vec::new();
        for _ in 0..50 {
            input.extend_from_slice(&[1; 1_000]);
            frames.push(input.split());
            reserve_input(&mut input, 64 * 1024);
        }
        assert_eq!(
            input.as_ptr(),
            start.wrapping_add(50_000),
            "the buffer was not reallocated"
        );
        input.extend_from_slice(&[1; 10_000]);
        frames.push(input.split());
        reserve_input(&mut input, 64 * 1024);
        assert!(input.capacity() >= 64 * 1024);
    }
}

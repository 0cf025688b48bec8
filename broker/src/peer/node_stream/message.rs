//! Message framing on a stream: a big-endian `u32` length, followed by MessagePack with field
//! names.

use std::io::{self, IoSlice};

use bytes::{Buf as _, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use trimaran_api::body::{self, BodyError};
use trimaran_api::replica::fetch_stream::FetchFrameError;

const LENGTH_BYTES: usize = 4;

/// The read buffer grows in steps of this size as data arrives, because the length prefix is
/// untrusted.
const STEP_BYTES: usize = 1024 * 1024;

/// A failure to read or write a message. The stream is unusable afterwards.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MessageError {
    /// The peer closed the stream.
    #[error("the stream was closed")]
    Closed,
    /// The connection broke.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The message exceeds the reader's size limit.
    #[error("a message of {bytes} bytes exceeds the limit of {bytes_max}")]
    TooLong {
        /// The message's length.
        bytes: usize,
        /// The reader's limit.
        bytes_max: usize,
    },
    /// The message could not be encoded or decoded.
    #[error(transparent)]
    Body(#[from] BodyError),
    /// The frame is not a valid replica fetch request or response.
    #[error(transparent)]
    Fetch(#[from] FetchFrameError),
}

/// The output buffer retains up to this capacity between messages, enough for a fetch response with
/// 1 MiB of one partition. Allocating new memory costs more than filling it.
const RETAINED_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Writes a message, using `output` as a reusable scratch buffer.
///
/// # Errors
/// Fails if the message cannot be encoded or the connection breaks.
pub(crate) async fn write_message<T: Serialize>(
    stream: &mut (impl AsyncWrite + Unpin),
    output: &mut Vec<u8>,
    message: &T,
) -> Result<(), MessageError> {
    output.clear();
    output.extend_from_slice(&[0; LENGTH_BYTES]);
    body::append_msgpack(message, output)?;
    let bytes = output.len() - LENGTH_BYTES;
    let length = u32::try_from(bytes).map_err(|_| MessageError::TooLong {
        bytes,
        bytes_max: usize::try_from(u32::MAX).unwrap_or(usize::MAX),
    })?;
    output[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
    stream.write_all(output).await?;
    output.clear();
    output.shrink_to(RETAINED_BYTES_MAX);
    Ok(())
}

/// Writes the buffers in order, using vectored writes.
///
/// # Errors
/// Fails if the connection breaks.
pub(crate) async fn write_buffers<'a>(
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
pub(crate) async fn read_message<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
    bytes_max: usize,
) -> Result<T, MessageError> {
    let frame = read_frame(stream, input, bytes_max).await?;
    Ok(body::from_msgpack(&frame)?)
}

/// Reads one length-prefixed frame of at most `bytes_max` bytes, leaving any further data in
/// `input`. It is cancel-safe: a partial frame stays in `input` for the next call.
pub(crate) async fn read_frame(
    stream: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
    bytes_max: usize,
) -> Result<Bytes, MessageError> {
    read_frame_with_progress(stream, input, bytes_max, || {}).await
}

/// Like [`read_frame`], and calls `on_progress` whenever it has to wait for the rest of a frame that has begun.
pub(crate) async fn read_frame_with_progress(
    stream: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
    bytes_max: usize,
    on_progress: impl Fn(),
) -> Result<Bytes, MessageError> {
    loop {
        if let Some(length) = input.first_chunk::<LENGTH_BYTES>() {
            let bytes = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
            if bytes > bytes_max {
                return Err(MessageError::TooLong { bytes, bytes_max });
            }
            if input.len() >= LENGTH_BYTES + bytes {
                input.advance(LENGTH_BYTES);
                return Ok(input.split_to(bytes).freeze());
            }
            input.reserve((LENGTH_BYTES + bytes - input.len()).min(STEP_BYTES));
            on_progress();
        }
        if stream.read_buf(input).await? == 0 {
            return Err(MessageError::Closed);
        }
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
        assert!(
            matches!(read, Err(MessageError::TooLong { .. })),
            "{read:?}"
        );
        assert!(input.capacity() < 1 << 16);
        let mut output = Vec::new();
        let write = write_message(&mut write, &mut output, &7_u8);
        write.await.unwrap();
    }
}

//! [`MessageStream`]: sends and receives the messages of a stream between brokers at the same time.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf};
use trimaran_api::body;
use trimaran_api::replica::frame::{FrameTooLong, LENGTH_BYTES};
use trimaran_types::limits::{BATCH_BYTES_MAX, READ_BYTES_MAX};

use super::stream::{MessageError, encode_message, read_frame_with_progress, reserve_input};

/// Maximum size of a frame, in bytes. A read may exceed its limit by one batch, and also lists aborted
/// transactions.
const FRAME_BYTES_MAX: usize = 8 * READ_BYTES_MAX + BATCH_BYTES_MAX;
/// The size of the read buffer.
const INPUT_BYTES: usize = 64 * 1024;
/// The most buffers in one write.
const WRITE_BUFFERS_MAX: usize = 64;
/// How long the other broker may accept no data. Unsent responses count against a memory budget.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// One end of a stream. Messages are queued, and written while the owner waits to receive. Both ends can
/// therefore send at any time without blocking each other.
pub(super) struct MessageStream<S> {
    reader: ReadHalf<S>,
    writer: WriteHalf<S>,
    input: BytesMut,
    output: VecDeque<Bytes>,
}

impl<S: AsyncRead + AsyncWrite> MessageStream<S> {
    pub(super) fn new(stream: S) -> Self {
        let (reader, writer) = tokio::io::split(stream);
        Self {
            reader,
            writer,
            input: BytesMut::new(),
            output: VecDeque::new(),
        }
    }

    /// Queues a message.
    pub(super) fn send(&mut self, message: &impl Serialize) -> Result<(), MessageError> {
        let mut frame = Vec::new();
        encode_message(&mut frame, message)?;
        self.output.push_back(frame.into());
        Ok(())
    }

    /// Queues a message together with `payload`, which is not copied.
    pub(super) fn send_with_payload(
        &mut self,
        message: &impl Serialize,
        payload: Bytes,
    ) -> Result<(), MessageError> {
        let mut inner = Vec::new();
        encode_message(&mut inner, message)?;
        let bytes = inner.len() + payload.len();
        let length = u32::try_from(bytes).map_err(|_| FrameTooLong {
            bytes,
            bytes_max: FRAME_BYTES_MAX,
        })?;
        let head = [&length.to_be_bytes()[..], &inner].concat();
        self.output.push_back(head.into());
        if !payload.is_empty() {
            self.output.push_back(payload);
        }
        Ok(())
    }

    /// Receives a message of [`Self::send`]. This method is cancel safe.
    pub(super) async fn receive<T: DeserializeOwned>(&mut self) -> Result<T, MessageError> {
        let frame = self.receive_frame(|| {}).await?;
        Ok(body::from_msgpack(&frame)?)
    }

    /// Receives a message of [`Self::send_with_payload`], and calls `on_progress` whenever bytes arrive.
    /// This method is cancel safe.
    pub(super) async fn receive_with_payload<T: DeserializeOwned>(
        &mut self,
        on_progress: impl Fn(),
    ) -> Result<(T, Bytes), MessageError> {
        let mut frame = self.receive_frame(on_progress).await?;
        let truncated = || io::Error::from(io::ErrorKind::UnexpectedEof);
        let length = frame.first_chunk::<LENGTH_BYTES>().ok_or_else(truncated)?;
        let end = LENGTH_BYTES.saturating_add(u32::from_be_bytes(*length) as usize);
        let message = body::from_msgpack(frame.get(LENGTH_BYTES..end).ok_or_else(truncated)?)?;
        frame.advance(end);
        Ok((message, frame))
    }

    async fn receive_frame(&mut self, on_progress: impl Fn()) -> Result<Bytes, MessageError> {
        reserve_input(&mut self.input, INPUT_BYTES);
        let reading = read_frame_with_progress(
            &mut self.reader,
            &mut self.input,
            FRAME_BYTES_MAX,
            on_progress,
        );
        let frame = tokio::select! {
            biased;
            Err(error) = write_queued(&mut self.writer, &mut self.output) => return Err(error.into()),
            frame = reading => frame?,
        };
        if frame.len() > INPUT_BYTES {
            // The buffer would otherwise keep the allocation of a large frame while the stream is idle.
            self.input = BytesMut::from(&self.input[..]);
        }
        Ok(frame)
    }
}

/// Writes and removes the buffers of `output`. This function is cancel safe.
async fn write_queued(
    writer: &mut (impl AsyncWrite + Unpin),
    output: &mut VecDeque<Bytes>,
) -> io::Result<()> {
    while !output.is_empty() {
        let buffers = output.iter().take(WRITE_BUFFERS_MAX);
        let slices: Vec<_> = buffers.map(|buffer| IoSlice::new(buffer)).collect();
        let mut written =
            tokio::time::timeout(WRITE_TIMEOUT, writer.write_vectored(&slices)).await??;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        while let Some(buffer) = output.pop_front_if(|buffer| buffer.len() <= written) {
            written -= buffer.len();
        }
        if let Some(partly_written) = output.front_mut() {
            partly_written.advance(written);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn both_ends_can_queue_more_than_the_connection_holds() {
        let (left, right) = tokio::io::duplex(7);
        let exchange = async |mut stream: MessageStream<_>| {
            let payloads = [Bytes::new(), Bytes::from(vec![9; 300]), Bytes::from("x")];
            for (number, payload) in payloads.iter().enumerate() {
                stream.send_with_payload(&number, payload.clone()).unwrap();
            }
            for expected in payloads.into_iter().enumerate() {
                assert_eq!(stream.receive_with_payload(|| {}).await.unwrap(), expected);
            }
            write_queued(&mut stream.writer, &mut stream.output)
                .await
                .unwrap();
            stream
        };
        tokio::join!(
            exchange(MessageStream::new(left)),
            exchange(MessageStream::new(right))
        );
    }
}
